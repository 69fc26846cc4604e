//! Exactly-once execution in bounded memory, for the clients of a [`Gateway`](super::Gateway).
//!
//! [`Sessions`] keep a record of each client for ever. Real servers have too many clients for that:
//! one day, the snapshot would be too large to be sent. But if a client's record is dropped, its
//! operation could be done twice:
//!
//! 1. A gateway sends an append to a leader, which puts it into the log and crashes.
//! 2. The gateway sends the append again. The next leader has the first entry, and adds a second
//!    one.
//! 3. The first entry is applied, and the record of the client is dropped.
//! 4. The second entry is applied. It looks like the first operation of a new client.
//!
//! So each session says how many writes a replica had applied before the session began
//! ([`SessionId::since`]). The session's own entries all come after those writes. [`Once`]
//! remembers a number of writes after which no dropped session has written. A session without a
//! record is new if it began after that. Otherwise its record may have been dropped, and the
//! operation is refused.
//!
//! This needs no entries that open or close sessions, no clock, and no message when a server
//! starts. In return, a new write is sometimes refused: if [`MIN_SESSIONS`] other sessions have
//! written since its session began, or if its gateway's replica is that far behind.
//!
//! A result can have data that the state no longer has, as that of a pop does. So when a gateway
//! has its result, it lets the replicas forget it. They needn't agree on that, because no result
//! decides whether an operation is done. Version 0.8.0 takes the entry for a repetition.

mod memory;

use super::hosted::{Identity, Situation};
use super::turns::{Ask, Claim};
use super::{ClientId, Hosted, NoAnswer, Outcome, Seq, Sessions, Stamp};
use memory::Memory;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;
use std::time::Duration;

/// A session is remembered at least until this many others have written after it.
pub const MIN_SESSIONS: usize = 1 << 16;

/// The result of a session's latest operation is remembered at least until later results of other
/// sessions have this many bytes. A longer result isn't remembered.
pub const MIN_RESULTS: usize = 6 << 20;

/// An upper limit for the writes that a cluster does after a backup.
const MAX_LATER_WRITES: u64 = 1 << 48;

/// The [`SessionId::since`] of an operation that [forgets](Once::forget) results.
const FORGETS: u64 = u64::MAX;

/// Wraps a service so that each write is done once. Remembers only recent writes.
///
/// This adds at most 15 MiB to a snapshot of the service.
///
/// ```
/// use kvraft::rsm::{ClientId, Outcome, Seq};
/// use kvraft_engine::{Hosted, NoAnswer, Once, OnceOp, SessionId};
/// use kvraft_store::{Command, Response, Store};
///
/// let mut store = Once::new(Store::default());
/// let session = SessionId { client: ClientId::new(1), since: store.writes() };
/// let append = |number| OnceOp {
///     session,
///     seq: Seq::new(number),
///     op: Command::Append { key: "x".into(), value: "1".into() },
/// };
/// assert_eq!(store.apply(&append(1)), Outcome::Done(Ok(Response::Integer(1))));
/// assert_eq!(store.apply(&append(2)), Outcome::Done(Ok(Response::Integer(2))));
/// assert_eq!(store.apply(&append(2)), Outcome::Done(Ok(Response::Integer(2))), "not done again");
/// assert_eq!(store.apply(&append(1)), Outcome::Done(Err(NoAnswer::Superseded)));
/// ```
#[derive(Clone, Debug)]
pub struct Once<S: Hosted> {
    service: S,
    min_sessions: usize,
    min_results: usize,
    max_level: u16,
    memory: Memory<S::Reply>,
}

/// The name of a session.
///
/// ```
/// use kvraft::rsm::ClientId;
/// use kvraft_engine::SessionId;
/// let session = SessionId { client: ClientId::new(255), since: 7 };
/// assert_eq!(session.to_string(), "7-ff");
/// assert_eq!("7-ff".parse(), Ok(session));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionId {
    /// An id that no other session ever has.
    pub client: ClientId,
    /// The number of [writes](Once::writes) that a replica had applied before the first operation
    /// of the session was sent. A gateway takes the present number for each new operation, so that
    /// it can still use a session that was idle and has been dropped.
    pub since: u64,
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:x}", self.since, self.client.get())
    }
}

