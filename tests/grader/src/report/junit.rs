//! `junit.xml`: a test report for build servers, with a suite per lab and a test case per scenario.
//!
//! A scenario fails if one of its seeds fails. If a submission wasn't run, an additional
//! suite contains the error.

use super::text::{Verdict, clean, describe, of_points, points, scenarios, seeds, stage};
use crate::grade::{Grade, LabGrade, ScenarioGrade, Stopped};
use crate::score::Score;
use linearizability::escape;
use std::fmt::Write;

/// Returns the content of the file: well-formed XML 1.0 for any texts in the grade.
pub(crate) fn text(grade: &Grade, score: &Score) -> String {
    let mut out = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".to_string();
    let errors = usize::from(grade.stopped.is_some());
    let (all, failures, skipped) = count(scenarios(grade));
    let _ = writeln!(
        out,
        "<testsuites name=\"{}\" tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\" \
         skipped=\"{skipped}\">",
        xml(&grade.submission),
        all + errors,
    );
    if let Some(stopped) = &grade.stopped {
        error(&mut out, stopped);
    }
    for lab in &grade.labs {
        suite(&mut out, lab, score);
    }
    out += "</testsuites>\n";
    out
}

/// Returns the numbers of all, failed and skipped scenarios.
fn count<'a>(scenarios: impl Iterator<Item = &'a ScenarioGrade>) -> (usize, usize, usize) {
    scenarios.fold((0, 0, 0), |(all, failed, skipped), scenario| match Verdict::of(scenario) {
        Verdict::Passed => (all + 1, failed, skipped),
        Verdict::Failed => (all + 1, failed + 1, skipped),
        Verdict::NotRun => (all + 1, failed, skipped + 1),
    })
}

fn error(out: &mut String, stopped: &Stopped) {
    let _ = writeln!(
        out,
        "<testsuite name=\"submission\" tests=\"1\" failures=\"0\" errors=\"1\" skipped=\"0\">\n\
         <testcase classname=\"submission\" name=\"{}\">\n\
         <error message=\"{}\">{}</error>\n</testcase>\n</testsuite>",
        stage(stopped.at),
        stopped.at,
        xml(&stopped.why.join("\n")),
    );
}

fn suite(out: &mut String, lab: &LabGrade, score: &Score) {
    let (all, failures, skipped) = count(lab.scenarios.iter());
    let _ = writeln!(
        out,
        "<testsuite name=\"lab {}\" tests=\"{all}\" failures=\"{failures}\" errors=\"0\" \
         skipped=\"{skipped}\">",
        lab.lab.title(),
    );
    for scenario in &lab.scenarios {
        case(out, lab.lab.package(), scenario);
    }
    if let Some(cap) = score.caps.iter().find(|it| it.lab == lab.lab) {
        let _ = writeln!(out, "<system-out>{}</system-out>", xml(&cap.explanation()));
    }
    *out += "</testsuite>\n";
}

fn case(out: &mut String, package: &str, scenario: &ScenarioGrade) {
    let (part, name) = (xml(&scenario.part), xml(&scenario.name));
    let _ = write!(out, "<testcase classname=\"{package}.{part}\" name=\"{name}\"");
    let _ = match Verdict::of(scenario) {
        Verdict::Passed => writeln!(out, "/>"),
        Verdict::NotRun => writeln!(out, ">\n<skipped message=\"not run\"/>\n</testcase>"),
        Verdict::Failed => writeln!(
            out,
            ">\n<failure message=\"{}; {} of {}\">{}</failure>\n</testcase>",
            seeds(scenario),
            points(scenario.credit()),
            of_points(scenario.points),
            xml(&describe(scenario)),
        ),
    };
}

fn xml(text: &str) -> String {
    escape(&clean(text))
}
