//! How a leader begins an [execution](crate::rsm::executions), and what it does with the results.

use super::requests::send_reply;
use super::{CommandRef, Cx, Server};
use crate::rsm::executions::{ExecutionResults, Kept};
use crate::rsm::waiting::{WaitingClient, WaitsFor};
use crate::rsm::{Answer, Once, Request, Service};
use raft::{Consensus, Index, NotLeader};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long effects wait until the servers are ready for their level. All writes wait meanwhile. A
/// server that has just died holds up a level for 3.5 seconds.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(5);

impl<S: Service, R: Consensus> Server<S, R> {
    fn answer_kept(cx: &mut Cx<'_, S, R>, kept: &Kept<S::Op>, answer: Answer<S::Reply>) {
        send_reply::<S, R>(cx, kept.node, kept.request.client, kept.request.seq, answer);
    }

    /// Keeps a confirmed read until the entry `after` is applied. If there is no such entry, or
    /// this server doesn't lead, the client must retry.
    pub(super) fn keep_read(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        after: Option<Index>,
        read: Kept<S::Op>,
    ) {
        match after {
            Some(after) if self.leading_term.is_some() => self.executions.add_read(after, read),
            _ => Self::answer_kept(cx, &read, Answer::NotLeader { leader: None }),
        }
    }

    /// Tells the clients of all kept requests to retry.
    pub(super) fn cancel_executions(&mut self, cx: &mut Cx<'_, S, R>) {
        for kept in self.executions.take_all() {
            Self::answer_kept(cx, &kept, Answer::NotLeader { leader: None });
        }
    }

    /// Proposes a request, or tells its client to retry. Returns the index of the entry.
    pub(super) fn propose_kept(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        kept: &Kept<S::Op>,
    ) -> Option<Index> {
        let id = match self.propose(cx, &CommandRef::Client(&kept.request)) {
            Ok(id) => id,
            Err(NotLeader { leader }) => {
                Self::answer_kept(cx, kept, Answer::NotLeader { leader });
                return None;
            }
        };
        // A session waits for one request at a time. While this request was kept, its client may
        // have left, and the session's next client may wait already. That client must get its
        // reply.
        let (node, Request { client, seq, .. }) = (kept.node, &kept.request);
        let was_kept = kept.since < cx.now;
        let is_taken = was_kept && self.waiting.merge_retry(*client, *seq, node);
        if !is_taken {
            let waiting = WaitingClient { node, client: *client, seq: *seq, read: None };
            self.waiting.add(WaitsFor::Entry(id), waiting);
        }
        Some(id.index)
    }

    /// Tells the followers of a commit that their clients may wait for.
    #[inline]
    pub(super) fn maybe_announce(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.executions.take_announcement(self.applied) {
            self.raft.announce_commit(&mut cx.nested(&mut self.outbox));
        }
    }

    /// Returns whether writes wait, and the whole log is applied.
    #[inline]
    pub(super) fn may_run_writes(&self) -> bool {
        self.executions.has_barrier()
            && self.executions.postponed().is_none()
            && self.applied == self.raft.status().last.index
    }

    /// Proposes the effects that have waited for their level, or gives them up. Returns whether it
    /// has done either. Only the execution shows which level a script needs, and running it again
    /// could take seconds.
    #[inline]
    pub(super) fn propose_postponed(&mut self, cx: &mut Cx<'_, S, R>) -> bool {
        let Some(effects) = self.executions.postponed() else { return false };
        let level = S::needs(&effects.request.op);
        let deadline = effects.since + LEVEL_TIMEOUT;
        // The effects belong to the state of their term. `update_leadership` cancels them.
        let status = self.raft.status();
        if !status.is_leader || self.leading_term != Some(status.term) {
            return false;
        }
        let is_ready = self.may_propose(cx, level);
        if !is_ready && cx.now < deadline {
            // Gateways wait for a level only until it has failed once.
            if !self.executions.has_level_failed(cx.now) {
                self.announce_progress(cx);
            }
            return false;
        }
        if !is_ready {
            // `propose_kept` tells the client to retry.
            self.executions.on_level_failed(cx.now);
        }
        let effects = self.executions.take_postponed().expect("they were there");
        if let Some(index) = self.propose_kept(cx, &effects) {
            self.executions.on_proposed(index);
        }
        self.propose_held(cx);
        true
    }

