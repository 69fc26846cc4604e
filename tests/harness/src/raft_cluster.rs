//! The simulated cluster of lab 2: servers with the Raft under test and a small service on top.
//!
//! [`RaftLab`] has the functions that scripts call.

mod designs;
mod lab;
#[cfg(feature = "lab2")]
pub(crate) mod manual;
mod never_cloned;
#[cfg(feature = "reference")]
mod reference;
mod server;

pub use lab::{RaftLab, Retry};
pub use never_cloned::NeverCloned;
pub use server::{Applier, Server};

use crate::Failure;
use crate::internal::Foreign;
use crate::node::{AnyMessage, Cx, Node};
use crate::property::{Rule, Skipped};
use crate::run::{Monitors, Options, Report, Testbed};
use crate::scenario::Scenario;
use crate::simulation::{ClusterMonitor, Limits, Simulation};
use designs::Design;
use labrpc::{Codec, Network, NodeId, Totals, Trace, World};
use raft::{Config, Consensus, Freedom};
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

/// The settings of a cluster.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The number of servers.
    pub servers: usize,
    /// The settings of the network at the start.
    pub network: Network,
    /// The configuration of the servers' Rafts.
    pub config: Config,
    /// The service on top of each Raft.
    pub applier: Applier,
    /// Whether monitors check Raft's safety properties after every step. The checks in scripts are
    /// made in any case.
    pub monitors: bool,
    /// The limits on the script's time and steps. The longest scenario needs a fiftieth of the
    /// default number of steps.
    pub limits: Limits,
}

impl Setup {
    /// Returns the settings of most scenarios: a reliable network and no snapshots.
    pub fn new(servers: usize) -> Self {
        Self {
            servers,
            network: Network::reliable(),
            config: Config::default(),
            applier: Applier::Plain,
            monitors: true,
            limits: Limits::default(),
        }
    }

    /// Returns the settings of a scenario.
    pub fn of(scenario: &Scenario) -> Self {
        let real = scenario.real;
        let config = Config { pre_vote: real, check_quorum: real, ..Config::default() };
        let pipelined =
            Config { max_entries: 6, max_in_flight: 16, snapshot_tail: 5, ..config.clone() };
        Self {
            network: scenario.network(),
            applier: if scenario.snapshots {
                Applier::Snapshots { every: 10 }
            } else {
                Applier::Plain
            },
            config: if scenario.pipelined { pipelined } else { config },
            ..Self::new(scenario.servers)
        }
    }
}

/// A Raft under test: the function that starts its servers.
#[derive(Clone, Copy, Debug)]
pub struct RaftImpl {
    codec: Codec<AnyMessage>,
    boot: fn(&mut Cx<'_>, &[NodeId], &Setup) -> Node,
    /// Returns what a Raft from outside the lab declares, and `None` for a solution of lab 2.
    freedoms: fn() -> Option<&'static [Freedom]>,
    foreign: Option<Foreign>,
}

impl RaftImpl {
    /// Selects the Raft `R`. Unless it declares [freedoms](Consensus::freedoms), it must follow the
    /// rules of lab 2.
    pub fn of<R: Consensus + 'static>() -> Self {
        Self {
            codec: AnyMessage::codec::<R::Message>(),
            freedoms: declared_by::<R>,
            foreign: None,
            boot: |cx, ids, setup| {
                let (config, applier) = (setup.config.clone(), setup.applier.clone());
                Node::raft(cx, |cx| Server::<R>::boot(cx, ids, config, applier))
            },
        }
    }

    /// Selects a Raft that wasn't written for lab 2. It must only be safe and make progress, unless
    /// the run is graded.
    pub fn of_any<R: Consensus + 'static>() -> Self {
        Self { freedoms: || Some(R::freedoms()), ..Self::of::<R>() }
    }

    /// Returns whether the Raft must follow the rules of lab 2.
    pub fn is_of_lab(&self) -> bool {
        (self.freedoms)().is_none()
    }

    /// Selects the Raft `R`, and lets the command `play` show its `Debug` text.
    pub fn with_debug_text<R: Consensus + Debug + 'static>() -> Self {
        Self {
            codec: AnyMessage::codec::<R::Message>(),
            freedoms: declared_by::<R>,
            foreign: None,
            boot: |cx, ids, setup| {
                let (config, applier) = (setup.config.clone(), setup.applier.clone());
                Node::raft(cx, |cx| Server::<R>::boot(cx, ids, config, applier).with_debug_text())
            },
        }
    }
}

impl Foreign {
    /// Selects a Raft. `freedoms` returns `None` if it must follow the rules of the course's tests.
    pub fn raft(
        self,
        boot: fn(&mut Cx<'_>, &[NodeId], &Setup) -> Node,
        freedoms: fn() -> Option<&'static [Freedom]>,
    ) -> RaftImpl {
        RaftImpl { codec: self.codec, boot, freedoms, foreign: Some(self) }
    }
}

fn declared_by<R: Consensus>() -> Option<&'static [Freedom]> {
    Some(R::freedoms()).filter(|declared| !declared.is_empty())
}

/// The simulated cluster of lab 2.
pub struct RaftCluster {
    simulation: Simulation,
    connected: Vec<bool>,
    design: Rc<Design>,
    #[cfg(feature = "lab2")]
    listener: Option<Rc<dyn manual::Listener>>,
}

