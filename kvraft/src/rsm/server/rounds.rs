//! Operations that only the leader runs: see [`Service::runs_at_leader`].
//!
//! The server keeps such requests. Between two steps, its driver runs them in a *round*, and the server proposes their
//! effects. These must meet exactly the state from which they were computed:
//!
//! 1. `SET n 5` is in the log, but isn't applied yet.
//! 2. A script reads the old `n`, 1, and its effect stores 2.
//! 3. Both are answered, and the 5 is lost.
//!
//! So writes wait until the whole log is applied. Meanwhile, the leader holds back other operations and ticks, because
//! they could extend the log for ever. It proposes them after the round. Each entry of a round builds on the earlier ones, so none
//! may be skipped: not by [`Once`], and not because its proposal fails.

use super::requests::send_reply;
use super::{CommandRef, Cx, Server};
use crate::rsm::waiting::{WaitingClient, WaitsFor};
use crate::rsm::{Answer, Once, OnceOp, Request, Service, Stamp};
use labrpc::{Instant, NodeId, Persister};
use raft::{Consensus, Index};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::time::Duration;

/// A request that has waited this long counts as lost. Its gateway has repeated it, or has given up.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// How many reads and how many writes a round has, at most.
const MAX_ROUND: usize = 1_024;

/// The requests that a leader keeps.
#[derive(Clone, Debug)]
pub(super) struct Rounds<O> {
    writes: VecDeque<Kept<O>>,
    /// Confirmed reads, each with the entry that must be applied first.
    reads: VecDeque<(Index, Kept<O>)>,
    /// Operations that would extend the log. Reads among them need a tick.
    held: VecDeque<Kept<O>>,
    /// An entry whose commit the followers must hear of at once, because their clients may wait for it.
    pub urgent: Option<Index>,
}

#[derive(Clone, Debug)]
pub(super) struct Kept<O> {
    pub node: NodeId,
    pub request: Request<O>,
    pub since: Instant,
}

/// What a leader's driver can run now.
#[doc(hidden)]
pub struct Execution<'a, O> {
    /// These see the applied state.
    pub reads: Vec<&'a O>,
    /// Each of these also sees the effects of the earlier ones.
    pub writes: Vec<&'a O>,
    pub stamp: Stamp,
    /// Whether the disks have room for writes that need space.
    pub has_room: bool,
}

/// The results of the first reads and the first writes of a [`Execution`].
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
pub struct ExecutionResults<O, T> {
    pub reads: Vec<T>,
    /// What to log in place of each write, or why it is refused.
    pub writes: Vec<Result<O, T>>,
    /// The last entry that the round has seen.
    pub applied: Index,
    /// Whether a follower waits until it has applied that entry.
    pub is_awaited: bool,
}

impl<O> Default for Rounds<O> {
    fn default() -> Self {
        Self {
            writes: VecDeque::new(),
            reads: VecDeque::new(),
            held: VecDeque::new(),
            urgent: None,
        }
    }
}

impl<O> Rounds<O> {
    /// Returns whether nothing may extend the log.
    #[inline]
    pub fn has_barrier(&self) -> bool {
        !self.writes.is_empty()
    }

    #[inline]
    pub fn is_idle(&self) -> bool {
        self.writes.is_empty() && self.reads.is_empty() && self.held.is_empty()
    }

    pub fn add_write(&mut self, write: Kept<O>) {
        write.join(&mut self.writes);
    }

    pub fn hold(&mut self, other: Kept<O>) {
        other.join(&mut self.held);
    }
}

impl<O> Kept<O> {
    fn join(self, queue: &mut VecDeque<Self>) {
        while queue.front().is_some_and(|first| first.since + MAX_WAIT < self.since) {
            queue.pop_front();
        }
        queue.push_back(self);
    }
}

impl<S: Service, R: Consensus> Server<S, R> {
    fn answer_kept(cx: &mut Cx<'_, S, R>, kept: &Kept<S::Op>, answer: Answer<S::Reply>) {
        send_reply::<S, R>(cx, kept.node, kept.request.client, kept.request.seq, answer);
    }

    /// Keeps a confirmed read until an entry is applied. Without one, its client must retry.
    pub(super) fn keep_read(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        after: Option<Index>,
        read: Kept<S::Op>,
    ) {
        match self.leading_term.and(after) {
            Some(after) => self.rounds.reads.push_back((after, read)),
            None => Self::answer_kept(cx, &read, Answer::NotLeader { leader: None }),
        }
    }

    /// Tells all whose requests are kept to retry.
    pub(super) fn end_rounds(&mut self, cx: &mut Cx<'_, S, R>) {
        let Rounds { writes, reads, held, .. } = mem::take(&mut self.rounds);
        for kept in writes.iter().chain(&held).chain(reads.iter().map(|it| &it.1)) {
            Self::answer_kept(cx, kept, Answer::NotLeader { leader: None });
        }
    }

