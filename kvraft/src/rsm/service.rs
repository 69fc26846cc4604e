//! The interface of a replicated service.

use super::{Sessions, Stamp};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// A deterministic service: the same operations in the same order give the same state and the same
/// replies on every replica.
///
/// Implement five methods: [`apply`](Service::apply), [`sessions`](Service::sessions),
/// [`is_read`](Service::is_read), [`save`](Service::save) and [`load`](Service::load). The others
/// are optional.
///
/// The service owns its [`Sessions`], so that they are saved, restored and moved together with the
/// data. If parts of the state can move to other servers, such as the shards of a store, the
/// service keeps one [`Sessions`] for each part.
///
/// ```
/// use kvraft::rsm::{Outcome, Service, Sessions};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Debug, Default, Serialize, Deserialize)]
/// struct Counter { count: u64, sessions: Sessions<u64> }
///
/// #[derive(Clone, Debug, Serialize, Deserialize)]
/// enum Op { Add(u64), Read }
///
/// impl Service for Counter {
///     type Op = Op;
///     type Reply = u64;
///
///     fn apply(&mut self, op: &Op) -> Outcome<u64> {
///         if let Op::Add(n) = op {
///             self.count = self.count.wrapping_add(*n);
///         }
///         Outcome::Done(self.count)
///     }
///     fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<u64>> { Some(&mut self.sessions) }
///     fn is_read(op: &Op) -> bool { matches!(op, Op::Read) }
///     fn save(&self) -> Vec<u8> { labgob::encode(self) }
///     fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
///         labgob::decode(state).map(|loaded| *self = loaded)
///     }
/// }
///
/// let mut counter = Counter::default();
/// assert_eq!(counter.apply(&Op::Add(3)), Outcome::Done(3));
/// let mut restored = Counter::default();
/// restored.load(&counter.save()).unwrap();
/// assert_eq!(restored.apply(&Op::Read), Outcome::Done(3));
/// ```
pub trait Service: Clone + Debug {
    /// An operation, as clients request it and as it is stored in the log.
    type Op: Clone + Debug + Serialize + DeserializeOwned;
    /// The result of an operation.
    type Reply: Clone + Debug + Serialize + DeserializeOwned;

    /// Applies an operation. The outcome must depend only on the state and the operation, so that
    /// it is the same on every replica.
    ///
    /// An operation for which [`is_read`](Service::is_read) returns true must change nothing.
    fn apply(&mut self, op: &Self::Op) -> Outcome<Self::Reply>;

    /// Returns the [`Sessions`] in which an operation is recorded once it is done. Returns `None`
    /// for an operation that the service would refuse now, or that is safe to do twice. Without a
    /// session, each retry and each late copy of a request takes effect again.
    ///
    /// The server also calls this right after [`apply`](Service::apply) has done the operation. So
    /// an operation must not delete the sessions in which it is recorded.
    fn sessions(&mut self, op: &Self::Op) -> Option<&mut Sessions<Self::Reply>>;

    /// Returns whether an operation only reads. Reads may be done twice, and their results are not
    /// stored. With [`Reads::Index`](super::Reads::Index), a read has no log entry and is applied
    /// only on the server that serves it.
    fn is_read(op: &Self::Op) -> bool;

    /// Encodes the whole state for [`load`](Service::load). This includes the sessions: without
    /// them, a client that retries after a restart would have its operation done twice. Equal
    /// states should give equal bytes, so use a `BTreeMap` and not a `HashMap`.
    fn save(&self) -> Vec<u8>;

    /// Replaces the whole state with a [saved](Service::save) one.
    ///
    /// # Errors
    /// If the bytes are not a valid state. The present state is then unchanged.
    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error>;

    /// Returns the reason if the service would refuse an operation in its present state, or `None`
    /// otherwise. A leader calls this before it proposes the operation, to save a log entry.
    /// [`apply`](Service::apply) must check again, because the state may have changed by then.
    fn refuses(&self, _op: &Self::Op) -> Option<Self::Reply> {
        None
    }

