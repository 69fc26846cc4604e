//! Describes failures, in the same way for `lab` and `cargo test`.

use super::text::{WIDTH, clip, count, ranges, wrap};
use super::watchdog::{STEP_TIMEOUT, TimedRun, is_endless};
use harness::run::{Options, Report};
use harness::{Failure, NOT_DETERMINISTIC, NOT_WRITTEN, Outcome};
use labrpc::{Record, Trace};
use scenarios::catalogue::{Case, Catalogue};
use scenarios::internal::{decided_runs, tell_decided};
use std::collections::BTreeMap;
use std::fmt::Write;

/// How many records from the end of the trace are shown with a failure.
pub(crate) const LAST_RECORDS: usize = 12;

/// How many records are kept to find these: a run can go on long after a wrong reply.
const KEPT_RECORDS: usize = 100_000;

/// Records are cut after this many characters.
const LINE: usize = 240;

/// Describes the failures of a scenario: the failing seeds for each violated property, and the first failure in detail.
/// `runs` must be in the order of their seeds. Returns `None` if all runs passed.
pub(crate) fn failures(catalogue: &Catalogue, case: &Case, runs: &[Report]) -> Option<String> {
    let (first, why) = runs.iter().find_map(|run| Some((run, run.outcome.as_ref().err()?)))?;
    if why.property == NOT_WRITTEN {
        return Some(format!("{}: {NOT_WRITTEN}: {}\n", case.name(), why.facts));
    }
    Some(failed_seeds(case, runs) + &details(catalogue, case, first, why))
}

/// Lists the failing seeds of a scenario for each violated property.
pub(crate) fn failed_seeds(case: &Case, runs: &[Report]) -> String {
    let failed = || runs.iter().filter_map(|run| Some((run, run.outcome.as_ref().err()?)));
    let mut by_property: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (run, failure) in failed() {
        by_property.entry(&failure.property).or_default().push(run.seed);
    }
    let mut groups: Vec<_> = by_property.into_iter().collect();
    groups.sort_by_key(|(_, seeds)| seeds[0]);

    let mut text =
        format!("{} failed {} of {}\n", case.name(), failed().count(), count(runs.len(), "run"));
    for (property, seeds) in groups {
        let s = if seeds.len() == 1 { "" } else { "s" };
        let line = format!("{property}: seed{s} {}", ranges(seeds));
        let _ = writeln!(text, "  {}", wrap(&line, WIDTH - 2, 6));
    }
    text
}

/// Returns a line for each reason for which runs of a scenario were skipped, with their seeds.
/// Also says so if an adversary has decided fewer runs than it had planned.
pub(crate) fn skips(case: &Case, runs: &[Report]) -> String {
    let mut by_reason: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for run in runs {
        if let Some(reason) = run.skipped() {
            by_reason.entry(reason).or_default().push(run.seed);
        }
    }
    let mut text = String::new();
    for (reason, seeds) in by_reason {
        let s = if seeds.len() == 1 { "" } else { "s" };
        let _ = writeln!(text, "{} skipped seed{s} {}: {reason}", case.name(), ranges(seeds));
    }
    let (decided, planned) = decided_of(runs);
    if decided < planned {
        let _ = writeln!(text, "{}", tell_decided(case.name(), decided, planned));
    }
    text
}

/// Returns how many runs an adversary has decided in its passing seeds, and how many it had planned.
pub(crate) fn decided_of(runs: &[Report]) -> (u64, u64) {
    runs.iter().filter_map(decided_runs).fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1))
}

/// Returns `passed`, or `failed` and the reason.
pub(crate) fn ending(outcome: &Outcome) -> String {
    match outcome {
        Ok(()) => "passed".to_string(),
        Err(why) => format!("failed: {why}"),
    }
}

/// Describes one failure in detail. Runs the seed again to get the end of its trace.
pub(crate) fn details(catalogue: &Catalogue, case: &Case, run: &Report, why: &Failure) -> String {
    let (name, seed) = (case.name(), run.seed);
    let options = Options { trace: Trace::last(KEPT_RECORDS), ..Options::default() };
    // A run in an endless loop would hang again.
    let again = (!is_endless(run)).then(|| TimedRun::of(case, seed).run(&options, STEP_TIMEOUT));
    let calls = again.as_ref().map_or_default(|it| it.backtrace.as_slice());
    let (mut why, mut differs) = (why, None);
    if let Some(again) = &again {
        match &again.outcome {
            // With a trace, a failure has its story.
            Err(told) if again.fingerprint == run.fingerprint && told.property == why.property => {
                why = told;
            }
            _ => differs = Some(again),
        }
    }
    let replay = catalogue.replay_command(name, seed);
    let mut text = format!("  scenario:  {name}\n  seed:      {seed}\n");
    text.push_str(&reason(why));
    text.push_str(&backtrace(calls));
    let _ = writeln!(text, "  replay:    {replay}");
    let _ = writeln!(text, "  text file: {replay} --trace {name}-{seed}.txt");
    let _ = writeln!(text, "  web page:  {replay} --html {name}-{seed}.html");
    let is_known = why.property == NOT_DETERMINISTIC;
    if let Some(again) = differs.filter(|_| !is_known) {
        let _ = writeln!(
            text,
            "  This run is not deterministic: it had fingerprint {:016x}, and when it was run again, \
             {:016x} ({}).",
            run.fingerprint,
            again.fingerprint,
            ending(&again.outcome),
        );
    }
    if is_known || differs.is_some() {
        let program = catalogue.program();
        let _ = writeln!(
            text,
            "  `{program} determinism {name} --seed {seed}` shows the first difference."
        );
    }
    text + &last_records(&again.as_ref().unwrap_or(run).trace, why)
}

/// Formats the reason of a failure, which may have several lines.
pub(crate) fn reason(failure: &Failure) -> String {
    format!("  reason:    {}\n", failure.to_string().replace('\n', "\n             "))
}

/// Formats the calls that led to a panic, if they are known.
pub(crate) fn backtrace(calls: &[String]) -> String {
    if calls.is_empty() {
        return String::new();
    }
    format!("  backtrace: {}\n", calls.join("\n             "))
}

/// Formats the end of a trace, without what has happened after the failure.
pub(crate) fn last_records(whole: &[Record], failure: &Failure) -> String {
    let end = whole.partition_point(|record| record.number <= failure.event);
    let trace = if end == 0 || failure.event == 0 { whole } else { &whole[..end] };
    let rest = if whole.last().map(|it| it.at) > trace.last().map(|it| it.at) {
        " up to that event"
    } else {
        ""
    };
    let last = &trace[trace.len().saturating_sub(LAST_RECORDS)..];
    if last.is_empty() && failure.event > 0 {
        return String::new(); // The run wasn't traced.
    } else if last.is_empty() {
        return "  The trace is empty: the run failed before its first event.\n".to_string();
    }
    let mut text = format!("  the last {} of the trace{rest}:\n", count(last.len(), "record"));
    for record in last {
        let _ = writeln!(text, "  {}", clip(&record.to_string(), LINE));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_with_several_lines_is_indented() {
        let failure = Failure::new("panic", "at src/lib.rs:7:5: not equal\nleft: 1");
        let lines = "  reason:    panic: at src/lib.rs:7:5: not equal\n             \
                     left: 1\n";
        assert_eq!(reason(&failure), lines);
    }
}