    /// Proposes a request, or tells its client to retry. Returns the index of the entry.
    pub(super) fn propose_kept(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        kept: &Kept<S::Op>,
    ) -> Option<Index> {
        let (node, Request { client, seq, .. }) = (kept.node, &kept.request);
        match self.propose(cx, &CommandRef::Client(&kept.request)) {
            // While the request was kept, another client may have got its session. That one must get its reply.
            Ok(id) if kept.since < cx.now && self.waiting.merge_retry(*client, *seq, node) => {
                Some(id.index)
            }
            Ok(id) => {
                let waiting = WaitingClient { node, client: *client, seq: *seq, read: None };
                self.waiting.add(WaitsFor::Entry(id), waiting);
                Some(id.index)
            }
            Err(refusal) => {
                Self::answer_kept(cx, kept, Answer::NotLeader { leader: refusal.leader });
                None
            }
        }
    }

    /// Tells the followers of an urgent commit, unless the entries of the next round will.
    #[inline]
    pub(super) fn maybe_announce(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.rounds.urgent.is_some_and(|it| it <= self.applied) && !self.rounds.has_barrier() {
            self.rounds.urgent = None;
            self.raft.announce_commit(&mut cx.nested(&mut self.outbox));
        }
    }

    fn may_run_writes(&self) -> bool {
        self.rounds.has_barrier() && self.applied == self.raft.status().last.index
    }

    /// Returns whether [`next_execution`](Server::next_execution) has something to do.
    #[doc(hidden)]
    #[inline]
    pub fn has_execution(&self) -> bool {
        let has_read = self.rounds.reads.front().is_some_and(|it| it.0 <= self.applied);
        (has_read || self.may_run_writes())
            && self.leading_term.is_some()
            && !self.parts.is_loading()
    }
}

impl<S: Service, R: Consensus> Server<Once<S>, R> {
    /// Returns the requests that can run now. Their results must reach [`finish_execution`](crate::rsm::Gateway::finish_execution)
    /// before the next message or wake-up.
    #[doc(hidden)]
    pub fn next_execution(
        &self,
        now: Instant,
        disk: &dyn Persister,
    ) -> Option<Execution<'_, S::Op>> {
        let stamp = self.present_stamp(now).filter(|_| self.has_execution())?;
        let reads = self.rounds.reads.iter().take_while(|it| it.0 <= self.applied).take(MAX_ROUND);
        let limit = if self.may_run_writes() { self.service.foreseeable_writes() } else { 0 };
        let mut sessions = BTreeSet::new();
        let writes = self.rounds.writes.iter().map(|it| &it.request.op).take(limit.min(MAX_ROUND));
        let writes = writes.filter(|op| self.service.answer(op).is_none());
        Some(Execution {
            reads: reads.map(|it| &it.1.request.op.op).collect(),
            writes: writes
                .take_while(|op| sessions.insert(op.session.client))
                .map(|it| &it.op)
                .collect(),
            stamp,
            has_room: self.has_room(now, disk),
        })
    }

    // TEMPORARY
    #[doc(hidden)]
    pub fn round(&self, now: Instant, disk: &dyn Persister) -> Option<Execution<'_, S::Op>> {
        self.next_execution(now, disk)
    }

    // TEMPORARY
    #[doc(hidden)]
    pub fn has_round(&self) -> bool {
        self.has_execution()
    }

    pub(in crate::rsm) fn finish_execution(
        &mut self,
        cx: &mut Cx<'_, Once<S>, R>,
        results: ExecutionResults<S::Op, S::Reply>,
    ) {
        if !self.has_execution() || results.applied != self.applied {
            return;
        }
        if results.is_awaited {
            self.rounds.urgent.get_or_insert(self.applied);
        }
        for reply in results.reads {
            let Some((_, read)) = self.rounds.reads.pop_front() else { break };
            Self::answer_kept(cx, &read, Answer::Done(Ok(reply)));
        }
        self.rounds.reads.retain(|it| cx.now <= it.1.since + MAX_WAIT);
        if self.may_run_writes() {
            let mut writes = mem::take(&mut self.rounds.writes);
            self.propose_results(cx, &mut writes, results.writes);
            self.tick_if_overdue(cx);
            // No entry is applied before `after_raft`, so this server still leads.
            for kept in mem::take(&mut self.rounds.held) {
                if S::is_read(&kept.request.op.op) {
                    self.read_after_tick(cx, kept);
                } else {
                    self.take_request(cx, kept.node, kept.request);
                }
            }
            self.rounds.writes = writes;
        }
        self.after_raft(cx);
    }

    fn propose_results(
        &mut self,
        cx: &mut Cx<'_, Once<S>, R>,
        writes: &mut VecDeque<Kept<OnceOp<S::Op>>>,
        results: Vec<Result<S::Op, S::Reply>>,
    ) {
        let mut results = results.into_iter();
        while let Some(mut write) = writes.pop_front() {
            if let Some(known) = self.service.answer(&write.request.op) {
                Self::answer_kept(cx, &write, Answer::Done(known));
                continue;
            }
            match results.next() {
                None => return writes.push_front(write),
                Some(Err(why)) => Self::answer_kept(cx, &write, Answer::Refused(Ok(why))),
                Some(Ok(effects)) => {
                    write.request.op.op = effects;
                    let Some(index) = self.propose_kept(cx, &write) else { return };
                    self.rounds.urgent = Some(index);
                }
            }
        }
    }
}
