//! The simulated cluster of the real server (`kvraft-server`): gateways, each with clients of its own.
//!
//! The clients send random commands all the time. A script only injects faults, and looks at how many
//! commands were done.

mod clients;
mod commands;
pub(crate) mod model;

pub use clients::Clients;

use crate::Outcome;
use crate::kv_cluster::Setup;
use crate::node::{AnyMessage, LabServer, Node, StoreReplica, state_of_store};
use crate::raft_cluster::show_config;
use crate::run::{Options, Testbed};
use crate::scenario::Scenario;
use crate::script::Script;
use crate::simulation::{
    ClusterMonitor, EventCounts, RecordingRaft, Replica, Simulation, StepObserver,
};
use clients::{Answer, Call};
use kvraft::rsm::{self, Config, Gateway, NoAnswer, Once, OnceOp, Reads, Server, Service};
use kvraft::store::{Command, Store};
use labrpc::{Context, Disk, Instant, NodeId, Process, Trace, World};
use raft::Raft;
use std::cell::{Cell, Ref, RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The handle with which a script controls its cluster. Servers are numbered from 0.
pub type GatewayLab = Script<GatewayCluster>;

type Message = <Gateway<Store, RecordingRaft<Raft>> as Process>::Message;

/// The limit of the store, in bytes. Nine of the ten keys reach it, even with short values.
const MAX_DATA: usize = 600;

/// How many sessions a server keeps at least. Few, so that it drops sessions while copies of their
/// writes are on the way.
const MIN_SESSIONS: usize = 3;

/// In a [varied](Workload::is_varied) workload, longer results of writes are not remembered.
const MIN_RESULTS: usize = 300;

/// A script waits this long for an answer. A gateway gives up earlier, unless it crashes.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// How long a client waits before it looks again whether there is something to do.
const IDLE: Duration = Duration::from_millis(50);

/// What the clients of a cluster do.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The number of clients of each server.
    pub clients: usize,
    /// The longest pause of a client between two commands, in milliseconds.
    pub pause_ms: u64,
    /// The number of pairs of keys, from 1 to 5.
    pub pairs: usize,
    /// How many commands all clients send together, before [`Clients::write_last`] is called.
    pub commands: usize,
    /// Whether clients also scan, write long values, and leave while they wait for an answer.
    pub is_varied: bool,
    /// Whether clients use keys that expire.
    pub keys_expire: bool,
    /// How much a clock can be fast, in parts per million.
    pub max_drift_ppm: u32,
}

impl Default for Workload {
    /// Returns the workload of the scenarios.
    fn default() -> Self {
        Self {
            clients: 6,
            pause_ms: 100,
            pairs: 5,
            commands: usize::MAX,
            is_varied: false,
            keys_expire: false,
            max_drift_ppm: 100_000, // as in random plans
        }
    }
}

/// The gateways and their clients.
pub struct GatewayCluster {
    simulation: Simulation,
    clients: Rc<RefCell<Clients>>,
    /// The level of the program with which each server starts next.
    levels: Vec<Rc<Cell<u16>>>,
    /// See [`Setup::monitors`].
    monitors: bool,
}

impl GatewayCluster {
    /// Starts the servers with their clients.
    pub fn new(setup: &Setup, workload: Workload, seed: u64, trace: Trace) -> Self {
        let codec = AnyMessage::codec::<Message>();
        let mut simulation =
            Simulation::new(seed, setup.network.clone(), codec, trace, setup.limits);
        let servers: Vec<NodeId> = (0..setup.servers as u16).map(NodeId::new).collect();
        simulation.act(World::count_notes); // for the scripts
        simulation.monitor(ClusterMonitor::new(servers.clone(), setup.monitors, seed));
        let clients = Rc::new(RefCell::new(Clients::new(workload)));
        simulation.add_observer(Box::new(Clock(Rc::clone(&clients))));
        let levels: Vec<_> = servers.iter().map(|_| Rc::new(Cell::new(u16::MAX))).collect();
        for level in &levels {
            let (servers, clients) = (servers.clone(), Rc::clone(&clients));
            let (config, level) = (setup.config.clone(), Rc::clone(level));
            simulation.act(|world| {
                world.add(move |cx| {
                    Node::server(cx, |cx| {
                        let mut store =
                            Once::with_min_sessions(Store::large(MAX_DATA), MIN_SESSIONS);
                        if workload.is_varied {
                            store = store.with_min_results(MIN_RESULTS);
                        }
                        // An earlier program would refuse the disk.
                        let store = store.with_max_level(level.get().max(cx.disk.level()));
                        let server = Server::boot(cx, &servers, store, config.clone());
                        GatewayWithClients::new(
                            Gateway::new(cx, server),
                            cx.now,
                            workload,
                            Rc::clone(&clients),
                        )
                    })
                })
            });
        }
        Self { simulation, clients, levels, monitors: setup.monitors }
    }

