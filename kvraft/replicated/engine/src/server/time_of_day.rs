//! Holds a leader's requests back until the service knows the time of day.
//!
//! Cluster time stands still while no server leads. A service whose keys must end on time all the
//! same gets the time of day in an entry, which the leader's driver provides. In each term, that
//! entry comes before all other operations and ticks. Otherwise:
//!
//! 1. A token has 8 s left, and all servers are down for an hour.
//! 2. The new leader answers a read before the driver has compared the servers' clocks.
//! 3. The client gets the token.
//!
//! The entry has a level. A cluster gets its first one as soon as all servers know that level,
//! unless it has used only level 0, at which nothing expires.

use super::{CommandRef, Cx, Server};
use crate::{Hosted, Stamp};
use labrpc::Instant;
use raft::Index;
use raft::beyond::Extensions;

/// Whether requests wait for the time of day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TimeWait {
    #[default]
    None,
    /// The cluster's first write above level 0 was declined, and will be repeated.
    FirstWrite,
    /// All requests are held, and the driver must propose the entry.
    ForDriver,
    /// All requests are held until this entry is applied.
    ForEntry(Index),
}

impl TimeWait {
    #[inline]
    pub(crate) fn holds_requests(self) -> bool {
        matches!(self, Self::ForDriver | Self::ForEntry(_))
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Holds the requests of a leader, if the state may have a time of day that is outdated.
    pub(crate) fn doubt_time_of_day(&mut self) {
        let may_have_one = S::TIME_OF_DAY_LEVEL.is_some_and(|it| self.levels.disk() >= it);
        let must_wait = may_have_one && self.leading_term.is_some();
        self.ticks.wait = if must_wait { TimeWait::ForDriver } else { TimeWait::None };
    }

    /// Ends the wait if the entry is applied, or if the whole log shows that it has never had one.
    #[inline]
    pub(super) fn check_time_wait(&mut self) {
        let is_over = match self.ticks.wait {
            TimeWait::None | TimeWait::FirstWrite => false,
            // The driver of a user's own service knows no time of day.
            TimeWait::ForDriver if self.host.is_paced() => true,
            TimeWait::ForDriver => {
                self.applied >= self.ticks.last && Some(self.levels.used()) < S::TIME_OF_DAY_LEVEL
            }
            TimeWait::ForEntry(index) => self.applied >= index,
        };
        if is_over {
            self.ticks.wait = TimeWait::None;
        }
    }

    /// Returns whether an operation must be declined, because the first time of day should come
    /// before it. Otherwise an outage right after its reply would extend its deadline.
    #[inline]
    pub(super) fn needs_first_time(&mut self, cx: &mut Cx<'_, S, R>, op: &S::Op) -> bool {
        let Some(level) = S::TIME_OF_DAY_LEVEL else { return false };
        if self.levels.used() > 0 || !self.ticks.has_driver || S::needs(op) == 0 {
            return false;
        }
        // The gateway would send a long request again and again.
        let may_repeat = !S::is_read(op) && !S::may_span_entries(op);
        if !may_repeat || self.leading_term.is_none() || self.common_level(cx.now) < level {
            self.ticks.wait = TimeWait::None;
            return false;
        }
        // After any question about levels, the leader asks none for `ASK_INTERVAL`. If it asked at
        // each repetition of this write, it might never ask the others to mark their disks.
        let voters = self.room.voters(self.leading_since, cx.now);
        if !voters.are_enough(|server| self.levels.knows(server, level)) {
            self.levels.ask_programs(cx, self.local(), self.room.others(), level);
        }
        self.ticks.wait = TimeWait::FirstWrite;
        true
    }

    /// Proposes the entry with the time of day. Returns false if that isn't possible yet.
    pub(crate) fn propose_time_of_day(&mut self, cx: &mut Cx<'_, S, R>, mut op: S::Op) -> bool {
        // No entry may come between the pieces of an operation, or between effects and the state
        // that they were computed from.
        if self.has_stopped() || self.parts.is_loading() || self.requests.has_proposal() {
            return false;
        }
        self.stamp(cx.now, &mut op);
        let Ok(id) = self.propose(cx, &CommandRef::Internal(&op)) else { return false };
        if self.ticks.wait != TimeWait::None {
            self.ticks.wait = TimeWait::ForEntry(id.index);
        }
        self.after_raft(cx);
        true
    }

    /// Notes that a driver provides the time of day. Returns whether that is new.
    #[inline]
    pub(crate) fn on_time_driver(&mut self) -> bool {
        !std::mem::replace(&mut self.ticks.has_driver, true)
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns whether clients wait until the driver proposes the time of day.
    #[inline]
    pub fn waits_for_time_of_day(&self) -> bool {
        matches!(self.ticks.wait, TimeWait::FirstWrite | TimeWait::ForDriver)
    }

    /// Returns whether the log of this leader should have the time of day.
    pub fn logs_time_of_day(&self, now: Instant) -> bool {
        let is_known = Some(self.common_level(now)) >= S::TIME_OF_DAY_LEVEL;
        self.ticks.wait == TimeWait::ForDriver
            || is_known && (self.levels.used() > 0 || self.ticks.wait == TimeWait::FirstWrite)
    }

    /// Returns the reading of this leader's clock, unless the service has yet to catch up with it.
    pub fn settled_stamp(&self, now: Instant) -> Option<Stamp> {
        if self.ticks.wait.holds_requests() { None } else { self.present_stamp(now) }
    }
}
