//! Runs a plan, a little at a time.

use crate::action::Action;
use crate::clients::{Clients, reboot};
use crate::plan::{END_MS, MAX_ACTIONS, Plan, words};
use crate::rules::{CONTROLS, Controls, Hurried};
use crate::situations::{DELAY_MS, GROUPS, Kind, SHARDS};
use harness::kv_cluster::{self, KvCluster, KvImpl, Lab3, ReferenceKv};
use harness::node::{AnyMessage, Node};
use harness::run::{Report, Testbed};
use harness::scenario::Scenario;
use harness::script::Script;
use harness::shard_cluster::{self, Lab4B, ReferenceShardKv, ShardImpl, ShardLab};
use harness::simulation::{Simulation, StepObserver, StopReason};
use harness::{Outcome, panics};
use labrpc::{CrashPoint, Fault, Network, NodeId, Process, SimTime, Trace, World};
use raft::Consensus;
use shardmaster::{Gid, Op, Shard};
use std::cell::{Ref, RefCell, RefMut};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

/// Runs a plan to its end with the Raft `R`, and returns the first promise that is violated. Only [`Reference`](crate::Reference)
/// breaks the rules that the plan names.
pub fn check<R: Consensus + 'static>(plan: &Plan) -> Outcome {
    panics::catch_panic(|| Run::of::<R>(plan.clone()).outcome())
}

/// A simulated store with its clients and monitors. It stops when a promise is violated.
pub struct Run {
    /// The plan. It ends at the present time.
    pub(crate) plan: Plan,
    cluster: Cluster,
    pub(crate) controls: Rc<Controls>,
    pub(crate) clients: Clients,
    /// The actions that are still to come.
    pending: VecDeque<(u64, Action)>,
    pub(crate) flights: Flights,
}

enum Cluster {
    Single(Script<KvCluster>),
    /// A sharded store, and the client of its master.
    Sharded(ShardLab, NodeId),
}

/// A message that is on its way.
pub(crate) struct Flight {
    pub from: NodeId,
    pub to: NodeId,
    pub sent: SimTime,
    pub is_lost: bool,
    pub message: AnyMessage,
}

/// The messages that were sent within the last [`DELAY_MS`].
#[derive(Clone, Default)]
pub(crate) struct Flights(pub Rc<RefCell<VecDeque<Flight>>>);

impl StepObserver for Flights {
    fn after(&mut self, world: &World<Node>, from: NodeId) -> Outcome {
        let (mut flights, sent) = (self.0.borrow_mut(), world.now());
        while flights
            .front()
            .is_some_and(|it| sent.since(it.sent) >= Duration::from_millis(DELAY_MS))
        {
            flights.pop_front();
        }
        flights.extend(world.sent().iter().map(|&(to, ref message)| Flight {
            from,
            to,
            sent,
            is_lost: world.links().is_cut(from, to),
            message: message.clone(),
        }));
        Ok(())
    }
}

