//! What a product adds to `INFO`, `/metrics` and `/health`.

use crate::protocol::{Health, SERVES, Server};
use kvraft_engine::Hosted;
use std::borrow::Cow;

/// Reports on a product, in addition to what the host knows of any service.
pub trait Metrics<S: Hosted> {
    /// Returns whether clients can be served, if the server's own cluster answers.
    fn health(&self, _server: &Server<S>) -> Health {
        Ok(SERVES)
    }

    /// Returns what it adds to a section of `INFO`.
    fn metrics(&self, _server: &Server<S>, _section: Section) -> Vec<Metric> {
        Vec::new()
    }

    /// Returns the metrics that `INFO` lacks, in the text format of Prometheus.
    fn labelled_metrics(&self, _server: &Server<S>) -> String {
        String::new()
    }

    /// Returns where the slots are, which would be too long for `INFO`.
    fn routes(&self) -> String {
        String::new()
    }
}

/// A line of `INFO`, such as the Raft term of the server.
pub struct Metric {
    pub(crate) name: Cow<'static, str>,
    pub(crate) kind: Kind,
    pub(crate) value: String,
    pub(crate) help: &'static str,
}

/// The type of a metric in Prometheus.
pub enum Kind {
    /// A number that only grows, until the server starts again.
    Counter,
    /// Any other number.
    Gauge,
    /// Not a measurement, so it is not among the metrics.
    Text,
}

/// Returns a line of `INFO`. Prometheus shows `help` beside its metric.
#[expect(clippy::needless_pass_by_value, reason = "most values are numbers")]
pub fn metric(name: &'static str, kind: Kind, value: impl ToString, help: &'static str) -> Metric {
    Metric { name: name.into(), kind, value: value.to_string(), help }
}

/// Returns a line that tools for Redis expect. If it is a measurement, the metrics have it under
/// another name.
#[expect(clippy::needless_pass_by_value, reason = "most values are numbers")]
pub fn redis(name: impl Into<Cow<'static, str>>, value: impl ToString) -> Metric {
    Metric { name: name.into(), kind: Kind::Text, value: value.to_string(), help: "" }
}

/// A section of `INFO`. Its name is its heading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    /// The program and its process.
    Server,
    /// The connections.
    Clients,
    /// The role, the term, the log and the membership.
    Raft,
    /// The journal and its syncs.
    Disk,
    /// Counts and latencies of requests.
    Stats,
    /// The sizes of the process and its data.
    Memory,
    /// Whether the state is still loading.
    Persistence,
    /// The role, in the words of Redis.
    Replication,
    /// Tells clients that this isn't Redis Cluster.
    Cluster,
    /// The replica groups and their slots.
    Groups,
    /// The number of keys in each database.
    Keyspace,
    /// As in Redis, a client must ask for it.
    Commandstats,
}
