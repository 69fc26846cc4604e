//! All requests that wait at a server.

mod check;

use super::long_entries::Cutter;
use super::turns::{self, Ask, Claim, Turns};
use super::waiting::{WaitingClient, WaitingClients};
use super::{ClientId, Hosted, Request, Seq};
use labrpc::{Instant, NodeId};
use raft::Index;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::time::Duration;

/// A request that has waited this long counts as lost, unless the leader has been busy meanwhile.
/// Its gateway has repeated it, or given up.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// A request that has waited this long is *old*: its gateway may repeat it soon.
const OLD: Duration = Duration::from_millis(200);

/// For how long after its answer copies of an old request may still arrive.
const COPY_TIME: Duration = Duration::from_secs(1);

/// How many reads and how many writes an execution has, at most.
const MAX_OPERATIONS: usize = 1_024;

type RequestId = (ClientId, Seq);

/// A request that Raft doesn't know of.
#[derive(Clone, Debug)]
pub(crate) struct Kept<O> {
    /// The sender.
    pub node: NodeId,
    pub request: Request<O>,
    pub since: Instant,
    /// How often it has arrived. Its gateway believes a refusal only if each copy gets one.
    pub copies: u32,
}

impl<O> Kept<O> {
    pub(crate) fn new(node: NodeId, request: Request<O>, now: Instant) -> Self {
        Self { node, request, since: now, copies: 1 }
    }

    /// Replaces the operation, and returns the old one too.
    pub(crate) fn with_op<N>(self, new: N) -> (Kept<N>, O) {
        let Self { node, request: Request { client, seq, op }, since, copies } = self;
        (Kept { node, request: Request { client, seq, op: new }, since, copies }, op)
    }

    fn id(&self) -> RequestId {
        (self.request.client, self.request.seq)
    }

    fn is_old(&self, now: Instant) -> bool {
        self.since + OLD <= now
    }

    fn is_lost(&self, now: Instant, busy_at: Option<Instant>) -> bool {
        self.since.max(busy_at.unwrap_or(self.since)) + MAX_WAIT < now
    }
}

/// A write whose operation is final, but not completely in the log.
#[derive(Clone, Debug)]
pub(crate) struct Proposal<S: Hosted> {
    pub kept: Kept<()>,
    pub stage: Stage<S::Op>,
    /// Its answer if the disks become full. Without one, its client must retry.
    pub refusal: Option<S::Reply>,
}

/// What a [`Proposal`] waits for.
#[derive(Clone, Debug)]
pub(crate) enum Stage<O> {
    /// The servers get ready for the level of these effects.
    Level { effects: O, deadline: Instant },
    /// The [window](super::window) has no space for the next piece.
    Pieces(Cutter),
}

/// Whether a request that arrives is the copy of a kept one.
pub(crate) enum Arrival<T> {
    New,
    /// The first copy gets the answer, or has just got it.
    Copy,
    /// The first copy has just been refused for this reason.
    Refused(T),
}

/// Owns each request from its arrival until its answer.
///
/// | state | waits until | next state |
/// |---|---|---|
/// | at a turn | it gets its [turn](turns), or that of another client ends | as at its arrival |
/// | held | the barrier and the [window](super::window) let it pass | as at its arrival |
/// | write to run | the whole log is applied, for an [execution](super::executions) | proposal |
/// | proposal | the servers have its level, and its last piece is in the log | in the log |
/// | in the log | its entry is applied | |
/// | confirming | Raft has confirmed the read | confirmed |
/// | confirmed | its read index is applied | read to run; held, if it needs a tick |
/// | read to run | the next execution | |
///
/// Raft knows of a request that is in the log, confirming or confirmed. All others are *kept*. The
/// writes to run and the proposal form the *barrier*, which keeps new entries out of the log.
///
/// # Invariants
///
/// [`check`](Self::check) tests these between steps.
///
/// 1. Only a leader keeps requests, or waits for entries. These entries have its term, and aren't
///    applied yet.
/// 2. A kept request is in exactly one state, however often it arrives. It leaves only through a
///    method of this type, which hands it on unless it has waited for [`MAX_WAIT`].
/// 3. Requests are held only behind a barrier or a full window, or for a roll call.
/// 4. Confirmed reads are in the order of their indexes.
///
/// Recordings contain the first two fields without their names, and begin only while no request is
/// kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Requests<S: Hosted> {
    /// In the log, or confirming.
    pub at_raft: WaitingClients<S::Op>,
    /// Each with the index that must be applied first.
    confirmed: VecDeque<(Index, WaitingClient<S::Op>)>,
    #[serde(skip)]
    turns: Turns<S::Op>,
    #[serde(skip)]
    held: VecDeque<Kept<S::Op>>,
    /// The results of an execution have no names: they belong to the front of the next two queues.
    #[serde(skip)]
    writes: VecDeque<Kept<S::Op>>,
    /// Each with the index that must be applied first.
    #[serde(skip)]
    reads: VecDeque<(Index, Kept<S::Op>)>,
    #[serde(skip)]
    proposal: Option<Proposal<S>>,
    /// How often each kept request has arrived.
    #[serde(skip)]
    copies: BTreeMap<RequestId, u32>,
    /// Old requests that an execution has answered without an entry: when the answer should
    /// arrive, and its refusal. Their copies must not run again.
    #[serde(skip)]
    answered: BTreeMap<RequestId, (Instant, Option<S::Reply>)>,
    /// When a server was last busy.
    #[serde(skip)]
    busy_at: Option<Instant>,
}

