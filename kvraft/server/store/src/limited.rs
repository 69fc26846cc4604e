//! Databases with a size limit of their own.
//!
//! The leader runs each write that may grow such a database, as it runs a [call](super::calls). It
//! then refuses the write, or adds deletions to its effects. So the choice of the keys and their
//! deletion meet the same state, and a key that has lost its TTL can't be evicted as volatile.
//!
//! No replica looks at a limit while it applies the log, so servers may have different ones.

use super::policy::Policy;
use super::{Command, DATABASES, Store};

/// The limit of one database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseLimit {
    /// The number of the database, below [`DATABASES`].
    pub database: u8,
    /// Its largest [size](super::Values::live_size).
    pub bytes: usize,
    /// What happens at that size.
    pub policy: Policy,
}

impl DatabaseLimit {
    /// Returns a bit for each limited database. The steps of a server depend on nothing else of the
    /// limits, so its recording needs only this.
    pub fn bits(limits: &[Self]) -> u64 {
        limits.iter().fold(0, |bits, it| bits | 1 << it.database)
    }
}

impl Store {
    /// Limits some databases of a new store. Its executor needs the same limits.
    #[must_use]
    pub fn with_limits(mut self, limits: &[DatabaseLimit]) -> Self {
        self.executor.policies = limits.iter().map(|it| (it.database, it.policy)).collect();
        self.values.set_policy(self.executor.policy(0));
        self
    }

    /// Prepares a new store to replay the recording of a server with [limits](DatabaseLimit::bits).
    #[must_use]
    pub fn with_recorded_limits(mut self, bits: u64) -> Self {
        let limited = (0..DATABASES).filter(|it| bits & 1 << it != 0);
        self.executor.policies = limited.map(|it| (it, Policy::NoEviction)).collect();
        self
    }

    /// Returns whether the leader must run a write, to check the limit of its database.
    #[inline(never)]
    pub(crate) fn must_check_limit(&self, database: u8, write: &Command) -> bool {
        self.executor.policies.contains_key(&database) && write.stores()
    }
}