    /// Proposes what the barrier has held back, even if more writes wait. Otherwise a steady stream
    /// of such writes would keep out all other operations.
    fn propose_held(&mut self, cx: &mut Cx<'_, S, R>) {
        let (barrier, held) = self.executions.lift_barrier();
        self.tick_if_overdue(cx);
        // No entry is applied before `after_raft`, so this server still leads.
        for kept in held {
            if S::is_read(&kept.request.op) {
                self.read_after_tick(cx, kept);
            } else {
                self.take_request(cx, kept.node, kept.request);
            }
        }
        self.executions.restore_barrier(barrier);
    }
}

impl<S: Service, R: Consensus> Server<Once<S>, R> {
    /// Returns the writes of the next execution. [`Once`] must not skip any of their entries.
    pub(super) fn writes_to_run(&self) -> Vec<&S::Op> {
        let mut writes = Vec::new();
        if !self.may_run_writes() {
            return writes;
        }
        let mut sessions = BTreeSet::new();
        // After this many writes, `Once` may drop sessions, and would skip their entries.
        let limit = self.service.foreseeable_writes();
        for write in self.executions.writes().take(limit) {
            // `propose_results` answers this write from its session.
            if self.service.answer(write).is_some() {
                continue;
            }
            // The session's first entry decides whether this one is skipped as a copy.
            if !sessions.insert(write.session.client) {
                break;
            }
            writes.push(&write.op);
        }
        writes
    }

    /// Answers the reads of an execution, and proposes the effects of its writes. Ignores results
    /// of another state than the present one.
    pub(in crate::rsm) fn finish_execution(
        &mut self,
        cx: &mut Cx<'_, Once<S>, R>,
        results: ExecutionResults<S::Op, S::Reply>,
    ) {
        if !self.has_execution() || results.applied != self.applied {
            return;
        }
        let has_kept_waiting = self.executions.has_old_request(cx.now);
        if results.is_awaited {
            self.executions.on_awaited(self.applied);
        }
        for reply in results.reads {
            let Some(read) = self.executions.take_read() else { break };
            // The state may have changed since the read came. An ordinary read would show that
            // when it is applied.
            let answer = match self.service.refuses(&read.request.op) {
                Some(refusal) => Answer::Refused(refusal),
                None => Answer::Done(Ok(reply)),
            };
            Self::answer_kept(cx, &read, answer);
        }
        self.executions.drop_lost_reads(cx.now);
        if has_kept_waiting {
            self.announce_progress(cx);
        }
        if self.may_run_writes() {
            self.propose_results(cx, results.writes);
            if self.executions.postponed().is_none() {
                self.propose_held(cx);
            }
        }
        self.after_raft(cx);
    }

    /// Gives the results to the waiting writes, in the order of [`Self::writes_to_run`].
    fn propose_results(
        &mut self,
        cx: &mut Cx<'_, Once<S>, R>,
        results: Vec<Result<S::Op, S::Reply>>,
    ) {
        let mut results = results.into_iter();
        while let Some(mut write) = self.executions.take_write() {
            if let Some(known) = self.service.answer(&write.request.op) {
                Self::answer_kept(cx, &write, Answer::Done(known));
                continue;
            }
            match results.next() {
                None => return self.executions.put_back_write(write),
                Some(Err(why)) => Self::answer_kept(cx, &write, Answer::Refused(Ok(why))),
                Some(Ok(effects)) => {
                    let is_ready = self.may_propose(cx, S::needs(&effects));
                    write.request.op.op = effects;
                    if !is_ready {
                        return self.executions.postpone(Kept { since: cx.now, ..write });
                    }
                    // The later results build on this one. Without it, their writes must run again.
                    let Some(index) = self.propose_kept(cx, &write) else { return };
                    self.executions.on_proposed(index);
                }
            }
        }
    }
}