impl<S: Hosted> Default for Requests<S> {
    fn default() -> Self {
        Self {
            at_raft: WaitingClients::default(),
            confirmed: VecDeque::new(),
            turns: Turns::default(),
            held: VecDeque::new(),
            writes: VecDeque::new(),
            reads: VecDeque::new(),
            proposal: None,
            copies: BTreeMap::new(),
            answered: BTreeMap::new(),
            busy_at: None,
        }
    }
}

impl<S: Hosted> Requests<S> {
    /// Returns how many requests Raft knows of.
    pub(crate) fn count_at_raft(&self) -> usize {
        self.at_raft.len() + self.confirmed.len()
    }

    /// Returns whether the recorded fields are all that the next steps depend on.
    pub(crate) fn keeps_nothing(&self) -> bool {
        self.copies.is_empty() && self.answered.is_empty() && self.turns.is_idle()
    }

    // ---- arrivals and departures -------------------------------------------------------------

    /// Counts a request that is a copy.
    #[inline]
    pub(crate) fn on_arrival(&mut self, new: &Kept<S::Op>) -> Arrival<S::Reply> {
        if let Some(copies) = self.copies.get_mut(&new.id()) {
            *copies = copies.saturating_add(1);
            return Arrival::Copy;
        }
        match self.answered.get(&new.id()) {
            Some((at, refusal)) if new.since < *at + COPY_TIME => {
                refusal.clone().map_or(Arrival::Copy, Arrival::Refused)
            }
            _ => Arrival::New,
        }
    }

    /// Returns false if the request is kept already. Raft can have confirmed two copies of a read.
    fn enter(&mut self, id: RequestId, copies: u32) -> bool {
        let all = self.copies.entry(id).or_default();
        let is_new = *all == 0;
        *all = all.saturating_add(copies);
        is_new
    }

    fn leave<O>(&mut self, kept: Kept<O>) -> Kept<O> {
        let copies = self.copies.remove(&kept.id());
        Kept { copies: copies.unwrap_or_else(|| panic!("{:?} isn't kept", kept.id())), ..kept }
    }

    /// Notes that an execution has answered a read, or has refused a write.
    pub(crate) fn on_answered<O>(
        &mut self,
        kept: &Kept<O>,
        refusal: Option<&S::Reply>,
        now: Instant,
    ) {
        if !kept.is_old(now) {
            return;
        }
        // The answer can wait behind long replies, and the gateway repeats its request meanwhile.
        // The slower the request, the longer it pays to expect a copy.
        let transit = 2 * now.since(kept.since);
        self.answered.insert(kept.id(), (now + transit, refusal.cloned()));
    }

    /// Forgets the answered requests whose copies have arrived. It sweeps once in [`COPY_TIME`].
    #[inline]
    pub(crate) fn forget_answered(&mut self, now: Instant) {
        if !self.answered.is_empty()
            && self
                .answered
                .first_key_value()
                .is_some_and(|(_, (at, _))| now >= *at + 2 * COPY_TIME)
        {
            self.answered.retain(|_, (at, _)| now < *at + COPY_TIME);
        }
    }

    /// Notes that a connection broke. The copy of a read must run again, as its answer may be lost.
    pub(crate) fn on_lost(&mut self) {
        self.answered.retain(|_, (_, refusal)| refusal.is_some());
    }

    /// Notes that a server is busy. The gateways keep waiting then, and so do the requests.
    pub(crate) fn on_progress(&mut self, now: Instant) {
        self.busy_at = Some(now);
    }

