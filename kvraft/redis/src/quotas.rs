//! Keeps databases within their own limits. `limited.rs` of the store has the idea.

use kvraft_store::Failure;
use kvraft_store::internal::DatabaseLimit;
use kvraft_store::internal::calls::Draft;
use std::cell::{Cell, OnceCell};

/// How much a write evicts beyond what it adds. A database can be far above a new limit, and to
/// evict all that at once would stall the other databases.
const CATCH_UP_BYTES: usize = 256 << 10;

/// Workers may exceed a limit by one part in this many, because taking a job can add a little.
const WORKER_MARGIN: usize = 20;

/// The quotas of a server's databases.
#[derive(Default)]
pub struct Quotas(OnceCell<Vec<Quota>>);

/// The limit of a database, and what this server has done for it as the leader.
pub struct Quota {
    pub limit: DatabaseLimit,
    pub evicted_keys: Cell<u64>,
    pub refusals: Cell<u64>,
}

/// The latest writes on a draft, which are done wholly or not at all.
#[derive(Clone, Copy)]
pub struct Writes {
    pub first_effect: usize,
    /// The size of the database before them.
    pub size_before: usize,
    /// Whether they have taken something out, as a worker does.
    pub has_consumed: bool,
}

impl Quotas {
    pub fn set(&self, limits: &[DatabaseLimit]) {
        let new = |&limit| Quota { limit, evicted_keys: Cell::new(0), refusals: Cell::new(0) };
        let is_first = self.0.set(limits.iter().map(new).collect()).is_ok();
        assert!(is_first, "the limits of the databases are set twice");
    }

    #[inline]
    pub fn get(&self, database: u8) -> Option<&Quota> {
        self.0.get()?.iter().find(|it| it.limit.database == database)
    }

    #[inline]
    pub fn evicted_keys(&self) -> u64 {
        self.0.get().into_iter().flatten().map(|it| it.evicted_keys.get()).sum()
    }
}

impl Quota {
    /// Evicts keys to make room for writes, and returns the size of these effects. Fails, and
    /// evicts nothing, if the writes wouldn't fit even then.
    pub fn make_room(&self, draft: &mut Draft<'_>, writes: Writes) -> Result<usize, Failure> {
        let DatabaseLimit { bytes: limit, policy, .. } = self.limit;
        let Writes { first_effect, size_before, has_consumed } = writes;
        let size = draft.size();
        if size <= limit || draft.effects().len() == first_effect {
            return Ok(0);
        }
        let growth = size.saturating_sub(size_before);
        // A key that can never fit must not empty the cache.
        let can_fit = draft.largest_written(first_effect) <= limit;
        let wanted = if can_fit { (size - limit).min(growth + CATCH_UP_BYTES) } else { 0 };
        let victims = draft.victims(policy, wanted, first_effect);
        let margin = if has_consumed { limit / WORKER_MARGIN } else { 0 };
        if size - victims.bytes > size_before.max(limit + margin) {
            self.refusals.update(|it| it + 1);
            return Err(Failure::Full);
        }
        self.evicted_keys.update(|it| it + victims.alive);
        Ok(draft.evict(victims))
    }

    /// Returns the error for a refused write. The leader's response doesn't name the limit, and
    /// programs know a full store by the first words.
    pub fn refusal(&self) -> String {
        let DatabaseLimit { database, bytes, policy } = self.limit;
        format!(
            "OOM command not allowed: the store has reached --max-data, or database {database} \
             would exceed its --database-limit of {bytes} bytes ({}). Delete keys to make room, \
             or start the servers with a higher limit",
            policy.name()
        )
    }
}
