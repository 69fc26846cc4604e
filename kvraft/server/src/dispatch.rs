//! What stands between the clients of a server and its gateway.

use crate::protocol::{Server, ServerMessage};
use kvraft::rsm::{Finished, Seq, Service, SessionId};
use labrpc::{Context, Instant};
use runtime::Output;

pub type Cx<'a, S> = Context<'a, ServerMessage<S>>;

/// A figure for `INFO` and the metrics: its name, whether it only grows, its value, and what it means.
pub type GroupFigure = (&'static str, bool, u64, &'static str);

/// Takes the operations of a server's clients to where they are done. By default, that is the server's own gateway.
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

    /// Returns the figures about groups.
    fn figures(&self, _server: &Server<S>) -> Vec<GroupFigure> {
        Vec::new()
    }

    // ---- guests: connections from servers of other groups ------------------------------------

    /// Returns whether [`add_guest`](Self::add_guest) is possible.
    fn takes_guests(&self) -> bool {
        false
    }

    /// Takes over the connection of a client, and first sends it these bytes.
    fn add_guest(&mut self, _client: usize, _output: Vec<u8>) {}

    /// Takes bytes from a guest.
    fn receive(&mut self, _client: usize, _bytes: &[u8]) {}

    /// Returns whether to read more from a guest now.
    fn wants_input(&self, _client: usize) -> bool {
        false
    }

    /// Forgets a guest whose connection has ended.
    fn remove_guest(&mut self, _client: usize) {}

    /// Returns whether all requests of guests are answered.
    fn is_idle(&self) -> bool {
        true
    }

    /// Sends requests to other groups, and returns the next replies for a guest. All writes so far are durable.
    fn next_output(&mut self) -> Option<Output<'_>> {
        None
    }
}

/// Gives all operations to the server's own gateway.
#[derive(Clone, Copy, Debug)]
pub struct Direct;

impl<S: Service> Dispatch<S> for Direct {}
