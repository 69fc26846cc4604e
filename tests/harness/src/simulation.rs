//! Runs nodes in a simulated world, checks every step, and keeps the first failure.

mod cluster_monitor;
mod crash_of_all;
pub(crate) mod printed;
pub mod progress;
mod recording_raft;
mod replica;
#[cfg(feature = "rsm")]
mod rsm_replica;
pub mod state_history;
mod view;

pub(crate) use cluster_monitor::has_entry;
pub use cluster_monitor::{ClusterMonitor, SLACK};
pub use recording_raft::RecordingRaft;
pub use replica::{ApplyRecord, ApplyRecords, Replica};
pub(crate) use view::check_view;

use crate::node::{AnyMessage, Cx, Node};
use crate::panics::throw;
use crate::property::NoProgress;
use crate::{Failure, Outcome};
use labrpc::{Codec, Network, NodeId, Record, Rng, SimTime, Trace, World};
use printed::Printed;
use progress::ProgressCounter;
use raft::{Status, View};
use state_history::{Cluster, StateHistory, StateRecorder};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

/// Starts a server from its disk. It gets the ids of all servers of its cluster.
type BootServer = dyn Fn(&mut Cx<'_>, &[NodeId]) -> Node;

/// The limits of a script. A script that exceeds one of them fails.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The longest simulated time. The default is 120 s, as in the labs.
    pub time: Duration,
    /// The largest number of steps that all nodes may make in total. A node makes a step when it
    /// starts, handles a message, wakes up, or is called by the script.
    pub steps: u64,
    /// The largest number of steps per simulated second, averaged over the run so far. This stops
    /// servers that reply to each other endlessly. With the reference solutions, the busiest
    /// scenario needs a fortieth of the default.
    pub rate: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { time: Duration::from_secs(120), steps: 2_000_000, rate: 100_000 }
    }
}

/// Checks every step of every node, in addition to the monitors of the clusters.
pub trait StepObserver {
    /// Checks the step that a node has just made.
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome;

    /// Returns how often each rare event occurred.
    fn event_counts(&self) -> EventCounts {
        EventCounts::default()
    }
}

/// The number of times that each rare event occurred, such as `parked a shard`.
pub type EventCounts = BTreeMap<&'static str, u64>;

/// Why the world has stopped running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The requested time has been reached.
    TimeReached,
    /// This client has received the reply to its operation.
    ClientDone(NodeId),
    /// The run has failed.
    Failed,
}

/// A simulated world with its monitors, and the first failure of the run.
pub struct Simulation {
    world: World<Node>,
    clusters: Vec<ClusterMonitor>,
    observers: Vec<Box<dyn StepObserver>>,
    limits: Limits,
    failure: Option<Failure>,
    recorder: Option<StateRecorder>,
    checks_durability_every_step: bool,
    requires_views: bool,
    progress: Option<ProgressCounter>,
    printed: Printed,
    rng: Rng,
}

impl Simulation {
    /// Creates a world without nodes. `codec` encodes the messages of its nodes, and all randomness
    /// comes from `seed`.
    pub fn new(
        seed: u64,
        network: Network,
        codec: Codec<AnyMessage>,
        trace: Trace,
        limits: Limits,
    ) -> Self {
        let mut world = World::with_codec(seed, network, codec);
        world.explain_panics(false); // The harness catches and reports them.
        let printed = Printed::new(&trace);
        world.set_trace(trace);
        Self {
            world,
            clusters: Vec::new(),
            observers: Vec::new(),
            limits,
            failure: None,
            recorder: None,
            checks_durability_every_step: false,
            requires_views: false,
            progress: None,
            printed,
            rng: Rng::stream(seed, [2, 0, 0]),
        }
    }

    /// Adds the monitor of a cluster, and returns the cluster's number.
    pub fn monitor(&mut self, mut monitor: ClusterMonitor) -> usize {
        if self.checks_durability_every_step {
            monitor.check_durability_every_step();
        }
        if self.requires_views {
            monitor.require_views();
        }
        self.clusters.push(monitor);
        self.clusters.len() - 1
    }

