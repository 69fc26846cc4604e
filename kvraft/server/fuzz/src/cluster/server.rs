//! One server with its real frontend, driven as the package `runtime` drives it.

use super::cpu::{self, Cpu};
use super::disk::{Capacity, Syncs};
use super::killer::Killer;
use super::pace::{Pace, Stall};
use super::sockets::Connections;
use super::wires::{Packet, address};
use crate::case::Limits;
use crate::history::EPOCH_MS;
use kvraft::rsm::ClientMessage;
use kvraft_engine::{MIN_RESULTS, MIN_SESSIONS, Message, Once};
use kvraft_host::{Figures, Published};
use kvraft_redis::Shared;
use kvraft_server::{Server, ServerMessage, StoreDispatch};
use kvraft_store::Store;
use labrpc::{Context, Instant, NodeId, Persister, Process, SimTime};
use runtime::internal::{Extension, Work};
use runtime::{Frontend, Phase, Status};
use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

/// The time until the next turn, if input is left.
const TURN: Duration = Duration::from_micros(20);

/// How often a timer can fire in one turn.
const MAX_WAKEUPS: usize = 16;

/// By the clock of commands, only an execution with a slow script takes this long.
const SLOW_EXECUTION: Duration = Duration::from_millis(35);

/// `--max-run-time` by that clock, in cases with long steps.
const RUN_TIME: Duration = Duration::from_millis(100);

/// The note of such an execution.
pub(crate) const SLOW_SCRIPT: &str = "runs a slow script";

pub(crate) type Cx<'a> = Context<'a, ServerMessage>;