impl Cluster {
    fn new<R: Consensus + 'static>(plan: &Plan) -> (Self, Clients) {
        let delay = Duration::from_millis(DELAY_MS);
        let network = Network { delay: delay..delay, ..Network::reliable() };
        let config = plan.situation.config();
        if plan.situation.kind != Kind::Sharded {
            let setup =
                kv_cluster::Setup { network, config, ..kv_cluster::Setup::new(plan.servers) };
            let mut cluster =
                KvCluster::new(KvImpl::of::<ReferenceKv<R>>(), setup, plan.seed, Trace::all());
            let servers = cluster.world().ids().collect();
            let clients = Clients::new(cluster.simulation_mut(), servers, |cx, servers| {
                Node::kv_clerk(cx, |cx| ReferenceKv::<R>::clerk(cx, servers))
            });
            return (Self::Single(Script::on(cluster)), clients);
        }
        let setup =
            shard_cluster::Setup { network, config, shards: SHARDS, ..shard_cluster::Setup::new() };
        let lab = ShardLab::new(
            ShardImpl::of_store::<ReferenceShardKv<R>>(),
            setup,
            plan.seed,
            Trace::all(),
        );
        lab.add_groups(GROUPS);
        let masters = lab.masters();
        let clients =
            Clients::new(lab.cluster_mut().simulation_mut(), masters.clone(), |cx, masters| {
                Node::kv_clerk(cx, |cx| <ReferenceShardKv<R> as Lab4B>::clerk(cx, masters))
            });
        let admin = lab.world(|world| {
            world.add(move |cx| {
                Node::master_clerk(cx, |cx| ReferenceShardKv::<R>::master_clerk(cx, &masters))
            })
        });
        (Self::Sharded(lab, admin), clients)
    }

    fn simulation_mut(&self) -> RefMut<'_, Simulation> {
        match self {
            Self::Single(lab) => RefMut::map(lab.cluster_mut(), Testbed::simulation_mut),
            Self::Sharded(lab, _) => RefMut::map(lab.cluster_mut(), Testbed::simulation_mut),
        }
    }

    /// Sends a request to the shard master, in place of the one before it.
    fn ask_master(&self, op: impl FnOnce(&ShardLab) -> Op) {
        let Self::Sharded(lab, admin) = self else { return };
        let op = op(lab);
        reboot(&mut self.simulation_mut(), *admin);
        lab.world(|world| {
            world.poke(*admin, |node, cx| {
                if let Node::MasterClerk(clerk) = node {
                    clerk.start(cx, op);
                }
            })
        });
    }
}

