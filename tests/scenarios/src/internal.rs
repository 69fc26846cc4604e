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

use crate::catalogue::{Case, Catalogue, Compile, Origin};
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
    matches!(catalogue.origin, Origin::Textbook)
}

/// Returns the catalogue of solutions in another language. Each case comes with the part that its
/// scenario has in the default numbering.
pub fn foreign_catalogue(cases: Vec<(Case, &'static str)>, compile: Compile) -> Catalogue {
    let mut renamed = Vec::new();
    for (mut case, default_part) in cases {
        case.default_part = default_part;
        renamed.push(case);
    }
    let mut catalogue = Catalogue::new(renamed);
    catalogue.origin = Origin::Foreign(compile);
    catalogue
}

/// Returns what compiles the solutions, if they are in another language.
pub fn foreign_compiler(catalogue: &Catalogue) -> Option<Compile> {
    match catalogue.origin {
        Origin::Foreign(compile) => Some(compile),
        Origin::Crate | Origin::Textbook => None,
    }
}

/// Returns the part of a case in the default numbering.
pub fn default_part(case: &Case) -> &'static str {
    case.default_part
}
