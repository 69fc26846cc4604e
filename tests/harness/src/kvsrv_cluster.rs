//! The simulated cluster of the labs in [`kvsrv`]: a single server, groups of replicas, or both, and clients that are async
//! functions.
//!
//! [`KvsrvLab`] has the functions that scripts call.

mod client;
mod controller;
mod counter;
mod handovers;
mod implementation;
mod lab;
mod lock;
mod model;
#[cfg(feature = "moves")]
mod moves;
mod port;
#[cfg(feature = "reference")]
mod reference;
mod server;

pub use client::Client;
pub use controller::ControllerHandle;
pub use counter::{Counted, Counter, Increment, Submitter};
pub use implementation::{KvsrvImpl, MovesLab, OnceLab, RsmLab, VersionsLab};
pub use lab::KvsrvLab;
pub use lock::LockHandle;
#[cfg(feature = "reference")]
pub use reference::ReferenceKvsrv;

use crate::client_history::{ClientHistory, Waiter, cite_conflicting, list_waiters};
use crate::kv_cluster::{Setup, show_service_config};
use crate::property::{FailureKind, Rule};
use crate::run::{Options, Testbed};
use crate::scenario::Scenario;
use crate::simulation::state_history::ClientCall;
use crate::simulation::{ClusterMonitor, Simulation};
use crate::{Failure, Outcome};
use controller::Configs;
use counter::Increments;
use kvsrv::Reply;
use kvsrv::shards::Gid;
use labrpc::{NodeId, Trace};
use linearizability::{DEFAULT_LIMIT, check};
use lock::Handles;
use model::{Register, Returned};
use std::time::Duration;

/// The reference solution of the replicated state machine, for the state machine `M` over the Raft `R`.
#[cfg(feature = "reference-rsm")]
pub type ReferenceRsm<M, R = raft::Raft> =
    kvsrv::reference::Rsm<M, crate::simulation::RecordingRaft<R>>;

/// The longest simulated time of a scenario. Some have long outages, and a clerk may wait a second for each lost message.
const TIME_LIMIT: Duration = Duration::from_secs(400);

/// The simulated cluster.
pub struct KvsrvCluster {
    solution: KvsrvImpl,
    simulation: Simulation,
    setup: Setup,
    /// The servers of group 1, 2 and so on.
    groups: Vec<Vec<NodeId>>,
    /// The server that isn't replicated: that of lab 2, or the one that stores configurations.
    single: Option<NodeId>,
    /// The number of clients that have been added.
    clients: u64,
    calls: ClientHistory<Register>,
    /// The operations of submitters and controllers, which have checks of their own.
    other_calls: Vec<ClientCall>,
    increments: Increments,
    configs: Configs,
    locks: Handles,
}

impl KvsrvCluster {
    /// Boots this many groups if the solution has replicas, and then its single server if it has one. All randomness comes
    /// from `seed`.
    pub fn new(solution: KvsrvImpl, setup: Setup, groups: usize, seed: u64, trace: Trace) -> Self {
        let network = setup.network.clone();
        let mut cluster = Self {
            solution,
            simulation: Simulation::new(seed, network, solution.codec, trace, setup.limits),
            setup,
            groups: Vec::new(),
            single: None,
            clients: 0,
            calls: ClientHistory::new(Register),
            other_calls: Vec::new(),
            increments: Increments::default(),
            configs: Configs::default(),
            locks: Handles::default(),
        };
        if solution.replica.is_some() {
            (0..groups).for_each(|_| _ = cluster.add_group());
        }
        if let Some(boot) = solution.single {
            let id = cluster.simulation.act(|world| world.add(boot));
            let name = if solution.controller.is_some() { "configurations" } else { "server" };
            cluster.simulation.monitor(ClusterMonitor::of_single(id).named(name));
            cluster.single = Some(id);
        }
        cluster
    }

