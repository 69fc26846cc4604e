//! The numbers of clients and of their operations.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies a client. No two clerks may ever use the same id, not even one after the other.
///
/// ```
/// use kvraft::rsm::ClientId;
/// let mut rng = labrpc::Rng::new(7);
/// assert_ne!(ClientId::random(&mut rng), ClientId::random(&mut rng));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClientId(u64);

impl ClientId {
    /// Creates an id from a number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the id's number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Draws a random id, like the labs' `nrand`. Among a million clients, the chance of a
    /// collision is less than one in 30 million.
    #[doc(alias = "nrand")]
    pub fn random(rng: &mut labrpc::Rng) -> Self {
        Self(rng.next_u64())
    }
}

/// A client's sequence number for an operation. Later operations have higher numbers.
///
/// ```
/// use kvraft::rsm::Seq;
/// assert!(Seq::default() < Seq::default().next());
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Seq(u64);

impl Seq {
    /// Creates a sequence number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number of the next operation.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Debug for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c{:x}", self.0)
    }
}

impl fmt::Debug for Seq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}