impl FromStr for SessionId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        let (since, client) = text.split_once('-').unwrap_or_default();
        let client = ClientId::new(u64::from_str_radix(client, 16)?);
        Ok(Self { client, since: since.parse()? })
    }
}

/// An operation with its session and its number, which identify copies of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnceOp<O> {
    /// The session, which does one operation at a time.
    pub session: SessionId,
    /// The number of the operation. Later ones have higher numbers.
    pub seq: Seq,
    /// The operation.
    pub op: O,
}

impl<S: Hosted> Once<S> {
    /// Wraps a service that has done nothing yet.
    pub fn new(service: S) -> Self {
        Self::with_min_sessions(service, MIN_SESSIONS)
    }

    /// Replaces [`MIN_SESSIONS`], to test what happens when sessions are dropped. All replicas need
    /// the same number.
    pub fn with_min_sessions(service: S, min_sessions: usize) -> Self {
        let min_results = MIN_RESULTS;
        let (max_level, memory) = (u16::MAX, Memory::after(0));
        Self { service, min_sessions, min_results, max_level, memory }
    }

    /// Replaces [`MIN_RESULTS`], to test what happens when results are dropped. All replicas need
    /// the same number.
    #[must_use]
    pub fn with_min_results(self, min_results: usize) -> Self {
        Self { min_results, ..self }
    }

    /// Lets the server understand no higher [level](Hosted::level), as if it ran an earlier
    /// version of the service. For tests.
    #[must_use]
    pub fn with_max_level(self, max_level: u16) -> Self {
        Self { max_level, ..self }
    }

    /// Encodes what all replicas agree on: everything but the remembered results. These decide
    /// nothing, and a server keeps more of them if it has run version 0.8.0 beside later ones.
    pub fn agreed_state(&self) -> Vec<u8> {
        [self.memory.encode_numbers(), self.service.save()].concat()
    }

    /// Returns the service.
    pub fn service(&self) -> &S {
        &self.service
    }

    pub(crate) fn service_mut(&mut self) -> &mut S {
        &mut self.service
    }

    /// Returns how many writes have been done, or more if clusters [share their
    /// counts](Hosted::shares_count).
    pub fn writes(&self) -> u64 {
        self.memory.writes
    }

    /// Returns the number of a session's latest write, if the session is remembered.
    pub fn latest_number(&self, session: ClientId) -> Option<Seq> {
        self.memory.latest_number(session)
    }

    /// Removes the sessions from the [first part](Hosted::first_part) of a saved state, so that
    /// another cluster can begin with it. That cluster refuses the sessions of the old one: it
    /// doesn't know what they have done since the state was saved.
    ///
    /// # Errors
    /// If the bytes are not a valid part.
    pub fn without_sessions(part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        let (old, service) = labgob::decode_prefix::<Memory<S::Reply>>(part)?;
        let new = Memory::<S::Reply>::after(old.writes.saturating_add(MAX_LATER_WRITES));
        Ok([labgob::encode(&new), S::for_new_cluster(service)?].concat())
    }

    /// Returns the operation that drops the results of a session, up to that of its finished
    /// operation `seq`. It is a tick under that used number, so the service never gets it.
    pub fn forget(client: ClientId, seq: Seq) -> Option<OnceOp<S::Op>> {
        Some(OnceOp { session: SessionId { client, since: FORGETS }, seq, op: S::tick()? })
    }

    /// Returns whether an operation is one that [`forget`](Self::forget) returns.
    pub fn is_forget(op: &OnceOp<S::Op>) -> bool {
        op.session.since == FORGETS && op.session != SessionId::OWN && S::is_idempotent(&op.op)
    }

    /// Returns whether a result is more than a status or a small count.
    pub fn can_have_data(result: &S::Reply) -> bool {
        memory::can_have_data(result)
    }

    /// Returns the number of a session's earliest remembered result that can have users' data.
    pub(super) fn result_with_data(&self, client: ClientId) -> Option<Seq> {
        self.memory.result_with_data(client)
    }

    /// Drops all sessions, as a backup does.
    pub(super) fn drop_sessions(&mut self) {
        self.memory = Memory::after(self.memory.writes);
    }

