//! Joins the two parts that work between the store's clients and its gateway.

use crate::Server;
use crate::groups::member::Groups;
use kvraft::rsm::Seq;
use kvraft_engine::{Finished, SessionId};
use kvraft_host::dispatch::{Cx, Dispatch, ServeUrgent, Work};
use kvraft_host::health::Health;
use kvraft_host::metrics::{Metric, Metrics, Section};
use kvraft_host::{Links, Sockets};
use kvraft_redis::{Connection, Driver, Shared};
use kvraft_store::{Command, Response, Store};
use labrpc::Instant;
use runtime::Output;
use std::path::Path;
use std::rc::Rc;

/// The [`Dispatch`] of the key/value store.
pub struct StoreDispatch {
    /// Takes commands to the groups that have their keys.
    groups: Groups,
    /// Runs collections, scripts and pub/sub.
    pub driver: Driver,
}

impl StoreDispatch {
    /// Creates the state for a server that has just started. `servers` are the addresses of its
    /// cluster.
    pub fn new(shared: Rc<Shared>, links: impl Sockets + 'static, servers: Vec<String>) -> Self {
        let driver = Driver::new(&shared, servers.clone());
        Self { groups: Groups::new(shared, links, servers), driver }
    }

    /// Lets the server remember across restarts that a store has taken it for one of its groups.
    pub(crate) fn use_data_directory(&mut self, directory: &Path) {
        self.groups.use_data_directory(directory);
    }

    /// Moves slots and databases in parcels of about this size, to test long copies.
    #[must_use]
    pub fn with_parcel_bytes(mut self, bytes: usize) -> Self {
        self.groups.member = self.groups.member.with_parcel_bytes(bytes);
        self
    }

    /// Returns a function that creates the state for a client of this server.
    pub fn connector(&self) -> impl FnMut() -> Connection + use<> {
        self.driver.connector()
    }
}

impl Dispatch<Store> for StoreDispatch {
    fn start(
        &mut self,
        server: &mut Server,
        cx: &mut Cx<'_, Store>,
        session: usize,
        command: Command,
        once: Option<(SessionId, Seq)>,
    ) {
        let command = match once {
            Some(_) => command,
            None => self.driver.on_start(session, command),
        };
        self.groups.member.start(server, cx, session, command, once);
    }

    fn close(&mut self, server: &mut Server, session: usize) -> bool {
        self.driver.on_close(session);
        self.groups.member.close(server, session)
    }

    fn withdraw(&mut self, server: &mut Server, session: usize) {
        self.driver.on_withdrawn(session);
        self.groups.member.withdraw(server, session);
    }

    fn advance(&mut self, server: &mut Server, cx: &mut Cx<'_, Store>) {
        // The results of an execution are valid only until the server takes another step.
        self.driver.finish_execution(server, cx);
        self.groups.advance(server, cx);
        self.driver.maybe_check_groups(cx.now, || self.groups.health(server));
        self.driver.advance(server, cx, &mut self.groups);
        while let Some((session, command)) = self.driver.next_repeat() {
            self.groups.member.start(server, cx, session, command, None);
        }
        // What the driver has started should leave in this turn.
        if self.groups.has_work(cx.now) {
            self.groups.advance(server, cx);
            self.driver.advance(server, cx, &mut self.groups);
        }
    }

    fn next_finished(&mut self, _: &mut Server) -> Option<Finished<Response>> {
        self.groups.member.next_finished().or_else(|| self.driver.next_finished())
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.groups.next_wakeup().into_iter().chain(self.driver.next_wakeup()).min()
    }

    fn expire_writes(&mut self, server: &mut Server, now: Instant) {
        self.groups.expire_writes(server, now);
    }

    fn is_ready(&self, server: &Server) -> bool {
        self.groups.is_ready(server)
    }

    fn has_groups(&self, server: &Server) -> bool {
        server.server().service().service().membership().is_some()
    }

    fn is_atomic(&self, server: &Server, command: &Command) -> bool {
        self.groups.is_atomic(server, command)
    }

    fn writes(&self, server: &Server) -> u64 {
        self.groups.member.writes(server)
    }

    fn work(&mut self, server: &Server, work: Work<'_>, serve: ServeUrgent<'_>) -> bool {
        self.driver.work(server, work, serve)
    }

    #[inline]
    fn take_woken(&mut self, clients: &mut Vec<usize>) {
        self.driver.take_woken(clients);
    }

    fn stop(&mut self) {
        self.driver.stop();
    }

    #[inline]
    fn links(&self) -> Option<&dyn Links> {
        Some(&self.groups)
    }

    #[inline]
    fn links_mut(&mut self) -> Option<&mut dyn Links> {
        Some(&mut self.groups)
    }

    fn is_idle(&self) -> bool {
        self.groups.member.is_idle() && self.driver.is_idle()
    }

    fn next_output(&mut self) -> Option<Output<'_>> {
        self.driver.on_output();
        self.groups.next_output()
    }
}

impl Metrics<Store> for StoreDispatch {
    fn health(&self, server: &Server) -> Health {
        self.groups.health(server)
    }

    fn metrics(&self, server: &Server, section: Section) -> Vec<Metric> {
        match section {
            Section::Groups => self.groups.metrics(server),
            _ => self.driver.metrics(server, section),
        }
    }

    fn labelled_metrics(&self, server: &Server) -> String {
        self.driver.database_metrics(server)
    }

    fn routes(&self) -> String {
        self.groups.member.routes()
    }
}
