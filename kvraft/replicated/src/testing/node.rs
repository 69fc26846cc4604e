//! A simulated server, of any version.

use super::Testable;
use super::hardware::{Costs, Hardware, Links, stopwatch, use_costs};
use super::observed::Observed;
use super::value::Value;
use super::version::{Change, ChangeOf, Version};
use crate::replica::ops::{Op, Reply};
use crate::replica::port::Port;
use crate::replica::reads::ReadKind;
use crate::replica::request::{Request, State};
use crate::replica::requests::{Requests, Settings};
use crate::replica::service::MachineService;
use crate::{Builder, Error, Pending, RequestId, Status};
use kvraft_engine::recorded::Setup;
use kvraft_engine::{ChangeOutcome, ChangeRequest, NoAnswer, OnceOp};
use kvraft_host::inbox::Permit;
use kvraft_host::{Figures, GatewayFrontend, Published, Server};
use labrpc::{Context, Instant, NodeId, Persister, Process};
use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{self, Poll, Waker};
use std::time::Duration;

pub(crate) const SERVERS: u16 = 3;

/// Short, so that small tables have several parts.
const PART_BYTES: usize = 1 << 10;

/// Short, so that a run has many snapshots.
pub(crate) const LOG_LIMIT: u64 = 2_000;

/// The same for all machines.
pub(crate) type Message =
    kvraft_engine::Message<raft::Message, OnceOp<Op>, Result<Reply, NoAnswer>>;

pub(crate) type Cx<'a> = Context<'a, Message>;

/// Polls a call.
pub(crate) type AnyCall = Box<dyn FnMut() -> Poll<Result<Box<dyn Value>, Error>>>;