    /// Does the same in a first part, or in its beginning.
    pub(super) fn drop_sessions_in(part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        let (old, service) = labgob::decode_prefix::<Memory<S::Reply>>(part)?;
        Ok([&labgob::encode(&Memory::<S::Reply>::after(old.writes)), service].concat())
    }

    /// Splits a first part into the sessions and the service's own part.
    pub(super) fn split_first_part(part: &[u8]) -> Result<(&[u8], &[u8]), labgob::Error> {
        let (_, service) = labgob::decode_prefix::<Memory<S::Reply>>(part)?;
        Ok(part.split_at(part.len() - service.len()))
    }

    /// Returns for how many writes of different sessions [`answer`](Self::answer) holds. The last
    /// of them may drop sessions.
    pub(super) fn foreseeable_writes(&self) -> usize {
        self.min_sessions.saturating_sub(self.memory.newer_sessions()) + 1
    }

    /// Returns the answer to a write that wouldn't be applied.
    pub(super) fn answer(&self, op: &OnceOp<S::Op>) -> Option<Result<S::Reply, NoAnswer>> {
        if !Self::is_remembered(op) {
            return None;
        }
        let mut session = op.session;
        if S::shares_count(&op.op) {
            // Its entry will raise the count. An execution asks before that.
            session.since = session.since.min(self.memory.writes);
        }
        let answer = self.memory.answer(session, op.seq)?;
        if answer.is_ok()
            && let Some(identity) = Self::identify_first(op)
            && self.memory.has_other_identity(op.session.client, &identity)
        {
            return Some(Ok(identity.refusal));
        }
        Some(answer)
    }

    fn identify_first(op: &OnceOp<S::Op>) -> Option<Identity<S::Reply>> {
        if op.seq == Seq::new(1) { S::identify(&op.op) } else { None }
    }

    /// Wraps a copy of a service that has done this many writes. It remembers no sessions.
    pub(super) fn after_writes(service: S, writes: u64) -> Self {
        Self { memory: Memory::after(writes), ..Self::new(service) }
    }

    fn is_remembered(op: &OnceOp<S::Op>) -> bool {
        // A client can name this session, too.
        let is_own =
            op.session == SessionId::OWN && S::tick().is_some() && S::is_idempotent(&op.op);
        !S::is_read(&op.op) && !is_own
    }
}

impl<S: Hosted> Hosted for Once<S> {
    type Op = OnceOp<S::Op>;
    type Reply = Result<S::Reply, NoAnswer>;

    const TIME_OF_DAY_LEVEL: Option<u16> = S::TIME_OF_DAY_LEVEL;

    fn apply(&mut self, op: &Self::Op) -> Outcome<Self::Reply> {
        if S::shares_count(&op.op) && Self::is_remembered(op) {
            self.memory.writes = self.memory.writes.max(op.session.since);
        }
        if let Some(answer) = self.answer(op) {
            if Self::is_forget(op) {
                self.memory.forget(op.session.client, op.seq);
                return Outcome::Done(Err(NoAnswer::Forgotten));
            }
            return Outcome::Done(answer);
        }
        match self.service.apply(&op.op) {
            Outcome::Done(reply) => {
                if Self::is_remembered(op) {
                    let (client, result) = (op.session.client, reply.clone());
                    let limits = (self.min_sessions, self.min_results);
                    self.memory.remember(client, op.seq, result, limits);
                    if let Some(Identity { digest, details, .. }) = Self::identify_first(op) {
                        self.memory.remember_digest(client, digest, details);
                    }
                }
                Outcome::Done(Ok(reply))
            }
            Outcome::Refused(reply) => Outcome::Refused(Ok(reply)),
        }
    }

    fn sessions(&mut self, _: &Self::Op) -> Option<&mut Sessions<Self::Reply>> {
        None
    }

    fn is_read(op: &Self::Op) -> bool {
        S::is_read(&op.op)
    }

    fn stamp(&self, op: &mut Self::Op, stamp: Stamp) {
        self.service.stamp(&mut op.op, stamp);
    }

    fn time_left(&self, now: Stamp) -> Option<Duration> {
        self.service.time_left(now)
    }