    /// Notes that this server has had a long step, in which it has read no answers or copies.
    pub(crate) fn on_stall(&mut self, time: Duration) {
        for (at, _) in self.answered.values_mut() {
            *at = *at + time;
        }
        if let Some(Proposal { stage: Stage::Level { deadline, .. }, .. }) = &mut self.proposal {
            *deadline = *deadline + time;
        }
    }

    /// Returns whether a kept request has waited so long that its gateway may repeat it.
    pub(crate) fn has_old(&self, now: Instant) -> bool {
        let first_read = self.reads.front().map(|(_, read)| read);
        let first = [self.writes.front(), self.held.front(), first_read];
        first.into_iter().flatten().any(|it| it.is_old(now))
    }

    /// Without this, the queues of a leader that commits nothing would grow without a limit.
    fn drop_lost(&mut self, now: Instant) {
        while self.writes.front().is_some_and(|it| it.is_lost(now, self.busy_at)) {
            self.take_write();
        }
        while self.held.front().is_some_and(|it| it.is_lost(now, self.busy_at)) {
            self.take_held();
        }
    }

    /// Removes and returns all kept requests, and ends all turns.
    pub(crate) fn take_kept(&mut self) -> impl Iterator<Item = Kept<()>> + use<S> {
        let Self {
            at_raft, confirmed, turns, held, writes, reads, proposal, copies, answered, ..
        } = mem::take(self);
        (self.at_raft, self.confirmed, self.answered) = (at_raft, confirmed, answered);
        let reads = reads.into_iter().map(|(_, read)| read);
        let all = writes.into_iter().chain(held).chain(reads).chain(turns.into_requests());
        let all = all.map(|it| it.with_op(()).0).chain(proposal.map(|it| it.kept));
        all.map(move |it| Kept { copies: copies[&it.id()], ..it })
    }

    /// Returns the senders of the requests that are held, or wait for an execution.
    pub(crate) fn gateways(&self) -> BTreeSet<NodeId> {
        let reads = self.reads.iter().map(|(_, read)| read);
        self.held.iter().chain(&self.writes).chain(reads).map(|it| it.node).collect()
    }

    /// Removes and returns such requests of one gateway, and its other reads, unless it wants them.
    pub(crate) fn take_unwanted(
        &mut self,
        from: NodeId,
        wanted: &BTreeSet<RequestId>,
        now: Instant,
    ) -> Vec<Kept<()>> {
        let mut unwanted = Vec::new();
        // A read that is confirming can have a copy at a turn, which keeps its count.
        let at_turns: BTreeSet<_> = self.turns.requests().map(Kept::id).collect();
        let mut stays = |node, id @ (client, seq): RequestId| {
            let stays = node != from || wanted.contains(&id) || at_turns.contains(&id);
            if !stays {
                let copies = self.copies.remove(&id).unwrap_or(1);
                let request = Request { client, seq, op: () };
                unwanted.push(Kept { node, request, since: now, copies });
            }
            stays
        };
        self.held.retain(|it| stays(it.node, it.id()));
        self.writes.retain(|it| stays(it.node, it.id()));
        self.reads.retain(|(_, it)| stays(it.node, it.id()));
        self.confirmed.retain(|(_, it)| stays(it.node, (it.client, it.seq)));
        self.at_raft.retain_reads(|it| stays(it.node, (it.client, it.seq)));
        unwanted
    }

    // ---- at a turn ---------------------------------------------------------------------------

    #[inline]
    pub(crate) fn has_turns(&self) -> bool {
        !self.turns.is_idle()
    }

    pub(crate) fn next_turn_deadline(&self) -> Option<Instant> {
        self.turns.next_deadline()
    }

    /// Keeps a [new](Arrival::New) request that must wait because of a turn. Returns any other.
    pub(crate) fn pass_turns(&mut self, new: Kept<S::Op>, ask: Option<Ask>) -> Option<Kept<S::Op>> {
        let id = new.id();
        let passed = self.turns.admit::<S>(new, ask);
        if passed.is_none() {
            assert!(self.enter(id, 1), "{id:?} is kept twice");
        }
        passed
    }

    /// Ends and begins turns. Returns the requests that can go on, in their order.
    pub(crate) fn advance_turns(&mut self, now: Instant) -> Vec<Kept<S::Op>> {
        let mut turns = mem::take(&mut self.turns);
        let ready = turns.advance::<S>(now, self);
        self.turns = turns;
        ready.into_iter().map(|kept| self.leave(kept)).collect()
    }

    // ---- held --------------------------------------------------------------------------------

