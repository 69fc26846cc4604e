//! Keeps databases within their own limits. `limited.rs` of the store has the idea.

use kvraft_store::Failure;
use kvraft_store::internal::DatabaseLimit;
use kvraft_store::internal::calls::Draft;
use std::cell::{Cell, OnceCell};
use std::time::Duration;

/// How much a write evicts beyond what it adds. A database can be far above a new limit, and to
/// evict all that at once would stall the other databases.
const CATCH_UP_BYTES: usize = 256 << 10;

/// Workers may exceed a limit by one part in this many, because taking a job can add a little.
const WORKER_MARGIN: usize = 20;

/// How often the log says that a database is full, at most.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The quotas of a server's databases.
#[derive(Default)]
pub struct Quotas(OnceCell<Vec<Quota>>);

/// The limit of a database, and what this server has done for it as the leader.
pub struct Quota {
    pub limit: DatabaseLimit,
    pub evicted_keys: Cell<u64>,
    pub refusals: Cell<u64>,
    next_warning: Cell<Duration>,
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
        let new = |&limit| Quota {
            limit,
            evicted_keys: Cell::new(0),
            refusals: Cell::new(0),
            next_warning: Cell::default(),
        };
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
    pub fn make_room(
        &self,
        draft: &mut Draft<'_>,
        writes: Writes,
        now: Duration,
    ) -> Result<usize, Failure> {
        let limit = self.limit.bytes;
        let Writes { first_effect, size_before, has_consumed } = writes;
        let size = draft.size();
        if size <= limit || draft.effects().len() == first_effect {
            return Ok(0);
        }
        let growth = size.saturating_sub(size_before);
        let allowed = if has_consumed { self.limit_for_workers() } else { limit };
        // Writes that can never fit must not empty the cache.
        let can_fit = draft.written_size(first_effect) <= allowed;
        let wanted = if can_fit { (size - limit).min(growth + CATCH_UP_BYTES) } else { 0 };
        let victims = draft.victims(self.limit.policy, wanted, first_effect);
        if size.saturating_sub(victims.bytes) > size_before.max(allowed) {
            self.on_refusal(now, size_before);
            return Err(Failure::Full);
        }
        self.evicted_keys.update(|it| it + victims.alive);
        Ok(draft.evict(victims))
    }

    /// Returns the size that the database may have after a command that takes a job.
    pub fn limit_for_workers(&self) -> usize {
        self.limit.bytes.saturating_add(self.limit.bytes / WORKER_MARGIN)
    }

    fn on_refusal(&self, now: Duration, size: usize) {
        self.refusals.update(|it| it + 1);
        if now >= self.next_warning.get() {
            self.next_warning.set(now + WARNING_INTERVAL);
            let DatabaseLimit { database, bytes, policy } = self.limit;
            log::warn!(
                "database {database} has {size} bytes, and has refused a write that would exceed \
                 its --database-limit of {bytes} bytes ({}). Delete keys, or raise the limit",
                policy.name()
            );
        }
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
