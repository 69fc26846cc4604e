//! Joins the clients of a server with the program in which it runs.

use crate::calls::Callable;
use crate::dispatch::Cx;
use crate::error::HostError;
use crate::protocol::Server;
use kvraft_engine::Hosted;
use labrpc::Instant;
use runtime::internal::Extension;
use runtime::{Frontend, Output, Phase, Status};
use std::net::SocketAddr;

/// The requests of a program, on the thread of its server. The methods are those of a [`Frontend`].
/// When it is dropped, it ends the requests that are left.
pub trait Program<S: Hosted> {
    /// Must advance the clients, too.
    fn advance(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
    );

    /// Lets calls time out while a new cluster waits for its servers. Returns when to call it
    /// again.
    fn before_boot(&mut self, now: Instant) -> Option<Instant>;

    /// Sends the answers of this turn.
    fn send_answers(&mut self);

    /// Returns when to call [`advance`](Self::advance) at the latest.
    fn next_wakeup(&self) -> Option<Instant>;

    /// Notes that the server stops.
    fn stop(&mut self);

    /// Returns whether every call has its answer.
    fn is_idle(&self) -> bool;

    /// Returns why the program wants its server to end.
    fn failure(&self) -> Option<HostError> {
        None
    }
}

/// The frontend of a server: its clients, and its program if that makes calls.
///
/// Both are behind `dyn`, so that the runtime is compiled once for a service, whatever protocols it
/// has.
pub(crate) struct WithProgram<'a, S: Hosted> {
    pub clients: &'a mut dyn Callable<S>,
    pub program: Option<&'a mut dyn Program<S>>,
    /// Takes the reason why the server of a program has stopped by itself.
    pub on_failure: &'a mut dyn FnMut(HostError),
}

impl<S: Hosted> Frontend<Server<S>> for WithProgram<'_, S> {
    fn advance(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>, status: &Status) {
        let Some(program) = &mut self.program else {
            return self.clients.advance(server, cx, status);
        };
        program.advance(self.clients, server, cx, status);
        if let Some(error) = program.failure() {
            (self.on_failure)(error);
        } else if let Some(reason) = server.server().stop_reason() {
            (self.on_failure)(HostError::Unreadable(reason.to_string()));
        }
    }

    fn before_boot(&mut self, now: Instant) -> Option<Instant> {
        self.program.as_mut()?.before_boot(now)
    }

    fn next_output(&mut self) -> Option<Output<'_>> {
        if let Some(program) = &mut self.program {
            program.send_answers();
        }
        self.clients.next_output()
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let program = self.program.as_ref().and_then(|it| it.next_wakeup());
        self.clients.next_wakeup().into_iter().chain(program).min()
    }

    fn is_idle(&self) -> bool {
        self.program.as_ref().is_none_or(|it| it.is_idle()) && self.clients.is_idle()
    }

    fn give_up(&mut self) {
        self.clients.give_up();
    }

    fn on_phase(&mut self, phase: Phase) {
        self.clients.on_phase(phase);
        if phase == Phase::Stopping
            && let Some(program) = &mut self.program
        {
            program.stop();
        }
        if phase == Phase::Removed && self.program.is_some() {
            (self.on_failure)(HostError::Removed);
        }
    }

    fn steps_during_sync(&self) -> bool {
        self.clients.steps_during_sync()
    }

    // ---- only for clients --------------------------------------------------------------------

    fn open(&mut self, client: usize) {
        self.clients.open(client);
    }

    fn open_from(&mut self, client: usize, address: SocketAddr) {
        self.clients.open_from(client, address);
    }

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        self.clients.receive(client, bytes);
    }

    fn end_input(&mut self, client: usize) {
        self.clients.end_input(client);
    }

    fn wants_input(&self, client: usize) -> bool {
        self.clients.wants_input(client)
    }

    fn is_stranger(&self, client: usize) -> bool {
        self.clients.is_stranger(client)
    }

    fn is_answered(&self, client: usize) -> bool {
        self.clients.is_answered(client)
    }

    fn close(&mut self, client: usize) {
        self.clients.close(client);
    }

    fn take_calls(&mut self, calls: &mut Vec<u8>) {
        self.clients.take_calls(calls);
    }

    fn memory(&self, server: &Server<S>) -> Option<Vec<u8>> {
        self.clients.memory(server)
    }

    fn forgetful(&self, server: &Server<S>) -> Option<u16> {
        self.clients.forgetful(server)
    }

    fn extension(&mut self) -> Option<&mut dyn Extension<Server<S>>> {
        self.clients.extension()
    }

    fn too_many_clients(&self) -> &'static [u8] {
        self.clients.too_many_clients()
    }
}
