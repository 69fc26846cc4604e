//! The sizes and limits of the databases, for `INFO` and the metrics.

use super::{Driver, store_of};
use crate::quotas::Quota;
use kvraft::rsm::Stamp;
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use kvraft_host::metrics::{Metric, redis};
use kvraft_store::calls::Draft;
use kvraft_store::{DATABASES, Store};
use kvraft_store::{DatabaseLimit, Policy};
use std::fmt::Write;

/// What a server has of a database. A copy that its group doesn't serve counts as empty.
struct Usage<'a> {
    database: u8,
    keys: usize,
    bytes: usize,
    quota: Option<&'a Quota>,
}

struct DatabaseMetric {
    name: &'static str,
    help: &'static str,
    value: fn(&Usage<'_>) -> Option<u64>,
}

const METRICS: [DatabaseMetric; 5] = [
    DatabaseMetric {
        name: "kvraft_database_keys",
        help: "Keys in the database.",
        value: |it| Some(it.keys as u64),
    },
    DatabaseMetric {
        name: "kvraft_database_bytes",
        help: "Size of its keys and values.",
        value: |it| Some(it.bytes as u64),
    },
    DatabaseMetric {
        name: "kvraft_database_limit_bytes",
        help: "Its --database-limit at this server.",
        value: |it| Some(it.quota?.limit.bytes as u64),
    },
    DatabaseMetric {
        name: "kvraft_database_evicted_keys_total",
        help: "Keys that this server has evicted as the leader.",
        value: |it| Some(it.quota?.evicted_keys.get()),
    },
    DatabaseMetric {
        name: "kvraft_database_refusals_total",
        help: "Times that this server has refused writes because of the limit.",
        value: |it| Some(it.quota?.refusals.get()),
    },
];

impl Driver {
    /// Limits some databases. Call this at most once, with the limits that the store has got.
    pub fn limit_databases(&self, limits: &[DatabaseLimit]) {
        self.shared.quotas.set(limits);
    }

    #[inline]
    pub(super) fn note_evictions(&mut self, cx: &mut Cx<'_, Store>) {
        let new = self.shared.quotas.evicted_keys() - self.noted_evictions;
        if new > 0 {
            cx.note("evicts keys", format_args!("{new}"));
            self.noted_evictions += new;
        }
    }

    /// Returns the metrics of the databases, in the text format of Prometheus.
    pub fn database_metrics(&self, server: &Server<Store>) -> String {
        let (usages, mut text) = (self.usages(store_of(server)), String::new());
        for DatabaseMetric { name, help, value } in METRICS {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            for usage in &usages {
                if let Some(value) = value(usage) {
                    let _ = writeln!(text, "{name}{{database=\"{}\"}} {value}", usage.database);
                }
            }
        }
        text
    }

    /// Returns the lines for `INFO memory`. Tools for Redis expect nothing new in `INFO keyspace`.
    pub(super) fn database_figures(&self, store: &Store) -> Vec<Metric> {
        let mut figures = Vec::new();
        for Usage { database, bytes, quota, .. } in self.usages(store) {
            let mut line = format!("bytes={bytes}");
            if let Some(Quota { limit, evicted_keys, refusals, .. }) = quota {
                let _ = write!(
                    line,
                    ",limit={},policy={},evicted_keys={},refusals={}",
                    limit.bytes,
                    limit.policy.name(),
                    evicted_keys.get(),
                    refusals.get()
                );
                if limit.policy == Policy::VolatileLru {
                    let draft = Draft::for_reads(store.database(database), Stamp::default());
                    let kept = draft.size_after_evictions(limit.policy, b"");
                    let _ = write!(line, ",evictable={}", bytes.saturating_sub(kept));
                }
            }
            figures.push(redis(format!("database{database}"), line));
        }
        figures
    }

    /// Returns the databases that have data or a limit.
    fn usages(&self, store: &Store) -> Vec<Usage<'_>> {
        let mut usages = Vec::new();
        for database in 0..DATABASES {
            let values = store.database(database);
            let (keys, bytes) =
                if store.serves(database) { (values.len(), values.live_size()) } else { (0, 0) };
            let quota = self.shared.quotas.get(database);
            if bytes > 0 || quota.is_some() {
                usages.push(Usage { database, keys, bytes, quota });
            }
        }
        usages
    }
}
