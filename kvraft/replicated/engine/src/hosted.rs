//! What a real server asks of the service that it runs.

use super::turns::{Ask, Claim};
use kvraft::rsm::{ClientId, Outcome, Service, Sessions, Stamp};
use raft::Index;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::time::Duration;

/// A service as a real server runs it. **Every [`Service`] is one,** so implement that trait.
///
/// The methods without a description are those of [`Service`]. The others are for the store and the
/// library, and any version can change them. A service that wraps another one must pass on all.
#[allow(missing_docs, reason = "`Service` describes the methods of the same names")]
pub trait Hosted: Clone + Debug {
    type Op: Clone + Debug + Serialize + DeserializeOwned;
    type Reply: Clone + Debug + Serialize + DeserializeOwned;

    /// The level of the operation that tells the service the time of day, if it has one.
    const TIME_OF_DAY_LEVEL: Option<u16> = None;

    fn apply(&mut self, op: &Self::Op) -> Outcome<Self::Reply>;
    fn sessions(&mut self, op: &Self::Op) -> Option<&mut Sessions<Self::Reply>>;
    fn is_read(op: &Self::Op) -> bool;
    fn save(&self) -> Vec<u8>;
    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error>;

    fn refuses(&self, _op: &Self::Op) -> Option<Self::Reply> {
        None
    }

    fn stamp(&self, _op: &mut Self::Op, _stamp: Stamp) {}

    fn first_part(&mut self) -> Vec<u8> {
        self.save()
    }

    fn next_part(&mut self, _min_bytes: usize) -> Option<Vec<u8>> {
        None
    }

    fn load_part(&mut self, part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        assert!(is_first, "a service whose state has several parts must load them");
        self.load(part)
    }

    fn level(&self) -> u16 {
        0
    }

    fn needs(_op: &Self::Op) -> u16 {
        0
    }

    fn health_read() -> Option<Self::Op> {
        None
    }

    fn checks_encoding() -> bool {
        true
    }

    fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        Ok(first_part.to_vec())
    }

    // ---- sessions ----------------------------------------------------------------------------

    /// Returns whether a write may be applied twice, so that a server can send it without a
    /// session.
    fn is_idempotent(_op: &Self::Op) -> bool {
        false
    }

    /// Returns the result of an operation that has been done already, if the service remembers it
    /// without [`sessions`](Service::sessions). A leader calls this before it refuses an operation:
    /// a client that repeats a completed operation gets the result.
    fn known_result(&self, _op: &Self::Op) -> Option<Self::Reply> {
        None
    }

    /// Returns whether an operation comes from a session that several clusters share.
    /// [`Once`](super::Once) then raises its count of writes to the one with which the session
    /// began. Otherwise, it would refuse a session from a busier cluster.
    fn shares_count(_op: &Self::Op) -> bool {
        false
    }

    /// Describes the first operation of a session, so that the [`Once`](super::Once) directly
    /// around this service refuses another operation under its number.
    fn identify(_op: &Self::Op) -> Option<Identity<Self::Reply>> {
        None
    }

    /// Returns what to send in place of a reply that can't be decoded.
    fn undecodable_reply() -> Option<Self::Reply> {
        None
    }

    // ---- time --------------------------------------------------------------------------------

    /// Returns the operation with which a leader tells the service the time: a *tick*. It is
    /// stamped like the others, and must be [idempotent](Self::is_idempotent).
    fn tick() -> Option<Self::Op> {
        None
    }

    /// Returns how long it takes after `now` until something expires, or until the service has to
    /// know the time for another reason. Zero if something has expired, but not yet at the time of
    /// the last operation. `None` if nothing in the state depends on the time.
    fn time_left(&self, _now: Stamp) -> Option<Duration> {
        None
    }

    /// Returns whether a read would see something that has expired at `now`, but not yet at the
    /// time of the last operation in the log. The leader then proposes a [tick](Self::tick)
    /// first.
    fn sees_expired(&self, _read: &Self::Op, _now: Stamp) -> bool {
        false
    }

    // ---- the size of the state ---------------------------------------------------------------

    /// Returns the reason to refuse a write while disks are full. Returns `None` if the write can
    /// be done nevertheless, for instance because it frees space. This is the default.
    fn without_room(&self, _op: &Self::Op) -> Option<Self::Reply> {
        None
    }

    /// Returns the size of the state, if that takes no time. While its disk is full, a server saves
    /// the state after each change, because it may be smaller. With this figure, it doesn't do so
    /// after a tick that has freed nothing.
    fn state_bytes(&self) -> Option<usize> {
        None
    }

    /// Returns how many bytes an operation may write beyond those that it contains. A server
    /// applies only about a megabyte in one step.
    fn extra_bytes(_op: &Self::Op) -> usize {
        0
    }

    /// Returns about how many bytes an operation adds to a limited state, at most.
    fn growth(&self, _op: &Self::Op) -> usize {
        0
    }

    /// Returns whether the state is below its limit, and this many bytes would take it there.
    fn would_fill(&self, _bytes: usize) -> bool {
        false
    }

    // ---- executions and long operations ------------------------------------------------------

    /// Returns a level if the leader's driver must run an operation, and log its effects in its
    /// place. They need at least that level. This needs [`Reads::Index`](super::Reads::Index).
    /// Without such a driver, the service must [refuse](Service::refuses) the operation.
    fn execution_level(&self, _op: &Self::Op, _situation: Situation) -> Option<u16> {
        None
    }

    /// Returns the length of the pieces into which a leader cuts long operations, if it cuts any.
    fn piece_bytes(&self) -> Option<usize> {
        None
    }

    /// Returns whether a leader cuts this operation if it is long.
    fn may_span_entries(_op: &Self::Op) -> bool {
        false
    }

    /// Returns the reply to a request if the disks become full while its effects are proposed.
    /// Without one, the client must retry.
    fn abandoned(_request: &Self::Op, _effects: &Self::Op) -> Option<Self::Reply> {
        None
    }

    // ---- turns -------------------------------------------------------------------------------

    /// Returns the turn for which an operation asks.
    fn asks_for_turn(_op: &Self::Op) -> Option<Ask> {
        None
    }

    /// Returns whether an operation is the one for which its client has got a turn.
    fn ends_turn(_op: &Self::Op) -> bool {
        true
    }

    /// Returns whether an operation must wait during another client's turn.
    fn disturbs(_op: &Self::Op, _claim: &dyn Claim) -> bool {
        false
    }

    /// Returns the sender of an operation, if several clients may pass on those of one sender.
    fn sender(_op: &Self::Op) -> Option<ClientId> {
        None
    }

    // ---- the log, members and snapshots ------------------------------------------------------

    /// Learns the index of the log entry whose operation is [applied](Service::apply) next. That
    /// index is the same on all replicas, so it can serve as a version. A read without a log entry
    /// has no such call.
    fn on_entry(&mut self, _index: Index) {}

    /// Returns why the last operation couldn't be applied on this replica, for instance because a
    /// later program has written it. The server asks after each log entry and each snapshot, and
    /// [stops](super::Server::has_stopped) if there is a reason. To reject an operation on all
    /// replicas, return an error as its reply instead.
    fn fault(&self) -> Option<&str> {
        None
    }

    /// Returns the addresses that the servers must keep, because other clusters know only these.
    fn fixed_addresses(&self) -> Option<&[String]> {
        None
    }

    /// Returns the level of the state, if the service needs to know it. Snapshots are then marked
    /// with exactly this level, and the server sets it before it loads one. A level that is only
    /// proposed would be wrong: after a restart, the server would skip the conversion of its state.
    fn state_level(&mut self) -> Option<&mut u16> {
        None
    }

    /// Returns why the last part that the service has made is of no use. The server then gives the
    /// snapshot up, and keeps its log.
    fn save_error(&self) -> Option<&str> {
        None
    }
}