    /// Returns a monitor for a cluster of the next `servers` nodes: see [`ClusterMonitor::new`].
    pub(crate) fn next_cluster(&self, servers: usize, monitors: bool) -> ClusterMonitor {
        let ids = (self.world.ids().count()..).take(servers).map(|it| NodeId::new(it as u16));
        ClusterMonitor::of_any_design(ids.collect(), monitors, self.world.seed())
    }

    /// Adds the monitor of the [next cluster](Self::next_cluster), boots its servers, and returns them.
    pub(crate) fn boot(&mut self, monitor: ClusterMonitor, boot: Box<BootServer>) -> Vec<NodeId> {
        let (servers, boot): (Vec<_>, Rc<BootServer>) = (monitor.ids().collect(), boot.into());
        self.monitor(monitor);
        for _ in &servers {
            let (servers, boot) = (servers.clone(), Rc::clone(&boot));
            self.act(|world| world.add(move |cx| boot(cx, &servers)));
        }
        servers
    }

    /// Drops the monitors of all clusters, with all that they have seen.
    pub(crate) fn drop_monitors(&mut self) {
        self.clusters.clear();
    }

    /// Forgets the failure and all checks, so that another script can go on for this long.
    pub(crate) fn resume(&mut self, time: Duration) {
        self.drop_monitors();
        self.observers.clear();
        (self.failure, self.recorder) = (None, None);
        self.limits.time = self.world.now().since(SimTime::ZERO) + time;
        self.limits.steps = self.world.totals().steps + Limits::default().steps / 10;
        self.world.set_trace(Trace::off());
    }

    /// The extra time may be a fifth as busy as the limit on the rate allows.
    pub fn add_time(&mut self, time: Duration) {
        self.limits.time += time;
        self.limits.steps += time.as_secs() * self.limits.rate / 5;
    }

    /// Adds an observer of every step.
    pub fn add_observer(&mut self, observer: Box<dyn StepObserver>) {
        self.observers.push(observer);
    }

    /// Records the state of every server from now on. Without a trace, the records don't say which
    /// leader a server follows.
    pub fn record_states(&mut self) {
        let mut recorder = StateRecorder::default();
        for id in self.world.ids() {
            recorder.record(&self.world, &self.clusters, id);
        }
        self.recorder = Some(recorder);
    }

    /// From now on, counts the run's progress in `progress`, which another thread can read.
    pub fn set_progress_counter(&mut self, progress: ProgressCounter) {
        self.progress = Some(progress);
    }

    // ---- running -----------------------------------------------------------------------------

    /// Runs until a point in time, or until a client has received the reply to its operation.
    pub fn run_until(&mut self, until: SimTime) -> StopReason {
        while self.failure.is_none() && self.step_until(until) {
            self.observe();
            self.check_limits();
            if let Some(id) = self.world.stepped()
                && self.failure.is_none()
                && self.world.node(id).is_some_and(Node::is_done)
            {
                return StopReason::ClientDone(id);
            }
        }
        if let Some(why) = self.world.halted() {
            let failure = Failure::new(NoProgress::Progress, why);
            self.fail(failure);
        }
        if self.world.now() > SimTime::ZERO + self.limits.time {
            let facts =
                format!("the script took more than {:?} of simulated time", self.limits.time);
            self.fail(Failure::new(NoProgress::TimeLimit, facts));
        }
        if self.failure.is_none() { StopReason::TimeReached } else { StopReason::Failed }
    }

    fn check_limits(&mut self) {
        let Limits { steps: most, rate, .. } = self.limits;
        let steps = self.world.totals().steps;
        if steps > most {
            let facts = format!("the script took more than {most} steps");
            self.fail(Failure::new(NoProgress::StepLimit, facts));
        }
        // Most runs make fewer than `rate` steps in total, and skip the division.
        if steps > rate {
            let seconds = self.world.now().as_nanos() / 1_000_000_000 + 1;
            if steps / seconds > rate {
                let facts = format!(
                    "more than {rate} steps per simulated second ({steps} in {seconds} s): servers \
                     may be replying to each other endlessly"
                );
                self.fail(Failure::new(NoProgress::StepLimit, facts));
            }
        }
    }

