//! How a leader begins an [execution](crate::executions), and what it does with the results.

use super::{Cx, Server};
use crate::executions::ExecutionResults;
use crate::{Answer, Hosted, Once};
use raft::beyond::Extensions;
use std::collections::BTreeSet;

/// Entries with this [cost](Server::apply_committed) are worth an announcement of their commit.
const COSTLY: usize = 16 << 10;

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Tells the followers of a commit that their clients may wait for.
    ///
    /// While writes wait, their entries will carry the commit index. But followers apply before
    /// they acknowledge. So they hear of costly entries at once, and apply them during the
    /// execution.
    #[inline]
    pub(super) fn maybe_announce(&mut self, cx: &mut Cx<'_, S, R>, applied_cost: usize) {
        let is_useful = !self.requests.has_barrier() || applied_cost >= COSTLY;
        if is_useful && self.executions.take_announcement(self.applied) {
            self.raft.announce_commit(&mut cx.nested(&mut self.outbox));
        }
    }

    #[inline]
    pub(super) fn has_requests_to_run(&self) -> bool {
        let has_work = self.requests.has_ready_read(self.applied) || self.may_run_writes();
        has_work && self.leading_term.is_some() && !self.parts.is_loading()
    }

    /// Returns whether writes wait, and the whole log is applied.
    #[inline]
    pub(super) fn may_run_writes(&self) -> bool {
        self.requests.has_barrier()
            && !self.requests.has_proposal()
            && self.applied == self.raft.status().last.index
    }
}

impl<S: Hosted, R: Extensions> Server<Once<S>, R> {
    /// Returns the writes of the next execution. [`Once`] must not skip any of their entries.
    pub(super) fn writes_to_run(&self) -> Vec<&S::Op> {
        let mut writes = Vec::new();
        if !self.may_run_writes() {
            return writes;
        }
        let mut sessions = BTreeSet::new();
        // After this many writes, `Once` may drop sessions, and would skip their entries.
        let limit = self.service.foreseeable_writes();
        for write in self.requests.writes().take(limit) {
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
    pub(crate) fn finish_execution(
        &mut self,
        cx: &mut Cx<'_, Once<S>, R>,
        results: ExecutionResults<S::Op, S::Reply>,
    ) {
        if !self.has_requests_to_run() || results.applied != self.applied {
            return;
        }
        let has_kept_waiting = self.requests.has_old(cx.now);
        if results.is_awaited {
            self.executions.on_awaited(self.applied);
        }
        for reply in results.reads {
            let Some(read) = self.requests.take_read() else { break };
            // The state may have changed since the read came. An ordinary read would show that
            // when it is applied.
            let answer = match self.service.refuses(&read.request.op) {
                Some(refusal) => Answer::Refused(refusal),
                None => Answer::Done(Ok(reply)),
            };
            self.requests.on_answered(&read, None, cx.now);
            Self::answer(cx, &read, answer);
        }
        self.requests.drop_lost_reads(cx.now);
        if has_kept_waiting {
            self.announce_progress(cx);
        }
        if self.may_run_writes() {
            self.propose_results(cx, results.writes);
            self.pass_barrier(cx);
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
        loop {
            let Some(op) = self.requests.writes().next() else { return };
            let known = self.service.answer(op);
            if known.is_none() && results.len() == 0 {
                return;
            }
            let mut write = self.requests.take_write().expect("it was there");
            if let Some(known) = known {
                Self::answer(cx, &write, Answer::Done(known));
                continue;
            }
            match results.next().expect("a result is left") {
                Err(why) => self.refuse_after_run(cx, &write, Ok(why)),
                Ok(effects) => {
                    let refusal = S::abandoned(&write.request.op.op, &effects).map(Ok);
                    write.request.op.op = effects;
                    // The later results build on this one. Without it, their writes must run again.
                    if !self.propose_effects(cx, write, refusal) {
                        return;
                    }
                }
            }
        }
    }
}
