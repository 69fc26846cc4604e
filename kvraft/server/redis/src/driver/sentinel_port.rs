//! The port at which a server is only a Sentinel. Some libraries refuse a Sentinel that also says
//! that it is a master. `connection/sentinel.rs` has its commands.

use super::Driver;
use crate::connection::Connection;
use crate::shared::Shared;
use crate::users::Right;
use kvraft_host::resp::ErrorReply;
use kvraft_host::{ClusterView, Protocol, Server};
use kvraft_store::Store;
use labrpc::{Instant, NodeId};
use runtime::internal::{SideClient, SidePort, SidePortSetup};
use std::rc::Rc;

/// The connections of this port have numbers from here on. Those of the runtime have lower ones.
const FIRST_NUMBER: usize = usize::MAX / 2;

/// A client is disconnected if its incomplete command takes more memory than this.
const MAX_INPUT: usize = 16 << 10;

pub(crate) struct SentinelPort {
    pub sockets: SidePort<Client>,
    needs_login: bool,
    connect: Box<dyn FnMut() -> Connection>,
    shared: Rc<Shared>,
}

impl SentinelPort {
    pub(crate) fn serve(&mut self, server: &Server<Store>, founders: &[String], now: Instant) {
        let connect = |number, address| {
            let mut connection = (self.connect)();
            connection.is_at_sentinel_port = true;
            connection.client().number = FIRST_NUMBER + number;
            connection.set_address(address);
            if !self.needs_login {
                connection.right = Right::LoggedIn;
            }
            Client(connection)
        };
        let me = NodeId::new(self.shared.sentinel.borrow().me);
        let cluster = || ClusterView::new(server, me, founders);
        self.sockets.serve(now, connect, |client, input| client.answer(input, &cluster()));
        self.shared.sentinel.borrow_mut().clients_at_port = self.sockets.clients();
        self.shared.select(None);
    }

    /// Serves the port during a long command.
    pub(crate) fn serve_without_events(
        &mut self,
        server: &Server<Store>,
        founders: &[String],
        now: Instant,
    ) {
        self.sockets.wake_all();
        self.serve(server, founders, now);
    }

    /// Takes its own connections out of those that have been woken.
    #[cold]
    pub(crate) fn take_own(&mut self, woken: &mut Vec<usize>) {
        for number in woken.extract_if(.., |it| *it >= FIRST_NUMBER) {
            self.sockets.wake(number - FIRST_NUMBER);
        }
    }
}

pub(crate) struct Client(Connection);

impl Client {
    fn answer(&mut self, input: &[u8], cluster: &ClusterView) {
        let connection = &mut self.0;
        connection.receive(input);
        let command = connection.next_command(cluster);
        assert!(command.is_none(), "no command of the Sentinel port needs the store");
        connection.is_closing |=
            connection.parser.memory() > MAX_INPUT || !connection.accepts_commands();
    }
}

impl SideClient for Client {
    const REFUSAL: &[u8] = ErrorReply::TooManyClients.encoded();
    const ADVICE: &str = "raise --max-sentinel-clients, or the limit on open files (ulimit -n)";

    fn wants_input(&self) -> bool {
        self.0.wants_input() && !self.0.is_querying()
    }

    fn is_unauthenticated(&self) -> bool {
        let is_silent = self.0.last_command.is_none() && self.0.mailbox.is_none();
        self.0.right == Right::None || is_silent
    }

    fn is_closing(&self) -> bool {
        self.0.is_closing
    }

    fn output(&mut self) -> &mut Vec<u8> {
        self.0.output()
    }
}

impl Driver {
    /// Serves a port that is only a Sentinel.
    pub fn add_sentinel_port(&mut self, port: u16, setup: SidePortSetup, needs_login: bool) {
        let mut sentinel = self.shared.sentinel.borrow_mut();
        sentinel.is_used = true;
        sentinel.own_port = Some(port);
        self.sentinel_port = Some(SentinelPort {
            sockets: SidePort::new(setup),
            needs_login,
            connect: Box::new(self.connector()),
            shared: self.shared.clone(),
        });
    }
}