impl Run {
    /// Runs a plan to its end with the Raft `R`.
    pub fn of<R: Consensus + 'static>(plan: Plan) -> Self {
        let controls = Rc::new(Controls { broken: plan.broken.clone(), ..Controls::default() });
        CONTROLS.set(Rc::clone(&controls));
        let ((cluster, clients), flights) = (Cluster::new::<Hurried<R>>(&plan), Flights::default());
        let mut simulation = cluster.simulation_mut();
        simulation.add_observer(Box::new(flights.clone()));
        simulation.record_states();
        // These two checks would stop a run where a server forgets its vote, before that has done harm.
        simulation.skip_durability_checks();
        simulation.tolerate("one vote per term");
        drop(simulation);
        let (pending, until) = (plan.all_actions().into(), plan.until);
        let mut run =
            Self { plan: Plan { until: 0, ..plan }, cluster, controls, clients, pending, flights };
        run.advance(until);
        run
    }

    pub(crate) fn simulation(&self) -> Ref<'_, Simulation> {
        match &self.cluster {
            Cluster::Single(lab) => lab.simulation(),
            Cluster::Sharded(lab, _) => lab.simulation(),
        }
    }

    /// Returns the promise that is violated, if there is one.
    pub fn outcome(&self) -> Outcome {
        self.simulation().outcome()
    }

    /// Returns a hash of all that has happened.
    pub fn fingerprint(&self) -> u64 {
        self.simulation().world().fingerprint()
    }

    /// Runs until a time, including the actions at that time, or until a promise is violated.
    pub(crate) fn advance(&mut self, until: u64) {
        CONTROLS.set(Rc::clone(&self.controls));
        let until = until.clamp(self.plan.until, END_MS);
        while let Some(&(at, _)) = self.pending.front()
            && at <= until
            && self.run_until(at)
        {
            let (_, action) = self.pending.pop_front().expect("it was there");
            self.apply(&action);
        }
        self.run_until(until);
    }

    /// Returns whether the time was reached.
    fn run_until(&mut self, until: u64) -> bool {
        let mut simulation = self.cluster.simulation_mut();
        loop {
            match simulation.run_until(SimTime::ZERO + Duration::from_millis(until)) {
                StopReason::ClientDone(client) => self.clients.on_reply(&mut simulation, client),
                reason => {
                    self.plan.until = simulation.world().now().as_nanos().div_ceil(1_000_000);
                    return reason == StopReason::TimeReached;
                }
            }
        }
    }

    /// Does an action now. It replaces the later actions of the plan, but not those of the story.
    pub(crate) fn act(&mut self, action: &str) -> Result<(), String> {
        let now = self.plan.until;
        let action = self.plan.action(&words(&format!("{now} {action}")))?;
        if self.outcome().is_err() {
            return Err("the run has stopped: go back in time, or keep the rule".into());
        }
        let earlier = self.plan.actions.partition_point(|(at, _)| *at <= now);
        if earlier >= MAX_ACTIONS {
            return Err(format!("a run has at most {MAX_ACTIONS} actions: start a new one"));
        }
        self.plan.actions.truncate(earlier);
        let later = self.plan.all_actions().into_iter().filter(|(at, _)| *at > now);
        self.pending = [action.clone()].into_iter().chain(later).collect();
        self.plan.actions.push(action);
        self.advance(now);
        Ok(())
    }

    fn apply(&mut self, action: &Action) {
        let fault = |fault: Fault| self.cluster.simulation_mut().act(|world| fault.apply(world));
        let links = |links: &[(NodeId, NodeId)], change: fn(&mut World<Node>, NodeId, NodeId)| {
            for &(from, to) in links {
                self.cluster.simulation_mut().act(|world| change(world, from, to));
            }
        };
        match *action {
            Action::Crash(node) => fault(Fault::Crash { node, point: CrashPoint::Now }),
            Action::Restart(node) => fault(Fault::Restart { node }),
            Action::Pause(node) => fault(Fault::Pause { node }),
            Action::Resume(node) => fault(Fault::Resume { node }),
            Action::Drop(a, b) => links(&[(a, b)], World::cut),
            Action::Cut(a, b) => links(&[(a, b), (b, a)], World::cut),
            Action::Mend(a, b) => links(&[(a, b), (b, a)], World::mend),
            Action::Heal => links(&self.cuts(), World::mend),
            Action::Timeout(node) => {
                let mut simulation = self.cluster.simulation_mut();
                if !simulation.world().node(node).is_some_and(Node::is_leader) {
                    self.controls.is_timeout.set(true);
                    simulation.act(|world| world.poke(node, Node::on_wakeup));
                    self.controls.is_timeout.set(false);
                }
            }
            Action::Ask { client, ref key, ref value, only } => {
                self.clients.ask(
                    &mut self.cluster.simulation_mut(),
                    client,
                    key,
                    value.as_deref(),
                    only,
                );
            }
            Action::Cancel(client) => {
                self.clients.cancel(&mut self.cluster.simulation_mut(), client);
            }
            Action::Join => self.cluster.ask_master(|lab| Op::Join {
                groups: GROUPS.map(|gid| (Gid::new(gid), lab.group(gid))).collect(),
            }),
            Action::Move { shard, group } => {
                self.cluster
                    .ask_master(|_| Op::Move { shard: Shard::new(shard), gid: Gid::new(group) });
            }
        }
    }

    /// Returns the directions of links that are cut.
    pub(crate) fn cuts(&self) -> Vec<(NodeId, NodeId)> {
        let simulation = self.simulation();
        let world = simulation.world();
        let links = world.ids().flat_map(|from| world.ids().map(move |to| (from, to)));
        links.filter(|&(from, to)| from != to && world.links().is_cut(from, to)).collect()
    }

    /// Returns the run so far as a page of the trace viewer.
    pub fn timeline(&self) -> String {
        let (simulation, situation) = (self.simulation(), self.plan.situation);
        let world = simulation.world();
        let scenario = Scenario {
            name: situation.name,
            part: "",
            about: situation.title,
            go: &[],
            servers: self.plan.servers,
            unreliable: false,
            snapshots: false,
            max_raft_state: None,
            pipelined: false,
            real: false,
        };
        let mut report = Report {
            outcome: simulation.outcome(),
            simulated: world.now().since(SimTime::ZERO),
            fingerprint: world.fingerprint(),
            trace: world.trace().records().cloned().collect(),
            states: simulation.state_history(),
            ..Report::empty(scenario, self.plan.seed)
        };
        if let Some(states) = &mut report.states {
            states.calls = self.clients.calls();
        }
        harness::viewer::html(&report, &self.plan.command())
    }
}
