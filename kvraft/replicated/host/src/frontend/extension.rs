//! What the runtime asks of a [`GatewayFrontend`] beyond the interface of every frontend.

use super::{Client, GatewayFrontend};
use crate::dispatch::{Dispatch, Work};
use crate::links::Links;
use crate::protocol::{Protocol, Server, ServerMessage};
use kvraft_engine::Hosted;
use labrpc::{Instant, NodeId};
use runtime::internal::{
    Admission, AdmissionControl, Extension, Hangup, Meanwhile, Membership, Occupancy, Reserve,
    Roster, Stall, Stalls,
};
use std::net::SocketAddr;

impl<S: Hosted, C: Protocol<S>, D: Dispatch<S>> Extension<Server<S>> for GatewayFrontend<C, D> {}

impl<S: Hosted, C: Protocol<S>, D: Dispatch<S>> AdmissionControl<Server<S>>
    for GatewayFrontend<C, D>
{
    fn set_local_address(&mut self, client: usize, address: SocketAddr) {
        if let Some(Client { connection, .. }) = &mut self.clients[client] {
            (C::HOOKS.set_local_address)(connection, address);
        }
    }

    fn takes_surplus(&self) -> bool {
        C::HOOKS.takes_surplus
    }

    fn set_admission(&mut self, client: usize, admission: Admission) {
        if let Some(Client { connection, .. }) = &mut self.clients[client] {
            (C::HOOKS.set_admission)(connection, admission);
        }
    }

    fn admission(&self, client: usize) -> Admission {
        self.clients[client]
            .as_ref()
            .map_or(Admission::Client, |it| (C::HOOKS.admission)(&it.connection))
    }

    fn reserve(&self) -> Reserve {
        self.dispatch.links().map_or_default(Links::reserve)
    }

    fn is_link(&self, client: usize) -> bool {
        self.clients[client].is_none()
    }

    fn on_unsent(&mut self, client: usize, bytes: usize, now: Instant) -> bool {
        self.clients[client]
            .as_mut()
            .is_none_or(|it| (C::HOOKS.on_unsent)(&mut it.connection, bytes, now))
    }

    fn on_occupancy(&mut self, occupancy: Occupancy) {
        self.figures.occupancy = occupancy;
    }

    fn on_refused(&mut self) {
        self.figures.refused_clients += 1;
    }
}

impl<S: Hosted, C: Protocol<S>, D: Dispatch<S>> Stalls<Server<S>> for GatewayFrontend<C, D> {
    fn work(&mut self, server: &Server<S>, work: Work<'_>, node: &mut dyn Meanwhile) -> bool {
        let began = work.now;
        let has_worked = self.work_and_serve(server, work, node);
        if has_worked {
            self.disk.on_work(began);
        }
        has_worked
    }

    fn new_keepalives(&mut self, server: &Server<S>) -> Option<Vec<(NodeId, ServerMessage<S>)>> {
        self.keepalive.update(server, self.figures.servers.len())
    }

    fn has_busy_server(&self, server: &Server<S>, now: Instant) -> bool {
        server.server().is_cluster_busy(now)
    }

    fn may_block(&self, server: &Server<S>) -> bool {
        !self.has_program && server.server().leading_term().is_none()
    }

    fn on_sync(&mut self, began: Option<Instant>) {
        self.disk.on_sync(began);
    }

    fn on_hangup(&mut self, client: usize, hangup: Hangup) {
        self.note_hangup(client, hangup);
    }

    fn on_stall(&mut self, server: &mut Server<S>, now: Instant, stall: &Stall) {
        self.take_calls_of(server);
        self.recover(server, now, stall);
    }

    fn on_reconnected(&mut self, server: &mut Server<S>, now: Instant, peer: NodeId) {
        self.take_calls_of(server);
        server.on_reconnected(now, peer);
        self.take_calls_of(server);
    }
}

impl<S: Hosted, C: Protocol<S>, D: Dispatch<S>> Membership<Server<S>> for GatewayFrontend<C, D> {
    fn new_roster(&mut self, server: &Server<S>) -> Option<Roster> {
        let (latest, committed) = (server.server().members(), server.server().committed_members());
        self.members.update(latest, committed, &self.figures.servers)
    }

    fn voters(&self, server: &Server<S>) -> Vec<u16> {
        if !self.announces_voters {
            return Vec::new();
        }
        let Some(members) = server.server().members() else { return Vec::new() };
        let voters = members.servers.iter().filter(|member| member.is_voter);
        voters.map(|member| member.id.index() as u16).collect()
    }
}

/// Returns whether clients that have logged in take all places. Strangers must not fail the health
/// check, or a load balancer would disconnect all others.
pub(super) fn is_full<S: Hosted, C: Protocol<S>>(
    clients: &[Option<Client<C>>],
    occupancy: Occupancy,
) -> bool {
    let connections = clients.iter().flatten().map(|it| &it.connection);
    let known =
        connections.filter(|it| !it.is_stranger() && (C::HOOKS.admission)(it) == Admission::Client);
    occupancy.is_full && known.count() >= occupancy.limit
}
