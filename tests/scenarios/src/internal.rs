//! What `lab`, `golab` and the tests of this package need beyond the public interface. All of it may
//! change in any version.

#[cfg(all(feature = "lab2", feature = "lab3", feature = "lab4b"))]
pub use crate::catalogue::labs::foreign::labs_2_to_4;
#[cfg(feature = "textbook")]
pub use crate::catalogue::labs::textbook::textbook;
pub use crate::catalogue::years::{
    explain_other_year, is_go_name_in_year, part_in_year, with_year,
};
pub use crate::decided::{decided_runs, tell_decided};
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
use std::time::Duration;

/// The grader's default limits for one run.
pub const GRADER_CPU: Duration = Duration::from_secs(5);
/// In mebibytes.
pub const GRADER_MEMORY: u64 = 1024;
/// An adversary makes many runs, and gets this many times the time.
pub const ADVERSARY_FACTOR: u32 = 5;

/// Measures the real server with a seed. Returns the number of clients, and their operations per
/// second.
pub type MeasureServer = fn(Scale, u64) -> Outcome<(usize, f64)>;

/// Returns whether the catalogue tests a Raft that wasn't written for lab 2.
pub fn has_outside_raft(catalogue: &Catalogue) -> bool {
    matches!(catalogue.fuzz_target(System::Raft), Some(FuzzTarget::Raft(raft)) if !raft.is_of_lab())
}
