//! Says how many of an adversary's runs were decided.

use harness::run::Report;

/// The keys under which an adversary counts its runs in [`Report::events`].
pub(crate) const DECIDED_RUNS: &str = "decided runs";
pub(crate) const PLANNED_RUNS: &str = "planned runs";

/// Returns how many runs of an adversary's seed were decided, and how many were planned. Returns
/// `None` for a script, and for a seed that has failed.
pub fn decided_runs(report: &Report) -> Option<(u64, u64)> {
    let count = |key| report.events.get(key).copied();
    Some((count(DECIDED_RUNS).unwrap_or(0), count(PLANNED_RUNS)?))
}

/// Says how many runs of an adversary were decided.
pub fn tell_decided(scenario: &str, decided: u64, planned: u64) -> String {
    let text = format!("{scenario} decided {decided} of the {planned} runs of its passing seeds");
    if decided == planned {
        return text;
    }
    text + ": the solution takes many steps, or its histories are hard to check"
}
