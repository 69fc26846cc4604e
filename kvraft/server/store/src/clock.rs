//! The clock of a database. It catches up after an outage, and moves with its database.

use kvraft::rsm::{ClusterClock, Stamp};
use raft::Term;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Returns the stamp of a request whose durations count from this time since 1970. No leader has
/// the term 0, and an older leader overwrites any stamp.
pub const fn counting_from(time_of_day: Duration) -> Stamp {
    Stamp::new(Term::new(0), time_of_day)
}

/// Returns the time of [`counting_from`], or `None` for any other stamp.
pub fn counts_from(stamp: Stamp) -> Option<Duration> {
    (stamp.term() == Term::new(0) && !stamp.led_for().is_zero()).then_some(stamp.led_for())
}

/// A [`ClusterClock`] that can go on under a leader that has led for a while.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Clock {
    clock: ClusterClock,
    /// For how long the leader of the last stamp had led when the clock came from another cluster.
    /// A snapshot has it in another place.
    #[serde(skip)]
    pub offset: Duration,
}

impl Clock {
    /// See [`ClusterClock::advance`].
    pub(crate) fn advance(&mut self, stamp: Stamp) -> Duration {
        if !self.offset.is_zero() && stamp.term() > self.clock.last_stamp().term() {
            self.offset = Duration::ZERO;
        }
        self.clock.advance(Stamp::new(stamp.term(), stamp.led_for().saturating_sub(self.offset)))
    }

    #[inline]
    pub(crate) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// See [`ClusterClock::at`].
    pub(crate) fn at(&self, stamp: Stamp) -> Duration {
        self.clone().advance(stamp)
    }

    pub(crate) fn for_new_cluster(&self) -> Self {
        Self { clock: self.clock.for_new_cluster(), offset: Duration::ZERO }
    }

    /// Returns the stamp that the present time belongs to.
    pub(crate) fn last_stamp(&self) -> Stamp {
        let stamp = self.clock.last_stamp();
        Stamp::new(stamp.term(), stamp.led_for().saturating_add(self.offset))
    }

    /// Advances to the time of a stamp, and further if less than `passed` goes by in that way.
    pub(crate) fn catch_up(&mut self, stamp: Stamp, passed: Duration) {
        let least = self.now().saturating_add(passed);
        let missed = least.saturating_sub(self.advance(stamp));
        self.clock.skip(missed);
    }

    /// Goes on from the time of another cluster's clock, at the moment of a stamp. Without the
    /// offset, a leader that has led for ten days would add these.
    pub(crate) fn resume(&mut self, now: Duration, stamp: Stamp) {
        let mut clock = ClusterClock::default();
        clock.skip(now);
        clock.advance(Stamp::new(stamp.term(), Duration::ZERO));
        *self = Self { clock, offset: stamp.led_for() };
    }
}