thread_local! {
    /// The time of day in the present step. The frontend takes a function for it.
    static TIME_OF_DAY: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

pub(crate) struct Node {
    server: Server,
    frontend: Box<dyn Frontend<Server>>,
    machine: Machine,
    status: Status,
    connections: Connections,
    /// The connections that this turn has read.
    touched: BTreeSet<usize>,
    /// What has arrived since the last turn began.
    inbox: Vec<Event>,
    /// `None` if requests take no time.
    cpu: Option<Cpu<Event>>,
    next_turn: Instant,
    /// Reads the clock of commands.
    stopwatch: Box<dyn Fn() -> Duration>,
    /// Since when the server is paused. It takes no turn until it has the packets of that time.
    pub paused_at: Cell<Option<SimTime>>,
}

enum Event {
    Message(NodeId, ServerMessage),
    Lost(NodeId),
    Synced,
    Packets(Vec<Packet>),
}

/// What a server runs on.
struct Machine {
    /// The servers of its group. They themselves count from 0 in each group.
    group: Vec<NodeId>,
    limits: Limits,
    /// The messages of the server to itself.
    loopback: VecDeque<ServerMessage>,
    capacity: Capacity,
    syncs: Syncs,
    pace: Pace,
}

impl Machine {
    /// Returns the number that a server has within this group, if it belongs to it.
    fn peer(&self, id: NodeId) -> Option<NodeId> {
        self.group.iter().position(|it| *it == id).map(|place| NodeId::new(place as u16))
    }

    /// Runs a step, and checks the server's invariants after it.
    fn step_of(
        &mut self,
        server: &mut Server,
        cx: &mut Cx<'_>,
        step: impl FnOnce(&mut Server, &mut Cx<'_>),
    ) {
        self.step(cx, |cx| step(server, cx));
        server.server().check_invariants(cx.disk);
        // This check reads every key, and the cases that measure a rate have thousands.
        if self.limits.request_micros.is_none() {
            server.server().service().service().check_invariants();
        }
    }

    /// Runs a step of the server, in which its group is alone.
    fn step<T>(&mut self, cx: &mut Cx<'_>, step: impl FnOnce(&mut Cx<'_>) -> T) -> T {
        let skew_ms = self.limits.clock_skew_ms.unwrap_or(0) * cx.me.index() as u64;
        let (me, mut outbox) = (self.peer(cx.me).expect("it is in its group"), Vec::new());
        let (mut start_ms, now) = (EPOCH_MS, cx.now.since(Instant::ZERO));
        if let Some(wrong) = self.limits.wrong_clock
            && usize::from(wrong.server) == me.index()
            && now >= Duration::from_millis(wrong.from_ms.into())
        {
            start_ms += i64::from(wrong.ahead_ms);
        }
        TIME_OF_DAY.set(Duration::from_millis(start_ms.unsigned_abs() + skew_ms) + now);
        let mut inner = cx.nested(&mut outbox);
        let mut disk = self.capacity.limit(inner.disk);
        (inner.me, inner.disk) = (me, &mut disk);
        let result = step(&mut inner);
        for (to, message) in outbox {
            if to == me {
                self.loopback.push_back(message);
            } else {
                self.pace.send(cx, self.group[to.index()], message);
            }
        }
        result
    }
}

/// Returns the settings of `kvraft serve`.
fn config(me: usize, limits: &Limits) -> kvraft_engine::Config {
    let options = kvraft_host::Options {
        election_timeout: Duration::from_millis(500),
        has_machine: false,
        users: None,
        allows_weaker_access: false,
        segment_bytes: 0,
        me: me as u16,
        peers: Vec::new(),
        through: Vec::new(),
        listen: None,
        metrics: None,
        certificates: None,
        password: None,
        data: PathBuf::new(),
        record: None,
        log_limit: limits.log_limit.unwrap_or(256 << 20),
        part_bytes: limits.log_limit.map_or(1 << 20, |limit| limit as usize / 8),
        max_data: 0,
        max_output: 0,
        max_clients: 0,
    };
    options.config()
}

fn extension(frontend: &mut dyn Frontend<Server>) -> &mut dyn Extension<Server> {
    frontend.extension().expect("the store's frontend has one")
}

impl Node {
    pub(crate) fn boot(
        cx: &mut Cx<'_>,
        group: &[NodeId],
        limits: &Limits,
        capacity: Capacity,
    ) -> Self {
        let mut machine = Machine {
            group: group.to_vec(),
            limits: *limits,
            loopback: VecDeque::new(),
            capacity,
            syncs: Syncs::default(),
            pace: Pace::new(limits),
        };
        let (database_limit, lacks_types) = (limits.database_limit(cx.me), limits.lacks_types);
        let server = machine.step(cx, |cx| {
            let ids: Vec<NodeId> = (0..group.len() as u16).map(NodeId::new).collect();
            let new = if lacks_types { Store::large } else { Store::with_executor };
            let store = new(limits.max_data.unwrap_or(1 << 30));
            let store = store.with_limits(database_limit.as_slice());
            let sessions = limits.sessions.unwrap_or(MIN_SESSIONS);
            let once = Once::with_min_sessions(store.with_sizes(limits.sizes()), sessions)
                .with_min_results(limits.reply_bytes.unwrap_or(MIN_RESULTS));
            let replica =
                kvraft_engine::Server::boot(cx, &ids, once, config(cx.me.index(), limits));
            Server::new(cx, replica)
        });
        let shared = Shared::new(None, cx.rng.next_u64());
        shared.set_time_of_day(|| TIME_OF_DAY.get());
        if let Some(limit) = limits.max_input {
            shared.limit_input(limit);
        }
        let connections = Connections::new(cx.me, cx.rng.next_u64() >> 1);
        let addresses: Vec<_> = group.iter().copied().map(address).collect();
        let mut dispatch =
            StoreDispatch::new(shared.clone(), connections.links.clone(), addresses.clone());
        dispatch.driver.limit_databases(database_limit.as_slice());
        if let Some(bytes) = limits.parcel_bytes {
            dispatch = dispatch.with_parcel_bytes(bytes);
        }
        if limits.has_long_steps() {
            dispatch.driver.set_limits(kvraft_redis::Limits::new(0, 0, 0, RUN_TIME));
        }
        dispatch.driver.set_server(machine.peer(cx.me).expect("it is in its group").index() as u16);
        dispatch.driver.redirect_clients_at(4);
        let (mut with_types, stopwatch) =
            (dispatch.connector(), Box::new(dispatch.driver.stopwatch()));
        let connect = move || {
            if lacks_types { kvraft_redis::Connection::new(&shared) } else { with_types() }
        };
        let figures = Figures::new(1, Published::default());
        let mut frontend = kvraft_host::simulated_frontend(connect, dispatch, figures, addresses);
        Frontend::<Server>::on_phase(&mut frontend, Phase::Booted(group[0].index() as u64 + 1));
        let mut node = Self {
            server,
            frontend: Box::new(frontend),
            machine,
            status: Status { connected_servers: group.len() - 1, ..Status::default() },
            connections,
            touched: BTreeSet::new(),
            inbox: Vec::new(),
            cpu: limits.request_micros.map(Cpu::new),
            next_turn: cx.now,
            stopwatch,
            paused_at: Cell::new(None),
        };
        node.turn(cx);
        node
    }

    pub(crate) fn knows_leader(&self) -> bool {
        self.server.leader().is_some()
    }

    pub(crate) fn replica(&self) -> &kvraft_engine::Server<Once<Store>, raft::Raft> {
        self.server.server()
    }

    pub(crate) fn store(&self) -> &Store {
        self.replica().service().service()
    }

    /// Returns the last entry that the store has, unless it is loading a snapshot.
    pub(crate) fn applied(&self) -> Option<raft::Index> {
        (!self.replica().is_loading()).then(|| self.replica().applied())
    }

    pub(crate) fn snapshot_bytes(&self) -> usize {
        self.replica().saved_state().map_or(0, |(manifest, _)| manifest.bytes as usize)
    }

    pub(crate) fn has_room(&self) -> bool {
        self.status.has_room
    }

    /// Returns whether the server could end without losing an answer or an element.
    pub(crate) fn is_idle(&self) -> bool {
        self.machine.pace.stall.is_none() && self.frontend.is_idle()
    }

    pub(crate) fn runs_script(&self) -> bool {
        matches!(self.machine.pace.stall, Some(Stall::Script { .. }))
    }

    /// Returns when the running script has begun, and when it will end.
    pub(crate) fn script_time(&self) -> Option<Range<SimTime>> {
        let Some(Stall::Script { until }) = self.machine.pace.stall else { return None };
        let end = until.since(Instant::ZERO);
        let start = end.checked_sub(Duration::from_millis(self.machine.limits.script_ms?))?;
        Some(SimTime::ZERO + start..SimTime::ZERO + end)
    }

    /// Returns what the server has sent. Call this only when its writes are durable.
    pub(crate) fn take_packets(&self) -> Vec<Packet> {
        self.connections.take_packets()
    }

    pub(crate) fn on_packets(&mut self, cx: &mut Cx<'_>, packets: Vec<Packet>) {
        if let Some(since) = self.paused_at.take() {
            self.machine.pace.on_pause(Instant::ZERO + since.since(SimTime::ZERO), cx.now);
        }
        if let Some(cpu) = &mut self.cpu {
            for packet in packets {
                cpu.push(cx.now, cpu::requests(&packet), Event::Packets(vec![packet]));
            }
        } else {
            self.inbox.push(Event::Packets(packets));
        }
        self.advance(cx);
    }

    /// Goes on with the runtime's loop, as far as that is possible now.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        if self.paused_at.get().is_some() {
            return;
        }
        while let Some(event) = self.cpu.as_mut().and_then(|it| it.pop(cx.now)) {
            self.inbox.push(event);
        }
        self.machine.pace.maybe_keepalive(cx);
        while let Some(stall) = self.machine.pace.stall {
            match stall {
                Stall::Script { until } if cx.now >= until => {
                    self.machine.pace.stall = None;
                    self.maybe_recover(cx);
                    self.take_steps(cx, true);
                }
                Stall::Sync { until, .. }
                    if cx.now >= until && self.machine.capacity.has_stored(cx.disk) =>
                {
                    self.machine.pace.stall = None;
                    self.maybe_recover(cx);
                }
                _ => return,
            }
        }
        self.turn(cx);
    }

    /// Begins a turn of the runtime's loop.
    fn turn(&mut self, cx: &mut Cx<'_>) {
        self.machine.capacity.snapshot = self.snapshot_bytes();
        self.machine.pace.begin_turn(cx);
        self.maybe_recover(cx);
        let Self { server, frontend, machine, .. } = self;
        for event in self.inbox.drain(..) {
            match event {
                Event::Message(from, message) => {
                    machine.step_of(server, cx, |server, cx| server.on_message(cx, from, message));
                }
                Event::Lost(peer) => {
                    machine.step_of(server, cx, |server, cx| server.on_lost(cx, peer));
                }
                Event::Synced => {
                    machine.syncs.on_end();
                    extension(&mut **frontend).on_sync(None);
                    machine.step_of(server, cx, Process::on_synced);
                }
                Event::Packets(packets) => {
                    self.connections.on_packets(&mut **frontend, packets, cx.now);
                }
            }
        }
        self.touched = self.connections.read(&mut **frontend);
        self.status.has_room = machine.capacity.limit(cx.disk).has_room();
        self.take_steps(cx, false);
    }

    /// Does what the runtime does first after a stall.
    fn maybe_recover(&mut self, cx: &mut Cx<'_>) {
        let Self { server, frontend, machine, status, connections, inbox, .. } = self;
        let Some(mut stall) = machine.pace.take_stall(cx.now) else { return };
        cx.note("has stalled", format_args!("and was frozen for {:?}", stall.frozen_for));
        for event in inbox {
            if let Event::Packets(packets) = event {
                connections.on_packets(&mut **frontend, mem::take(packets), cx.now);
            }
        }
        stall.full = connections.on_stall(cx.now);
        machine.step_of(server, cx, |server, cx| {
            extension(&mut **frontend).on_stall(server, cx.now, &stall);
            frontend.advance(server, cx, status);
        });
    }

    /// Takes the steps of a turn, and ends it unless a slow script begins.
    fn take_steps(&mut self, cx: &mut Cx<'_>, mut has_worked: bool) {
        let Self { server, frontend, machine, status, stopwatch, .. } = self;
        let mut wakeups = 0;
        loop {
            machine.step_of(server, cx, |server, cx| frontend.advance(server, cx, status));
            if machine.loopback.is_empty() {
                let began = stopwatch();
                let is_odd = cx.now.since(Instant::ZERO).as_millis() % 2 == 1;
                let mut killer = Killer { is_awake: is_odd && machine.limits.script_ms.is_some() };
                let work = |cx: &mut Cx<'_>| {
                    let work = Work { me: cx.me, now: cx.now, disk: &*cx.disk };
                    extension(&mut **frontend).work(server, work, &mut killer)
                };
                if !has_worked && machine.step(cx, work) {
                    if let Some(ms) = machine.limits.script_ms
                        && stopwatch() >= began + SLOW_EXECUTION
                    {
                        cx.note(SLOW_SCRIPT, format_args!("for {ms} ms"));
                        let until = cx.now + Duration::from_millis(ms);
                        machine.pace.stall = Some(Stall::Script { until });
                        return;
                    }
                    has_worked = true;
                    continue;
                }
                wakeups += 1;
                let is_due = server.next_wakeup().is_some_and(|at| at <= cx.now);
                if wakeups > MAX_WAKEUPS || !is_due || machine.pace.puts_off_timer(cx.now) {
                    break;
                }
                machine.step_of(server, cx, Process::on_wakeup);
            }
            while let Some(message) = machine.loopback.pop_front() {
                machine.step_of(server, cx, |server, cx| server.on_message(cx, cx.me, message));
            }
        }
        self.end_turn(cx);
    }

    fn end_turn(&mut self, cx: &mut Cx<'_>) {
        let Self { server, frontend, machine, .. } = self;
        self.connections.write(&mut **frontend, mem::take(&mut self.touched), cx);
        self.status.last_sent = Some(cx.now);
        self.next_turn = cx.now + TURN;
        if !machine.limits.has_long_steps() {
            return;
        }
        let extension = extension(&mut **frontend);
        if let Some(keepalive) = extension.new_keepalives(server) {
            let keepalive = keepalive.into_iter().map(|(to, it)| (machine.group[to.index()], it));
            machine.pace.keepalive = keepalive.filter(|(to, _)| *to != cx.me).collect();
        }
        if let Some(bytes) =
            machine.syncs.blocking_bytes(cx.disk, &machine.capacity, &machine.limits)
        {
            cx.note("waits for a sync", format_args!("of {bytes} bytes"));
            let until = cx.now + machine.limits.time_for(bytes);
            machine.pace.stall = Some(Stall::Sync { bytes, until });
        } else if machine.syncs.begins(cx.disk) {
            extension.on_sync(Some(cx.now));
        }
    }
}

