//! Finds the park that a failure needs, which is the gap of its race.
//!
//! A run that may have only the first n parks is the same as the full run up to the last of them.
//! So a search finds an n with which the test fails, while it passes with one park less.
//!
//! But any park changes all that follows, so it can lead to a failure by chance. A gap also does
//! that if the run goes on differently after it.

use super::runner::{Job, Runner};
use std::time::Duration;

const VARIANTS: u64 = 4;

/// Returns a line about the parks of a run that has failed.
pub(super) fn find(runner: &Runner<'_>, failed: Job<'_>) -> Option<String> {
    let trial = Job { is_trial: true, ..failed };
    let run = |job| runner.run(job).ok().flatten();
    let fails = |job| Some(run(job)?.verdict.has_failed());
    let unparked = run(Job { max_parks: 0, ..trial })?;
    if unparked.verdict.has_failed() {
        return None;
    }
    // Runs that hang would take most of the time.
    let timeout = failed.timeout.min(3 * unparked.simulated + Duration::from_secs(10));
    let short = Job { timeout, ..trial };
    let (mut passing, mut failing) = (0, run(short)?.parks);
    // The gap is usually among the last parks, so the steps back from the end begin small.
    let mut step: u64 = 4;
    while failing - passing > 1 {
        let max_parks = failing - step.min((failing - passing) / 2);
        if fails(Job { max_parks, ..short })? {
            (failing, step) = (max_parks, step.saturating_mul(16));
        } else {
            passing = max_parks;
        }
    }
    let mut passes = 0;
    for variant in 1..=VARIANTS {
        passes += u32::from(!fails(Job { max_parks: failing, variant, ..short })?);
        if passes > 1 {
            return None;
        }
    }
    let last = run(Job { max_parks: failing, ..trial }).filter(|it| it.verdict.has_failed())?;
    let park = last.printed.rsplit_once("golab: parked for ")?.1.lines().next()?;
    Some(format!(
        "a goroutine was parked for {park}\nWith the parks up to this one, the run fails. With \
         those before it, the run passes."
    ))
}
