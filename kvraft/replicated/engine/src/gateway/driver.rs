//! What the driver of a gateway can ask and tell it, beside operations and messages.

use super::stalls::StallCall;
use super::{Cx, Gateway};
use crate::change::{ChangeOutcome, ChangeRequest};
use crate::encodings::{CAPACITY_CALL, EXPIRE_CALL, SHORTEN_CALL, STEP_DOWN_CALL};
use crate::envelope::Envelope;
use crate::executions::ExecutionResults;
use crate::server::{Control, Host};
use crate::{Hosted, OnceOp, Seq, SessionId};
use labrpc::{Instant, NodeId};
use raft::beyond::Extensions;
use std::time::Duration;

impl<S: Hosted, R: Extensions> Gateway<S, R> {
    // ---- membership changes ------------------------------------------------------------------

    /// Lets the leader take the next step of a membership change. Repeat the call, with the same
    /// random `token`, until the [outcome](Self::change_outcome) is done or refused.
    pub fn request_change(&mut self, cx: &mut Cx<'_, S, R>, token: u64, request: ChangeRequest) {
        if let Some(calls) = &mut self.calls {
            request.write_call(token, calls);
        }
        if let Some(leader) = self.leader {
            Control::Request(token, request).send(cx, leader);
        }
    }

    /// Returns the latest answer of a leader to the request with this token.
    pub fn change_outcome(&self, token: u64) -> Option<&ChangeOutcome> {
        let (_, outcome) = self.change_outcomes.iter().find(|(of, _)| *of == token)?;
        Some(outcome)
    }

    /// Stops leading, although no other server has taken over: see [`Extensions::step_down`].
    pub fn step_down(&mut self, cx: &mut Cx<'_, S, R>) {
        if let Some(calls) = &mut self.calls {
            calls.push(STEP_DOWN_CALL);
        }
        self.server.step_down(cx);
        self.after_step(cx);
    }

    // ---- the store's server ------------------------------------------------------------------

    /// Answers the reads of an [execution](crate::Server::next_execution), and proposes the
    /// effects of its writes. A recording has the results, so a replay needs no driver.
    pub fn finish_execution(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        results: ExecutionResults<S::Op, S::Reply>,
    ) {
        if let Some(calls) = &mut self.calls {
            results.write_call(calls);
        }
        self.before_step(cx.now, true);
        self.server.finish_execution(cx, results);
    }

    /// Tells the leader of a disk that can't take every command. Call this after each step.
    #[inline]
    pub fn share_capacity(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.leader.is_some()
            && let Some(bytes) = self.server.maybe_measure(cx)
        {
            if let Some(calls) = &mut self.calls {
                labgob::encode_into(&(CAPACITY_CALL, bytes), calls);
            }
            self.server.on_measured(cx, bytes);
        }
    }

    /// Returns the service, for changes on which no step depends. Recordings lack them.
    #[inline]
    pub fn unrecorded_service(&mut self) -> &mut S {
        self.server.service_mut().service_mut()
    }

    /// Drops the entries that the snapshot covers, and begins a new snapshot if the other entries
    /// exceed [a limit](crate::Server::quiet_log_limit).
    pub fn shorten_log(&mut self, cx: &mut Cx<'_, S, R>) {
        if let Some(calls) = &mut self.calls {
            calls.push(SHORTEN_CALL);
        }
        self.server.shorten_log(cx);
    }

    /// Sends no write under way again, because a freeze has outlasted its deadline. An answer to an
    /// earlier copy still counts. A program that [embeds](Self::embed) the gateway has deadlines of
    /// its own.
    pub fn expire_writes(&mut self) {
        if let Some(calls) = &mut self.calls {
            calls.push(EXPIRE_CALL);
        }
        for session in &mut self.sessions {
            if let Some(pending) = &mut session.pending {
                pending.is_expired =
                    self.server.host != Host::Program && !S::is_read(&pending.op.op);
            }
        }
    }

    /// Keeps the operation of a session from being started, because its client may have given up.
    /// If that succeeds, it ends as [superseded](crate::NoAnswer::Superseded).
    pub fn withdraw(&mut self, session: usize) {
        self.record_stall_call(&StallCall::Withdraw(session));
        if let Some(pending) = self.sessions.get_mut(session).and_then(|it| it.pending.as_mut()) {
            pending.is_withdrawn = true;
        }
    }

    /// Lets a leader that has stalled start no write before it has asked whether its client still
    /// waits. It asks after `delay`, in which the driver looks at its own clients.
    pub fn recover(&mut self, now: Instant, delay: Duration) {
        self.record_stall_call(&StallCall::Recover(delay));
        // The driver looks at its deadlines before the next step, and must know of the stall then.
        self.before_step(now, false);
        self.server.begin_recovery(now + delay);
    }

