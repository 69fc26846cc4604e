//! The simulated cluster of the real server (`kvraft-server`) on its own: a [`GroupCluster`] with one group.
//!
//! The clients send random commands all the time. A script only injects faults, and looks at how many
//! commands were done.

mod changes;
pub(crate) mod list_monitor;
mod refusals;

pub use crate::store::group_cluster::clients::Clients;
pub use refusals::check_refusals;

use crate::Outcome;
use crate::kv_cluster::Setup;
use crate::node::Node;
use crate::run::{Options, Testbed};
use crate::scenario::Scenario;
use crate::script::Script;
use crate::simulation::{ClusterMonitor, EventCounts, Simulation};
use crate::store::group_cluster::{self, Answer, GroupCluster, ScriptCall, Settings};
use kvraft_engine::{Config, NoAnswer};
use kvraft_store::Command;
use labrpc::{Disk, NodeId, Process, Trace, World};
use std::cell::{Ref, RefMut};

/// The handle with which a script controls its cluster. Servers are numbered from 0.
pub type GatewayLab = Script<GatewayCluster>;

/// The limit of the store, in bytes. Nine of the ten keys reach it, even with short values.
const MAX_DATA: usize = 636;

/// How many sessions a server keeps at least. Few, so that it drops sessions while copies of their
/// writes are on the way.
const MIN_SESSIONS: usize = 3;

/// In a [varied](Workload::is_varied) workload, longer results of writes are not remembered.
const MIN_RESULTS: usize = 300;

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
pub struct GatewayCluster(GroupCluster);

impl GatewayCluster {
    /// Starts the servers with their clients.
    pub fn new(setup: &Setup<Config>, workload: Workload, seed: u64, trace: Trace) -> Self {
        let mut cluster = GroupCluster::new(setup, seed, trace);
        cluster.simulation.act(World::count_notes); // for the scripts
        let clients = Clients::alone(workload);
        cluster.settings = Settings {
            keys: 0,
            min_sessions: MIN_SESSIONS,
            max_data: MAX_DATA,
            workload: clients.workload,
            ..cluster.settings
        };
        cluster.shared.borrow_mut().clients = clients;
        let mut this = Self(cluster);
        this.add_monitor(this.0.servers(0));
        if workload.is_varied {
            this.0.min_results = MIN_RESULTS;
        }
        this.0.boot_group(None);
        this
    }

    fn add_monitor(&mut self, servers: Vec<NodeId>) {
        let seed = self.0.simulation.world().seed();
        let monitor = ClusterMonitor::new(servers, self.0.has_monitors, seed).with_parts(true);
        self.0.simulation.monitor(monitor);
    }

    /// Lets a server run a program of this [level](kvraft_engine::Hosted::level) from its next
    /// start on, or of a higher one if its disk needs that.
    pub fn set_level(&self, server: NodeId, level: u16) {
        self.0.levels[server.index()].set(level);
    }

    /// Returns what the clients have done.
    pub fn clients(&self) -> Ref<'_, Clients> {
        Ref::map(self.0.shared.borrow(), |shared| &shared.clients)
    }

    /// Returns the clients, to tell them what to do.
    pub fn clients_mut(&self) -> RefMut<'_, Clients> {
        RefMut::map(self.0.shared.borrow_mut(), |shared| &mut shared.clients)
    }
}

impl GatewayLab {
    /// Ends the cluster, and starts a new one whose servers all have a copy of this disk. Its terms and its log begin again,
    /// so it gets new monitors. The history of the clients goes on: the disk must have all their writes.
    pub fn replace_cluster(&self, disk: &Disk) {
        let servers = self.cluster().0.servers(0);
        for &server in &servers {
            self.world(|world| world.replace_disk(server, disk.clone()));
        }
        self.cluster_mut().0.simulation.drop_monitors();
        self.cluster_mut().add_monitor(servers.clone());
        for server in servers {
            self.world(|world| world.restart(server).expect("it has a new disk"));
        }
    }

    /// Lets a client of a server do a command, and returns the answer.
    pub async fn ask(&self, server: NodeId, command: Command) -> Answer {
        let shared = self.cluster().0.shared.clone();
        let number = shared.borrow_mut().enqueue(server, ScriptCall::Command(command, None));
        self.world(|world| world.poke(server, Node::on_wakeup));
        let is_answered = || shared.borrow().answers.contains_key(&number);
        self.poll(1, group_cluster::ANSWER_LIMIT.as_millis() as u64, is_answered).await;
        shared.borrow_mut().answers.remove(&number).unwrap_or(Err(NoAnswer::NoMajority))
    }
}

impl Testbed for GatewayCluster {
    /// There is only one implementation: the server of this workspace.
    type Implementation = ();

    fn of_scenario((): (), scenario: &Scenario, seed: u64, options: &Options) -> Self {
        let config = group_cluster::config(scenario, 50);
        let setup = Setup::of(scenario, options).with_config(config);
        Self::new(&setup, Workload::default(), seed, options.trace.clone())
    }

    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value {
        GroupCluster::config(scenario, options)
    }

    fn simulation(&self) -> &Simulation {
        self.0.simulation()
    }

    fn simulation_mut(&mut self) -> &mut Simulation {
        self.0.simulation_mut()
    }

    fn operations(&self) -> u64 {
        self.0.operations()
    }

    fn event_counts(&self) -> EventCounts {
        self.0.event_counts()
    }

    fn check_histories(&self) -> Outcome {
        self.0.check_histories()
    }
}
