//! Time in replicated services, for leases and expiry.
//!
//! Replicas must not read a clock, or they would reach different states. Instead, the leader adds a
//! reading of its own clock to each operation that it proposes, and all replicas compute the same
//! time from the log.

use raft::Term;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A reading of the leader's clock: how long it has led when it proposes an operation.
///
/// A service stores it in the operation: see [`Service::stamp`](super::Service::stamp). The default
/// value means "not stamped yet".
///
/// ```
/// use kvraft::rsm::Stamp;
/// use std::time::Duration;
/// let stamp = Stamp::new(raft::Term::new(1), Duration::from_secs(3));
/// assert_ne!(stamp, Stamp::default());
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stamp {
    term: Term,
    led_for: Duration,
}

impl Stamp {
    /// Creates a stamp of the leader of `term`, which has led for `led_for`.
    pub const fn new(term: Term, led_for: Duration) -> Self {
        Self { term, led_for }
    }

    /// Returns the term of the leader.
    pub const fn term(self) -> Term {
        self.term
    }

    /// Returns for how long the leader had led.
    pub const fn led_for(self) -> Duration {
        self.led_for
    }
}

/// The time in a cluster: the time of the last stamp by an earlier leader, plus how long the
/// present leader has led by its own clock. It is part of a service's state.
///
/// Clocks of different servers are never compared. While no server leads, cluster time stands
/// still. So between two operations, no more cluster time passes than the leaders' clocks measure.
/// Something that expires may last longer than planned, but never shorter.
///
/// Only an operation in the log advances the time, and only such an operation may decide that
/// something has expired. A read with [`Reads::Index`](super::Reads::Index) has no log entry, so it
/// sees the time of the last one.
///
/// ```
/// use kvraft::rsm::{ClusterClock, Stamp};
/// use std::time::Duration;
///
/// let stamp = |term, secs| Stamp::new(raft::Term::new(term), Duration::from_secs(secs));
/// let mut clock = ClusterClock::default();
/// assert_eq!(clock.advance(stamp(1, 5)).as_secs(), 5);
/// assert_eq!(clock.advance(stamp(1, 7)).as_secs(), 7);
/// assert_eq!(clock.advance(stamp(4, 2)).as_secs(), 9, "a new leader continues from there");
/// assert_eq!(clock.advance(Stamp::default()).as_secs(), 9, "no leader has stamped this");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClusterClock {
    now: Duration,
    /// The term of the last stamp.
    term: Term,
    /// The time of the last stamp before that term.
    term_began: Duration,
}

impl ClusterClock {
    /// Advances to the time of an operation's stamp, and returns it. A service calls this when it
    /// applies the operation.
    pub fn advance(&mut self, stamp: Stamp) -> Duration {
        if stamp.term > self.term {
            (self.term, self.term_began) = (stamp.term, self.now);
        }
        if stamp.term == self.term {
            self.now = self.now.max(self.term_began.saturating_add(stamp.led_for));
        }
        self.now
    }

    /// Returns the time of the last operation with a stamp.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Returns the time of a stamp, without advancing to it. A service calls this when it reads.
    ///
    /// ```
    /// use kvraft::rsm::{ClusterClock, Stamp};
    /// use std::time::Duration;
    ///
    /// let clock = ClusterClock::default();
    /// let stamp = Stamp::new(raft::Term::new(1), Duration::from_secs(5));
    /// assert_eq!((clock.at(stamp).as_secs(), clock.now().as_secs()), (5, 0));
    /// ```
    pub fn at(&self, stamp: Stamp) -> Duration {
        self.clone().advance(stamp)
    }

    /// Returns the clock for another cluster, which begins with the same state. Its terms begin
    /// again, and stamps with a lower term than the last one would be ignored.
    ///
    /// ```
    /// use kvraft::rsm::{ClusterClock, Stamp};
    /// use std::time::Duration;
    ///
    /// let stamp = |term, secs| Stamp::new(raft::Term::new(term), Duration::from_secs(secs));
    /// let mut clock = ClusterClock::default();
    /// clock.advance(stamp(9, 5));
    /// assert_eq!(clock.for_new_cluster().advance(stamp(1, 2)).as_secs(), 7);
    /// ```
    #[must_use]
    pub fn for_new_cluster(&self) -> Self {
        Self { now: self.now, term_began: self.now, ..Self::default() }
    }

    /// Returns the stamp that the present time belongs to.
    pub fn last_stamp(&self) -> Stamp {
        Stamp::new(self.term, self.now.saturating_sub(self.term_began))
    }

    /// Adds time that no leader has measured, such as an outage whose length the service knows.
    pub fn skip(&mut self, time: Duration) {
        self.term_began += time;
        self.now += time;
    }
}
