//! The points of each scenario, as shown by `lab list` and used for grades. They are set in the
//! `scenarios!` lists of [`suites`](crate::suites).
//!
//! Each of labs 2, 3 and 4 has 100 points: 25 for our scenarios (`2x`, `3x` and `4x`), in lab 4
//! six more for `4ax`, and the rest for those of the Go suites.
//! Our scenarios find errors that the Go suites miss. They have few points,
//! so that a solution which passes only the Go suites still gets most of the points. Each of the four labs
//! in [`kvsrv`] has 100 points too. Scenarios without points aren't graded, for example those of this workspace's server.
//!
//! A scenario runs on many seeds, and each seed has an equal share of the points. If the scenario
//! checks results, a failing seed costs 5 shares, so no points are left when a fifth of the seeds
//! fail. If the scenario checks speed or progress, a failing seed costs 2 shares.
//!
//! ```
//! let points = scenarios::points::of("figure_8_2c").unwrap();
//! assert_eq!((points.points, points.cost), (3, 5));
//! assert_eq!(points.credit(50, 50), 300);
//! assert_eq!(points.credit(45, 50), 150);
//! assert_eq!(points.credit(40, 50), 0);
//! ```

#[allow(clippy::wildcard_imports, reason = "the features decide which parts exist")]
use crate::suites::*;

/// The points of a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Points {
    /// The points of a solution that passes with every seed.
    pub points: u32,
    /// How many shares of the points a failing seed costs. Each seed has one share.
    pub cost: u32,
}

impl Points {
    /// Returns the points if `passed` of `seeds` seeds pass, in hundredths and rounded down.
    /// Returns 0 if there are no seeds.
    pub fn credit(self, passed: u64, seeds: u64) -> u64 {
        let lost = u64::from(self.cost) * seeds.saturating_sub(passed);
        let kept = seeds.saturating_sub(lost);
        (u64::from(self.points) * 100 * kept).checked_div(seeds).unwrap_or_default()
    }
}

/// The [cost](Points::cost) of a failing seed in scenarios that find wrong results, such as lost or
/// duplicated writes.
pub(crate) const WRONG: u32 = 5;

/// The [cost](Points::cost) of a failing seed in scenarios that check speed, progress, or the
/// number of messages.
pub(crate) const SLOW: u32 = 2;

/// Returns the points of a scenario, or `None` if it isn't graded.
pub fn of(scenario: &str) -> Option<Points> {
    let labs: &[&[&[(&str, Points)]]] = &[
        #[cfg(feature = "lab2")]
        &[part_2a::POINTS, part_2b::POINTS, part_2c::POINTS, part_2d::POINTS, part_2x::POINTS],
        #[cfg(feature = "lab3")]
        &[part_3a::POINTS, part_3b::POINTS, part_3x::POINTS],
        #[cfg(feature = "lab4a")]
        &[part_4a::POINTS, part_4ax::POINTS],
        #[cfg(feature = "lab4b")]
        &[part_4b::POINTS, part_4x::POINTS],
        #[cfg(feature = "once")]
        &[kvsrv::once::POINTS],
        #[cfg(feature = "versions")]
        &[kvsrv::versions::POINTS, kvsrv::lock::POINTS],
        #[cfg(feature = "rsm")]
        &[
            kvsrv::rsm::POINTS,
            kvsrv::replicas::POINTS,
            kvsrv::replicasx::POINTS,
            kvsrv::snapshots::POINTS,
        ],
        #[cfg(feature = "moves")]
        &[
            kvsrv::moves::POINTS,
            kvsrv::recovery::POINTS,
            kvsrv::controllers::POINTS,
            kvsrv::controllersx::POINTS,
        ],
    ];
    let mut graded = labs.iter().copied().flatten().copied().flatten();
    graded.find(|(name, _)| *name == scenario).map(|(_, points)| *points)
}
