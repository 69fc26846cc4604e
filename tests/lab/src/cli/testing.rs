//! Turns scenarios into `#[test]`s, for any implementation.
//!
//! ```
//! # use lab::raft::Raft as MyRaft;
//! lab::raft_tests!(MyRaft); // the tests of lab 2: `cargo test 2A`
//! lab::raft_tests_2x!(MyRaft); // more, for bugs that the labs' own tests miss
//! # fn main() {}
//! ```
//!
//! A test's path has its part, its scenario and its Go test in the numbering 2A to 4B, as in
//! `lab_2C::figure_8_2c::TestFigure82C`. So `cargo test` takes `2C`, `2c`, `figure_8` or
//! `TestFigure8`. The tests of the labs since 2024 have only the names of their scenarios.
//!
//! Each test runs its scenario with [`DEFAULT_TEST_SEEDS`] seeds. `LAB_SEEDS=100 cargo test` runs the seeds 0 to 99 of
//! each scenario, and `LAB_SEED=17 cargo test` only seed 17. The first seed is run twice, to check that your code is
//! deterministic. A call into your code that takes longer than 20 s fails the test.
//!
//! The scenarios assume that
//!
//! - replies are messages of the kind [`Kind::Reply`](labrpc::Kind),
//! - a Raft discards log entries after a snapshot, so that its log has at most 80 entries (2D),
//! - a server that hears no leader raises its term, which a Raft with pre-vote doesn't do (2X).

use super::explain;
use super::watchdog::{STEP_TIMEOUT, TimedRun, is_endless};
use harness::run::{Options, Report};
use scenarios::catalogue::Catalogue;
use std::env;
use std::io::{self, Write};
use std::ops::Range;
use std::time::Duration;

/// How many seeds each test runs by default.
pub const DEFAULT_TEST_SEEDS: u64 = 10;

/// Runs one scenario with the seeds from the environment, as a test.
///
/// # Panics
/// If a run fails, with a description of the failure, or if `LAB_SEED` or `LAB_SEEDS` is invalid.
#[track_caller]
pub fn check(catalogue: &Catalogue, name: &str) {
    let default = catalogue.test_seeds().unwrap_or(DEFAULT_TEST_SEEDS);
    let seeds = match seeds_from(variable("LAB_SEED"), variable("LAB_SEEDS"), default) {
        Ok(seeds) => seeds,
        Err(why) => panic!("{why}"),
    };
    if let Err(text) = run_seeds(catalogue, name, seeds, STEP_TIMEOUT) {
        panic!("\n{text}");
    }
}

/// Runs one scenario with some seeds. If a step takes longer than `step_timeout`, its run fails, and the remaining
/// seeds are skipped.
///
/// # Errors
/// A description of the failures.
pub fn run_seeds(
    catalogue: &Catalogue,
    name: &str,
    seeds: impl IntoIterator<Item = u64>,
    step_timeout: Duration,
) -> Result<(), String> {
    let case = catalogue.find(name).ok_or_else(|| format!("there is no scenario `{name}`"))?;
    let mut runs = Vec::new();
    for seed in seeds {
        let run = TimedRun::of(case, seed).run(&Options::default(), step_timeout);
        runs.push(Report { history: Vec::new(), ..run }); // Only `replay` shows a history.
        if runs.last().is_some_and(is_endless) {
            break;
        }
    }
    if let Some(text) = explain::failures(catalogue, case, &runs) {
        return Err(text);
    }
    // Unlike `eprint!`, this also shows for a test that passes.
    let _ = io::stderr().write_all(explain::skips(case, &runs).as_bytes());
    let Some(first) = runs.first() else { return Ok(()) };
    let again = TimedRun::of(case, first.seed).run(&Options::default(), step_timeout).fingerprint;
    if again == first.fingerprint {
        return Ok(());
    }
    Err(format!(
        "{name} is not deterministic: seed {} had fingerprint {:016x} the first time and {again:016x} the \
         second\n  `{} determinism {name}` shows the first difference\n",
        first.seed,
        first.fingerprint,
        catalogue.program(),
    ))
}

/// Returns an environment variable. Invalid Unicode is replaced, so that parsing fails with a message.
fn variable(name: &str) -> Option<String> {
    env::var_os(name).map(|value| value.to_string_lossy().into_owned())
}

