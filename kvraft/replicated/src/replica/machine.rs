//! The interface of a replicated state.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A state, and what each operation does to it. Every server has a copy, and applies the same
/// operations in the same order.
///
/// So the methods must depend only on their arguments: no clock, random numbers, files or threads,
/// and not the order of a `HashMap`. They must not panic. Servers apply old operations again after
/// a restart, so a later version of the program must not change what these do.
///
/// ```
/// use replicated::{At, Machine};
/// use serde::{Deserialize, Serialize};
/// use std::time::Duration;
///
/// /// A lock that is free again after ten seconds.
/// #[derive(Default, Serialize, Deserialize)]
/// struct Lock {
///     held_until: Option<Duration>,
/// }
///
/// impl Machine for Lock {
///     type Op = ();
///     /// A number that names the holder in this cluster.
///     type Reply = Option<u64>;
///
///     fn apply(&mut self, (): &(), at: At) -> Option<u64> {
///         self.held_until.is_none().then(|| {
///             self.held_until = Some(at.now + Duration::from_secs(10));
///             at.index
///         })
///     }
///
///     fn deadline(&self) -> Option<Duration> {
///         self.held_until
///     }
///
///     fn expire(&mut self, _: At) {
///         self.held_until = None;
///     }
/// }
///
/// let mut lock = Lock::default();
/// assert_eq!(lock.apply(&(), At::new(7, Duration::ZERO)), Some(7));
/// assert_eq!(lock.apply(&(), At::new(8, Duration::ZERO)), None);
/// ```
pub trait Machine: Serialize + DeserializeOwned + Send + 'static {
    /// A change of the state. Reads need no operations.
    type Op: Serialize + DeserializeOwned;

    /// The result of an operation. If the state can say no, make it a `Result`.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// The level of this version of the program. Raise it by one for a version with a new
    /// [operation](Machine::level), a [conversion](Machine::upgrade) or a new [rule](At::level).
    const LEVEL: u16 = 0;

    /// Does an operation.
    fn apply(&mut self, op: &Self::Op, at: At) -> Self::Reply;

    /// Returns the earliest [time](At::now) at which something expires. The server asks after each
    /// change, so a large state should keep its deadlines in order.
    fn deadline(&self) -> Option<Duration> {
        None
    }

    /// Handles the deadlines up to and including `at.now`. The servers call this by themselves when
    /// the [`deadline`](Machine::deadline) has come, before any later operation or
    /// [read](crate::Replica::read).
    fn expire(&mut self, at: At) {
        let _ = at;
    }

    /// Returns 0 for the operations of the program's first version, 1 for those that the next
    /// version has added, and so on. An operation is done only when all running servers know its
    /// level, so they can be updated one after the other.
    fn level(op: &Self::Op) -> u16 {
        let _ = op;
        0
    }

    /// Converts the state to the level `at.level`. All servers call it once for each level from 1
    /// on, at the same entry: before the first operation of that level, or after
    /// [`Replica::upgrade`](crate::Replica::upgrade). A new cluster does that for all levels before
    /// its first operation.
    ///
    /// The server does nothing else meanwhile. So convert the rows of a large table when they are
    /// next used, or some in each operation.
    fn upgrade(&mut self, at: At) {
        let _ = at;
    }

    /// Returns whether an operation makes the state smaller. While disks are full, all others are
    /// [refused](crate::Error::NoRoom).
    fn frees_space(op: &Self::Op) -> bool {
        let _ = op;
        false
    }
}

/// Where and when an operation is done. It is the same on all servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub struct At {
    /// The place in the log. It is higher for each operation, with gaps, so it can be a key in the
    /// state. An [expiry](Machine::expire) can have the index of the operation after it.
    ///
    /// A [restored](crate::restore) cluster uses the indexes after its backup again. So an id or a
    /// fencing token for an outside system needs a pair: the [leader's token](crate::Leadership),
    /// and then the index of an operation that it has [called](crate::Replica::call_as_leader).
    pub index: u64,
    /// The time of the cluster, which began at zero. It never goes back, and stands still while no
    /// server leads. So a deadline can come late, but not early.
    pub now: Duration,
    /// The level of the state, which only [grows](Machine::upgrade). To change what an operation
    /// does, keep the old rule for lower levels.
    pub level: u16,
}

impl At {
    /// Creates a value for a unit test, with level 0.
    pub fn new(index: u64, now: Duration) -> Self {
        Self { index, now, level: 0 }
    }

    /// Sets the level, for a unit test.
    #[must_use]
    pub fn with_level(self, level: u16) -> Self {
        Self { level, ..self }
    }
}