    /// Counts the beginning of a call to the world. Returns whether the run has to stop at this
    /// call: see [`ProgressCounter::stopping_at`]. If so, the world halts before its next step.
    fn begin_call(&mut self) -> bool {
        let stops_here = self.progress.as_ref().is_some_and(ProgressCounter::count);
        if stops_here {
            self.world.halt_at_next_step();
        }
        stops_here
    }

    /// Counts the end of a call to the world. If the run has to stop here, ends it with a failure:
    /// an earlier run with the same seed hung at this point.
    fn end_call(&mut self, stops_here: bool) {
        if self.progress.as_ref().is_some_and(ProgressCounter::count) || stops_here {
            throw(progress::endless_call(&self.world));
        }
    }

    /// Runs the world until its next step, or until a point in time. Returns whether there was a
    /// step.
    fn step_until(&mut self, until: SimTime) -> bool {
        let stops_here = self.begin_call();
        let has_stepped = self.world.step_until(until);
        self.end_call(stops_here);
        has_stepped
    }

    /// Returns the earliest time that exceeds the time limit.
    pub fn time_limit(&self) -> SimTime {
        SimTime::ZERO + self.limits.time + Duration::from_nanos(1)
    }

    /// Records a failure, unless the run has already failed.
    pub fn fail(&mut self, failure: Failure) {
        if self.failure.is_none() {
            self.failure = Some(failure.or_at(&self.world));
        }
    }

    /// Checks the step that the world has just made, if it made one.
    fn observe(&mut self) {
        self.printed.keep(&self.world);
        let Some(id) = self.world.stepped() else { return };
        if let Some(recorder) = &mut self.recorder {
            recorder.record(&self.world, &self.clusters, id);
            recorder.record_sent(&self.world, id);
        }
        if let Err(failure) = self.check_step(id) {
            self.fail(failure);
        }
        // Monitors boot copies of servers, which may print too.
        self.printed.discard();
    }

    fn check_step(&mut self, id: NodeId) -> Outcome {
        let cluster = self.clusters.iter_mut().find_map(|it| Some((it.index_of(id)?, it)));
        if let Some((index, cluster)) = cluster {
            cluster.check_step(&self.world, id, index)?;
        }
        self.observers.iter_mut().try_for_each(|it| it.after(&self.world, id))
    }

    /// Calls `f`, which may change the world. During the call, at most one node may make a step.
    ///
    /// # Panics
    /// If there is more than one step, because the monitors would see only the last one.
    pub fn act<T>(&mut self, f: impl FnOnce(&mut World<Node>) -> T) -> T {
        let steps = self.world.totals().steps;
        let stops_here = self.begin_call();
        let result = f(&mut self.world);
        self.end_act(steps, stops_here);
        result
    }

    /// Checks the step of an [`act`](Self::act), before which the world had made `steps` steps.
    fn end_act(&mut self, steps: u64, stops_here: bool) {
        self.end_call(stops_here);
        match self.world.totals().steps - steps {
            0 => {}
            1 => self.observe(),
            more => panic!("{more} steps in one call of `act`: the monitors see only the last one"),
        }
    }

