//! Connects the clients of a server with its gateway, whatever protocol they speak.

mod connections;
mod departures;
mod extension;
mod meanwhile;

use crate::calls::{Callable, OnCalled, is_decodable};
use crate::dispatch::{Cx, Direct, Dispatch};
use crate::eraser::Eraser;
use crate::figures::Figures;
use crate::hanging_disk::DiskWatch;
use crate::health::{Questions, REMOVED};
use crate::info::{Effect, NodeView};
use crate::keepalive::Keepalives;
use crate::members::KnownMembers;
use crate::protocol::{CallError, Protocol, Server};
use crate::transfer::LeadershipTransfer;
use crate::warnings::Warnings;
use departures::{Departures, Watch};
use kvraft::rsm::{Outcome, Seq};
use kvraft_engine::{Hosted, SessionId};
use labrpc::Instant;
use runtime::Status;

/// All clients of a server. `C` is the [`Protocol`] that they speak.
pub struct GatewayFrontend<C, D = Direct> {
    connect: Box<dyn FnMut() -> C>,
    dispatch: D,
    /// The clients, indexed by the numbers of their connections. Links of `dispatch` aren't here.
    clients: Vec<Option<Client<C>>>,
    /// The connection that uses each session of the gateway. `None` if the program uses it.
    by_session: Vec<Option<usize>>,
    /// Connections that have new input or a new answer.
    touched: Vec<usize>,
    /// Connections with new output.
    with_output: Vec<usize>,
    /// Sessions whose clients have left.
    left: Vec<usize>,
    departures: Departures,
    next_roll_call: Option<Instant>,
    in_progress: usize,
    figures: Figures,
    /// The questions of monitoring, which need reads.
    health: Questions,
    /// The encoded calls of the gateway since [`take_calls`](runtime::Frontend::take_calls) was
    /// last called. `None` if the server isn't recorded.
    calls: Option<Vec<u8>>,
    pub(super) warnings: Warnings,
    members: KnownMembers,
    keepalive: Keepalives,
    transfer: LeadershipTransfer,
    disk: DiskWatch,
    eraser: Eraser,
    /// Whether a program in this process makes calls.
    pub(super) has_program: bool,
    /// Whether the runtime learns the voters, which it exempts from its check of passwords.
    pub(super) announces_voters: bool,
}

struct Client<C> {
    connection: C,
    /// The client's session in the gateway. `None` before the first operation.
    session: Option<usize>,
    /// When the operation under way began.
    started: Option<Instant>,
    /// The input between the operation before that one and its start, and the input since.
    operation_bytes: usize,
    new_bytes: usize,
    /// `None` unless the client may have left.
    watch: Option<Box<Watch>>,
}

impl<C> Client<C> {
    fn new(connection: C) -> Self {
        Self {
            connection,
            session: None,
            started: None,
            operation_bytes: 0,
            new_bytes: 0,
            watch: None,
        }
    }

    /// Returns whether its next command must not start.
    #[inline]
    fn is_held(&self) -> bool {
        self.watch.as_ref().is_some_and(|it| it.holds())
    }
}

impl<C> GatewayFrontend<C> {
    /// Creates the frontend of a server without clients. `connect` creates the state for a client
    /// that has just connected.
    pub fn new(connect: impl FnMut() -> C + 'static, figures: Figures) -> Self {
        Self::with_dispatch(connect, Direct, figures, Questions::none())
    }
}

/// Creates a frontend that gets no questions about its health. Its cluster has these `servers`.
pub fn simulated_frontend<C, D>(
    connect: impl FnMut() -> C + 'static,
    dispatch: D,
    mut figures: Figures,
    servers: Vec<String>,
) -> GatewayFrontend<C, D> {
    figures.servers = servers;
    GatewayFrontend::with_dispatch(connect, dispatch, figures, Questions::none())
}

impl<C, D> GatewayFrontend<C, D> {
    pub(crate) fn with_dispatch(
        connect: impl FnMut() -> C + 'static,
        dispatch: D,
        figures: Figures,
        health: Questions,
    ) -> Self {
        Self {
            connect: Box::new(connect),
            dispatch,
            clients: Vec::new(),
            by_session: Vec::new(),
            touched: Vec::new(),
            with_output: Vec::new(),
            left: Vec::new(),
            departures: Departures::default(),
            next_roll_call: None,
            in_progress: 0,
            figures,
            health,
            calls: None,
            warnings: Warnings::default(),
            members: KnownMembers::default(),
            keepalive: Keepalives::default(),
            transfer: LeadershipTransfer::default(),
            disk: DiskWatch::default(),
            eraser: Eraser::default(),
            has_program: false,
            announces_voters: false,
        }
    }

