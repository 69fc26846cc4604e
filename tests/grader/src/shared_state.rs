//! Finds global variables in a submission.
//!
//! All simulated servers of a run are in one process. Through a `static` they could agree without sending a message,
//! and keep data after a crash without writing it to disk. No sandbox can prevent that. The sources are read as tokens,
//! so that comments and strings don't matter, and the inside of macros is searched too.

use crate::submission::Submission;

/// At most this many global variables are reported.
const MAX_LINES: usize = 50;

/// Returns a line such as ``lab2/src/lib.rs:12: `static`: …`` for each global variable.
pub(crate) fn find(submission: &Submission) -> Vec<String> {
    let found = submission
        .crates
        .iter()
        .flat_map(|it| admission::global_variables(it.lab.package(), &it.files));
    found.take(MAX_LINES).collect()
}