    fn add_group(&mut self) -> Gid {
        let boot = self.solution.replica.expect("this lab has replicas");
        let (gid, config) = (Gid::new(self.groups.len() as u64 + 1), self.setup.config.clone());
        let monitor = self.simulation.next_cluster(self.setup.servers, self.setup.monitors);
        let monitor = monitor
            .with_max_raft_state(config.max_raft_state)
            .named(format!("group {}", gid.get()));
        let servers =
            self.simulation.boot(monitor, Box::new(move |cx, ids| boot(cx, gid, ids, &config)));
        self.groups.push(servers);
        gid
    }

    /// Records that an operation of a submitter or a controller begins. Returns its position.
    #[inline]
    fn begin_other(&mut self, node: NodeId, what: String, is_read: bool) -> usize {
        let began = self.simulation.world().now();
        self.other_calls.push(ClientCall { node, began, ended: None, what, is_read });
        self.other_calls.len() - 1
    }

    #[inline]
    fn end_other(&mut self, position: usize, reply: &str) {
        let call = &mut self.other_calls[position];
        call.ended = Some(self.simulation.world().now());
        call.what = format!("{} -> {reply}", call.what);
    }

    /// Returns the lines of a failure that cite a wrong reply and the operation that it contradicts.
    #[inline]
    fn cite_others(&self, wrong: usize, earlier: usize) -> String {
        let line = |position: usize| {
            let ClientCall { node, began, ended, what, .. } = &self.other_calls[position];
            format!("\n  in the trace: {what} is at {}", cite_conflicting(*node, *began, *ended))
        };
        line(wrong) + &line(earlier)
    }

    #[inline]
    fn waiters(&self) -> Vec<Waiter> {
        let mut waiters = self.calls.waiters();
        for call in self.other_calls.iter().filter(|it| it.ended.is_none()) {
            let (node, began) = (call.node, call.began);
            let done = self.other_calls.iter().filter(|it| it.node == node && it.ended.is_some());
            waiters.push(Waiter { node, began, op: call.what.clone(), done: done.count() });
        }
        waiters
    }
}

impl Testbed for KvsrvCluster {
    type Implementation = KvsrvImpl;

    fn of_scenario(solution: KvsrvImpl, scenario: &Scenario, seed: u64, options: &Options) -> Self {
        let mut setup = Setup::of(scenario, options);
        setup.limits.time = TIME_LIMIT;
        Self::new(solution, setup, 1, seed, options.trace.clone())
    }

    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value {
        show_service_config(scenario, options)
    }

    fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    fn simulation_mut(&mut self) -> &mut Simulation {
        &mut self.simulation
    }

    #[inline]
    fn client_calls(&self) -> Vec<ClientCall> {
        [&self.calls.client_calls()[..], &self.other_calls].concat()
    }

    fn operations(&self) -> u64 {
        self.calls.operations().len() as u64 + self.increments.submitted
    }

    #[inline]
    fn waiting(&self) -> Option<String> {
        let world = self.simulation.world();
        match (self.locks.describe(&self.calls), self.calls.stuck_in(world)) {
            (Some(locks), Some(clerk)) => Some(format!("{clerk}; {locks}")),
            (locks, _) => locks.or_else(|| list_waiters(self.waiters(), Some(world))),
        }
    }

    // Other labs never call it, so they needn't optimise the search.
    #[cfg_attr(not(feature = "since-2024"), inline)]
    fn check_histories(&self) -> Outcome {
        if self.simulation.outcome().is_err_and(|it| it.kind() == FailureKind::NoProgress) {
            self.configs.check_shards()?;
        }
        let outcome = |all: &[_]| self.calls.outcome(check(&Register, all, DEFAULT_LIMIT).verdict);
        let Err(failure) = outcome(self.calls.operations()) else { return Ok(()) };
        if failure.kind() != FailureKind::Unsafe {
            return Err(failure);
        }
        // `Maybe` is never untrue, so only the other replies can violate safety.
        let mut certain = self.calls.operations().to_vec();
        for operation in &mut certain {
            if operation.ret() == Some(&Returned::Versioned(Reply::Maybe)) {
                operation.end = None;
            }
        }
        outcome(&certain)?;
        let facts = format!("`Maybe` may only replace `WrongVersion`: {}", failure.facts);
        Err(Failure { property: Rule::ExpectedReply.into(), facts, ..failure })
    }
}
