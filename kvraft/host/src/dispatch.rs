//! What stands between the clients of a server and its gateway.

use crate::protocol::{Health, SERVES, Server, ServerMessage};
use kvraft_rsm::{Finished, Seq, Service, SessionId};
use labrpc::{Context, Instant};
use runtime::Output;
use runtime::internal::Reserve;
use std::borrow::Cow;
use std::ops::ControlFlow;

/// The clock, the disk and the outbox of a server, for one step.
pub type Cx<'a, S> = Context<'a, ServerMessage<S>>;

pub use runtime::internal::Work;

/// Answers the urgent requests of clients during long work, given the time. Breaks if the server
/// was told to stop.
pub type ServeUrgent<'a> = &'a mut dyn FnMut(Instant) -> ControlFlow<()>;

/// A line of `INFO`, such as the Raft term of the server.
pub struct Figure {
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
pub fn figure(name: &'static str, kind: Kind, value: impl ToString, help: &'static str) -> Figure {
    Figure { name: name.into(), kind, value: value.to_string(), help }
}

/// Returns a line that tools for Redis expect. If it is a measurement, the metrics have it under
/// another name.
#[expect(clippy::needless_pass_by_value, reason = "most values are numbers")]
pub fn redis(name: impl Into<Cow<'static, str>>, value: impl ToString) -> Figure {
    Figure { name: name.into(), kind: Kind::Text, value: value.to_string(), help: "" }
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

/// Takes the operations of a server's clients to where they are done. By default, that is the
/// server's own gateway.
pub trait Dispatch<S: Service> {
    /// Starts an operation in a session of the gateway.
    fn start(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        session: usize,
        op: S::Op,
        once: Option<(SessionId, Seq)>,
    ) {
        server.start_in(cx, session, op, once);
    }

    /// Frees a session. Returns whether its operation had no outcome yet.
    fn close(&mut self, server: &mut Server<S>, session: usize) -> bool {
        server.close(session)
    }

    /// See [`runtime::internal::Extension::expire_writes`].
    fn expire_writes(&mut self, _server: &mut Server<S>, _now: Instant) {}

    /// Does all that is possible now.
    fn advance(&mut self, _server: &mut Server<S>, _cx: &mut Cx<'_, S>) {}

    /// Returns the next operation that has finished.
    fn next_finished(&mut self, server: &mut Server<S>) -> Option<Finished<S::Reply>> {
        server.next_finished()
    }

    /// Returns when to call [`advance`](Self::advance) at the latest.
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    /// Returns whether it knows where operations have to go.
    fn is_ready(&self, _server: &Server<S>) -> bool {
        true
    }

    /// Returns whether an operation would be done at one moment, or needn't be.
    fn is_atomic(&self, _server: &Server<S>, _op: &S::Op) -> bool {
        true
    }

    /// Returns the count of writes with which a client's own session begins.
    fn writes(&self, server: &Server<S>) -> u64 {
        server.server().service().writes()
    }

    /// Returns whether clients can be served, if the server's own cluster answers.
    fn health(&self, _server: &Server<S>) -> Health {
        Ok(SERVES)
    }

    /// Returns what it adds to a section of `INFO`.
    fn figures(&self, _server: &Server<S>, _section: Section) -> Vec<Figure> {
        Vec::new()
    }

    /// Returns the metrics that `INFO` lacks, in the text format of Prometheus.
    fn labelled_metrics(&self, _server: &Server<S>) -> String {
        String::new()
    }

    /// See [`runtime::internal::Extension::work`].
    fn work(&mut self, _server: &Server<S>, _work: Work<'_>, _serve: ServeUrgent<'_>) -> bool {
        false
    }

    /// Appends the [numbers](crate::Protocol::set_number) of the clients that have something
    /// to do, although they have got neither input nor a result.
    fn take_woken(&mut self, _clients: &mut Vec<usize>) {}

    /// Learns that the server won't serve its clients much longer.
    fn stop(&mut self) {}

    /// Returns its links, or `None` if it takes none.
    fn links(&self) -> Option<&dyn Links> {
        None
    }

    /// Returns the same as [`links`](Self::links), to change them.
    fn links_mut(&mut self) -> Option<&mut dyn Links> {
        None
    }

    /// Returns whether its own requests and those of links are all answered.
    fn is_idle(&self) -> bool {
        true
    }

    /// Sends its own requests, and returns the next replies for a link. All writes so far are
    /// durable.
    fn next_output(&mut self) -> Option<Output<'_>> {
        None
    }
}

/// Connections from other clusters, which a [`Dispatch`] takes over from their protocol.
pub trait Links {
    /// Returns how many links are possible even while the server has too many clients.
    fn reserve(&self) -> Reserve;

    /// Takes over the connection of a client, and first sends it these bytes.
    fn add_link(&mut self, client: usize, output: Vec<u8>);

    /// Takes bytes from a link.
    fn receive(&mut self, client: usize, bytes: &[u8]);

    /// Returns whether to read more from a link now.
    fn wants_input(&self, client: usize) -> bool;

    /// Forgets a connection that has ended, if it is a link.
    fn remove_link(&mut self, client: usize);
}

/// Gives all operations to the server's own gateway.
#[derive(Clone, Copy, Debug)]
pub struct Direct;

impl<S: Service> Dispatch<S> for Direct {}
