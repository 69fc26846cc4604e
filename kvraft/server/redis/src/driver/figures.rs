//! What the store adds to `INFO` and to the metrics.

use super::{Driver, store_of};
use crate::mailbox::TopicKind;
use crate::table;
use kvraft_host::Server;
use kvraft_host::metrics::Kind::{Counter, Gauge, Text};
use kvraft_host::metrics::{Metric, Section, metric, redis};
use kvraft_store::{DATABASES, Store, Values};

impl Driver {
    /// Returns its lines of a section of `INFO`.
    pub fn metrics(&self, server: &Server<Store>, section: Section) -> Vec<Metric> {
        match section {
            Section::Server => {
                let mut figures = vec![
                    redis("run_id", self.shared.run_id),
                    redis("os", std::env::consts::OS),
                    redis("arch_bits", usize::BITS),
                ];
                figures.extend(self.shared.users.metrics());
                figures
            }
            Section::Clients => self.client_figures(server),
            Section::Stats => self.request_figures(store_of(server)),
            Section::Memory => self.database_figures(store_of(server)),
            Section::Keyspace => further_databases(store_of(server)),
            Section::Commandstats => {
                self.shared.stats.by_command(table::all().map(|it| (it.index, it.name)))
            }
            _ => Vec::new(),
        }
    }

    #[rustfmt::skip]
    fn request_figures(&self, store: &Store) -> Vec<Metric> {
        let (stats, failed_logins) = (&self.shared.stats, self.shared.failed_logins.borrow().total);
        vec![
            metric("keyspace_hits", Counter, stats.hits.get(), "Reads that have found their key."),
            metric("keyspace_misses", Counter, stats.misses.get(), "Reads that haven't."),
            metric("expired_keys", Counter, store.expiries(), "Keys whose TTL has ended."),
            metric("failed_logins", Counter, failed_logins, "Logins with a wrong name or password."),
            redis("evicted_keys", self.shared.quotas.evicted_keys()),
            redis("total_connections_received", self.shared.clients.borrow().total),
        ]
    }

    fn client_figures(&self, server: &Server<Store>) -> Vec<Metric> {
        if !cfg!(feature = "types") {
            return Vec::new();
        }
        let hub = self.engine.hub.borrow();
        let topics = |kind| hub.audience().subscribers().map(|it| it.topics(kind).len()).sum();
        let gauge = |name, value: usize, help| metric(name, Gauge, value, help);
        let is_full = self.sentinel_port.as_ref().is_some_and(|it| it.sockets.is_full());
        let mut figures = vec![
            gauge(
                "sentinel_clients_full",
                is_full.into(),
                "1 if the Sentinel port refuses clients.",
            ),
            gauge(
                "blocked_clients",
                hub.blocked_clients(),
                "Clients of this server that wait in a blocking command.",
            ),
            gauge(
                "pubsub_channels",
                topics(TopicKind::Channel),
                "Channels with subscribers at this server.",
            ),
            gauge(
                "pubsubshard_channels",
                topics(TopicKind::ShardChannel),
                "Shard channels with subscribers at this server.",
            ),
            gauge(
                "pubsub_patterns",
                topics(TopicKind::Pattern),
                "Patterns with subscribers at this server.",
            ),
            gauge(
                "collections",
                served_databases(store_of(server)).map(|(_, values)| values.collections()).sum(),
                "Keys with hashes, lists, sets, sorted sets or streams.",
            ),
            metric(
                "rounds",
                Counter,
                self.executions,
                "Times that this server has run commands for collections, or scripts, as the \
                 leader.",
            ),
            metric(
                "round_longest_seconds",
                Gauge,
                self.longest_execution.as_secs_f64(),
                "The longest of these times. Other clients wait meanwhile.",
            ),
        ];
        figures.extend(self.figures_for_join());
        figures
    }

    /// Returns what `kvraft join` reads before it splits database 0, and separates the channels.
    #[rustfmt::skip]
    fn figures_for_join(&self) -> Vec<Metric> {
        let (count, ago, name) = self.shared.single_group_commands();
        let (crossing, crossing_ago) = self.shared.crossing_messages();
        let waiting = self.engine.hub.borrow().clients_in_database_0();
        let mut figures = vec![
            metric("single_group_commands", Counter, count, "Commands for collections, Lua or pub/sub in database 0. It refuses them once it is split."),
            metric("single_group_clients", Gauge, waiting, "Waiting clients and subscriptions in database 0."),
            metric("cross_database_messages", Counter, crossing, "Messages that have reached a subscriber in another database. With groups, they don't."),
        ];
        if let Some(ago) = ago {
            // A subscriber may have sent its last command days ago.
            let seconds = if waiting > 0 { 0 } else { ago.as_secs() };
            figures.push(metric("single_group_seconds_ago", Gauge, seconds, "Time since the last such command; 0 while a client waits or is subscribed."));
            figures.push(metric("single_group_last_command", Text, name, "Its name."));
        }
        let used = *self.shared.pubsub_databases.borrow();
        let used: Vec<_> = (0..DATABASES).filter(|it| used.contains(*it)).map(|it| it.to_string()).collect();
        if !used.is_empty() {
            figures.push(metric("pubsub_databases", Text, used.join(","), "Where clients have published or subscribed."));
        }
        if let Some(ago) = crossing_ago {
            figures.push(metric("cross_database_seconds_ago", Gauge, ago.as_secs(), "Time since the last such message."));
        }
        figures
    }
}

fn served_databases(store: &Store) -> impl Iterator<Item = (u8, &Values)> {
    store.databases().filter(|(number, _)| store.serves(*number))
}

/// Returns a line for each database above 0 that has keys.
fn further_databases(store: &Store) -> Vec<Metric> {
    let mut figures = Vec::new();
    for (number, values) in
        served_databases(store).filter(|(it, values)| *it > 0 && !values.is_empty())
    {
        let line = format!("keys={},expires={},avg_ttl=0", values.len(), values.expiring());
        figures.push(redis(format!("db{number}"), line));
    }
    figures
}