    /// Keeps the calls of the gateway, for a server that is recorded.
    #[must_use]
    pub fn with_recording(self) -> Self {
        Self { calls: Some(Vec::new()), ..self }
    }

    /// Gives each result to the client that waits for it.
    fn take_results<S: Hosted>(
        &mut self,
        server: &mut Server<S>,
        now: Instant,
        on_called: OnCalled<'_, S::Reply>,
    ) where
        C: Protocol<S>,
        D: Dispatch<S>,
    {
        while let Some((session, outcome)) = self.dispatch.next_finished(server) {
            self.in_progress -= 1;
            let is_answer = outcome.is_ok();
            let (requests, started) = if let Some(client) = self.by_session[session] {
                let Some(Client { connection, started, watch, .. }) = &mut self.clients[client]
                else {
                    continue;
                };
                self.touched.push(client);
                let result = outcome.map(|outcome| match outcome {
                    Outcome::Done(reply) | Outcome::Refused(reply) => reply,
                });
                let requests = match watch {
                    Some(watch) => watch.finish(connection, result, now),
                    None => connection.finish(result),
                };
                (requests, started.take().expect("an operation is under way"))
            } else {
                self.left.push(session);
                if self.health.on_result(session, is_answer, server, &self.dispatch) {
                    continue;
                }
                (1, on_called(session, outcome))
            };
            if is_answer {
                self.figures.on_answers(requests, started, now);
            } else {
                self.figures.unanswered += requests as u64;
            }
        }
    }

    /// Returns a session for an operation that no client has sent.
    fn open_for_program<S: Hosted>(&mut self, server: &mut Server<S>) -> usize {
        let session = server.open();
        use_session(&mut self.by_session, session, None);
        self.in_progress += 1;
        session
    }

    /// Lets the gateway record its calls if the server is recorded, and takes those so far.
    fn take_calls_of<S: Hosted>(&mut self, server: &mut Server<S>) {
        if let Some(calls) = &mut self.calls {
            server.take_calls(calls);
        }
    }

    /// Starts the next operation of a client.
    fn start<S: Hosted>(
        &mut self,
        client: usize,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
    ) where
        C: Protocol<S>,
        D: Dispatch<S>,
    {
        let Some(state) = &mut self.clients[client] else { return };
        if state.is_held() {
            return self.with_output.push(client);
        }
        let Client { connection, session, started, .. } = state;
        if self.health.is_removed {
            // Most client libraries try another server only when their connection breaks.
            if session.is_none() && connection.output().is_empty() {
                connection.tell(REMOVED);
            }
            return self.with_output.push(client);
        }
        let view = NodeView::new::<C>(server, &self.dispatch, status, &self.figures, cx);
        let mut command = connection.next_command(&view);
        while let Some(op) = &command {
            if !can_send(server, &self.dispatch, op, connection.once().is_some()) {
                connection.refuse();
            } else if !is_decodable::<S>(op) {
                connection.refuse_undecodable();
            } else {
                break;
            }
            command = connection.next_command(&view);
        }
        let (effect, change) = view.into_effects();
        if let Some((token, request)) = change {
            server.request_change(cx, token, request);
        }
        match effect {
            Some(Effect::Save) => self.eraser.request(server, cx),
            Some(Effect::KeepChunks) => server.on_part_read(cx.now),
            Some(Effect::Link) => {
                if let Some(links) = self.dispatch.links_mut() {
                    links.add_link(client, std::mem::take(connection.output()));
                }
                self.left.extend(*session);
                self.clients[client] = None;
                return;
            }
            None => {}
        }
        if let Some(command) = command {
            let session = *session.get_or_insert_with(|| server.open());
            use_session(&mut self.by_session, session, Some(client));
            self.in_progress += 1;
            *started = Some(cx.now);
            state.operation_bytes = std::mem::take(&mut state.new_bytes);
            self.dispatch.start(server, cx, session, command, connection.once());
        }
        if !connection.output().is_empty() || connection.is_closing() || connection.is_yielding() {
            self.with_output.push(client);
        }
    }
}

