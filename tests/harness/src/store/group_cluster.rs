//! The simulated cluster of the real server with several groups (`kvraft_store::sharding`).
//!
//! Each server is a gateway and a member, with clients of its own that send random commands all the time. A script adds
//! groups, gives the [orders](Order) that people give, and injects faults. [`GroupLab`] has its functions.

pub(crate) mod clients;
mod commands;
mod history;
mod lab;
mod model;
mod server;
mod slot_monitor;

pub use crate::store::StoreReplica;
pub use clients::Workload;
pub use lab::{GroupLab, Order};

use crate::Outcome;
use crate::kv_cluster::Setup;
use crate::node::{AnyMessage, Node};
use crate::raft_cluster::show_config;
use crate::run::{Options, Testbed};
use crate::scenario::Scenario;
use crate::simulation::{ClusterMonitor, EventCounts, Simulation, StepObserver};
use crate::store::gateway_cluster::list_monitor::ListMonitor;
use clients::Clients;
use kvraft::rsm::{self, Reads, Seq};
use kvraft_engine::{ChangeOutcome, ChangeRequest, Config, NoAnswer, SessionId};
use kvraft_store::sharding::Condition;
use kvraft_store::sharding::{Reply, Request};
use kvraft_store::{Command, Response};
use labgob::Bytes;
use labrpc::{NodeId, Trace, World};
use litemap::LiteMap;
use server::{Boot, Message, ServerWithClients};
use slot_monitor::SlotMonitor;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

/// What a client gets for a command.
pub type Answer = Result<rsm::Outcome<Response>, NoAnswer>;

/// The hash tag of the [large slot](Settings::large_keys).
pub const LARGE: &str = "{large}";

/// A script waits this long for an answer. A server gives up earlier, unless it crashes.
pub(crate) const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The settings of a store.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The configuration of all servers.
    pub config: Config,
    /// The number of keys with which the first group begins. No client writes to them, and each has itself as its value.
    pub keys: usize,
    /// How many more such keys begin with [`LARGE`].
    pub large_keys: usize,
    /// The size of a parcel at the first server of a group. The next two send larger ones, so that leaders cut slots at
    /// different keys.
    pub parcel_bytes: usize,
    /// How many sessions a group keeps at least.
    pub min_sessions: usize,
    /// The limit of a group's keys and values, in bytes.
    pub max_data: usize,
    /// The speed of moves in bytes per second, or `None` for the default.
    pub speed: Option<u64>,
    /// What the clients do.
    pub workload: Workload,
}

impl Settings {
    /// Returns the settings of most scenarios.
    pub fn new(config: Config) -> Self {
        Self {
            config,
            keys: 30,
            large_keys: 0,
            parcel_bytes: 4_000,
            min_sessions: kvraft_engine::MIN_SESSIONS,
            max_data: usize::MAX,
            speed: None,
            workload: Workload::default(),
        }
    }

    /// Returns the keys with which the first group begins, in order.
    pub fn first_keys(&self) -> Vec<Bytes> {
        let small = (0..self.keys).map(|number| format!("s{number}"));
        let large = (0..self.large_keys).map(|number| format!("{LARGE}{number}"));
        let mut keys: Vec<Bytes> = small.chain(large).map(|key| key.as_str().into()).collect();
        keys.sort_unstable();
        keys
    }
}

/// What a script lets a server do.
pub(crate) enum ScriptCall {
    Command(Command, Option<(SessionId, Seq)>),
    Request(Request),
    Condition,
    /// The number is its token.
    Change(u64, ChangeRequest),
}

