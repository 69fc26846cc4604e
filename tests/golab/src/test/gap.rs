//! Finds the park that a failure needs, which is the gap of its race.
//!
//! A run that may have only the first n parks is the same as the full run up to the last of them.
//! So a binary search finds an n with which the test fails as before, while it passes with one less.

use super::runner::{Job, Run, Runner};
use super::verdict::{Failure, Verdict};

const PARKED: &str = "golab: parked for ";

/// Returns a line about the parks of a failed run, which had this many.
pub(super) fn find(
    runner: &Runner<'_>,
    job: Job<'_>,
    parks: u64,
    failure: &Failure,
) -> Option<String> {
    if parks == 0 || failure.has_hung {
        return None;
    }
    let run = |max_parks| runner.run(Job { max_parks, is_trial: true, ..job }).ok().flatten();
    let fails = |run: &Run| matches!(run.verdict, Verdict::Failed(_));
    if fails(&run(0)?) {
        return None;
    }
    // The gap is usually among the last parks, so the steps back from the end begin small.
    let (mut passing, mut failing, mut step) = (0, parks, 4);
    let mut failed = None;
    while failing - passing > 1 {
        let count = failing - step.min((failing - passing) / 2);
        let trial = run(count)?;
        if fails(&trial) {
            (failing, failed, step) = (count, Some(trial), 4 * step);
        } else {
            passing = count;
        }
    }
    let failed = failed.or_else(|| run(failing))?;
    let park = failed.printed.rsplit_once(PARKED)?.1.lines().next()?;
    Some(format!(
        "a goroutine was parked for {park}. Without this park and the later ones, the run passes"
    ))
}