/// What tells an operation from others.
pub struct Identity<R> {
    /// Is the same in all versions.
    pub digest: u64,
    /// Is stored with the digest. Version 0.8.0 ignores it, and stores the refusal in its place.
    pub details: R,
    /// Returns whether two details certainly belong to different operations.
    pub are_different: fn(&R, &R) -> bool,
    /// The reply to another operation.
    pub refusal: R,
}

/// What a leader knows when it decides whether an operation needs an execution.
#[derive(Clone, Copy, Debug)]
pub struct Situation {
    /// The log has no entry above this level.
    pub disk_level: u16,
    /// Whether the operation is a confirmed read.
    pub is_read: bool,
    /// The entries that the state lacks add at most this many bytes to it, if a bound is known.
    pub unapplied_bytes: Option<usize>,
}

impl<S: Service> Hosted for S {
    type Op = S::Op;
    type Reply = S::Reply;

    fn apply(&mut self, op: &S::Op) -> Outcome<S::Reply> {
        Service::apply(self, op)
    }

    fn sessions(&mut self, op: &S::Op) -> Option<&mut Sessions<S::Reply>> {
        Service::sessions(self, op)
    }

    fn is_read(op: &S::Op) -> bool {
        <S as Service>::is_read(op)
    }

    fn save(&self) -> Vec<u8> {
        Service::save(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        Service::load(self, state)
    }

    fn refuses(&self, op: &S::Op) -> Option<S::Reply> {
        Service::refuses(self, op)
    }

    fn stamp(&self, op: &mut S::Op, stamp: Stamp) {
        <S as Service>::stamp(op, stamp);
    }

    fn first_part(&mut self) -> Vec<u8> {
        Service::first_part(self)
    }

    fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        Service::next_part(self, min_bytes)
    }

    fn load_part(&mut self, part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        Service::load_part(self, part, is_first)
    }

    fn level(&self) -> u16 {
        Service::level(self)
    }

    fn needs(op: &S::Op) -> u16 {
        <S as Service>::needs(op)
    }

    fn health_read() -> Option<S::Op> {
        <S as Service>::health_read()
    }

    fn checks_encoding() -> bool {
        <S as Service>::checks_encoding()
    }

    fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        <S as Service>::for_new_cluster(first_part)
    }
}
