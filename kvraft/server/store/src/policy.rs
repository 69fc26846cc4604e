//! The eviction policy of a database.

/// What happens when a write would take a database beyond its limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// The write is refused.
    #[default]
    NoEviction,
    /// The least recently used keys are deleted.
    AllKeysLru,
    /// The least recently used keys with a TTL are deleted.
    VolatileLru,
}

impl Policy {
    /// All policies.
    pub const ALL: [Self; 3] = [Self::NoEviction, Self::AllKeysLru, Self::VolatileLru];

    /// Returns its name in Redis.
    pub fn name(self) -> &'static str {
        match self {
            Self::NoEviction => "noeviction",
            Self::AllKeysLru => "allkeys-lru",
            Self::VolatileLru => "volatile-lru",
        }
    }

    pub(crate) fn may_evict(self, has_ttl: bool) -> bool {
        match self {
            Self::NoEviction => false,
            Self::AllKeysLru => true,
            Self::VolatileLru => has_ttl,
        }
    }
}
