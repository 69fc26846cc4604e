//! Applies committed entries and snapshots to the service.

use super::{Cx, Host, Server};
use crate::long_entries::EntryReader;
use crate::mark::Mark;
use crate::message::Command;
use crate::requests::Requests;
use crate::{Answer, Hosted, Lookup, Outcome, Request};
use labrpc::Persister;
use raft::beyond::Extensions;
use raft::{Applied, Index, LogId};
use std::fmt;

/// How many bytes of commands one step applies, where each command counts [`MIN_COST`] more. The
/// next wake-up goes on. Without this limit, a server with a long log would handle no messages for
/// half a second after its start.
const MAX_APPLIED: usize = 1 << 20;

/// What an empty command costs, in bytes that could be applied in the same time.
const MIN_COST: usize = 256;

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns the cost of what it has applied, in the unit of [`MAX_APPLIED`].
    pub(super) fn apply_committed(&mut self, cx: &mut Cx<'_, S, R>) -> usize {
        let mut cost = 0;
        self.apply_at = None;
        while !self.parts.is_loading() && !self.leaves_entries_to_driver() {
            if cost >= MAX_APPLIED {
                self.apply_at = Some(cx.now);
                break;
            }
            let Some(more) = self.apply_next(cx) else { break };
            cost = cost.saturating_add(more);
        }
        cost
    }

    /// Returns whether the driver decides when to go on. A [paced](Host::is_paced) server takes
    /// only snapshots by itself, and the entries that its state already has.
    #[inline]
    fn leaves_entries_to_driver(&self) -> bool {
        self.host.is_paced()
            && self.parts.replaced.is_none()
            && self.raft_snapshot().is_none_or(|last| last.index <= self.parts.up_to)
    }

    /// See [`Gateway::apply_while`](crate::Gateway::apply_while). Returns how many entries it has
    /// applied.
    pub(crate) fn apply_while(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        has_time: &mut dyn FnMut() -> bool,
    ) -> u64 {
        let mut count = 0;
        while self.backlog() > 0 {
            count += 1;
            if self.apply_next(cx).is_none() || !has_time() {
                break;
            }
        }
        if !self.has_stopped() {
            self.after_raft(cx);
        }
        count
    }

    /// Applies the next entry or snapshot, and returns its cost. Returns `None` if there is none,
    /// or if the server has stopped at it.
    #[inline]
    fn apply_next(&mut self, cx: &mut Cx<'_, S, R>) -> Option<usize> {
        let mut cost = 0;
        let disk: &dyn Persister = cx.disk;
        match self.raft.next_applied(disk)? {
            Applied::Command { id: last, .. } | Applied::Snapshot { last, .. }
                if self.parts.replaced.is_some_and(|replaced| last.index <= replaced.index) =>
            {
                cost = MIN_COST;
                self.on_known_entry(cx, last.index);
            }
            Applied::Command { id, command } => {
                cost = command.len() + MIN_COST;
                self.unapplied.bytes = self.unapplied.bytes.saturating_sub(command.len());
                let (level, read) = self.entries.read(command);
                if !self.use_level(cx, level, "an entry in the log") {
                    return None;
                }
                let Some((command, bytes)) = read else {
                    self.entries.last_piece = id.index;
                    self.announce_progress(cx);
                    return Some(cost);
                };
                self.bytes_since_snapshot += bytes;
                if let Ok(Command::Client(Request { op, .. }) | Command::Internal(op)) = &command {
                    cost = cost.saturating_add(S::extra_bytes(op));
                }
                self.apply_entry(cx, id, command, bytes);
            }
            Applied::Snapshot { last, state } if self.config.part_bytes.is_some() => {
                let state = state.to_vec();
                self.begin_loading(cx, last, &state);
            }
            Applied::Snapshot { last, state } => {
                let (level, state) = Mark::STATE.split(state);
                let is_known = level <= self.service.level();
                let loaded = if is_known { self.service.load(state) } else { Ok(()) };
                match loaded {
                    _ if !self.use_level(cx, level, "a snapshot") => {}
                    Ok(()) => self.finish_loading(cx, last),
                    Err(error) => self.refuse_snapshot(cx, last, &error),
                }
            }
        }
        (!self.has_stopped()).then_some(cost)
    }

    /// Applies the command of an entry with this many bytes, and replies to its client.
    fn apply_entry(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        id: LogId,
        command: Result<Command<S::Op>, labgob::Error>,
        bytes: usize,
    ) {
        self.applied = id.index;
        let answer = match command {
            Ok(command @ Command::Internal(_)) => {
                let size = self.service.state_bytes();
                self.apply(cx, command);
                if size != self.service.state_bytes() {
                    self.parts.last_change = id.index;
                } else if size.is_some() {
                    self.ticks.idle_bytes += bytes;
                }
                None
            }
            Ok(command) => self.apply(cx, command),
            // Its proposer could decode it, so servers with another version of the program apply
            // it.
            Err(why)
                if self.host == Host::Program
                    || self.host != Host::Clerks && S::checks_encoding() =>
            {
                return self.stop(format!("entry {id} of the log: {why}"));
            }
            Err(error) => {
                // The entry has the same bytes on all servers, so all of them skip it.
                self.refused += 1;
                cx.note("refused", format_args!("the command at {id}: {error}"));
                None
            }
        };
        if let Some(why) = self.service.fault() {
            return self.stop(format!("entry {} of the log: {why}", id.index));
        }
        self.reply_to_waiting(cx, id, answer);
    }

    /// Notes that the service has the state after the entry `last`.
    pub(super) fn finish_loading(&mut self, cx: &mut Cx<'_, S, R>, last: LogId) {
        let had_state = self.applied != Index::BEFORE_FIRST;
        let what = if had_state { "replaced state by snapshot" } else { "loaded snapshot" };
        cx.note(what, format_args!("up to {last}"));
        self.applied = last.index;
        self.entries = EntryReader::default();
        self.unapplied.bytes = 0;
        self.loaded_snapshot = last.index;
        self.parts.largest_state = self.service.state_bytes().unwrap_or(0);
        (self.bytes_since_snapshot, self.ticks.idle_bytes) = (0, 0);
        // The server doesn't apply the entries that the snapshot covers, so it has no results for
        // the clients that wait for these entries. A retry finds the results in the snapshot's
        // sessions.
        self.tell_to_retry(cx, |waiting| waiting.take_entry_up_to(last.index));
    }

    pub(super) fn refuse_snapshot(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        last: LogId,
        why: &dyn fmt::Display,
    ) {
        let reason = format!("the snapshot up to {last}: {why}");
        cx.note("refused", format_args!("{reason}"));
        self.stop(reason);
    }

    /// Stops the server because it can't decode a snapshot. An invalid command can be skipped.
    /// Skipping a snapshot would lose data unnoticed:
    ///
    /// 1. The server would continue with its present state.
    /// 2. It would apply later entries to a state without the contents of the snapshot.
    /// 3. Its own next snapshot would replace the invalid one. After a restart, or at another
    ///    server, nothing would show that data is missing.
    ///
    /// So the server behaves as if it had crashed before it sent the Raft messages of this step.
    pub(crate) fn stop(&mut self, reason: String) {
        self.refused += 1;
        self.stop_reason = Some(reason);
        self.leading_term = None;
        self.requests = Requests::default();
        self.outbox.clear();
    }

    /// Applies a command, unless its operation has already been done. Returns the answer to the
    /// client, or `None` if no client waits for one.
    pub(super) fn apply(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        command: Command<S::Op>,
    ) -> Option<Answer<S::Reply>> {
        let Request { client, seq, op } = match command {
            Command::NoOp | Command::Piece(_) => return None,
            Command::Internal(op) => {
                self.apply_to_service(&op);
                return None;
            }
            Command::Client(request) => request,
        };
        // A client without a reply retries, so the same operation may be in the log twice.
        let is_write = !S::is_read(&op);
        if is_write {
            self.parts.last_change = self.applied;
        }
        if is_write && let Some(sessions) = self.service.sessions(&op) {
            match sessions.lookup(client, seq) {
                Lookup::New => {}
                Lookup::Done(reply) => {
                    let reply = reply.clone();
                    // If this is the first entry after a snapshot, the session comes from the
                    // snapshot.
                    let is_first = self.applied == self.loaded_snapshot.next();
                    let what = if is_first { "duplicate after a snapshot" } else { "duplicate" };
                    cx.note(what, format_args!("{client:?} {seq:?}"));
                    return Some(Answer::Done(reply));
                }
                Lookup::Superseded => {
                    cx.note("stale duplicate", format_args!("{client:?} {seq:?}"));
                    return None;
                }
            }
        }
        match self.apply_to_service(&op) {
            Outcome::Done(reply) => {
                if is_write && let Some(sessions) = self.service.sessions(&op) {
                    sessions.remember(client, seq, reply.clone());
                }
                Some(Answer::Done(reply))
            }
            Outcome::Refused(reply) => {
                cx.note("refused when applied", format_args!("{client:?} {seq:?}"));
                Some(Answer::Refused(reply))
            }
        }
    }
}
