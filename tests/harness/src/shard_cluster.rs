//! The simulated cluster of lab 4: the shard master, groups of servers, and clients of both.
//!
//! [`ShardLab`] has the functions that scripts call.

mod implementation;
mod lab;
mod loss;
mod master_model;
mod moves;
#[cfg(feature = "reference-shards")]
mod reference;
mod shard_monitor;
mod wrong_owner;

pub use implementation::{GroupInfo, Lab4A, Lab4B};
pub use lab::{Admin, ShardLab};
pub use master_model::{Configs, MasterModel, fewest_moves};
pub(crate) use moves::STUCK_NOTE;
#[cfg(feature = "reference-shards")]
pub use reference::{MasterClerkNode, ReferenceShardKv, ShardClerkNode};

use crate::client_history::{ClientHistory, list_waiters};
use crate::internal::Foreign;
use crate::kv_cluster::{KvTestbed, service_config, show_service_config};
use crate::node::{AnyMessage, Cx, Node};
use crate::property::{FailureKind, Rule};
use crate::run::{Monitors, Options, Report, Testbed};
use crate::scenario::Scenario;
use crate::simulation::state_history::ClientCall;
use crate::simulation::{EventCounts, Limits, Simulation};
use crate::{Failure, Outcome};
use kvraft::rsm;
use labrpc::{Codec, Network, NodeId, Trace, World};
use linearizability::{DEFAULT_LIMIT, Kv, KvOperation, check, check_kv};
use loss::Substitution;
use master_model::Rules;
use moves::Moves;
use shard_monitor::ShardMonitor;
use shardmaster::{Gid, Op, Reply};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The settings of a cluster.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The number of servers of the master, and of each group.
    pub servers: usize,
    /// The number of shards.
    pub shards: u16,
    /// The settings of the network at the start.
    pub network: Network,
    /// The configuration of all servers. The master's servers take no snapshots.
    pub config: rsm::Config,
    /// Whether monitors check Raft's safety properties after every step. The clients' histories are
    /// checked in any case.
    pub monitors: bool,
    /// Whether monitors also compare the groups with each other, if servers show which shards they
    /// have. That explains a failure, but only the reference can fail for it.
    pub across_groups: bool,
    /// The limits on the script's time and steps.
    pub limits: Limits,
}

impl Setup {
    /// Returns the settings of most scenarios: three servers, ten shards, a reliable network and no
    /// snapshots.
    pub fn new() -> Self {
        Self {
            servers: 3,
            shards: shardmaster::SHARDS,
            network: Network::reliable(),
            config: rsm::Config::default(),
            monitors: true,
            across_groups: true,
            limits: Limits::default(),
        }
    }

    /// Returns the settings of a scenario.
    pub fn of(scenario: &Scenario, options: &Options) -> Self {
        Self {
            servers: scenario.servers,
            network: scenario.network(),
            config: service_config(scenario, options),
            monitors: options.monitors.are_on(),
            across_groups: options.monitors != Monitors::Graded,
            ..Self::new()
        }
    }
}

impl Default for Setup {
    fn default() -> Self {
        Self::new()
    }
}

