//! Finds the park that a failure needs, which is the gap of its race.
//!
//! A run that may have only the first n parks is the same as the full run up to the last of them.
//! So a search finds an n with which the test fails, while it passes with one park less.

use super::runner::{Job, Runner};
use std::time::Duration;

/// Returns a line about the parks of a run that has failed.
pub(super) fn find(runner: &Runner<'_>, failed: Job<'_>) -> Option<String> {
    let run = |max_parks, timeout| {
        runner.run(Job { max_parks, timeout, is_trial: true, ..failed }).ok().flatten()
    };
    let unparked = run(0, failed.timeout)?;
    if unparked.verdict.has_failed() {
        return None;
    }
    // Runs that hang would take most of the time.
    let timeout = failed.timeout.min(3 * unparked.simulated + Duration::from_secs(10));
    let (mut passing, mut failing) = (0, run(u64::MAX, timeout)?.parks);
    // The gap is usually among the last parks, so the steps back from the end begin small.
    let mut step: u64 = 4;
    while failing - passing > 1 {
        let count = failing - step.min((failing - passing) / 2);
        if run(count, timeout)?.verdict.has_failed() {
            (failing, step) = (count, step.saturating_mul(16));
        } else {
            passing = count;
        }
    }
    let last = run(failing, failed.timeout)?;
    if !last.verdict.has_failed() {
        return None;
    }
    let park = last.printed.rsplit_once("golab: parked for ")?.1.lines().next()?;
    Some(format!(
        "a goroutine was parked for {park}\nWith the parks up to this one, the run fails. With \
         those before it, the run passes."
    ))
}