impl<S: Hosted, C: Protocol<S>, D: Dispatch<S>> Callable<S> for GatewayFrontend<C, D> {
    fn can_start(&self, server: &Server<S>, op: &S::Op, has_session: bool) -> bool {
        can_send(server, &self.dispatch, op, has_session)
    }

    fn start_call(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        op: S::Op,
        once: Option<(SessionId, Seq)>,
    ) -> Result<usize, CallError> {
        self.take_calls_of(server);
        if !self.dispatch.is_atomic(server, &op) {
            return Err(CallError::CrossSlot);
        }
        let session = self.open_for_program(server);
        self.dispatch.start(server, cx, session, op, once);
        Ok(session)
    }

    fn collect_calls(&mut self, server: &mut Server<S>) {
        self.take_calls_of(server);
    }

    fn cancel_call(&mut self, server: &mut Server<S>, session: usize) {
        self.in_progress -= usize::from(self.dispatch.close(server, session));
        self.figures.unanswered += 1;
    }

    fn advance_with(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
        on_called: OnCalled<'_, S::Reply>,
    ) {
        self.take_calls_of(server);
        if let Some(last_sent) = status.last_sent {
            self.figures.on_sent(last_sent);
        }
        // This comes first, because a new client may have the number of a client that has left. It
        // must not get the old client's answers.
        for session in std::mem::take(&mut self.left) {
            self.in_progress -= usize::from(self.dispatch.close(server, session));
        }
        if self.departures.next_look.is_some_and(|at| at <= cx.now) {
            self.look_for_departures(server, cx.now);
        }
        let has_others = status.connected_servers > 0;
        self.disk.advance(server, cx, self.figures.election_timeout, has_others);
        self.figures.has_hanging_disk = self.disk.is_hanging();
        self.health.has_hanging_disk = self.disk.is_hanging();
        loop {
            self.dispatch.advance(server, cx);
            self.take_results(server, cx.now, on_called);
            self.dispatch.take_woken(&mut self.touched);
            if self.touched.is_empty() {
                break;
            }
            for client in std::mem::take(&mut self.touched) {
                self.start(client, server, cx, status);
            }
        }
        self.next_roll_call = server.maybe_call_roll(cx);
        let is_full = || extension::is_full(&self.clients, self.figures.occupancy);
        if let Some(read) = self.health.next_read(server, cx.now, is_full) {
            // The read is for this server's own group. The dispatch knows of the others.
            let session = self.open_for_program(server);
            server.start(cx, session, read);
            self.health.on_read(session, cx.now);
        }
        self.transfer.advance(server, cx, has_others);
        let replica = server.server();
        if replica.has_shrunk(cx.now, &*cx.disk) || replica.owes_save(cx.now, &*cx.disk) {
            server.save(cx);
        }
        self.eraser.advance(server, cx);
        self.take_calls_of(server);
        self.figures.on_leader(server.leader());
        self.warnings.log_changes(server);
        self.warnings.log_refusals::<S, C>(server, cx);
        if self.figures.is_due(cx.now) {
            let view = NodeView::new::<C>(server, &self.dispatch, status, &self.figures, cx);
            let metrics = self.figures.published.is_shared().then(|| view.metrics());
            self.figures.publish(metrics, cx.now);
        }
    }
}

/// Notes which client uses a session of the gateway.
fn use_session(by_session: &mut Vec<Option<usize>>, session: usize, client: Option<usize>) {
    if session >= by_session.len() {
        by_session.resize(session + 1, None);
    }
    by_session[session] = client;
}

/// Returns whether the gateway can send an operation to the leader. While the server fetches its
/// first state, the gateway can't number writes, so the client must have a session of its own. It
/// may also know no leader for long, because the server needs an answer from all others first.
fn can_send<S: Hosted>(
    server: &Server<S>,
    dispatch: &impl Dispatch<S>,
    op: &S::Op,
    has_session: bool,
) -> bool {
    let can_number = has_session || S::is_read(op);
    dispatch.is_ready(server)
        && (server.server().has_state() || can_number && server.leader().is_some())
}
