//! Finds out whether a cluster has done no operation yet. Its level then rises by itself, and
//! requests wait for that. Otherwise they would get the rules of a version that never ran here.
//!
//! A server's own state doesn't tell:
//!
//! 1. A server without a snapshot restarts with a new version of the program.
//! 2. Until it has applied its log, its state is unused.
//! 3. It raises the level, and the operator can't roll back.
//!
//! So it first asks for the leader's latest index, as a read does.

use super::duties::RETRY_PAUSE;
use labrpc::Instant;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewCluster {
    AsksAt(Instant),
    HasAsked,
    /// The cluster is new if the state is unused at this index.
    WaitsFor(u64),
    Yes,
    /// The state is used, or has the program's level.
    No,
}

impl NewCluster {
    pub(crate) fn new(level: u16) -> Self {
        if level == 0 { Self::No } else { Self::AsksAt(Instant::ZERO) }
    }

    pub(crate) fn is_possible(self) -> bool {
        self != Self::No
    }

    pub(crate) fn is_certain(self) -> bool {
        self == Self::Yes
    }

    /// Takes what this server's state looks like after the entry `applied`.
    pub(crate) fn update(&mut self, is_unused_below_level: bool, applied: u64) {
        if !is_unused_below_level {
            *self = Self::No;
        } else if matches!(*self, Self::WaitsFor(index) if index <= applied) {
            *self = Self::Yes;
        }
    }

    /// Returns whether to ask the leader now.
    pub(crate) fn take_question(&mut self, now: Instant) -> bool {
        let is_due = matches!(*self, Self::AsksAt(at) if at <= now);
        if is_due {
            *self = Self::HasAsked;
        }
        is_due
    }

    pub(crate) fn on_index(&mut self, index: u64) {
        if *self == Self::HasAsked {
            *self = Self::WaitsFor(index);
        }
    }

    pub(crate) fn on_failure(&mut self, now: Instant) {
        if *self == Self::HasAsked {
            *self = Self::AsksAt(now + RETRY_PAUSE);
        }
    }

    pub(crate) fn next_wakeup(self) -> Option<Instant> {
        if let Self::AsksAt(at) = self { Some(at) } else { None }
    }
}
