//! What the program `lab` and the tests of this package need beyond the public interface. All of it
//! may change in any version.

#[cfg(feature = "textbook")]
pub use crate::catalogue::labs::textbook::textbook;
pub use crate::catalogue::years::{explain_other_year, part_in_year, with_year};
#[cfg(any(feature = "lab3", feature = "lab4a"))]
pub use crate::search::{DEVIATION, Deviations, MESSAGES, search_case};
#[cfg(feature = "labs")]
pub use crate::suites::all_labs::scenarios_of_labs;
pub use crate::suites::generic::{check_appends, token};
#[cfg(feature = "lab2")]
pub use crate::suites::part_2x::real_networks::has_pre_vote;

use crate::catalogue::Catalogue;
use crate::fuzz::{FuzzTarget, System};
use crate::scale::Scale;
use harness::Outcome;
use harness::run::Report;
use std::time::Duration;

/// The keys under which an adversary counts its runs in [`Report::events`].
pub(crate) const DECIDED_RUNS: &str = "decided runs";
pub(crate) const PLANNED_RUNS: &str = "planned runs";

/// The grader's default limits for one run.
pub const GRADER_CPU: Duration = Duration::from_secs(5);
/// In mebibytes.
pub const GRADER_MEMORY: u64 = 1024;
/// An adversary makes many runs, and gets this many times the time.
pub const ADVERSARY_FACTOR: u32 = 5;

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

/// Measures the real server with a seed. Returns the number of clients, and their operations per
/// second.
pub type MeasureServer = fn(Scale, u64) -> Outcome<(usize, f64)>;

/// Returns what measures the throughput of the real server, or `None` if the catalogue has none.
pub fn scale_of_server(catalogue: &Catalogue) -> Option<MeasureServer> {
    catalogue.server
}

/// Returns whether the catalogue tests a Raft that wasn't written for lab 2.
pub fn has_outside_raft(catalogue: &Catalogue) -> bool {
    matches!(catalogue.fuzz_target(System::Raft), Some(FuzzTarget::Raft(raft)) if !raft.is_of_lab())
}

/// Returns whether this is the catalogue of the program `textbook`.
pub fn is_textbook(catalogue: &Catalogue) -> bool {
    catalogue.is_textbook
}