impl Process for Node {
    type Message = ServerMessage;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: ServerMessage) {
        let from = self.machine.peer(from).expect("only its own group sends it messages");
        let is_request = matches!(message, Message::Client(ClientMessage::Request(_)));
        match &mut self.cpu {
            Some(cpu) if is_request => cpu.push(cx.now, 1, Event::Message(from, message)),
            _ => self.inbox.push(Event::Message(from, message)),
        }
        self.advance(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.advance(cx);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if let Some(peer) = self.machine.peer(peer) {
            self.inbox.push(Event::Lost(peer));
            self.advance(cx);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        if self.paused_at.get().is_some() {
            return None;
        }
        let pace = self.machine.pace.next_wakeup();
        if self.machine.pace.stall.is_some() {
            return pace;
        }
        let turn = self.connections.has_unread().then_some(self.next_turn);
        let cpu = self.cpu.as_ref().and_then(Cpu::next_wakeup);
        let all = [self.server.next_wakeup(), self.frontend.next_wakeup(), turn, pace, cpu];
        all.into_iter().flatten().min()
    }

    fn steps_during_sync(&self) -> bool {
        self.server.steps_during_sync()
    }

    fn may_leave(&self, message: &ServerMessage, disk: &dyn Persister) -> bool {
        self.server.may_leave(message, disk)
            || self.machine.pace.keepalive.iter().any(|(_, keepalive)| keepalive == message)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        self.inbox.push(Event::Synced);
        self.advance(cx);
    }
}