    /// Lets a client start an operation. This isn't generic, so that the step is compiled here,
    /// with optimisation.
    pub(crate) fn request(
        &mut self,
        client: NodeId,
        op: &dyn Debug,
        start: &dyn Fn(&mut Node, &mut Cx<'_>),
    ) {
        self.act(|world| {
            world.poke(client, |node, cx| {
                cx.note("request", format_args!("{op:?}"));
                start(node, cx);
            })
        });
    }

    /// From now on, checks durability after every step, not only after a random sample of steps:
    /// see [`Durability`](crate::monitor::Durability).
    pub fn check_durability_every_step(&mut self) {
        self.checks_durability_every_step = true;
        self.clusters.iter_mut().for_each(ClusterMonitor::check_durability_every_step);
    }

    /// Stops checking durability in the clusters that exist now.
    pub fn skip_durability_checks(&mut self) {
        self.clusters.iter_mut().for_each(ClusterMonitor::skip_durability_checks);
    }

    /// Lets the run go on when a [monitor](crate::monitor) of the clusters that exist now finds this property violated.
    /// That shows what the violation leads to: after `one vote per term`, a term can get two leaders.
    pub fn tolerate(&mut self, property: &'static str) {
        for cluster in &mut self.clusters {
            cluster.tolerated = Some(property);
        }
    }

    /// From now on, requires that all servers show the state of their Rafts
    /// ([`Consensus::view`](raft::Consensus::view)).
    pub fn require_views(&mut self) {
        self.requires_views = true;
        self.clusters.iter_mut().for_each(ClusterMonitor::require_views);
    }

    /// Fails if a server has hidden its Raft's state since [`require_views`](Self::require_views)
    /// was called.
    pub fn check_views(&self) -> Outcome {
        self.clusters.iter().try_for_each(ClusterMonitor::check_views)
    }

    /// Returns the script's random number generator.
    pub fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    // ---- results -----------------------------------------------------------------------------

    /// Returns the world.
    pub fn world(&self) -> &World<Node> {
        &self.world
    }

    /// Returns the trace, with what the nodes have printed.
    pub(crate) fn trace(&self) -> Vec<Record> {
        self.printed.merge(&self.world)
    }

    /// Returns the monitors of all clusters.
    pub(crate) fn clusters(&self) -> &[ClusterMonitor] {
        &self.clusters
    }

    /// Returns the monitor of a cluster.
    ///
    /// # Panics
    /// If there is no cluster with this number.
    pub fn cluster(&self, number: usize) -> &ClusterMonitor {
        &self.clusters[number]
    }

    /// Returns the recorded states of the servers, or `None` if they were not recorded. The
    /// operations of clients are left out.
    pub fn state_history(&self) -> Option<StateHistory> {
        let history = self.recorder.as_ref()?.history().clone();
        let clusters = self.clusters.iter().map(|cluster| Cluster {
            name: cluster.name().to_string(),
            servers: cluster.ids().collect(),
        });
        Some(StateHistory { clusters: clusters.collect(), ..history })
    }

    /// Describes the role, the term and the log of each of these servers, for a failure's message.
    pub fn describe_servers(&self, servers: &[NodeId]) -> String {
        let describe = |&id: &NodeId| {
            let Some(node) = self.world.node(id) else { return format!("{id} is down") };
            if self.world.is_paused(id) {
                return format!("{id} is paused");
            }
            let Some(replica) = node.replica() else { return format!("{id} is up") };
            let Status { term, is_leader, commit, last, .. } = replica.status();
            let has_campaigned = replica.view().and_then(View::voted_for) == Some(id);
            let role = match (is_leader, has_campaigned) {
                (true, _) => "leads",
                (false, true) => "has campaigned in",
                (false, false) if replica.view().is_none() => "is in",
                (false, false) => "follows in",
            };
            format!("{id} {role} {term} (commit index {commit}, last entry {last})")
        };
        servers.iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    /// Returns the first failure, if there is one.
    pub fn outcome(&self) -> Outcome {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Returns the number of log entries that have been applied: the highest applied index of each
    /// cluster, summed.
    pub fn commands(&self) -> u64 {
        self.clusters.iter().map(|it| it.committed().highest()).sum()
    }

    /// Returns how often each rare event occurred. Some events are counted by observers. The others
    /// are notes of nodes, which are counted only after [`World::count_notes`].
    pub fn event_counts(&self) -> EventCounts {
        let (mut counts, observed) =
            (EventCounts::new(), self.observers.iter().flat_map(|it| it.event_counts()));
        for (event, times) in self.world.notes().chain(observed) {
            *counts.entry(event).or_default() += times;
        }
        counts
    }
}