    /// Stores a reading of the leader's clock in an operation. The leader calls this just before it
    /// proposes the operation. A service with leases or expiry passes the stamp to its
    /// [`ClusterClock`](super::ClusterClock) when it applies the operation, and never reads a clock
    /// itself. A read may get no stamp, so an operation that needs the time must not be one.
    fn stamp(_op: &mut Self::Op, _stamp: Stamp) {}

    // ---- only real servers call the rest; the labs can skip it --------------------------------

    /// Begins to save the present state in parts, and returns the first one. Operations can change
    /// the state while [`next_part`](Service::next_part) returns the others. By default, the first
    /// part is the whole state. A server cuts a long one into pieces, to send it.
    ///
    /// A server does nothing else while it makes a part, so that should take a millisecond at most.
    fn first_part(&mut self) -> Vec<u8> {
        self.save()
    }

    /// Returns the next part of the state as it was when [`first_part`](Service::first_part) was
    /// called. Returns `None` after the last part. A part should have `min_bytes` or a little more.
    fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        let _ = min_bytes;
        None
    }

    /// Loads a part. The first one replaces the whole state, and the others follow in order. The
    /// service does nothing else before the last part is loaded.
    ///
    /// # Errors
    /// If the bytes are not a valid part.
    fn load_part(&mut self, part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        assert!(is_first, "a service whose state has several parts must load them");
        self.load(part)
    }

    /// Returns the level of this program: the highest one that [`needs`](Service::needs) returns.
    /// If a later version of your service has new operations, give them the next level. So servers
    /// can be updated one after the other: no leader puts an operation into the log that others
    /// don't understand.
    ///
    /// An operation must keep its meaning in all later versions.
    #[doc(alias = "feature version")]
    fn level(&self) -> u16 {
        0
    }

    /// Returns the level that servers need to understand an operation.
    fn needs(_op: &Self::Op) -> u16 {
        0
    }

    /// Returns a short read that is possible in any state. A real server does it when monitoring
    /// asks whether the server can serve clients. By default, there is none, and it is enough that
    /// the server knows a leader.
    fn health_read() -> Option<Self::Op> {
        None
    }

    /// Returns whether real servers check that this service can decode what it encodes: each
    /// operation before it is sent, each reply for another server, and each snapshot before the log
    /// is trimmed. A snapshot is loaded into a clone of the initial state, so the state is in
    /// memory twice meanwhile; that is left out if clones share their data. By default, they do.
    fn checks_encoding() -> bool {
        true
    }

    /// Prepares the first part of a saved state for a new cluster. Its terms begin again, so a
    /// service with a [`ClusterClock`](super::ClusterClock) must let that
    /// [begin again](super::ClusterClock::for_new_cluster) too.
    ///
    /// # Errors
    /// If the bytes are not a valid first part.
    fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        Ok(first_part.to_vec())
    }
}

/// The outcome of an operation.
///
/// ```
/// use kvraft::rsm::Outcome;
/// let outcome: Outcome<&str> = Outcome::Refused("not my shard");
/// assert_eq!(*outcome.reply(), "not my shard");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome<T> {
    /// The operation was done, with this result. A retry under the same number is not done again
    /// and gets the same result.
    Done(T),
    /// The operation was not done, for this reason. Refusals are not recorded, so a retry may
    /// succeed, perhaps at another server.
    ///
    /// A refused operation may be done later even without a retry, if the network delivers an old
    /// copy of the request:
    ///
    /// 1. The network copies the client's request.
    /// 2. The service refuses the request and the client gets the reply.
    /// 3. Another client changes the state, so that the operation is possible now.
    /// 4. The copy arrives and the operation is done, unless the client has completed a later
    ///    operation.
    ///
    /// When the client gets the refusal, a copy may even be in the log of a leader that has not
    /// applied it yet. So use `Refused` only if the client should retry, perhaps at other servers.
    /// If a "no" is final, return it as `Done`.
    Refused(T),
}

impl<T> Outcome<T> {
    /// Returns the result, or the reason for the refusal.
    pub fn reply(&self) -> &T {
        match self {
            Self::Done(reply) | Self::Refused(reply) => reply,
        }
    }
}