/// A solution of lab 4 under test: the functions that start its servers and clients.
#[derive(Clone, Copy, Debug)]
pub struct ShardImpl {
    codec: Codec<AnyMessage>,
    master: fn(&mut Cx<'_>, &[NodeId], u16, &rsm::Config) -> Node,
    master_clerk: fn(&mut Cx<'_>, &[NodeId]) -> Node,
    group: fn(&mut Cx<'_>, &GroupInfo<'_>, &rsm::Config) -> Node,
    clerk: fn(&mut Cx<'_>, &[NodeId]) -> Node,
    is_reference: bool,
    foreign: Option<Foreign>,
}

impl ShardImpl {
    /// Returns whether the master must refuse a group that has left, and joins with other servers than those that have its
    /// data. The labs don't ask for that, so only the [reference](Self::reference) must.
    pub fn refuses_other_servers(&self) -> bool {
        self.is_reference
    }

    /// Selects a solution of lab 4A: a master without groups.
    pub fn of_master<L: Lab4A>() -> Self {
        Self {
            codec: AnyMessage::codec::<L::Message>(),
            master: |cx, servers, shards, config| {
                Node::server(cx, |cx| L::server(cx, servers, shards, config))
            },
            master_clerk: |cx, servers| Node::master_clerk(cx, |cx| L::clerk(cx, servers)),
            group: |_, _, _| unreachable!("lab 4A has no groups"),
            clerk: |_, _| unreachable!("lab 4A has no store"),
            is_reference: false,
            foreign: None,
        }
    }

    /// Selects a solution of lab 4B.
    pub fn of_store<L: Lab4B>() -> Self {
        Self {
            codec: AnyMessage::codec::<L::Message>(),
            master: |cx, servers, shards, config| {
                Node::server(cx, |cx| L::master(cx, servers, shards, config))
            },
            master_clerk: |cx, servers| Node::master_clerk(cx, |cx| L::master_clerk(cx, servers)),
            group: |cx, info, config| Node::server(cx, |cx| L::group(cx, info, config)),
            clerk: |cx, masters| Node::kv_clerk(cx, |cx| L::clerk(cx, masters)),
            is_reference: false,
            foreign: None,
        }
    }
}

impl Foreign {
    /// Selects a solution of labs 4A and 4B.
    pub fn store<L: Lab4B>(self) -> ShardImpl {
        ShardImpl { foreign: Some(self), ..ShardImpl::of_store::<L>() }
    }
}

/// The simulated cluster of lab 4. It starts with a shard master and no groups.
pub struct ShardCluster {
    nodes: ShardImpl,
    simulation: Simulation,
    setup: Setup,
    masters: Vec<Master>,
    groups: BTreeMap<Gid, Vec<NodeId>>,
    /// The number of clients that have been added.
    clients: u64,
    calls: ClientHistory<Kv>,
    moves: Rc<RefCell<Moves>>,
    /// The limit with which the servers of groups boot.
    max_raft_state: Rc<Cell<Option<usize>>>,
    /// The values that clerks replace, if this run is the twin of another.
    substitution: Option<Rc<Substitution>>,
}

/// A shard master: its servers, and the operations of its clients.
struct Master {
    servers: Vec<NodeId>,
    calls: ClientHistory<MasterModel>,
}

impl ShardCluster {
    /// Boots the master. All randomness comes from `seed`.
    pub fn new(nodes: ShardImpl, setup: Setup, seed: u64, trace: Trace) -> Self {
        let network = setup.network.clone();
        let mut simulation = Simulation::new(seed, network, nodes.codec, trace, setup.limits);
        if let Some(foreign) = nodes.foreign {
            (foreign.prepare)(&mut simulation);
        }
        let monitor = ShardMonitor::new(nodes.is_reference);
        let moves = Rc::clone(&monitor.moves);
        if setup.monitors && setup.across_groups {
            simulation.add_observer(Box::new(monitor));
        }
        let mut cluster = Self {
            nodes,
            simulation,
            max_raft_state: Rc::new(Cell::new(setup.config.max_raft_state)),
            setup,
            masters: Vec::new(),
            groups: BTreeMap::new(),
            clients: 0,
            calls: ClientHistory::new(Kv),
            moves,
            substitution: None,
        };
        cluster.add_master();
        cluster
    }

    /// Boots a master, and returns its number.
    fn add_master(&mut self) -> usize {
        let name = match self.masters.len() {
            0 => "master".to_string(),
            others => format!("master {}", others + 1),
        };
        let monitor =
            self.simulation.next_cluster(self.setup.servers, self.setup.monitors).named(name);
        let (boot, shards) = (self.nodes.master, self.setup.shards);
        let config = rsm::Config { max_raft_state: None, ..self.setup.config.clone() };
        let servers =
            self.simulation.boot(monitor, Box::new(move |cx, ids| boot(cx, ids, shards, &config)));
        self.masters.push(Master { servers, calls: ClientHistory::new(MasterModel { shards }) });
        self.masters.len() - 1
    }

    /// Returns the world.
    pub fn world(&self) -> &World<Node> {
        self.simulation.world()
    }

    /// Boots the servers of a group. The group has no shards until it [joins](ShardLab::join).
    fn add_group(&mut self, gid: Gid) {
        let (config, shards) = (self.setup.config.clone(), self.setup.shards);
        // With a limit of one byte, servers take a snapshot after every entry. A scenario that sets
        // it checks the total size itself.
        let limit = config.max_raft_state.filter(|limit| *limit > 1);
        let monitor = self.simulation.next_cluster(self.setup.servers, self.setup.monitors);
        let monitor = monitor.with_max_raft_state(limit).named(format!("group {}", gid.get()));
        let (group, masters) = (self.nodes.group, self.masters[0].servers.clone());
        let max_raft_state = Rc::clone(&self.max_raft_state);
        let boot = move |cx: &mut Cx<'_>, servers: &[NodeId]| {
            let config = rsm::Config { max_raft_state: max_raft_state.get(), ..config.clone() };
            group(cx, &GroupInfo { gid, servers, masters: &masters, shards }, &config)
        };
        self.groups.insert(gid, self.simulation.boot(monitor, Box::new(boot)));
    }
}

fn has_concurrent_changes(calls: &ClientHistory<MasterModel>) -> bool {
    let mut last_end = 0;
    for change in calls.operations().iter().filter(|it| !matches!(it.op, Op::Query { .. })) {
        if change.call < last_end {
            return true;
        }
        last_end = change.end.as_ref().map_or(u64::MAX, |(end, _)| *end);
    }
    false
}

/// Returns the rare event that a reply of the master shows, if any.
fn master_event(op: &Op, reply: &Reply) -> Option<&'static str> {
    Some(match (op, reply) {
        (_, Reply::Invalid(_)) => "invalid request",
        (_, Reply::Unchanged(_)) => "request without effect",
        (Op::Query { num: Some(num) }, Reply::Config(config)) if config.num < *num => {
            "queried a future configuration"
        }
        (Op::Query { num: Some(_) }, Reply::Config(_)) => "queried an earlier configuration",
        (_, Reply::Config(config)) if config.groups.is_empty() && config.num.get() > 0 => {
            "all groups have left"
        }
        (_, Reply::Config(config)) if config.groups.len() > config.shards.len() => {
            "more groups than shards"
        }
        (Op::Join { groups }, Reply::Made(_)) if groups.len() > 1 => {
            "several groups joined at once"
        }
        (Op::Leave { gids }, Reply::Made(_)) if gids.len() > 1 => "several groups left at once",
        (Op::Move { .. }, Reply::Made(_)) => "moved a shard",
        _ => return None,
    })
}

impl KvTestbed for ShardCluster {
    fn calls(&self) -> &ClientHistory<Kv> {
        &self.calls
    }

