//! `results.json`: the [output of an
//! autograder](https://gradescope-autograders.readthedocs.io/en/latest/specs/) for Gradescope.
//!
//! Gradescope uses the total `score`, not the scores of the tests, and hides it while any test is
//! hidden. Without an explicit format, Gradescope would read the texts as HTML.

use super::text::{Verdict, clean, describe, number, overview, scenarios, scoring};
use crate::grade::{Grade, ScenarioGrade};
use crate::score::Score;
use clap::ValueEnum;
use serde::Serialize;
use serde_json::Value;

/// When Gradescope shows a test to students.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Visibility {
    /// At once
    Visible,
    /// After the due date
    AfterDueDate,
    /// After you have published the grades
    AfterPublished,
}

#[derive(Serialize)]
struct Results {
    score: f64,
    output: String,
    output_format: &'static str,
    test_output_format: &'static str,
    test_name_format: &'static str,
    /// `run_autograder` prints the failures on hidden seeds, which are only for the teacher.
    stdout_visibility: &'static str,
    tests: Vec<Test>,
}

#[derive(Serialize)]
struct Test {
    name: String,
    /// The part and the scenario's position in it: `2A.1`.
    number: String,
    #[serde(flatten)]
    points: Option<Points>,
    status: &'static str,
    output: String,
    visibility: Visibility,
}

#[derive(Serialize)]
struct Points {
    score: f64,
    /// An integer, unless a weight has made it a fraction.
    max_score: Value,
}

/// Returns the content of the file. `hidden` applies to all that depends on the hidden seeds.
pub(crate) fn text(grade: &Grade, score: &Score, hidden: Visibility) -> String {
    let mut paragraphs = overview(grade, Some(score));
    let mut all = Vec::new();
    if hidden == Visibility::Visible || grade.hidden == 0 {
        all.extend(tests(grade, Some(score), Visibility::Visible));
    } else {
        let public = on_public_seeds(grade);
        all.extend(tests(&public, None, Visibility::Visible));
        all.push(Test {
            name: "all seeds".to_string(),
            number: "total".to_string(),
            points: None,
            status: if scenarios(grade).all(|it| Verdict::of(it) == Verdict::Passed) {
                "passed"
            } else {
                "failed"
            },
            output: clean(&paragraphs.join("\n\n")),
            visibility: hidden,
        });
        all.extend(tests(grade, Some(score), hidden));
        paragraphs = overview(&public, None);
        paragraphs.push("The points and the results of the hidden seeds are shown later.".into());
    }
    paragraphs.push(scoring(grade, score));
    let results = Results {
        score: number(score.credit()),
        output: clean(&paragraphs.join("\n\n")),
        output_format: "text",
        test_output_format: "text",
        test_name_format: "text",
        stdout_visibility: "hidden",
        tests: all,
    };
    serde_json::to_string_pretty(&results).expect("results can be serialized") + "\n"
}

/// Returns a grade without anything that depends on the hidden seeds.
fn on_public_seeds(grade: &Grade) -> Grade {
    let mut public = Grade { hidden: 0, remarks: Vec::new(), ..grade.clone() };
    for scenario in public.labs.iter_mut().flat_map(|lab| &mut lab.scenarios) {
        // The public seeds run first, and only the last seeds are skipped.
        let run = (scenario.passed + scenario.failures.len() as u64).min(grade.visible);
        scenario.failures.retain(|it| it.seed.visible().is_some());
        scenario.passed = run.saturating_sub(scenario.failures.len() as u64);
        scenario.not_run = grade.visible - run;
    }
    public
}

/// Returns a test for each scenario. Without a `score`, they are about the public seeds, and have
/// no points.
fn tests(grade: &Grade, score: Option<&Score>, visibility: Visibility) -> Vec<Test> {
    let mut tests = Vec::new();
    for lab in &grade.labs {
        let credits = score.map_or_default(|it| it.of_scenarios(lab));
        for (at, scenario) in lab.scenarios.iter().enumerate() {
            let before = lab.scenarios[..at].iter().filter(|it| it.part == scenario.part).count();
            let suffix = if score.is_some() { "" } else { " (public seeds)" };
            tests.push(Test {
                name: clean(&scenario.name) + suffix,
                number: format!("{}.{}", clean(&scenario.part).to_uppercase(), before + 1),
                points: score.map(|score| points(scenario, credits[at], score)),
                status: if Verdict::of(scenario) == Verdict::Passed { "passed" } else { "failed" },
                output: describe(scenario),
                visibility,
            });
        }
    }
    tests
}

fn points(scenario: &ScenarioGrade, credit: u64, score: &Score) -> Points {
    let most = score.weigh(&scenario.part, 100 * u64::from(scenario.points));
    Points {
        score: number(credit),
        max_score: if most.is_multiple_of(100) { (most / 100).into() } else { number(most).into() },
    }
}