pub(crate) trait AnyServer: Process<Message = Message> {
    fn call(&mut self, cx: &mut Cx<'_>, op: Op, id: RequestId) -> AnyCall;

    /// Makes a call without a request id, and drops it before it begins.
    fn call_and_drop(&mut self, cx: &mut Cx<'_>, op: Op);

    /// Begins calls without request ids. By default, they have the timeout of the server.
    fn call_all(
        &mut self,
        cx: &mut Cx<'_>,
        ops: Vec<Op>,
        timeout: Option<Duration>,
    ) -> Vec<AnyCall>;

    /// Reads the index of the last change.
    fn read(&mut self, cx: &mut Cx<'_>, kind: ReadKind) -> Pending<u64>;

    fn request_id(&mut self, cx: &mut Cx<'_>, random: u64) -> Pending<RequestId>;

    fn upgrade(&mut self, cx: &mut Cx<'_>) -> Pending<()>;

    /// Asks for a change of the membership. Returns the last answer to an earlier such request.
    fn change_members(&mut self, cx: &mut Cx<'_>, request: ChangeRequest) -> Option<ChangeOutcome>;

    fn take_changes(&self) -> Vec<Box<dyn Change>>;

    /// Answers leave between the steps.
    fn send_answers(&self);

    fn status(&self) -> Status;

    fn stop_reason(&self) -> Option<&str>;
}

pub(crate) struct SimulatedServer<M: Testable> {
    version: Rc<Version<M>>,
    server: Server<MachineService<Observed<M>>>,
    clients: GatewayFrontend<Port<Observed<M>>>,
    requests: RefCell<Requests<Observed<M>>>,
    hardware: Hardware,
    costs: Costs,
    links: Links,
    /// Until when the changes of the last step occupy the server.
    busy_until: Option<Instant>,
    /// What has arrived meanwhile.
    inputs: Vec<Input>,
}

enum Input {
    Message(NodeId, Message),
    Lost(NodeId),
    Synced,
    Wakeup,
}

impl<M: Testable> SimulatedServer<M> {
    pub(crate) fn boot(
        cx: &mut Cx<'_>,
        service: MachineService<Observed<M>>,
        version: Rc<Version<M>>,
        hardware: Hardware,
        log_limit: u64,
    ) -> Self {
        let id = cx.me.index() + 1;
        let builder =
            Builder::<M>::new(id, Vec::new()).election_timeout(hardware.election_timeout());
        let mut config = builder.log_limit(log_limit).options.config();
        config.part_bytes = Some(PART_BYTES);
        let setup = Setup::of::<MachineService<Observed<M>>>(SERVERS, config, 0);
        let mut server = setup.boot(cx, service);
        server.embed();
        let settings = Settings {
            timeout: hardware.timeout(),
            stops_in_minority: true,
            time_of_day: 0,
            stopwatch,
        };
        Self {
            costs: version.costs(hardware),
            version,
            server,
            clients: GatewayFrontend::new(
                || unreachable!("nothing connects"),
                Figures::new(0, Published::default()),
            ),
            requests: RefCell::new(Requests::new(id, settings)),
            hardware,
            links: Links::default(),
            busy_until: None,
            inputs: Vec::new(),
        }
    }

    /// Handles all inputs, unless the server is busy.
    fn step(&mut self, cx: &mut Cx<'_>, input: Option<Input>) {
        self.inputs.extend(input);
        if self.busy_until.is_some_and(|at| cx.now < at) {
            return;
        }
        while let Some((from, message)) = self.links.next_arrived(cx.now) {
            self.inputs.push(Input::Message(from, message));
        }
        use_costs(&self.costs);
        let began = stopwatch();
        if self.busy_until.is_some() {
            self.requests.get_mut().send_answers();
        }
        for input in std::mem::take(&mut self.inputs) {
            match input {
                Input::Message(from, message) => self.server.on_message(cx, from, message),
                Input::Lost(peer) => self.server.on_lost(cx, peer),
                Input::Synced => self.server.on_synced(cx),
                Input::Wakeup => self.server.on_wakeup(cx),
            }
        }
        let requests = self.requests.get_mut();
        requests.add(None, cx.now);
        requests.advance(&mut self.clients, &mut self.server, cx, &runtime::Status::default());
        let time = stopwatch().saturating_sub(began);
        self.busy_until = (!time.is_zero()).then(|| cx.now + time);
    }

    fn begin<T>(
        &mut self,
        cx: &mut Cx<'_>,
        (request, pending): (Request<Observed<M>>, Pending<T>),
    ) -> Pending<T> {
        self.requests.get_mut().add([request], cx.now);
        self.step(cx, None);
        pending
    }
}

fn any_call<T: Value + 'static>(mut pending: Pending<T>) -> AnyCall {
    Box::new(move || poll(&mut pending).map_ok(|reply| Box::new(reply) as Box<dyn Value>))
}

impl<M: Testable> AnyServer for SimulatedServer<M> {
    fn call(&mut self, cx: &mut Cx<'_>, op: Op, id: RequestId) -> AnyCall {
        any_call(self.begin(cx, Request::call(op, Some(id), Permit::default())))
    }

    fn call_and_drop(&mut self, cx: &mut Cx<'_>, op: Op) {
        let (request, _) = Request::call(op, None, Permit::default());
        self.requests.get_mut().add([request], cx.now);
    }

    fn call_all(
        &mut self,
        cx: &mut Cx<'_>,
        ops: Vec<Op>,
        timeout: Option<Duration>,
    ) -> Vec<AnyCall> {
        let mut calls = Vec::new();
        for op in ops {
            let (mut request, pending) = Request::call(op, None, Permit::default());
            request.set_timeout(timeout);
            self.requests.get_mut().add([request], cx.now);
            calls.push(any_call(pending));
        }
        self.step(cx, None);
        calls
    }

    fn read(&mut self, cx: &mut Cx<'_>, kind: ReadKind) -> Pending<u64> {
        let index = |it: &State<Observed<M>>| Some(Ok(it.service().machine.index));
        self.begin(cx, Request::read(kind, index, Permit::default()))
    }

    fn request_id(&mut self, cx: &mut Cx<'_>, random: u64) -> Pending<RequestId> {
        self.begin(cx, Request::id(random, Permit::default()))
    }

    fn upgrade(&mut self, cx: &mut Cx<'_>) -> Pending<()> {
        // At the first boot, the other nodes may not exist yet. So a wake-up sends the request.
        let (request, pending) = Request::upgrade(Permit::default());
        self.requests.get_mut().add([request], cx.now);
        pending
    }

    fn change_members(&mut self, cx: &mut Cx<'_>, request: ChangeRequest) -> Option<ChangeOutcome> {
        // A run has one change.
        const TOKEN: u64 = 1;
        self.server.request_change(cx, TOKEN, request);
        self.server.change_outcome(TOKEN).cloned()
    }

    fn take_changes(&self) -> Vec<Box<dyn Change>> {
        let changes = self.server.server().service().service().machine.changes.take();
        let with_version = |noted| {
            Box::new(ChangeOf { version: Rc::clone(&self.version), noted }) as Box<dyn Change>
        };
        changes.into_iter().map(with_version).collect()
    }

    fn send_answers(&self) {
        if self.busy_until.is_none() {
            self.requests.borrow_mut().send_answers();
        }
    }

    fn status(&self) -> Status {
        self.requests.borrow().status.clone()
    }

    fn stop_reason(&self) -> Option<&str> {
        self.server.server().stop_reason()
    }
}

impl<M: Testable> Process for SimulatedServer<M> {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if from == cx.me || self.hardware.bytes_per_second.is_none() {
            return self.step(cx, Some(Input::Message(from, message)));
        }
        self.links.add(self.hardware, from, message, cx.now);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.step(cx, Some(Input::Wakeup));
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.step(cx, Some(Input::Lost(peer)));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let requests = self.requests.borrow().next_wakeup();
        let wakeups = [self.server.next_wakeup(), requests, self.links.next_arrival()];
        self.busy_until.or(wakeups.into_iter().flatten().min())
    }

    fn steps_during_sync(&self) -> bool {
        self.server.steps_during_sync()
    }

    fn may_leave(&self, message: &Message, disk: &dyn Persister) -> bool {
        self.server.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        self.step(cx, Some(Input::Synced));
    }
}

/// A computer, which has no server before that is added, or after it is removed.
pub(crate) struct Node(pub Option<Box<dyn AnyServer>>);

impl Process for Node {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if let Some(server) = &mut self.0 {
            server.on_message(cx, from, message);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        if let Some(server) = &mut self.0 {
            server.on_wakeup(cx);
        }
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if let Some(server) = &mut self.0 {
            server.on_lost(cx, peer);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.as_ref()?.next_wakeup()
    }

    fn steps_during_sync(&self) -> bool {
        self.0.as_ref().is_some_and(|it| it.steps_during_sync())
    }

    fn may_leave(&self, message: &Message, disk: &dyn Persister) -> bool {
        self.0.as_ref().is_some_and(|it| it.may_leave(message, disk))
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        if let Some(server) = &mut self.0 {
            server.on_synced(cx);
        }
    }
}

pub(crate) fn poll<T>(pending: &mut Pending<T>) -> Poll<Result<T, Error>> {
    Pin::new(pending).poll(&mut task::Context::from_waker(Waker::noop()))
}

#[cfg(test)]
mod load_tests;
#[cfg(test)]
mod overload_tests;
#[cfg(test)]
mod tests;