/// What the servers, the script and the monitors all see.
#[derive(Default)]
pub(crate) struct Shared {
    /// The group and the address of each server. Of two servers with the same address, the later one has replaced the other.
    servers: Vec<(usize, String)>,
    pub clients: Clients,
    slots: SlotMonitor,
    /// The script's calls that haven't begun, each with its server and its number.
    script_calls: Vec<(NodeId, u64, ScriptCall)>,
    last_call: u64,
    pub answers: LiteMap<u64, Answer>,
    replies: LiteMap<u64, Reply>,
    condition: Option<Condition>,
    /// The replies to the script in each server's latest step. They are lost if it ends in a crash.
    unsynced: Vec<(NodeId, Reply)>,
    /// Only a cluster whose servers may change has it.
    pub lists: Option<ListMonitor>,
    /// By the tokens of their changes.
    pub change_outcomes: LiteMap<u64, ChangeOutcome>,
    /// A server that gets no messages about the list.
    pub ignorant: Option<NodeId>,
}

impl Shared {
    /// Gives a server a call for its next step, and returns the number of the call.
    pub(crate) fn enqueue(&mut self, server: NodeId, call: ScriptCall) -> u64 {
        self.last_call += 1;
        self.script_calls.push((server, self.last_call, call));
        self.last_call
    }

    /// Takes back a call that hasn't begun.
    pub(crate) fn cancel(&mut self, call: u64) {
        self.script_calls.retain(|it| it.1 != call);
    }

    fn server_at(&self, address: &str) -> Option<NodeId> {
        self.servers.iter().rposition(|(_, it)| it == address).map(|it| NodeId::new(it as u16))
    }
}

/// The groups of a store. They are numbered from 0, in the order in which the script adds them.
pub struct GroupCluster {
    /// The settings for the next groups. The first group fixes the keys and the workload.
    pub settings: Settings,
    pub(crate) simulation: Simulation,
    /// The number of servers in a group.
    size: usize,
    pub(crate) has_monitors: bool,
    pub(crate) shared: Rc<RefCell<Shared>>,
    /// The level of the program with which each server starts next.
    pub(crate) levels: Vec<Rc<Cell<u16>>>,
    /// Servers don't remember results that are longer than this.
    pub(crate) min_results: usize,
    /// How many histories were too hard to check.
    undecided: Cell<u64>,
}

impl GroupCluster {
    /// Creates a cluster without groups.
    pub fn new(setup: &Setup<Config>, seed: u64, trace: Trace) -> Self {
        let codec = AnyMessage::codec::<Message>();
        let mut simulation =
            Simulation::new(seed, setup.network.clone(), codec, trace, setup.limits);
        let shared = Rc::<RefCell<Shared>>::default();
        simulation.add_observer(Box::new(Observer(Rc::clone(&shared))));
        Self {
            settings: Settings::new(setup.config.clone()),
            simulation,
            size: setup.servers,
            has_monitors: setup.monitors,
            shared,
            levels: Vec::new(),
            min_results: kvraft_engine::MIN_RESULTS,
            undecided: Cell::new(0),
        }
    }

    /// Returns the number of groups, whether they have joined or not.
    pub fn groups(&self) -> usize {
        self.shared.borrow().servers.len() / self.size
    }

    /// Returns the servers of a group.
    pub fn servers(&self, group: usize) -> Vec<NodeId> {
        (group * self.size..(group + 1) * self.size).map(|it| NodeId::new(it as u16)).collect()
    }

    /// Returns the addresses of a group's servers.
    pub fn addresses(&self, group: usize) -> Vec<String> {
        let shared = self.shared.borrow();
        self.servers(group).iter().map(|it| shared.servers[it.index()].1.clone()).collect()
    }

    /// Returns how many commands of the clients were answered.
    pub fn answered(&self) -> usize {
        self.shared.borrow().clients.answered
    }

    /// Starts a cluster that is on its own, and returns its number. It gets the addresses of the group `replaces`, or new ones.
    pub fn add_group(&mut self, replaces: Option<usize>) -> usize {
        let (group, seed) = (self.groups(), self.simulation.world().seed());
        if group == 0 {
            let clients = Clients::new(self.settings.workload, self.settings.first_keys());
            self.shared.borrow_mut().clients = clients;
        }
        let monitor = ClusterMonitor::new(self.servers(group), self.has_monitors, seed);
        self.simulation.monitor(monitor.with_parts(true).named(format!("group {group}")));
        self.boot_group(replaces);
        group
    }