    /// Lets a server run a program of this [level](rsm::Service::level) from its next start on, or of a higher one if its
    /// disk needs that.
    pub fn set_level(&self, server: NodeId, level: u16) {
        self.levels[server.index()].set(level);
    }

    /// Returns what the clients have done.
    pub fn clients(&self) -> Ref<'_, Clients> {
        self.clients.borrow()
    }

    /// Returns the clients, to tell them what to do.
    pub fn clients_mut(&self) -> RefMut<'_, Clients> {
        self.clients.borrow_mut()
    }
}

/// Tells the clients when each step happened.
struct Clock(Rc<RefCell<Clients>>);

impl StepObserver for Clock {
    fn after(&mut self, world: &World<Node>, _: NodeId) -> Outcome {
        self.0.borrow_mut().set_time(world.now());
        Ok(())
    }
}

impl GatewayLab {
    /// Ends the cluster, and starts a new one whose servers all have a copy of this disk. Its terms and its log begin again,
    /// so it gets new monitors. The history of the clients goes on: the disk must have all their writes.
    pub fn replace_cluster(&self, disk: &Disk) {
        let (servers, seed) = self.world(|world| (world.ids().collect::<Vec<_>>(), world.seed()));
        for &server in &servers {
            self.world(|world| world.replace_disk(server, disk.clone()));
        }
        let monitor = ClusterMonitor::new(servers.clone(), self.cluster().monitors, seed);
        self.cluster_mut().simulation.drop_monitors();
        self.cluster_mut().simulation.monitor(monitor);
        for server in servers {
            self.world(|world| world.restart(server).expect("it has a new disk"));
        }
    }

    /// Lets a client of a server do a command, and returns the answer.
    pub async fn ask(&self, server: NodeId, command: Command) -> Answer {
        let number = self.cluster().clients_mut().ask(server, command);
        self.world(|world| world.poke(server, Node::on_wakeup));
        let end = self.now() + ANSWER_LIMIT;
        while self.now() < end {
            if let Some(answer) = self.cluster().clients().answer(number) {
                return answer.clone();
            }
            self.sleep_ms(1).await;
        }
        Err(NoAnswer::NoMajority)
    }
}

impl Testbed for GatewayCluster {
    /// There is only one implementation: the server of this workspace.
    type Implementation = ();

    fn of_scenario((): (), scenario: &Scenario, seed: u64, options: &Options) -> Self {
        let setup = Setup { config: config(scenario), ..Setup::of(scenario, options) };
        Self::new(&setup, Workload::default(), seed, options.trace.clone())
    }

    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value {
        let config = config(scenario);
        let mut shown = show_config(scenario, options, &config.raft);
        shown["max_raft_state"] = config.max_raft_state.into();
        shown["reads"] = "index".into();
        shown
    }

    fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    fn simulation_mut(&mut self) -> &mut Simulation {
        &mut self.simulation
    }

    fn operations(&self) -> u64 {
        self.clients().calls() as u64
    }

    fn event_counts(&self) -> EventCounts {
        let mut counts = self.simulation.event_counts();
        let undecided = self.clients().undecided.load(Ordering::Relaxed);
        if undecided > 0 {
            counts.insert("history not decided", undecided);
        }
        counts
    }

    fn check_histories(&self) -> Outcome {
        self.clients().check_linearizable()
    }
}

/// Returns the configuration of the real server, with small limits.
pub(crate) fn config(scenario: &Scenario) -> Config {
    let raft = raft::Config {
        max_in_flight: 4,
        pre_vote: true,
        check_quorum: true,
        batching: true,
        ..raft::Config::default()
    };
    Config {
        raft,
        max_raft_state: scenario.max_raft_state,
        reads: Reads::Index,
        part_bytes: Some(50),
        shares_room: true,
    }
}

/// A gateway with clients that send one command after another.
struct GatewayWithClients {
    gateway: Gateway<Store, RecordingRaft<Raft>>,
    workload: Workload,
    /// The command in progress of each session.
    calls: BTreeMap<usize, Call>,
    /// When each of the other sessions sends its next command.
    pauses: Vec<(Instant, usize)>,
    clients: Rc<RefCell<Clients>>,
}

