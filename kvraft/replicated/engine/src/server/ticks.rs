//! Tells the service the time, so that things expire.
//!
//! Only entries in the log tell a service that time has passed. So if something has expired by the
//! leader's clock, the leader proposes a *tick* before the next operation, and before a read that
//! would still see it. It also does so without clients: memory must be freed, and after a change of
//! leaders, time goes on from the last tick.

use super::time_of_day::TimeWait;
use super::{CommandRef, Cx, Host, Server};
use crate::requests::Kept;
use crate::{Hosted, Request, Stamp};
use labrpc::Instant;
use labrpc::times;
use raft::Index;
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Two ticks before operations are at least this far apart. Times are rounded to this.
const PRECISION: Duration = Duration::from_millis(1);

/// How long to wait after a tick could not be proposed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// When a leader tells its service the time.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Ticks {
    /// When the last tick was proposed.
    #[serde(with = "times")]
    told_at: Option<Instant>,
    /// The last tick, or the last operation that may let something expire. Until it is applied, the
    /// state doesn't show what expires next.
    pub last: Index,
    /// When to propose the next tick, if no operation comes before.
    #[serde(with = "times")]
    pub next_at: Option<Instant>,
    /// The size of the ticks since the latest snapshot that have freed nothing.
    pub idle_bytes: usize,
    /// Whether a driver provides the [time of day](super::time_of_day).
    #[serde(skip)]
    pub has_driver: bool,
    /// Recordings begin only while no request waits for that.
    #[serde(skip)]
    pub wait: TimeWait,
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns the reading of this leader's clock, or `None` if this server doesn't lead.
    pub(super) fn present_stamp(&self, now: Instant) -> Option<Stamp> {
        self.leading_term.map(|term| Stamp::new(term, now.since(self.leading_since)))
    }

    /// Returns whether more than the time has changed since the latest snapshot, so that a new one
    /// may be smaller.
    pub(super) fn has_changed(&self) -> bool {
        self.bytes_since_snapshot > self.ticks.idle_bytes
    }

    /// Notes that the state may change so that something expires.
    pub(super) fn expect_ticks(&mut self, index: Index) {
        self.ticks.last = self.ticks.last.max(index);
    }

    /// Proposes a tick if something may have expired, so that the next entry doesn't see it.
    pub(super) fn tick_before_operation(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.host == Host::Program {
            return;
        }
        let Some(stamp) = self.present_stamp(cx.now) else { return };
        let left = self.service.time_left(stamp);
        let may_have_expired = left == Some(Duration::ZERO)
            || self.applied < self.ticks.last && (left.is_some() || self.levels.used() > 0);
        if may_have_expired && self.ticks.told_at.is_none_or(|at| cx.now >= at + PRECISION) {
            self.tick(cx);
        }
    }

    /// Proposes a tick if the barrier of an execution has held one back.
    pub(super) fn tick_if_overdue(&mut self, cx: &mut Cx<'_, S, R>) {
        let left = self.present_stamp(cx.now).and_then(|stamp| self.service.time_left(stamp));
        if left == Some(Duration::ZERO) {
            self.tick(cx);
        }
    }

    /// Returns the index of the tick, if it could be proposed.
    fn tick(&mut self, cx: &mut Cx<'_, S, R>) -> Option<Index> {
        if self.ticks.wait.holds_requests() {
            return None;
        }
        let mut op = S::tick()?;
        self.stamp(cx.now, &mut op);
        self.ticks.told_at = Some(cx.now);
        let index = self.propose(cx, &CommandRef::Internal(&op)).ok().map(|id| id.index);
        match index {
            Some(index) => self.expect_ticks(index),
            // The disk may be full.
            None => self.ticks.next_at = Some(cx.now + RETRY_PAUSE),
        }
        index
    }

    /// Proposes a tick if it is due.
    pub(super) fn maybe_tick(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.ticks.next_at.is_some_and(|at| at <= cx.now) {
            self.ticks.next_at = None;
            self.tick(cx);
        }
    }

    /// Sets the timer for the next tick. Call this after each step.
    pub(super) fn plan_tick(&mut self, now: Instant) {
        if self.requests.has_barrier() || self.ticks.wait.holds_requests() {
            self.ticks.next_at = None;
            return;
        }
        if self.applied < self.ticks.last && self.leading_term.is_some() {
            // The next step comes when that entry is committed.
            return;
        }
        let left = self.present_stamp(now).and_then(|stamp| self.service.time_left(stamp));
        let is_waiting = left == Some(Duration::ZERO) && self.ticks.next_at > Some(now);
        // An operation may have set a deadline that has passed already.
        let is_retry = self.ticks.next_at == self.ticks.told_at.map(|at| at + RETRY_PAUSE);
        if !is_waiting || self.host == Host::Program && !is_retry {
            self.ticks.next_at = left.map(|left| now + left);
        }
    }

    /// Notes the first entry of a new leader. Until it is applied, the log may have anything.
    pub(super) fn on_first_entry(&mut self, index: Index) {
        // Later entries of an earlier term of this server are gone.
        (self.ticks.last, self.ticks.next_at) = (index, None);
    }

    /// Proposes a tick, and after it a read that would have seen something that has expired.
    pub(super) fn read_after_tick(&mut self, cx: &mut Cx<'_, S, R>, read: Kept<S::Op>) {
        let Request { client, seq, op } = &read.request;
        cx.note("reads after a tick", format_args!("{client:?} {seq:?}"));
        let tick = self.tick(cx);
        if self.is_read_to_run(op) {
            self.keep_read(cx, tick, read);
        } else {
            self.propose_kept(cx, read, None);
        }
    }

    /// Returns whether a confirmed read would see something that has expired. Then the read is done
    /// again as an operation in the log, after a tick.
    pub(super) fn sees_expired(&self, op: &S::Op, now: Instant) -> bool {
        self.present_stamp(now).is_some_and(|stamp| self.service.sees_expired(op, stamp))
    }
}
