//! What stands between the clients of a server and its gateway.

use crate::links::Links;
use crate::metrics::Metrics;
use crate::protocol::{Server, ServerMessage};
use kvraft::rsm::Seq;
use kvraft_engine::{Finished, Hosted, SessionId};
use labrpc::{Context, Instant};
use runtime::Output;
use std::ops::ControlFlow;

/// The clock, the disk and the outbox of a server, for one step.
pub type Cx<'a, S> = Context<'a, ServerMessage<S>>;

pub use runtime::internal::Work;

/// Answers the urgent requests of clients during long work, given the time. Breaks if the server
/// was told to stop.
pub type ServeUrgent<'a> = &'a mut dyn FnMut(Instant) -> ControlFlow<()>;

/// Takes the operations of a server's clients to where they are done. By default, that is the
/// server's own gateway.
pub trait Dispatch<S: Hosted>: Metrics<S> {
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

    /// Keeps the operation of a session from being started, wherever it waits. If that succeeds,
    /// it ends as [superseded](kvraft_engine::NoAnswer::Superseded).
    fn withdraw(&mut self, server: &mut Server<S>, session: usize) {
        server.withdraw(session);
    }

    /// Keeps the writes under way from being sent again. A freeze has outlasted their deadline.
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

    /// Returns whether it may give operations to other clusters.
    fn has_groups(&self, _server: &Server<S>) -> bool {
        false
    }

    /// Returns whether an operation would be done at one moment, or needn't be.
    fn is_atomic(&self, _server: &Server<S>, _op: &S::Op) -> bool {
        true
    }

    /// Returns the count of writes with which a client's own session begins.
    fn writes(&self, server: &Server<S>) -> u64 {
        server.server().service().writes()
    }

    /// See [`runtime::internal::Stalls::work`].
    fn work(&mut self, _server: &Server<S>, _work: Work<'_>, _serve: ServeUrgent<'_>) -> bool {
        false
    }

    /// Appends the [numbers](crate::Hooks::set_number) of the clients that have something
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

/// Gives all operations to the server's own gateway.
#[derive(Clone, Copy, Debug)]
pub struct Direct;

impl<S: Hosted> Dispatch<S> for Direct {}

impl<S: Hosted> Metrics<S> for Direct {}