    fn tick() -> Option<Self::Op> {
        let op = S::tick()?;
        assert!(S::is_idempotent(&op), "the tick {op:?} has no session: declare it idempotent");
        Some(OnceOp { session: SessionId::OWN, seq: Seq::default(), op })
    }

    fn state_bytes(&self) -> Option<usize> {
        self.service.state_bytes()
    }

    fn sees_expired(&self, read: &Self::Op, now: Stamp) -> bool {
        self.service.sees_expired(&read.op, now)
    }

    fn extra_bytes(op: &Self::Op) -> usize {
        S::extra_bytes(&op.op)
    }

    fn level(&self) -> u16 {
        self.service.level().min(self.max_level)
    }

    fn needs(op: &Self::Op) -> u16 {
        // The service never gets that tick, so it must not raise the level of the cluster.
        if Self::is_forget(op) { 0 } else { S::needs(&op.op) }
    }

    fn without_room(&self, op: &Self::Op) -> Option<Self::Reply> {
        self.service.without_room(&op.op).map(Ok)
    }

    fn refuses(&self, op: &Self::Op) -> Option<Self::Reply> {
        self.service.refuses(&op.op).map(Ok)
    }

    fn known_result(&self, op: &Self::Op) -> Option<Self::Reply> {
        // A leader that hasn't applied the latest writes may not know of a new session yet.
        self.answer(op).filter(|_| op.session.since <= self.memory.writes)
    }

    fn save(&self) -> Vec<u8> {
        let mut state = labgob::encode(&self.memory);
        state.append(&mut self.service.save());
        state
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        let (memory, state) = labgob::decode_prefix(state)?;
        self.service.load(state)?;
        self.memory = memory;
        self.memory.measure();
        Ok(())
    }

    fn first_part(&mut self) -> Vec<u8> {
        let mut part = labgob::encode(&self.memory);
        part.append(&mut self.service.first_part());
        part
    }

    fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        self.service.next_part(min_bytes)
    }

    fn load_part(&mut self, part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        if !is_first {
            return self.service.load_part(part, false);
        }
        let (memory, part) = labgob::decode_prefix(part)?;
        self.service.load_part(part, true)?;
        self.memory = memory;
        self.memory.measure();
        Ok(())
    }

    fn checks_encoding() -> bool {
        S::checks_encoding()
    }

    fn on_entry(&mut self, index: raft::Index) {
        self.service.on_entry(index);
    }

    fn fault(&self) -> Option<&str> {
        self.service.fault()
    }

    fn undecodable_reply() -> Option<Self::Reply> {
        S::checks_encoding().then_some(Err(NoAnswer::UNDECODABLE))
    }

    /// A request from another group gets any session of the gateway, so only its own one tells.
    fn sender(op: &Self::Op) -> Option<ClientId> {
        S::shares_count(&op.op).then_some(op.session.client)
    }

    fn growth(&self, op: &Self::Op) -> usize {
        self.service.growth(&op.op)
    }

    fn would_fill(&self, bytes: usize) -> bool {
        self.service.would_fill(bytes)
    }

    fn execution_level(&self, op: &Self::Op, situation: Situation) -> Option<u16> {
        self.service.execution_level(&op.op, situation)
    }

    fn piece_bytes(&self) -> Option<usize> {
        self.service.piece_bytes()
    }

    fn may_span_entries(op: &Self::Op) -> bool {
        S::may_span_entries(&op.op)
    }

    fn abandoned(request: &Self::Op, effects: &Self::Op) -> Option<Self::Reply> {
        S::abandoned(&request.op, &effects.op).map(Ok)
    }

    fn asks_for_turn(op: &Self::Op) -> Option<Ask> {
        S::asks_for_turn(&op.op)
    }

    fn ends_turn(op: &Self::Op) -> bool {
        S::ends_turn(&op.op)
    }

    fn disturbs(op: &Self::Op, claim: &dyn Claim) -> bool {
        S::disturbs(&op.op, claim)
    }

    fn fixed_addresses(&self) -> Option<&[String]> {
        self.service.fixed_addresses()
    }

    fn state_level(&mut self) -> Option<&mut u16> {
        self.service.state_level()
    }

    fn save_error(&self) -> Option<&str> {
        self.service.save_error()
    }
}
