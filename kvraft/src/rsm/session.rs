//! Exactly-once execution: remembers each client's latest operation and its result (the paper,
//! section 8; the dissertation, section 6.3).
//!
//! 1. A leader commits and applies an append, then crashes before it replies.
//! 2. The client retries at the next leader, which proposes the append again.
//! 3. Without a record of the first execution, the append would be done twice.
//!
//! Checking when a request arrives isn't enough, because an earlier entry with the same operation
//! may be in the log but not applied yet. The check that counts happens when an entry is applied.
//! All servers then reach the same decision.
//!
//! A clerk numbers its operations and runs one at a time. So one record per client is enough: the
//! number and the result of the latest operation that was done. Earlier operations have been
//! answered, or the clerk would not have started the next one.

use super::{ClientId, Seq};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// For each client, the latest operation that was done, and its result.
///
/// ```
/// use kvraft::rsm::{ClientId, Lookup, Seq, Sessions};
///
/// let (client, mut sessions) = (ClientId::new(1), Sessions::default());
/// assert_eq!(sessions.lookup(client, Seq::new(5)), Lookup::New);
/// sessions.remember(client, Seq::new(5), "done");
/// assert_eq!(sessions.lookup(client, Seq::new(5)), Lookup::Done(&"done"));
/// // The client no longer waits for earlier operations, so their results are gone.
/// assert_eq!(sessions.lookup(client, Seq::new(4)), Lookup::Superseded);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sessions<T> {
    latest: BTreeMap<ClientId, (Seq, T)>,
}

impl<T> Default for Sessions<T> {
    fn default() -> Self {
        Self { latest: BTreeMap::new() }
    }
}

/// The result of [`Sessions::lookup`].
///
/// ```
/// use kvraft::rsm::Lookup;
/// assert_ne!(Lookup::Done(&1), Lookup::New);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup<'a, T> {
    /// The operation has not been done.
    New,
    /// The operation has been done, with this result.
    Done(&'a T),
    /// A later operation of the same client has been done.
    Superseded,
}

impl<T> Sessions<T> {
    /// Returns whether an operation has been done, and its result.
    pub fn lookup(&self, client: ClientId, seq: Seq) -> Lookup<'_, T> {
        match self.latest.get(&client) {
            Some((latest, reply)) if *latest == seq => Lookup::Done(reply),
            Some((latest, _)) if *latest > seq => Lookup::Superseded,
            _ => Lookup::New,
        }
    }

    /// Records that an operation has been done, with its result.
    ///
    /// # Panics
    /// If this operation, or a later one of the same client, is already recorded. Call
    /// [`lookup`](Sessions::lookup) first.
    pub fn remember(&mut self, client: ClientId, seq: Seq, reply: T) {
        let before = self.latest.insert(client, (seq, reply));
        if let Some((before, _)) = before {
            assert!(before < seq, "{client:?} did {seq:?} after {before:?}");
        }
    }

    /// Returns the number of clients with a session.
    pub fn len(&self) -> usize {
        self.latest.len()
    }

    /// Returns whether no client has a session.
    pub fn is_empty(&self) -> bool {
        self.latest.is_empty()
    }
}
