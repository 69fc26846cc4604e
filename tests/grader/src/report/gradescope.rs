//! `results.json`: the [output of an
//! autograder](https://gradescope-autograders.readthedocs.io/en/latest/specs/) for Gradescope.
//!
//! Gradescope uses the total `score`, not the scores of the tests. Without an explicit format, Gradescope would read
//! the texts as HTML. Every test is visible to students, since it contains no details of hidden seeds.

use super::text::{
    Verdict, by_part, clean, describe, number, of_points, points, scoring, shown_failures,
    unwritten,
};
use crate::grade::{AnyGrade, ScenarioGrade};
use serde::Serialize;

#[derive(Serialize)]
struct Results {
    score: f64,
    output: String,
    output_format: &'static str,
    test_output_format: &'static str,
    test_name_format: &'static str,
    tests: Vec<Test>,
}

#[derive(Serialize)]
struct Test {
    name: String,
    /// The part and the scenario's position in it: `2A.1`.
    number: String,
    score: f64,
    max_score: u32,
    status: &'static str,
    output: String,
    visibility: &'static str,
}

/// Returns the content of the file.
pub fn text(grade: &AnyGrade) -> String {
    let results = Results {
        score: number(grade.credit()),
        output: output(grade),
        output_format: "text",
        test_output_format: "text",
        test_name_format: "text",
        tests: grade.labs.iter().flat_map(|lab| tests(&lab.scenarios)).collect(),
    };
    serde_json::to_string_pretty(&results).expect("results can be serialized") + "\n"
}

/// Returns the text about the whole submission.
fn output(grade: &AnyGrade) -> String {
    let mut paragraphs = Vec::new();
    if let Some(stopped) = &grade.stopped {
        paragraphs.push(format!("{}:\n{}", stopped.at, stopped.why.join("\n")));
    }
    paragraphs.extend(grade.labs.iter().map(|lab| {
        let (title, credit) = (lab.lab.title(), points(lab.credit()));
        format!("lab {title}: {credit} of {}", of_points(lab.points()))
    }));
    paragraphs.extend_from_slice(&grade.remarks);
    let unwritten = unwritten(grade);
    if let Some(first) = unwritten.first() {
        let facts = shown_failures(first).find_map(|failure| failure.facts.as_ref());
        let facts = facts.map(|it| format!("\n{}: {}", first.name, it.text)).unwrap_or_default();
        paragraphs.push(format!("not written yet: {}{facts}", by_part(&unwritten)));
    }
    paragraphs.push(scoring(grade));
    clean(&paragraphs.join("\n\n"))
}

fn tests(scenarios: &[ScenarioGrade]) -> impl Iterator<Item = Test> {
    scenarios.iter().enumerate().map(|(at, scenario)| {
        let before = scenarios[..at].iter().filter(|it| it.part == scenario.part).count();
        Test {
            name: clean(&scenario.name),
            number: format!("{}.{}", clean(&scenario.part).to_uppercase(), before + 1),
            score: number(scenario.credit()),
            max_score: scenario.points,
            status: if Verdict::of(scenario) == Verdict::Passed { "passed" } else { "failed" },
            output: describe(scenario),
            visibility: "visible",
        }
    })
}