    /// Returns whether writes wait, so that no new request may extend the log.
    #[inline]
    pub(crate) fn has_barrier(&self) -> bool {
        !self.writes.is_empty() || self.proposal.is_some()
    }

    #[inline]
    pub(crate) fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    pub(crate) fn hold(&mut self, request: Kept<S::Op>) {
        self.drop_lost(request.since);
        if self.enter(request.id(), request.copies) {
            self.held.push_back(request);
        }
    }

    pub(crate) fn take_held(&mut self) -> Option<Kept<S::Op>> {
        let held = self.held.pop_front()?;
        Some(self.leave(held))
    }

    // ---- writes to run, and their proposals --------------------------------------------------

    pub(crate) fn add_write(&mut self, write: Kept<S::Op>) {
        self.drop_lost(write.since);
        if self.enter(write.id(), write.copies) {
            self.writes.push_back(write);
        }
    }

    /// Returns the writes that can be in the next execution.
    pub(crate) fn writes(&self) -> impl Iterator<Item = &S::Op> {
        self.writes.iter().take(MAX_OPERATIONS).map(|write| &write.request.op)
    }

    pub(crate) fn take_write(&mut self) -> Option<Kept<S::Op>> {
        let write = self.writes.pop_front()?;
        Some(self.leave(write))
    }

    #[inline]
    pub(crate) fn has_proposal(&self) -> bool {
        self.proposal.is_some()
    }

    pub(crate) fn set_proposal(&mut self, proposal: Proposal<S>) {
        let id = proposal.kept.id();
        assert!(!self.has_proposal(), "{id:?} would come between the entries of another proposal");
        if self.enter(id, proposal.kept.copies) {
            self.proposal = Some(proposal);
        }
    }

    pub(crate) fn take_proposal(&mut self) -> Option<Proposal<S>> {
        let proposal = self.proposal.take()?;
        Some(Proposal { kept: self.leave(proposal.kept), ..proposal })
    }

    // ---- reads -------------------------------------------------------------------------------

    pub(crate) fn add_confirmed(&mut self, index: Index, read: WaitingClient<S::Op>) {
        self.confirmed.push_back((index, read));
    }

    /// Returns whether a confirmed read needs no entry after this one.
    #[inline]
    pub(crate) fn has_confirmed(&self, applied: Index) -> bool {
        self.confirmed.front().is_some_and(|(index, _)| *index <= applied)
    }

    /// Removes the first confirmed read, which must exist.
    #[inline]
    pub(crate) fn take_confirmed(&mut self, now: Instant) -> Kept<S::Op> {
        let (_, first) = self.confirmed.pop_front().expect("there is a confirmed read");
        let WaitingClient { node, client, seq, read } = first;
        Kept::new(node, Request { client, seq, op: read.expect("only reads are confirmed") }, now)
    }

    /// Keeps a confirmed read for the first execution after this entry is applied.
    pub(crate) fn add_read(&mut self, after: Index, read: Kept<S::Op>) {
        if self.enter(read.id(), read.copies) {
            self.reads.push_back((after, read));
        }
    }

    /// Returns the reads of the next execution, if the entries up to `applied` are applied.
    #[inline]
    pub(crate) fn ready_reads(&self, applied: Index) -> impl Iterator<Item = &S::Op> {
        let ready = self.reads.iter().take_while(move |(after, _)| *after <= applied);
        ready.take(MAX_OPERATIONS).map(|(_, read)| &read.request.op)
    }

    /// Returns whether there are [such reads](Self::ready_reads).
    #[inline]
    pub(crate) fn has_ready_read(&self, applied: Index) -> bool {
        self.reads.front().is_some_and(|(after, _)| *after <= applied)
    }

    pub(crate) fn drop_lost_reads(&mut self, now: Instant) {
        while self.reads.front().is_some_and(|(_, it)| it.is_lost(now, self.busy_at)) {
            self.take_read();
        }
    }

    pub(crate) fn take_read(&mut self) -> Option<Kept<S::Op>> {
        let (_, read) = self.reads.pop_front()?;
        Some(self.leave(read))
    }
}

impl<S: Hosted> turns::Requests for Requests<S> {
    fn is_under_way(&self, client: ClientId) -> bool {
        let first_kept = self.copies.range((client, Seq::default())..).next();
        first_kept.is_some_and(|((of, _), _)| *of == client)
            || self.at_raft.contains(client)
            || self.confirmed.iter().any(|(_, read)| read.client == client)
    }

    /// Held requests don't count, because they keep their order with later ones.
    fn may_disturb(&self, claim: &dyn Claim) -> bool {
        self.writes().any(|op| S::disturbs(op, claim))
    }
}
