//! Takes the requests of clients, and replies to them.

use super::{Cx, Host, RollCall, Server};
use crate::Situation;
use crate::checks::check_value;
use crate::executions::Executions;
use crate::requests::{Arrival, Kept};
use crate::waiting::{WaitingClient, WaitingClients, WaitsFor};
use crate::{Answer, ClientId, ClientMessage, Hosted, Lookup, Message, Reads, Reply, Request, Seq};
use labrpc::{Instant, NodeId};
use raft::beyond::Extensions;
use raft::{LogId, NotLeader};

/// Whether a request may still have to be [held](crate::requests::Requests).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Entrance {
    Arrives,
    WasHeld,
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    pub(super) fn on_request(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        node: NodeId,
        request: Request<S::Op>,
    ) {
        let kept = Kept::new(node, request, cx.now);
        match self.requests.on_arrival(&kept) {
            Arrival::New => {}
            Arrival::Copy => {
                let Request { client, seq, .. } = kept.request;
                return cx.note("already in progress", format_args!("{client:?} {seq:?}"));
            }
            Arrival::Refused(why) => return Self::answer(cx, &kept, Answer::Refused(why)),
        }
        let ask = S::asks_for_turn(&kept.request.op);
        if (ask.is_some() || self.requests.has_turns()) && self.leading_term.is_some() {
            if let Some(kept) = self.requests.pass_turns(kept, ask) {
                self.take_request(cx, kept, Entrance::Arrives);
            }
            self.after_raft(cx);
        } else if self.take_request(cx, kept, Entrance::Arrives) {
            self.after_raft(cx);
        }
    }

    /// Starts the requests that needn't wait for a turn any longer. Returns whether there were any.
    #[inline]
    pub(super) fn advance_turns(&mut self, cx: &mut Cx<'_, S, R>) -> bool {
        if !self.requests.has_turns() || self.parts.is_loading() || !self.is_still_leader() {
            return false;
        }
        let ready = self.requests.advance_turns(cx.now);
        let has_started = !ready.is_empty();
        for kept in ready {
            self.take_request(cx, kept, Entrance::Arrives);
        }
        has_started
    }

    /// Returns when to wake the server for its turns. Its own timer would let them last too long.
    #[inline]
    pub(crate) fn next_turn_deadline(&self) -> Option<Instant> {
        if !self.requests.has_turns() || self.parts.is_loading() {
            return None;
        }
        self.requests.next_turn_deadline()
    }

    /// Answers a request or starts its operation. Returns whether Raft may have taken a step.
    pub(super) fn take_request(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        kept: Kept<S::Op>,
        entrance: Entrance,
    ) -> bool {
        let (node, request) = (kept.node, &kept.request);
        let Request { client, seq, .. } = *request;
        if self.parts.is_loading() || self.room.transfers_leadership() {
            self.decline(cx, &kept, NotLeader { leader: self.raft.leader() });
            return false;
        }
        // Any server that has applied the operation may reply, because committed entries are final.
        if let Some(sessions) = self.service.sessions(&request.op) {
            match sessions.lookup(client, seq) {
                Lookup::New => {}
                Lookup::Done(reply) => {
                    let answer = Answer::Done(reply.clone());
                    cx.note("repeats stored reply", format_args!("{client:?} {seq:?}"));
                    send_reply::<S, R>(cx, node, client, seq, answer);
                    return false;
                }
                Lookup::Superseded => {
                    cx.note("stale request", format_args!("{client:?} {seq:?}"));
                    return false;
                }
            }
        }
        if self.requests.at_raft.merge_retry(client, seq, node) {
            cx.note("already in progress", format_args!("{client:?} {seq:?}"));
            return false;
        }
        if self.roll_call.drops(&kept, cx.now) && self.service.known_result(&request.op).is_none() {
            self.drop_request(cx, &kept);
            return false;
        }
        if self.leading_term.is_some()
            && let Some(reply) = self.reason_to_refuse(cx, &request.op)
        {
            if let Some(result) = self.service.known_result(&request.op) {
                cx.note("repeats known result", format_args!("{client:?} {seq:?}"));
                send_reply::<S, R>(cx, node, client, seq, Answer::Done(result));
                return false;
            }
            cx.note("refused before proposing", format_args!("{client:?} {seq:?}: {reply:?}"));
            Self::answer(cx, &kept, Answer::Refused(reply));
            return false;
        }
        self.start_operation(cx, kept, entrance);
        true
    }

    fn reason_to_refuse(&self, cx: &Cx<'_, S, R>, op: &S::Op) -> Option<S::Reply> {
        if !S::is_read(op)
            && (!self.has_room(cx.now, &*cx.disk) || self.exceeds_disks(op, cx.now))
            && let Some(refusal) = self.service.without_room(op)
        {
            return Some(refusal);
        }
        self.service.refuses(op)
    }

    /// Puts a request into its first [state](crate::requests::Requests), or declines it.
    fn start_operation(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        mut kept: Kept<S::Op>,
        entrance: Entrance,
    ) {
        if self.ticks.wait.holds_requests() {
            return self.requests.hold(kept);
        }
        let op = &kept.request.op;
        if self.config.reads == Reads::Index
            && S::is_read(op)
            && let Some(id) = self.raft.read(&mut cx.nested(&mut self.outbox))
        {
            let id = match id {
                Ok(id) => id,
                Err(why) => return self.decline(cx, &kept, why),
            };
            let Kept { node, request: Request { client, seq, op }, .. } = kept;
            let waiting = WaitingClient { node, client, seq, read: Some(op) };
            return self.requests.at_raft.add(WaitsFor::Read(id), waiting);
        }
        self.roll_call.on_request(kept.node);
        if self.needs_first_time(cx, op) {
            return self.decline(cx, &kept, NotLeader { leader: None });
        }
        if self.leading_term.is_some()
            && let Some(level) = self.level_of_write_to_run(op)
        {
            // The gateway would send a long request again and again until the level is ready. Its
            // execution refuses it instead, or its effects wait.
            let is_ready = S::may_span_entries(op) || self.may_propose(cx, level);
            if self.is_transferring(cx.now) || !is_ready {
                return self.decline(cx, &kept, NotLeader { leader: None });
            }
            return self.requests.add_write(kept);
        }
        if entrance == Entrance::Arrives && self.must_hold() {
            return self.requests.hold(kept);
        }
        let may_be_abandoned = S::may_span_entries(op);
        let refusal = if may_be_abandoned { self.service.without_room(op) } else { None };
        self.tick_before_operation(cx);
        self.stamp(cx.now, &mut kept.request.op);
        self.propose_kept(cx, kept, refusal);
    }

    /// Returns whether a confirmed read needs an execution.
    #[inline]
    pub(super) fn is_read_to_run(&self, op: &S::Op) -> bool {
        self.service.execution_level(op, self.situation(true)).is_some()
    }

    /// Returns the level that a write is known to need, if it needs an execution.
    #[inline]
    fn level_of_write_to_run(&self, op: &S::Op) -> Option<u16> {
        let level = self.service.execution_level(op, self.situation(false))?;
        (!S::is_read(op)).then_some(level)
    }

    #[inline]
    fn situation(&self, is_read: bool) -> Situation {
        let unapplied_bytes =
            (self.applied >= self.unapplied.last_large).then_some(self.unapplied.bytes);
        // A server marks its disk before it stores the first entry of a level.
        Situation { disk_level: self.levels.disk(), is_read, unapplied_bytes }
    }

    /// Replies to the client that waits for the entry that has just been applied. If another entry
    /// has replaced the entry of a waiting client, that client must retry:
    ///
    /// 1. A leader proposes the command of client C at index 2.
    /// 2. It is deposed, and its successor puts the command of client D at index 2.
    /// 3. That command is applied. C must not get D's result.
    pub(super) fn reply_to_waiting(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        applied: LogId,
        mut answer: Option<Answer<S::Reply>>,
    ) {
        while let Some((id, waiting)) = self.requests.at_raft.take_entry_up_to(applied.index) {
            let WaitingClient { node, client, seq, .. } = waiting;
            let answer = if id == applied {
                // There is no answer to a stale request: its client no longer waits.
                let Some(answer) = answer.take() else { continue };
                answer
            } else {
                cx.note("entry replaced", format_args!("{id}, {client:?}"));
                Answer::NotLeader { leader: None }
            };
            send_reply::<S, R>(cx, node, client, seq, answer);
        }
    }

    /// Tells waiting clients to retry. `next` removes one client at a time, and returns `None` at
    /// the end.
    pub(super) fn tell_to_retry<T>(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        mut next: impl FnMut(&mut WaitingClients<S::Op>) -> Option<(T, WaitingClient<S::Op>)>,
    ) {
        while let Some((_, WaitingClient { node, client, seq, .. })) =
            next(&mut self.requests.at_raft)
        {
            cx.note("tells client to retry", format_args!("{client:?} {seq:?}"));
            send_reply::<S, R>(cx, node, client, seq, Answer::NotLeader { leader: None });
        }
    }

    /// Tells all clients to retry, except those whose reads are confirmed.
    pub(super) fn cancel_requests(&mut self, cx: &mut Cx<'_, S, R>) {
        self.tell_to_retry(cx, WaitingClients::take_first);
        self.decline_kept(cx);
    }

    /// Declines the requests that aren't at Raft. The others get results, or end with the term.
    pub(super) fn decline_kept(&mut self, cx: &mut Cx<'_, S, R>) {
        for kept in self.requests.take_kept() {
            self.decline(cx, &kept, NotLeader { leader: None });
        }
        self.executions = Executions::default();
        self.roll_call = RollCall::default();
    }

    /// Tells a client that its request isn't in the log, and can't get there now. The server names
    /// itself, so that a gateway can tell this from a request whose fate is unknown.
    pub(super) fn decline<O>(&self, cx: &mut Cx<'_, S, R>, kept: &Kept<O>, why: NotLeader) {
        let leader = if self.host == Host::Clerks { why.leader } else { Some(cx.me) };
        Self::answer(cx, kept, Answer::NotLeader { leader });
    }

    /// Sends a result once, and any other answer once for each copy of the request.
    #[inline]
    pub(super) fn answer<O>(cx: &mut Cx<'_, S, R>, kept: &Kept<O>, answer: Answer<S::Reply>) {
        let Request { client, seq, .. } = kept.request;
        if !matches!(answer, Answer::Done(_)) {
            for _ in 1..kept.copies {
                send_reply::<S, R>(cx, kept.node, client, seq, answer.clone());
            }
        }
        send_reply::<S, R>(cx, kept.node, client, seq, answer);
    }
}

pub(super) fn send_reply<S: Hosted, R: Extensions>(
    cx: &mut Cx<'_, S, R>,
    node: NodeId,
    client: ClientId,
    seq: Seq,
    mut answer: Answer<S::Reply>,
) {
    // The other server would close the connection.
    if node != cx.me
        && let Some(instead) = S::undecodable_reply()
        && let Err(why) = check_value(&answer)
    {
        log::error!(
            target: "kvraft::rsm::server::requests",
            "a reply can't be decoded: {why}: {:.1000}", format!("{answer:?}")
        );
        answer = Answer::Done(instead);
    }
    cx.send(node, Message::Client(ClientMessage::Reply(Reply { client, seq, answer })));
}