    /// Starts the servers of the next group.
    pub(crate) fn boot_group(&mut self, replaces: Option<usize>) {
        let group = self.groups();
        let ids = self.servers(group);
        let addresses = match replaces {
            Some(old) => self.addresses(old),
            None => ids.iter().map(NodeId::to_string).collect(),
        };
        self.shared.borrow_mut().servers.extend(addresses.iter().map(|it| (group, it.clone())));
        let servers: Vec<_> = ids.into_iter().zip(addresses).collect();
        for _ in &servers {
            self.boot_server(group, servers.clone());
        }
    }

    /// Adds a machine without a disk, for a server that the first group may add.
    pub(crate) fn add_spare_machine(&mut self) {
        self.shared.borrow_mut().servers.push((0, String::new()));
        let id = self.boot_server(0, Vec::new());
        self.simulation.act(|world| world.lose_disk(id));
    }

    fn boot_server(&mut self, group: usize, servers: Vec<(NodeId, String)>) -> NodeId {
        let boot = Boot {
            servers,
            settings: self.settings.clone(),
            keys: if group == 0 { self.settings.first_keys() } else { Vec::new() },
            min_results: self.min_results,
            level: Rc::new(Cell::new(u16::MAX)),
            shared: Rc::clone(&self.shared),
        };
        self.levels.push(Rc::clone(&boot.level));
        self.simulation.act(|world| {
            world.add(move |cx| Node::server(cx, |cx| ServerWithClients::boot(cx, &boot)))
        })
    }
}

/// Returns the configuration of the real server, with small limits.
pub(crate) fn config(scenario: &Scenario, part_bytes: usize) -> Config {
    let raft = raft::Config {
        max_in_flight: 4,
        pre_vote: true,
        check_quorum: true,
        batching: true,
        ..raft::Config::default()
    };
    let (max_raft_state, part_bytes) = (scenario.max_raft_state, Some(part_bytes));
    Config { raft, max_raft_state, reads: Reads::Index, part_bytes, shares_room: true }
}

/// Looks at each step whose writes are durable.
struct Observer(Rc<RefCell<Shared>>);

impl StepObserver for Observer {
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        let shared = &mut *self.0.borrow_mut();
        for (_, reply) in shared.unsynced.extract_if(.., |(server, _)| *server == id) {
            shared.replies.insert(reply.id, reply);
        }
        shared.clients.after_step(world.now())?;
        if let Some(lists) = &mut shared.lists {
            lists.after_step(world, id)?;
        }
        let Some(replica) = world.node(id).and_then(Node::store_replica) else { return Ok(()) };
        shared.slots.after_step(shared.servers[id.index()].0, replica)
    }
}

impl Testbed for GroupCluster {
    /// There is only one implementation: the server of this workspace.
    type Implementation = ();

    fn of_scenario((): (), scenario: &Scenario, seed: u64, options: &Options) -> Self {
        let config = config(scenario, 1_000);
        Self::new(&Setup::of(scenario, options).with_config(config), seed, options.trace.clone())
    }

    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value {
        let mut shown = show_config(scenario, options, &config(scenario, 1_000).raft);
        shown["max_raft_state"] = scenario.max_raft_state.into();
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
        self.shared.borrow().clients.calls() as u64
    }

    fn event_counts(&self) -> EventCounts {
        let mut counts = self.simulation.event_counts();
        let own = [("history not decided", self.undecided.get())];
        counts.extend(own.into_iter().filter(|(_, times)| *times > 0));
        counts.extend(self.shared.borrow().slots.events.clone());
        counts.extend(self.shared.borrow().lists.iter().flat_map(|it| it.events.clone()));
        counts
    }

    fn check_histories(&self) -> Outcome {
        self.undecided.set(self.shared.borrow().clients.check()?);
        Ok(())
    }
}