    /// Lets a leader ask which requests are still wanted, if that is due. Call this after each
    /// step, and at the time that it returns, but not while an execution has results.
    #[inline]
    pub fn maybe_call_roll(&mut self, cx: &mut Cx<'_, S, R>) -> Option<Instant> {
        if self.server.next_roll_call(cx.now)? <= cx.now {
            self.record_stall_call(&StallCall::CallRoll);
            self.server.call_roll(cx);
        }
        self.server.next_roll_call(cx.now)
    }

    /// Repeats the requests that may be lost, because a connection to or from a server was down.
    /// In a busy cluster, their timeouts would take long.
    pub fn on_reconnected(&mut self, now: Instant, peer: NodeId) {
        self.record_stall_call(&StallCall::Reconnected(peer));
        self.server.on_lost_replies();
        if self.leader == Some(peer) {
            self.forget_requests();
            self.retry_at = Some(now);
        }
    }

    /// Returns whether operations may wait behind others, on a link to the leader that makes
    /// progress.
    pub fn is_busy(&self, now: Instant) -> bool {
        self.slow_answer.is_some_and(|answer| answer.is_recent(now))
    }

    // ---- a service that may be slow ----------------------------------------------------------

    /// Lets the server apply entries only in [`apply_while`](Self::apply_while), because only the
    /// driver can see how long they take. A paced server also loads a snapshot that it has
    /// [asked for](crate::PartMessage::Wanted), in place of applying the entries before it.
    pub fn pace(&mut self) {
        if !self.server.host.is_paced() {
            self.record_stall_call(&StallCall::Pace);
            self.server.host = Host::Paced;
        }
    }

    /// Applies the [backlog](crate::Server::backlog), until `has_time` returns false. That is
    /// asked after each entry. A recording has the number of entries, so a replay needs no clock.
    pub fn apply_while(&mut self, cx: &mut Cx<'_, S, R>, has_time: &mut dyn FnMut() -> bool) {
        self.before_step(cx.now, false);
        // If the service panics, the recording has this call, and its replay gets as far.
        let recorded = self.calls.as_ref().map_or(0, Vec::len);
        self.record_stall_call(&StallCall::Apply(u64::MAX));
        let count = self.server.apply_while(cx, has_time);
        if let Some(calls) = &mut self.calls {
            calls.truncate(recorded);
        }
        self.record_stall_call(&StallCall::Apply(count));
        self.after_step(cx);
    }

    fn take_envelopes(&mut self, kind: u32) -> Vec<(NodeId, Envelope)> {
        self.server.reports.extract_if(.., |(_, it)| it.kind == kind).collect()
    }

    // ---- `replicated::Replica`; recordings lack these calls ----------------------------------

    /// Adapts the gateway to a program that embeds it:
    ///
    /// - The server is [paced](Self::pace).
    /// - An operation goes on until its session is closed. The program has its own timeouts.
    /// - The leader proposes no tick before an operation, because each operation has a stamp.
    /// - The server stops at an entry that it can't decode, and when the leader uses a level that
    ///   it lacks. Another version of the program has written these, and this one must learn that.
    pub fn embed(&mut self) {
        self.server.host = Host::Program;
    }

    /// Lets the server send, answer and apply nothing more.
    pub fn halt(&mut self, reason: String) {
        self.server.stop(reason);
    }

    /// Returns whether the operation of a session has never left this server.
    pub fn is_unsent(&self, session: usize) -> bool {
        self.sessions[session].pending.as_ref().is_some_and(|pending| pending.requests() == 0)
    }

    /// Proposes an [idempotent](Hosted::is_idempotent) operation without a session, if this server
    /// can. The program sees in the state whether it is done.
    pub fn propose_own(&mut self, cx: &mut Cx<'_, S, R>, op: S::Op) {
        let op = OnceOp { session: SessionId::OWN, seq: Seq::default(), op };
        let _ = self.server.propose_internal(cx, op);
        self.after_step(cx);
    }

    /// Returns the new [reports](Envelope::REPORT) of other servers. Call it after each step.
    pub fn take_reports(&mut self) -> Vec<(NodeId, Envelope)> {
        self.take_envelopes(Envelope::REPORT)
    }

    /// Tells the followers at once what is committed, if this server leads.
    pub fn announce_commit(&mut self, cx: &mut Cx<'_, S, R>) {
        self.server.announce_commit(cx);
    }
}