fn seeds_from(
    seed: Option<String>,
    seeds: Option<String>,
    default: u64,
) -> Result<Range<u64>, String> {
    match (seed, seeds) {
        (Some(_), Some(_)) => Err("set LAB_SEED or LAB_SEEDS, not both".to_string()),
        (Some(value), None) => match value.trim().parse::<u64>() {
            Ok(seed) if seed < u64::MAX => Ok(seed..seed + 1),
            _ => Err(format!("LAB_SEED={value}: expected a seed such as 17")),
        },
        (None, Some(value)) => match value.trim().parse::<u64>() {
            Ok(count) if count > 0 => Ok(0..count),
            _ => Err(format!("LAB_SEEDS={value}: expected a number of seeds such as 100")),
        },
        (None, None) => Ok(0..default),
    }
}

/// Creates a `#[test]` for each scenario of lab 2, for a type that implements [`raft::Consensus`].
///
/// The tests have the names of the scenarios, so `cargo test 2a` runs part 2A. A failing test prints a command that
/// replays the run. The command begins with `cargo run --release --`. If your program is started in another way, pass
/// that beginning as a second argument. `; seeds = 100` after the arguments sets the default
/// number of seeds:
///
/// ```
/// # use lab::raft::Raft as MyRaft;
/// lab::raft_tests!(MyRaft, "cargo run -p my-raft --release --"; seeds = 100);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! raft_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_2A: names_2a, lab_2B: names_2b, lab_2C: names_2c, lab_2D: names_2d]
            ($crate::Catalogue::of_raft::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of part 2X, which finds bugs that the labs' own tests miss. The arguments are
/// those of [`raft_tests!`].
#[macro_export]
macro_rules! raft_tests_2x {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_2X: names_2x]
            ($crate::Catalogue::of_raft::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of the parts 2A to 2X, for a Raft that
/// [wasn't written for lab 2](crate::Catalogue::of_any_raft). The arguments are those of
/// [`raft_tests!`].
///
/// ```
/// # use lab::raft::Raft as MyRaft;
/// lab::any_raft_tests!(MyRaft);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! any_raft_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! {
            [lab_2A: names_2a, lab_2B: names_2b, lab_2C: names_2c, lab_2D: names_2d, lab_2X: names_2x]
            ($crate::Catalogue::of_any_raft::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of lab 3, for a type that implements [`Lab3`](crate::Lab3).
///
/// The optional second argument is explained at [`raft_tests!`]. To test your Raft with the reference servers on top of
/// it, use [`ReferenceKv`](crate::ReferenceKv):
///
/// ```
/// # use lab::raft::Raft as MyRaft;
/// lab::kv_tests!(lab::ReferenceKv<MyRaft>);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! kv_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_3A: names_3a, lab_3B: names_3b]
            ($crate::Catalogue::of_kv::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of part 3X, which finds bugs that the labs' own tests miss. The arguments are
/// those of [`kv_tests!`].
#[macro_export]
macro_rules! kv_tests_3x {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_3X: names_3x]
            ($crate::Catalogue::of_kv::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of lab 4A, for a type that implements [`Lab4A`](crate::Lab4A). The optional
/// second argument is explained at [`raft_tests!`].
#[macro_export]
macro_rules! master_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_4A: names_4a]
            ($crate::Catalogue::of_master::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of part 4AX, which checks every rule of the master. The
/// arguments are those of [`master_tests!`].
#[macro_export]
macro_rules! master_tests_4ax {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_4AX: names_4ax]
            ($crate::Catalogue::of_master::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of lab 4B, for a type that implements [`Lab4B`](crate::Lab4B). The optional
/// second argument is explained at [`raft_tests!`].
#[macro_export]
macro_rules! shard_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_4B: names_4b]
            ($crate::Catalogue::of_shards::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of part 4X, which finds bugs that the labs' own tests miss. The arguments are
/// those of [`shard_tests!`].
#[macro_export]
macro_rules! shard_tests_4x {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::numbered_tests! { [lab_4X: names_4x]
            ($crate::Catalogue::of_shards::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of lab 2 of 2024, for a type that implements [`OnceLab`](crate::OnceLab).
/// The optional second argument is explained at [`raft_tests!`].
#[macro_export]
macro_rules! once_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::part_tests! { [names_once]
            ($crate::Catalogue::of_once::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of lab 2 since 2025, for a type that implements [`VersionsLab`](crate::VersionsLab).
/// The optional second argument is explained at [`raft_tests!`].
#[macro_export]
macro_rules! versions_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::part_tests! { [names_versions names_lock]
            ($crate::Catalogue::of_versions::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of lab 4 since 2025, for a type that implements [`RsmLab`](crate::RsmLab).
/// The optional second argument is explained at [`raft_tests!`].
#[macro_export]
macro_rules! rsm_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::part_tests! { [names_rsm names_replicas names_replicasx names_snapshots]
            ($crate::Catalogue::of_rsm::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario of lab 5 since 2025, for a type that implements [`MovesLab`](crate::MovesLab).
/// The optional second argument is explained at [`raft_tests!`].
#[macro_export]
macro_rules! moves_tests {
    ($implementation:ty $(, $program:expr)? $(,)? $(; seeds = $seeds:expr)?) => {
        $crate::part_tests! { [names_moves names_recovery names_controllers names_controllersx]
            ($crate::Catalogue::of_moves::<$implementation>()
                $(.with_program($program))? $(.with_test_seeds($seeds))?)
        }
    };
}

/// Creates a `#[test]` for each scenario. Takes their names, which a list of Go tests may follow.
#[doc(hidden)]
#[macro_export]
macro_rules! scenario_tests {
    (@one $catalogue:tt $name:ident) => {
        #[test]
        fn $name() {
            $crate::cli::testing::check(&$catalogue, stringify!($name));
        }
    };
    // The names of other years would match the wrong filter: `TestBasic4A` of 2024 is in part 3A.
    (@one $catalogue:tt $name:ident $other_year:literal $($rest:tt)*) => {
        $crate::scenario_tests! { @one $catalogue $name $($rest)* }
    };
    (@one $catalogue:tt $name:ident $go:ident $($rest:tt)*) => {
        mod $name {
            use super::*;

            #[test]
            fn $go() {
                $crate::cli::testing::check(&$catalogue, stringify!($name));
            }
        }
    };
    ($catalogue:tt $($name:ident $([$($go:tt)*])?)*) => {
        $($crate::scenario_tests! { @one $catalogue $name $($($go)*)? })*
    };
}

/// Creates a module of tests for each part that has a number. Takes the names of the modules, each
/// with the macro that lists its scenarios.
#[doc(hidden)]
#[macro_export]
macro_rules! numbered_tests {
    ([$($part:ident: $names:ident),*] $catalogue:tt) => {
        $(
            #[cfg(test)]
            #[allow(non_snake_case)]
            mod $part {
                pub(super) struct Solution;
                $crate::part_tests! { [$names] (Solution::catalogue()) }
            }

            // Inside the module, a path such as `super::MyRaft` would mean something else.
            #[cfg(test)]
            impl $part::Solution {
                fn catalogue() -> $crate::Catalogue {
                    $catalogue
                }
            }
        )*
    };
}

/// Creates a `#[test]` for each scenario of some parts. Takes the macros that list the names of their scenarios.
#[doc(hidden)]
#[macro_export]
macro_rules! part_tests {
    ([$($names:ident)*] $catalogue:tt) => {
        $($crate::scenarios::$names! { [$crate::scenario_tests] $catalogue })*
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_selects_seeds() {
        let seeds = |seed: Option<&str>, seeds: Option<&str>| {
            seeds_from(seed.map(str::to_string), seeds.map(str::to_string), 3)
        };
        assert_eq!(seeds(None, None), Ok(0..3));
        assert_eq!(seeds(Some("17"), None), Ok(17..18));
        assert_eq!(seeds(None, Some("100")), Ok(0..100));
        for bad in ["", "x", "-1", "1.5", "18446744073709551615"] {
            assert!(seeds(Some(bad), None).unwrap_err().starts_with("LAB_SEED="), "{bad}");
        }
        for bad in ["", "x", "-1", "0"] {
            assert!(seeds(None, Some(bad)).unwrap_err().starts_with("LAB_SEEDS="), "{bad}");
        }
        assert!(seeds(Some("1"), Some("2")).unwrap_err().contains("not both"));
    }
}
