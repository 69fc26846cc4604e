//! `.kept/NAME.txt`: the failures on hidden seeds, for the teacher.

use super::text::{clean, describe_failure, scenarios};
use crate::grade::Grade;
use crate::saved_grades;
use std::fmt::Write;

/// Returns the path of a submission's file, relative to the folder of all results.
pub(crate) fn path(submission: &str) -> String {
    format!("{}/{submission}.txt", saved_grades::FOLDER)
}

/// Returns the content of the file, or `None` if the grade has no details of a hidden seed.
pub(crate) fn text(grade: &Grade) -> Option<String> {
    let mut body = String::new();
    for scenario in scenarios(grade) {
        let mut failures = String::new();
        for failure in &scenario.failures {
            if failure.seed.visible().is_none() && failure.facts.is_some() {
                failures += &describe_failure(failure);
            }
        }
        if !failures.is_empty() {
            let _ = write!(body, "\n== {} ==\n{failures}", scenario.name);
        }
    }
    if body.is_empty() {
        return None;
    }
    Some(clean(&format!(
        "Failures of {} on hidden seeds. This file names the seeds: don't give it to students.\n\
         To replay one, copy the student's `src` into that lab's folder in a hand-out, and run\n\
         the command there. That runs the student's code without the sandbox.\n{body}",
        grade.submission
    )))
}
