//! Reports checks that can't run on this machine.

use std::io::Write;

/// Prints "skipped: WHY". CI fails on such a line.
pub fn skip(why: &str) {
    // The test harness hides what `eprintln!` writes.
    std::io::stderr().write_all(format!("skipped: {why}\n").as_bytes()).unwrap();
}

/// Unwraps a `Result<_, String>`. On an error, calls [`skip`] with it and ends the test.
#[macro_export]
macro_rules! or_skip {
    ($result:expr) => {
        match $result {
            Ok(value) => value,
            Err(why) => return $crate::skip(&why),
        }
    };
}
