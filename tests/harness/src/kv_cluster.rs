//! The simulated cluster of lab 3: servers and clients of a key/value store.
//!
//! [`KvLab`] has the functions that scripts call.

mod client;
mod implementation;
mod lab;
#[cfg(feature = "reference-kv")]
mod reference;

pub use client::{Client, KvTestbed};
pub use implementation::Lab3;
pub use lab::{ELECTION_MS, KvLab};
pub(crate) use lab::{check_disk, check_group};
#[cfg(feature = "reference-kv")]
pub use reference::ReferenceKv;

use crate::Outcome;
use crate::client_history::{ClientHistory, list_waiters};
use crate::internal::Foreign;
use crate::node::{AnyMessage, Cx, Node};
use crate::raft_cluster::show_config;
use crate::run::{Options, Testbed};
use crate::scenario::Scenario;
use crate::simulation::state_history::ClientCall;
use crate::simulation::{ClusterMonitor, Limits, Simulation};
use kvraft::rsm::{self, Reads};
use labrpc::{Codec, Network, NodeId, Trace, World};
use linearizability::{DEFAULT_LIMIT, Kv, KvOperation, check_kv};

/// The settings of a cluster.
#[derive(Clone, Debug)]
pub struct Setup<C = rsm::Config> {
    /// The number of servers.
    pub servers: usize,
    /// The settings of the network at the start.
    pub network: Network,
    /// The configuration of the servers.
    pub config: C,
    /// Whether monitors check Raft's safety properties after every step. The clients' histories are
    /// checked in any case.
    pub monitors: bool,
    /// The limits on the script's time and steps.
    pub limits: Limits,
}

impl Setup {
    /// Returns the settings of most scenarios: a reliable network and no snapshots.
    pub fn new(servers: usize) -> Self {
        Self {
            servers,
            network: Network::reliable(),
            config: rsm::Config::default(),
            monitors: true,
            limits: Limits::default(),
        }
    }

    /// Returns the settings of a scenario.
    pub fn of(scenario: &Scenario, options: &Options) -> Self {
        Self {
            network: scenario.network(),
            config: service_config(scenario, options),
            monitors: options.monitors.are_on(),
            ..Self::new(scenario.servers)
        }
    }

    /// Returns the same settings for servers with another kind of configuration.
    pub fn with_config<C>(self, config: C) -> Setup<C> {
        let Self { servers, network, monitors, limits, .. } = self;
        Setup { servers, network, config, monitors, limits }
    }
}

/// Returns the configuration of a replicated service in a scenario of lab 3 or 4.
pub(crate) fn service_config(scenario: &Scenario, options: &Options) -> rsm::Config {
    let (max_raft_state, reads) = (scenario.max_raft_state, options.reads);
    rsm::Config { max_raft_state, reads, ..rsm::Config::default() }
}

/// Describes the cluster and its [`service_config`] in JSON.
pub(crate) fn show_service_config(scenario: &Scenario, options: &Options) -> serde_json::Value {
    let config = service_config(scenario, options);
    let mut shown = show_config(scenario, options, &config.raft);
    shown["max_raft_state"] = config.max_raft_state.into();
    shown["reads"] = match config.reads {
        Reads::Log => "log".into(),
        Reads::Index => "index".into(),
    };
    shown
}

/// A solution of lab 3 under test: the functions that start its servers and clients.
#[derive(Clone, Copy, Debug)]
pub struct KvImpl {
    codec: Codec<AnyMessage>,
    server: fn(&mut Cx<'_>, &[NodeId], &rsm::Config) -> Node,
    clerk: fn(&mut Cx<'_>, &[NodeId]) -> Node,
    foreign: Option<Foreign>,
}

impl KvImpl {
    /// Selects the solution `L`.
    pub fn of<L: Lab3>() -> Self {
        Self {
            codec: AnyMessage::codec::<L::Message>(),
            server: |cx, servers, config| Node::server(cx, |cx| L::server(cx, servers, config)),
            clerk: |cx, servers| Node::kv_clerk(cx, |cx| L::clerk(cx, servers)),
            foreign: None,
        }
    }
}

impl Foreign {
    /// Selects a solution of lab 3.
    pub fn kv<L: Lab3>(self) -> KvImpl {
        KvImpl { foreign: Some(self), ..KvImpl::of::<L>() }
    }
}

/// The simulated cluster of lab 3.
pub struct KvCluster {
    kv: KvImpl,
    simulation: Simulation,
    setup: Setup,
    servers: Vec<NodeId>,
    /// The number of clients that have been added.
    clients: u64,
    calls: ClientHistory<Kv>,
}

impl KvCluster {
    /// Boots all servers, fully connected. All randomness comes from `seed`.
    pub fn new(kv: KvImpl, setup: Setup, seed: u64, trace: Trace) -> Self {
        let network = setup.network.clone();
        let mut simulation = Simulation::new(seed, network, kv.codec, trace, setup.limits);
        if let Some(foreign) = kv.foreign {
            (foreign.prepare)(&mut simulation);
        }
        let config = setup.config.clone();
        let monitor = simulation.next_cluster(setup.servers, setup.monitors);
        let monitor = monitor.with_max_raft_state(config.max_raft_state);
        let servers =
            simulation.boot(monitor, Box::new(move |cx, ids| (kv.server)(cx, ids, &config)));
        Self { kv, simulation, setup, servers, clients: 0, calls: ClientHistory::new(Kv) }
    }

    /// Returns the world.
    pub fn world(&self) -> &World<Node> {
        self.simulation.world()
    }

    /// Returns the monitor of the servers.
    pub fn monitor(&self) -> &ClusterMonitor {
        self.simulation.cluster(0)
    }

    /// Returns the longest pause between the operations of a client, if this many clients work at
    /// once. It is 0 for a solution in Rust.
    pub fn longest_pause_ms(&self, clients: u64) -> u64 {
        self.kv.foreign.map_or(0, |it| it.pause_ms * clients)
    }

    /// Returns whether any live server shows its Raft: see
    /// [`LabServer::replica`](crate::node::LabServer::replica).
    pub fn shows_raft(&self) -> bool {
        let mut servers = self.servers.iter().filter_map(|id| self.world().node(*id));
        servers.any(|server| server.replica().is_some())
    }
}

impl KvTestbed for KvCluster {
    fn calls(&self) -> &ClientHistory<Kv> {
        &self.calls
    }

    fn calls_mut(&mut self) -> &mut ClientHistory<Kv> {
        &mut self.calls
    }
}

impl Testbed for KvCluster {
    type Implementation = KvImpl;

    fn of_scenario(kv: KvImpl, scenario: &Scenario, seed: u64, options: &Options) -> Self {
        Self::new(kv, Setup::of(scenario, options), seed, options.trace.clone())
    }

    fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    fn simulation_mut(&mut self) -> &mut Simulation {
        &mut self.simulation
    }

    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value {
        show_service_config(scenario, options)
    }

    fn history(&self) -> &[KvOperation] {
        self.calls.operations()
    }

    #[inline]
    fn client_calls(&self) -> Vec<ClientCall> {
        self.calls.client_calls()
    }

    #[inline]
    fn waiting(&self) -> Option<String> {
        list_waiters(self.calls.waiters(), Some(self.world()))
    }

    fn check_histories(&self) -> Outcome {
        self.calls.outcome(check_kv(self.calls.operations(), DEFAULT_LIMIT).verdict)
    }
}
