//! What the runtime asks of every frontend.

use super::{Client, GatewayFrontend};
use crate::calls::Callable;
use crate::dispatch::{Cx, Dispatch};
use crate::protocol::{Protocol, Server};
use crate::resp::ErrorReply;
use kvraft_engine::{Hosted, NoAnswer};
use labrpc::Instant;
use raft::Consensus;
use runtime::internal::{Admission, Extension, Hangup};
use runtime::{Frontend, Output, Phase, Status};
use std::net::SocketAddr;

impl<S: Hosted, C: Protocol<S>, D: Dispatch<S>> Frontend<Server<S>> for GatewayFrontend<C, D> {
    fn open(&mut self, client: usize) {
        if client >= self.clients.len() {
            self.clients.resize_with(client + 1, || None);
        }
        let mut connection = (self.connect)();
        (C::HOOKS.set_number)(&mut connection, client);
        self.clients[client] = Some(Client::new(connection));
    }

    fn open_from(&mut self, client: usize, address: SocketAddr) {
        self.open(client);
        if let Some(Client { connection, .. }) = &mut self.clients[client] {
            connection.set_address(address);
        }
    }

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        if let Some(state) = &mut self.clients[client] {
            state.connection.receive(bytes);
            state.new_bytes = state.new_bytes.saturating_add(bytes.len());
            self.figures.input_bytes += bytes.len() as u64;
            self.touched.push(client);
            if let Some(watch) = &mut state.watch {
                watch.on_input(bytes.len());
            } else if state.started.is_some() && !state.connection.wants_input() {
                self.watch(client);
            }
        } else if let Some(links) = self.dispatch.links_mut() {
            links.receive(client, bytes);
        }
    }

    fn end_input(&mut self, client: usize) {
        if let Some(Client { connection, .. }) = &mut self.clients[client] {
            connection.end_input();
        }
        // With TLS, the input can end before the socket's.
        self.note_hangup(client, Hangup::InputEnds);
    }

    fn wants_input(&self, client: usize) -> bool {
        match &self.clients[client] {
            Some(Client { connection, watch: None, .. }) => connection.wants_input(),
            Some(Client { connection, watch: Some(watch), .. }) => {
                watch.wants_input(connection, &self.departures)
            }
            None => self.dispatch.links().is_some_and(|links| links.wants_input(client)),
        }
    }

    fn is_stranger(&self, client: usize) -> bool {
        self.clients[client].as_ref().is_some_and(|client| client.connection.is_stranger())
    }

    fn is_answered(&self, client: usize) -> bool {
        let client = self.clients[client].as_ref();
        client
            .is_none_or(|it| it.started.is_none() && !it.connection.owes_answer() && !it.is_held())
    }

    fn close(&mut self, client: usize) {
        if let Some(links) = self.dispatch.links_mut() {
            links.remove_link(client);
        }
        let client = self.clients[client].take();
        if client
            .as_ref()
            .is_some_and(|it| (C::HOOKS.admission)(&it.connection) == Admission::Surplus)
        {
            self.figures.refused_clients += 1;
        }
        self.left.extend(client.and_then(|client| client.session));
    }

    fn advance(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>, status: &Status) {
        self.advance_with(server, cx, status, &mut |_, _| {
            unreachable!("the program calls nothing")
        });
    }

    fn next_wakeup(&self) -> Option<Instant> {
        // A server that is alone and idle has no other reason to wake up.
        let figures = self.figures.published.is_shared().then_some(self.figures.publish_at);
        self.dispatch
            .next_wakeup()
            .into_iter()
            .chain(figures)
            .chain(self.departures.next_look)
            .chain(self.next_roll_call)
            .chain(self.transfer.next_wakeup())
            .chain(self.eraser.next_wakeup())
            .chain(self.disk.next_wakeup(self.figures.election_timeout))
            .min()
    }

    fn take_calls(&mut self, calls: &mut Vec<u8>) {
        if let Some(own) = &mut self.calls {
            calls.append(own);
        }
    }

    fn memory(&self, server: &Server<S>) -> Option<Vec<u8>> {
        server.memory()
    }

    fn forgetful(&self, server: &Server<S>) -> Option<u16> {
        let raft = Consensus::view(server.server().raft())?;
        raft.forgetful().map(|server| server.index() as u16)
    }

    fn next_output(&mut self) -> Option<Output<'_>> {
        while let Some(client) = self.with_output.pop() {
            // The client may have left since.
            if self.clients[client].is_some() {
                let state = self.clients[client].as_mut()?;
                let is_free = state.started.is_none() && !state.is_held();
                let Client { connection, started, watch, .. } = state;
                let is_dropped = watch.as_ref().is_some_and(|it| it.is_dropped());
                // The operation under way is answered first.
                let close = started.is_none()
                    && (connection.is_closing() || self.health.is_removed || is_dropped);
                let has_more = is_free && !connection.wants_input();
                let bytes = connection.output();
                self.figures.output_bytes += bytes.len() as u64;
                return Some(Output { client, bytes, close, has_more });
            }
        }
        self.dispatch.next_output()
    }

    fn on_phase(&mut self, phase: Phase) {
        if matches!(phase, Phase::Removed | Phase::Stopping) {
            self.dispatch.stop();
        }
        match phase {
            Phase::Booted(cluster) => self.figures.cluster = cluster,
            Phase::Removed => {
                self.health.is_removed = true;
                self.figures.is_removed = true;
                self.with_output.extend(0..self.clients.len());
            }
            Phase::Stopping => self.transfer.begin(),
            _ => {}
        }
    }

    fn steps_during_sync(&self) -> bool {
        true
    }

    fn extension(&mut self) -> Option<&mut dyn Extension<Server<S>>> {
        Some(self)
    }

    fn too_many_clients(&self) -> &'static [u8] {
        ErrorReply::TooManyClients.encoded()
    }

    fn is_idle(&self) -> bool {
        self.in_progress == usize::from(self.health.is_reading())
            && self.dispatch.is_idle()
            && self.transfer.next_wakeup().is_none()
    }

    fn give_up(&mut self) {
        for (number, client) in self.clients.iter_mut().enumerate() {
            if let Some(Client { connection, started, .. }) = client
                && started.take().is_some()
            {
                connection.finish(Err(NoAnswer::NoMajority));
                self.with_output.push(number);
            }
        }
    }
}
