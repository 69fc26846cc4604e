//! All scenarios, one file per part of the labs.
//!
//! The parts that end in `x` are ours: they find errors that the Go suites miss. The labs that the
//! course has had since 2024 and 2025 are in [`kvsrv`].

#[cfg(feature = "labs")]
pub(crate) mod all_labs;
pub(crate) mod background;
pub(crate) mod generic;
pub mod kvsrv;
#[cfg(feature = "lab2")]
pub mod part_2a;
#[cfg(feature = "lab2")]
pub mod part_2b;
#[cfg(feature = "lab2")]
pub mod part_2c;
#[cfg(feature = "lab2")]
pub mod part_2d;
#[cfg(feature = "lab2")]
pub mod part_2x;
#[cfg(feature = "lab3")]
pub mod part_3a;
#[cfg(feature = "lab3")]
pub mod part_3b;
#[cfg(feature = "lab3")]
pub mod part_3x;
#[cfg(feature = "lab4a")]
pub mod part_4a;
#[cfg(feature = "lab4a")]
pub mod part_4ax;
#[cfg(feature = "lab4b")]
pub mod part_4b;
#[cfg(feature = "lab4b")]
pub mod part_4x;
#[cfg(feature = "lab2")]
mod raft_snapshots;
#[cfg(any(feature = "lab3", feature = "lab4a", feature = "rsm", feature = "moves"))]
pub(crate) mod sessions;

pub use harness::scenario::{Scenario, ScenarioScript};
#[cfg(feature = "lab3")]
pub use {kv_lab::lab3, part_3x::scenarios as lab3x};
#[cfg(feature = "lab2")]
pub use {part_2x::scenarios as lab2x, raft_lab::lab2};
#[cfg(feature = "lab4a")]
pub use {part_4a::scenarios as lab4a, part_4ax::scenarios as lab4ax};
#[cfg(feature = "lab4b")]
pub use {part_4b::scenarios as lab4b, part_4x::scenarios as lab4x};

/// Defines the function `scenarios`, which returns the scenarios of a part, their points, and a
/// macro that lists their names. Takes the part, the name of that macro, the type of the cluster, and
/// for each scenario a line with this format:
///
/// `name: servers network snapshots, points checks [Go tests] description`
///
/// The Go test of the numbering 2A to 4B has no quotes, and becomes a part of the `#[test]`'s path.
///
/// A scenario's script is the function with the same name. If scenarios share a script, their lines
/// end with `=> script(arguments)`, and the script gets these arguments after the handle.
///
/// `network` is `reliable`, `unreliable`, or `real` for a reliable one with [`Scenario::real`].
/// `snapshots` is `plain` for none. In labs 3 and 4, it can be the size of the Raft state that triggers
/// a snapshot, in bytes. `checks` says what a failing seed shows: wrong `results`, or bad `speed`, which
/// also stands for progress and the number of messages. Without `, points checks`, the scenario isn't graded.
macro_rules! scenarios {
    ($part:literal $names:ident, $testbed:ident; $(
        $name:ident: $servers:literal $net:ident $snap:tt $(, $points:literal $checks:ident)?
            [$($go:tt)*] $about:literal $(=> $script:ident $args:tt)?;
    )*) => {
        /// Returns the scenarios of this part.
        #[allow(unreachable_pub, reason = "some parts are private")]
        pub fn scenarios() -> Vec<$crate::suites::ScenarioScript<$testbed>> {
            vec![$($crate::suites::ScenarioScript {
                scenario: $crate::suites::Scenario {
                    name: stringify!($name),
                    part: $part,
                    about: $about,
                    go: &[$($crate::suites::scenarios!(@go $go)),*],
                    servers: $servers,
                    unreliable: $crate::suites::scenarios!(@net $net),
                    snapshots: $crate::suites::scenarios!(@snap $snap),
                    max_raft_state: $crate::suites::scenarios!(@limit $snap),
                    pipelined: $crate::suites::scenarios!(@pipe $snap),
                    real: $crate::suites::scenarios!(@real $net),
                },
                script: |lab| Box::pin($crate::suites::scenarios!(@run lab $($script $args)? $name())),
            }),*]
        }

        /// The points of the scenarios that are graded.
        #[allow(dead_code, reason = "the store has no points")]
        pub(crate) const POINTS: &[(&str, $crate::points::Points)] = &[$($((
            stringify!($name),
            $crate::points::Points {
                points: $points,
                cost: $crate::suites::scenarios!(@cost $checks),
            },
        ),)?)*];

        $crate::suites::scenarios! { @names $names [$($name [$($go)*])*] $ }
    };
    // `$dollar` is a dollar sign: a macro can't contain one for the macro that it defines.
    (@names $names:ident [$($scenarios:tt)*] $dollar:tt) => {
        /// Calls the macro `then` with `with`, and the name and the Go tests of each scenario.
        #[doc(hidden)]
        #[macro_export]
        macro_rules! $names {
            ([$dollar($dollar then:tt)+] $dollar with:tt) => {
                $dollar($dollar then)+! { $dollar with $($scenarios)* }
            };
        }
    };
    (@run $lab:ident $script:ident($($arg:expr),*) $($unused:tt)*) => { $script($lab, $($arg),*) };
    (@go $name:literal) => { $name };
    (@go $name:ident) => { stringify!($name) };
    (@cost results) => { $crate::points::WRONG };
    (@cost speed) => { $crate::points::SLOW };
    (@net reliable) => { false };
    (@net unreliable) => { true };
    (@net real) => { false };
    (@real real) => { true };
    (@real $other:ident) => { false };
    (@snap plain) => { false };
    (@snap $snapshots:tt) => { true };
    (@limit $limit:literal) => { Some($limit) };
    (@limit $none:ident) => { None };
    (@pipe pipelined) => { true };
    (@pipe $other:tt) => { false };
}
pub(crate) use scenarios;

#[cfg(feature = "lab2")]
mod raft_lab {
    use super::{ScenarioScript, part_2a, part_2b, part_2c, part_2d};

    /// Returns the scenarios of the parts 2A to 2D.
    pub fn lab2() -> Vec<ScenarioScript<harness::raft_cluster::RaftCluster>> {
        let parts =
            [part_2a::scenarios, part_2b::scenarios, part_2c::scenarios, part_2d::scenarios];
        parts.into_iter().flat_map(|part| part()).collect()
    }
}

#[cfg(feature = "lab3")]
mod kv_lab {
    use super::{ScenarioScript, part_3a, part_3b};

    /// Returns the scenarios of the parts 3A and 3B.
    pub fn lab3() -> Vec<ScenarioScript<harness::kv_cluster::KvCluster>> {
        part_3a::scenarios().into_iter().chain(part_3b::scenarios()).collect()
    }
}
