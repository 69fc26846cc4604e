//! Counts which features and faults were active at the same moment. Most bugs need two.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    // A client waits for the answer to such a command.
    LargeCommand,
    BlockingPop,
    Publish,
    Watch,
    Once,
    Expiry,
    /// The client's server doesn't belong to the group of its database.
    OtherGroup,

    // A server is in this state.
    SlowScript,
    Snapshot,
    Move,
    FullStore,
    FullDisk,
    HangingDisk,
    Crash,
    Pause,
    Partition,
}

const ALL: [Feature; 16] = [
    Feature::LargeCommand,
    Feature::BlockingPop,
    Feature::Publish,
    Feature::Watch,
    Feature::Once,
    Feature::Expiry,
    Feature::OtherGroup,
    Feature::SlowScript,
    Feature::Snapshot,
    Feature::Move,
    Feature::FullStore,
    Feature::FullDisk,
    Feature::HangingDisk,
    Feature::Crash,
    Feature::Pause,
    Feature::Partition,
];

/// In how many cases each pair was active at once. The later feature of [`ALL`] comes first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pairs(BTreeMap<(Feature, Feature), u64>);

impl Pairs {
    /// Notes a moment of one case.
    pub(crate) fn on_active(&mut self, active: &BTreeSet<Feature>) {
        for later in active {
            for earlier in active.range(..later) {
                self.0.insert((*later, *earlier), 1);
            }
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (pair, cases) in &other.0 {
            *self.0.entry(*pair).or_default() += cases;
        }
    }

    pub(crate) fn missing(&self) -> Vec<String> {
        let mut missing = Vec::new();
        for (place, later) in ALL.iter().enumerate() {
            for earlier in &ALL[..place] {
                if !self.0.contains_key(&(*later, *earlier)) {
                    missing.push(format!("{earlier:?} with {later:?}"));
                }
            }
        }
        missing
    }
}

impl fmt::Display for Pairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cases in which two features were active at once:")?;
        for (place, later) in ALL.iter().enumerate() {
            for earlier in &ALL[..place] {
                write!(f, "{:>5} ", self.0.get(&(*later, *earlier)).unwrap_or(&0))?;
            }
            writeln!(f, "{later:?}")?;
        }
        Ok(())
    }
}
