//! Decides when a snapshot replaces the log.

use super::{Cx, Server};
use crate::Hosted;
use crate::mark::Mark;
use raft::Index;
use raft::beyond::Extensions;

/// On a full disk, the size limit of the log is divided by this.
const SHORTER_WHEN_FULL: usize = 16;

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// See [`Gateway::shorten_log`](crate::Gateway::shorten_log).
    pub(crate) fn shorten_log(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.parts.is_idle() && !self.has_stopped() {
            if self.parts.retention.is_empty() {
                self.raft.drop_tail(&mut cx.nested(&mut self.outbox));
            }
            if self.bytes_since_snapshot > self.quiet_log_limit() {
                self.save(cx);
            }
        }
    }

    /// See [`Gateway::erase`](crate::Gateway::erase).
    pub(crate) fn erase(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.can_erase() {
            self.raft.trim_tail(&mut cx.nested(&mut self.outbox), None);
            self.keep_current_and(cx, None);
            cx.disk.erase();
        }
    }

    /// Returns false while the server works on a snapshot, or keeps data for one that catches up.
    pub fn can_erase(&self) -> bool {
        self.parts.is_idle() && self.parts.retention.is_empty() && !self.has_stopped()
    }

    /// Returns the last entry that may have changed the state, and so may have deleted something.
    /// A tick counts only if it has changed the [size](Hosted::state_bytes) of the state.
    #[inline]
    pub fn last_change(&self) -> Index {
        self.parts.last_change
    }

    /// Returns the last entry that the snapshot in parts covers.
    #[inline]
    pub fn last_saved(&self) -> Index {
        self.parts.up_to
    }

    /// Takes a snapshot if the log is too large and the snapshot would free at least half of the
    /// limit. Without the second condition, a long tail of uncommitted entries would cause a
    /// snapshot at every step.
    pub(super) fn maybe_snapshot(&mut self, cx: &mut Cx<'_, S, R>) {
        let Some(limit) = self.log_limit() else { return };
        // On a full disk, a snapshot that shortens the log makes room.
        let has_room = cx.disk.has_room();
        let limit = if has_room { limit } else { limit / SHORTER_WHEN_FULL };
        let log_bytes = self.own_log_bytes(&*cx.disk);
        let is_long = log_bytes > limit && 2 * self.bytes_since_snapshot >= limit;
        let may_be_smaller = !has_room && self.has_changed() && self.has_waited_to_save(cx.now);
        if self.bytes_since_snapshot > 0 && (is_long || may_be_smaller) {
            if !has_room {
                cx.note("snapshot on a full disk", format_args!("up to {}", self.applied));
            }
            if self.config.part_bytes.is_some() {
                return self.save(cx);
            }
            let mut state = Vec::new();
            Mark::STATE.write(self.levels.used(), &mut state);
            state.append(&mut self.service.save());
            self.raft.snapshot(&mut cx.nested(&mut self.outbox), self.applied, &state);
            (self.bytes_since_snapshot, self.ticks.idle_bytes) = (0, 0);
        }
    }
}
