//! Keeps databases within their own limits. `limited.rs` of the store has the idea.

use kvraft_store::calls::Draft;
use kvraft_store::{DatabaseLimit, Failure};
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
pub(crate) struct Quotas(OnceCell<Vec<Quota>>);

/// The limit of a database, and what this server has done for it as the leader.
pub(crate) struct Quota {
    pub limit: DatabaseLimit,
    pub evicted_keys: Cell<u64>,
    pub refusals: Cell<u64>,
    next_warning: Cell<Duration>,
}

/// The latest writes on a draft, which are done wholly or not at all.
#[derive(Clone, Copy)]
pub(crate) struct Writes {
    pub first_effect: usize,
    /// The size of the database before them.
    pub size_before: usize,
    /// Whether they have taken something out, as a worker does.
    pub has_consumed: bool,
}

impl Quotas {
    pub(crate) fn set(&self, limits: &[DatabaseLimit]) {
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
    pub(crate) fn get(&self, database: u8) -> Option<&Quota> {
        self.0.get()?.iter().find(|it| it.limit.database == database)
    }

    #[inline]
    pub(crate) fn evicted_keys(&self) -> u64 {
        self.0.get().into_iter().flatten().map(|it| it.evicted_keys.get()).sum()
    }
}

impl Quota {
    /// Evicts keys to make room for writes, and returns the size of these effects. Fails if the
    /// writes wouldn't fit even then. The caller must undo all effects since their first one.
    pub(crate) fn make_room(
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
        let (most, alive) = (size_before.max(allowed), victims.alive);
        if size.saturating_sub(victims.bytes) <= most {
            let effect_bytes = draft.evict(victims);
            // Behind thousands of expired keys, evictions are left to later writes. These must
            // find enough to evict.
            if draft.size() <= most || draft.size_after_evictions(self.limit.policy, b"") <= allowed
            {
                self.evicted_keys.update(|it| it + alive);
                return Ok(effect_bytes);
            }
        }
        self.on_refusal(now, size_before);
        Err(Failure::Full)
    }

    /// Returns the size that the database may have after a command that takes a job.
    pub(crate) fn limit_for_workers(&self) -> usize {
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
    pub(crate) fn refusal(&self) -> String {
        let DatabaseLimit { database, bytes, policy } = self.limit;
        format!(
            "OOM command not allowed: the store has reached --max-data, or database {database} \
             would exceed its --database-limit of {bytes} bytes ({}). Delete keys to make room, \
             or start the servers with a higher limit",
            policy.name()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvraft::rsm::Stamp;
    use kvraft_engine::Hosted;
    use kvraft_store::Policy;
    use kvraft_store::{Command, Expires, Store};
    use raft::Term;

    /// Returns whether a database takes a write that exceeds its limit by about 5 kB. Its least
    /// recently used keys have just expired, and a later one has a TTL and this many bytes.
    fn accepts_behind_expired_keys(volatile_bytes: usize) -> bool {
        let limit = DatabaseLimit { database: 0, bytes: 100_000, policy: Policy::VolatileLru };
        let mut store = Store::with_executor(usize::MAX).with_limits(&[limit]);
        let at = |seconds| Stamp::new(Term::new(1), Duration::from_secs(seconds));
        let set = |key: &str, bytes, expires| Command::SetFor {
            key: key.into(),
            value: vec![b'x'; bytes].as_slice().into(),
            only_if: None,
            returns_old: false,
            expires,
            stamp: at(0),
        };
        let ttl = |seconds| Expires::In(Duration::from_secs(seconds));
        for number in 0..5_000 {
            Hosted::apply(&mut store, &set(&number.to_string(), 1, ttl(1)));
        }
        Hosted::apply(&mut store, &set("volatile", volatile_bytes, ttl(100)));
        Hosted::apply(&mut store, &set("lasting", 95_000 - volatile_bytes, Expires::Never));

        let mut draft = Draft::for_writes(store.values(), at(2));
        let writes = Writes { first_effect: 0, size_before: draft.size(), has_consumed: false };
        draft.run(&set("new", 10_000, Expires::Never));
        let quotas = Quotas::default();
        quotas.set(&[limit]);
        quotas.get(0).unwrap().make_room(&mut draft, writes, Duration::ZERO).is_ok()
    }

    #[test]
    fn expired_keys_make_no_room() {
        assert!(accepts_behind_expired_keys(6_000));
        assert!(!accepts_behind_expired_keys(4_000));
    }
}