impl RaftCluster {
    /// Boots all servers, fully connected. All randomness comes from `seed`.
    pub fn new(raft: RaftImpl, mut setup: Setup, seed: u64, trace: Trace) -> Self {
        let network = setup.network.clone();
        let mut simulation = Simulation::new(seed, network, raft.codec, trace, setup.limits);
        let mut design = Design::new((raft.freedoms)(), setup.servers, setup.config.pre_vote);
        design.is_opaque = raft.foreign.is_some();
        let design = Rc::new(design);
        if design.allows(Freedom::NoSnapshots) {
            setup.applier = Applier::Plain;
        }
        simulation.add_observer(Box::new(Rc::clone(&design)));
        let mut monitor = simulation.next_cluster(setup.servers, setup.monitors);
        if design.allows(Freedom::NoDisk) {
            monitor = monitor.without_disks();
        }
        if let Some(foreign) = raft.foreign {
            (foreign.prepare)(&mut simulation);
            monitor = monitor.opaque();
        }
        let ids = simulation.boot(monitor, Box::new(move |cx, ids| (raft.boot)(cx, ids, &setup)));
        if !design.is_of_lab() {
            simulation.tolerate(Rule::MonotoneCommitIndex.name());
        }
        Self {
            simulation,
            connected: vec![true; ids.len()],
            design,
            #[cfg(feature = "lab2")]
            listener: None,
        }
    }

    /// Returns the world.
    pub fn world(&self) -> &World<Node> {
        self.simulation.world()
    }

    fn monitor(&self) -> &ClusterMonitor {
        self.simulation.cluster(0)
    }

    /// Returns the number of snapshots that services have loaded from their own disks, after a
    /// start.
    pub fn snapshots_restored(&self) -> u64 {
        self.monitor().snapshots_restored()
    }

    /// Returns the number of snapshots that services have received from a leader.
    pub fn snapshots_installed(&self) -> u64 {
        self.monitor().snapshots_installed()
    }

    /// Returns the highest index that any server has applied.
    pub fn highest_applied(&self) -> u64 {
        self.monitor().committed().highest()
    }

    /// Returns the numbers of steps and messages so far.
    pub fn totals(&self) -> Totals {
        self.world().totals()
    }

    /// Returns how many live servers have applied the entry at an index since their latest start,
    /// and the command of this entry.
    fn n_committed(&self, index: u64) -> (usize, Option<&[u8]>) {
        let monitor = self.monitor();
        let has_applied = |&(server, id): &(usize, NodeId)| {
            self.world().node(id).is_some() && monitor.applied(server).get() >= index
        };
        let count = monitor.ids().enumerate().filter(has_applied).count();
        (count, monitor.committed().command(index))
    }
}

impl Testbed for RaftCluster {
    type Implementation = RaftImpl;

    fn of_scenario(mut raft: RaftImpl, scenario: &Scenario, seed: u64, options: &Options) -> Self {
        if options.monitors == Monitors::Graded {
            raft.freedoms = || None;
        }
        let mut setup = Setup { monitors: options.monitors.are_on(), ..Setup::of(scenario) };
        if !raft.is_of_lab() {
            // It may repair logs slowly.
            setup.limits.time *= 30;
            setup.limits.steps *= 5;
        }
        Self::new(raft, setup, seed, options.trace.clone())
    }

    fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    fn simulation_mut(&mut self) -> &mut Simulation {
        &mut self.simulation
    }

    fn add_context(&self, failure: &mut Failure) {
        if ["agreement", "election", "one leader", "progress", "replication"]
            .contains(&failure.property.as_str())
        {
            let servers: Vec<NodeId> = self.monitor().ids().collect();
            failure.facts += ": ";
            failure.facts += &self.simulation.describe_servers(&servers);
        }
        self.design.add_causes(&mut failure.facts);
    }

    fn complete_report(&self, report: &mut Report) {
        let reason = Skipped::NoDisk.name();
        let has_restarted = report.outcome.as_ref().is_err_and(|it| it.property == reason);
        if has_restarted && self.design.allows(Freedom::NoDisk) {
            report.outcome = Ok(());
            report.events.insert(reason, 1);
        }
    }

    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value {
        let setup = Setup::of(scenario);
        let mut shown = show_config(scenario, options, &setup.config);
        shown["snapshot_every"] = match setup.applier {
            Applier::Plain => None,
            Applier::Snapshots { every } => Some(every),
        }
        .into();
        shown
    }
}

/// Describes in JSON the settings that the clusters of all labs have.
pub(crate) fn show_config(
    scenario: &Scenario,
    options: &Options,
    raft: &Config,
) -> serde_json::Value {
    let ms = |duration: Duration| duration.as_millis() as u64;
    serde_json::json!({
        "servers": scenario.servers,
        "network": scenario.network().to_string(),
        "monitors": options.monitors.are_on(),
        "election_timeout_ms": [ms(raft.election_timeout.start), ms(raft.election_timeout.end)],
        "heartbeat_ms": ms(raft.heartbeat),
        "retry_ms": ms(raft.retry),
        "max_entries": raft.max_entries,
        "max_in_flight": raft.max_in_flight,
        "snapshot_tail": raft.snapshot_tail,
        "pre_vote": raft.pre_vote,
        "check_quorum": raft.check_quorum,
    })
}
