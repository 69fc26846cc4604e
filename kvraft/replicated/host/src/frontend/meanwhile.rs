//! The clients of a [`GatewayFrontend`], while its dispatch does long work.

use super::{Client, GatewayFrontend};
use crate::dispatch::{Dispatch, Work};
use crate::protocol::{Protocol, Server};
use crate::view::ClusterView;
use kvraft_engine::Hosted;
use runtime::internal::{Admission, BusyFrontend, Meanwhile};
use std::marker::PhantomData;
use std::mem;
use std::net::SocketAddr;
use std::ops::ControlFlow;

impl<C, D> GatewayFrontend<C, D> {
    /// Lets the dispatch work. Returns whether it had anything to do.
    #[inline]
    pub(super) fn work_and_serve<S: Hosted>(
        &mut self,
        server: &Server<S>,
        work: Work<'_>,
        node: &mut dyn Meanwhile,
    ) -> bool
    where
        C: Protocol<S>,
        D: Dispatch<S>,
    {
        let Self { dispatch, connect, clients, touched, figures, .. } = self;
        dispatch.work(server, work, &mut |now| {
            if node.is_stopping() {
                return ControlFlow::Break(());
            }
            let view = ClusterView::new(server, work.me, &figures.servers);
            let info = ClusterView { id: figures.cluster, ..view };
            node.serve(&mut Waiting { connect, clients, touched, info, service: PhantomData }, now);
            ControlFlow::Continue(())
        })
    }
}

struct Waiting<'a, S, C> {
    connect: &'a mut dyn FnMut() -> C,
    clients: &'a mut Vec<Option<Client<C>>>,
    touched: &'a mut Vec<usize>,
    /// What an urgent command can learn of a busy server.
    info: ClusterView,
    service: PhantomData<S>,
}

impl<S: Hosted, C: Protocol<S>> BusyFrontend for Waiting<'_, S, C> {
    fn count_clients(&self) -> usize {
        self.clients.iter().flatten().count()
    }

    fn open(&mut self, client: usize, from: SocketAddr, to: SocketAddr, is_surplus: bool) {
        let mut connection = (self.connect)();
        (C::HOOKS.set_number)(&mut connection, client);
        connection.set_address(from);
        (C::HOOKS.set_local_address)(&mut connection, to);
        if is_surplus {
            (C::HOOKS.set_admission)(&mut connection, Admission::Surplus);
        }
        self.clients.resize_with(self.clients.len().max(client + 1), || None);
        self.clients[client] = Some(Client::new(connection));
    }

    fn close(&mut self, client: usize) {
        self.clients[client] = None;
    }

    fn answer(&mut self, client: usize, input: &mut Vec<u8>) -> Vec<u8> {
        let Some(Client { connection, session, .. }) = &mut self.clients[client] else {
            return Vec::new();
        };
        // Only the loop knows when the result of an operation may leave.
        if session.is_some() && !connection.output().is_empty() {
            return Vec::new();
        }
        let used = (C::HOOKS.answer_urgent)(connection, input, &self.info);
        if used > 0 {
            input.drain(..used);
            self.touched.push(client);
        }
        mem::take(connection.output())
    }
}