impl GatewayWithClients {
    /// The clients begin at the next wake-up: monitors boot copies of servers, which must not call
    /// anything.
    fn new(
        mut gateway: Gateway<Store, RecordingRaft<Raft>>,
        now: Instant,
        workload: Workload,
        clients: Rc<RefCell<Clients>>,
    ) -> Self {
        let pauses = (0..workload.clients).map(|_| (now, gateway.open())).collect();
        Self { gateway, workload, calls: BTreeMap::new(), pauses, clients }
    }

    fn call(&mut self, cx: &mut Context<'_, Message>, session: usize) {
        let service = self.gateway.server().service();
        let (writes, level) = (service.writes(), service.level());
        let mut clients = self.clients.borrow_mut();
        if clients.is_done() {
            self.pauses.push((cx.now + IDLE, session));
            return;
        }
        let call = if clients.must_repeat() || cx.rng.chance(1, 2) {
            let Some((call, op)) = clients.repeat(cx.rng, writes, level) else {
                self.pauses.push((cx.now + IDLE, session));
                return;
            };
            cx.note("client calls", format_args!("{call:?} {op:?}"));
            self.gateway.start_once(cx, session, op);
            call
        } else {
            let (call, command) = clients.call(cx.rng, level);
            cx.note("client calls", format_args!("{call:?} {command:?}"));
            self.gateway.start(cx, session, command);
            call
        };
        self.calls.insert(session, call);
    }

    /// Lets a client leave while it waits for an answer. Another one takes over its session at once.
    fn leave(&mut self, cx: &mut Context<'_, Message>) {
        let can_leave = |(_, call): &(&usize, &Call)| matches!(call, Call::Repeated(..));
        if let Some((&session, _)) = self.calls.iter().find(can_leave) {
            cx.note("client leaves", format_args!("session {session}"));
            self.calls.remove(&session);
            self.gateway.close(session);
            self.pauses.push((cx.now, self.gateway.open()));
        }
    }

    fn after_step(&mut self, cx: &mut Context<'_, Message>) {
        while let Some((session, outcome)) = self.gateway.next_finished() {
            let call = self.calls.remove(&session).expect("the session has sent a command");
            let what = match &outcome {
                Ok(rsm::Outcome::Done(_)) => "client gets",
                Ok(rsm::Outcome::Refused(_)) => "client is refused",
                Err(NoAnswer::Forgotten) => "session forgotten",
                Err(_) => "client gets no answer",
            };
            cx.note(what, format_args!("{call:?} {outcome:?}"));
            self.clients.borrow_mut().finish(cx.me, call, outcome);
            if let Call::Asked(_) = call {
                self.gateway.close(session);
                continue;
            }
            // Sometimes the client leaves, and another takes its place.
            let session = if cx.rng.chance(1, 4) {
                self.gateway.close(session);
                self.gateway.open()
            } else {
                session
            };
            let pause = Duration::from_millis(cx.rng.below(self.workload.pause_ms));
            self.pauses.push((cx.now + pause, session));
        }
        if self.pauses.iter().any(|(at, _)| *at <= cx.now) {
            if self.workload.is_varied && cx.rng.chance(1, 20) {
                self.leave(cx);
            }
            for (at, session) in std::mem::take(&mut self.pauses) {
                if at <= cx.now {
                    self.call(cx, session);
                } else {
                    self.pauses.push((at, session));
                }
            }
        }
        while let Some((call, command)) = self.clients.borrow_mut().next_asked(cx.me) {
            let session = self.gateway.open();
            self.gateway.start(cx, session, command);
            self.calls.insert(session, call);
        }
        let expiring = self.gateway.server().service().service().values().expiring();
        self.clients.borrow_mut().after_step(cx.me, self.calls.len(), expiring);
    }
}

impl Process for GatewayWithClients {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        self.gateway.on_message(cx, from, message);
        self.after_step(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.gateway.on_wakeup(cx);
        self.after_step(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let pauses = self.pauses.iter().map(|(at, _)| *at);
        pauses.chain(self.gateway.next_wakeup()).min()
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Message>, peer: NodeId) {
        self.gateway.on_lost(cx, peer);
        self.after_step(cx);
    }
}

impl LabServer for GatewayWithClients {
    fn is_leader(&self) -> bool {
        self.gateway.server().status().is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self.gateway.server())
    }

    fn state(&self) -> Option<Vec<u8>> {
        let replica = self.gateway.server();
        (!replica.is_loading()).then(|| state_of_store(replica))
    }

    fn store_replica(&self) -> Option<&StoreReplica> {
        Some(self.gateway.server())
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        rsm::describe::<OnceOp<Command>>(command)
    }
}