    fn calls_mut(&mut self) -> &mut ClientHistory<Kv> {
        &mut self.calls
    }
}

impl Testbed for ShardCluster {
    type Implementation = ShardImpl;

    fn of_scenario(nodes: ShardImpl, scenario: &Scenario, seed: u64, options: &Options) -> Self {
        Self::new(nodes, Setup::of(scenario, options), seed, options.trace.clone())
    }

    fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    fn simulation_mut(&mut self) -> &mut Simulation {
        &mut self.simulation
    }

    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value {
        let mut shown = show_service_config(scenario, options);
        shown["shards"] = Setup::of(scenario, options).shards.into();
        shown
    }

    fn history(&self) -> &[KvOperation] {
        self.calls.operations()
    }

    fn operations(&self) -> u64 {
        let asked = self.masters.iter().map(|master| master.calls.operations().len());
        (self.calls.operations().len() + asked.sum::<usize>()) as u64
    }

    #[inline]
    fn client_calls(&self) -> Vec<ClientCall> {
        let of_masters = self.masters.iter().flat_map(|master| master.calls.client_calls());
        self.calls.client_calls().into_iter().chain(of_masters).collect()
    }

    #[inline]
    fn waiting(&self) -> Option<String> {
        let mut waiters = self.calls.waiters();
        for master in &self.masters {
            waiters.append(&mut master.calls.waiters());
        }
        list_waiters(waiters, Some(self.world()))
    }

    fn complete_report(&self, report: &mut Report) {
        let gids: Vec<Gid> = self.groups.keys().copied().collect();
        if !gids.is_empty() && self.nodes.foreign.is_none() {
            self.moves.borrow().add_to(report, &gids, self.world().now());
        }
    }

    fn examine(run: &ShardLab, twin: &loss::Twin<'_>, report: &mut Report) -> Option<String> {
        let failure = report.outcome.as_mut().err()?;
        if failure.kind() == FailureKind::Unsafe {
            wrong_owner::explain(run, &report.trace, failure);
            return None;
        }
        loss::prove(run, twin, failure)
    }

    fn shard_of(&self, key: &str) -> Option<String> {
        Some(shardkv::shard_of(key, self.setup.shards.into()).to_string())
    }

    fn event_counts(&self) -> EventCounts {
        let mut counts = self.simulation.event_counts();
        for record in self.masters.iter().flat_map(|master| master.calls.operations()) {
            let Some((_, reply)) = &record.end else { continue };
            if let Some(event) = master_event(&record.op, reply) {
                *counts.entry(event).or_default() += 1;
            }
        }
        counts
    }

    fn check_histories(&self) -> Outcome {
        self.calls.outcome(check_kv(self.calls.operations(), DEFAULT_LIMIT).verdict)?;
        for Master { calls, .. } in &self.masters {
            // A later query gives the number of a change, which is right only without other changes.
            if self.nodes.foreign.is_some() && has_concurrent_changes(calls) {
                continue;
            }
            let outcome = |is_strict| {
                let rules = Rules { model: *calls.model(), is_strict };
                calls.outcome(check(&rules, calls.operations(), DEFAULT_LIMIT).verdict)
            };
            let Err(failure) = outcome(true) else { continue };
            if failure.kind() != FailureKind::Unsafe {
                return Err(failure);
            }
            outcome(false)?;
            let facts = format!(
                "shards are unbalanced, too many have moved, or a request that is invalid or \
                 changes nothing has got another reply: {}",
                failure.facts
            );
            let Failure { event, nanos, .. } = failure;
            return Err(Failure { event, nanos, ..Failure::new(Rule::RulesOfTheMaster, facts) });
        }
        Ok(())
    }
}
