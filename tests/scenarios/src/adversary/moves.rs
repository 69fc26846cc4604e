//! Draws a run as a series of *rounds*. In each, something becomes [pending], and stays
//! so during a round trip: a [shard](shards) or a [server's role](servers) leaves and comes back.
//! Each boundary of the trip may release what is pending, and repeat old messages.
//!
//! Single faults, drawn one by one, would rarely meet at the same shard, server or request.

mod pending;
mod servers;
mod shards;

use super::executor::{CLIENTS, Executor};
use super::load::{Dimension, Kind};
use super::step::{LinkState, Links, Speed, Step};
use super::tap::Sent;
use crate::random::pick;
use harness::run::Testbed;
use kvsrv::Pending;
use labrpc::{NodeId, Rng, SimTime};
use pending::Hold;

/// No round begins after this many steps or simulated seconds.
const MAX_STEPS: u64 = 140;
const MAX_SECONDS: u64 = 15;

/// How long the adversary waits for a reply: longer than any timeout that the chapters allow.
const REPLY_MS: u64 = 1_200;

/// What leaves and comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trip {
    Shard,
    Leader,
    Restart,
    Follower,
}

/// Each trip within a group, the percentage of the runs that have it, and its weight in those runs.
/// Some bugs appear only when other trips are off.
const SERVER_TRIPS: [(Trip, u32, usize); 3] =
    [(Trip::Leader, 75, 4), (Trip::Restart, 75, 4), (Trip::Follower, 50, 2)];

/// Draws rounds, and executes their steps.
pub(crate) struct Mover<'a, C> {
    executor: &'a mut Executor<C>,
    rng: Rng,
    /// The trips of this run, each as often as its weight says.
    trips: Vec<Trip>,
    steps: u64,
    /// [`MAX_STEPS`], plus the repeated messages, which cost little.
    max_steps: u64,
    /// Whether a trip is under way within another.
    is_nested: bool,
    holds: Vec<Hold>,
    /// Whether late messages and copies arrive in this round. They could make up for a message
    /// that a solution fails to send again.
    has_late_messages: bool,
    /// The positions in the tap at which this round and the previous one began.
    round_start: usize,
    previous_start: usize,
    /// The callers that must not begin an operation.
    stalled: Vec<usize>,
    /// The servers that a trip has cut off.
    cut_off: Vec<NodeId>,
}

impl<'a, C: Testbed> Mover<'a, C> {
    pub(crate) fn new(executor: &'a mut Executor<C>, mut rng: Rng) -> Self {
        let mut trips = Vec::new();
        if executor.layout.has_shards() && rng.chance(9, 10) {
            // With controllers, students write no code that elections could disturb.
            trips = vec![Trip::Shard; if executor.layout.has_controllers { 14 } else { 6 }];
        }
        for (trip, percent, weight) in SERVER_TRIPS {
            if rng.chance(percent, 100) {
                trips.resize(trips.len() + weight, trip);
            }
        }
        if trips.is_empty() {
            trips.push(Trip::Leader);
        }
        Self {
            executor,
            rng,
            trips,
            steps: 0,
            max_steps: MAX_STEPS,
            is_nested: false,
            holds: Vec::new(),
            has_late_messages: true,
            round_start: 0,
            previous_start: 0,
            stalled: Vec::new(),
            cut_off: Vec::new(),
        }
    }

    /// Makes the rounds of a run. Now and then, a round stretches one of these dimensions a little.
    pub(crate) async fn play(&mut self, dimensions: &[Dimension]) {
        for (_, servers) in self.executor.layout.groups.clone() {
            self.leader(&servers).await;
        }
        let has_shards = self.executor.layout.has_shards();
        if has_shards {
            self.call(Some(Kind::Get), REPLY_MS).await;
        }
        if self.rng.chance(4, 5) {
            self.work().await;
        }
        if has_shards && self.rng.chance(1, 2) {
            self.change(REPLY_MS).await;
            self.work().await;
        }
        if let Some(dimension) = self.executor.load.stretch {
            return self.stretched_round(dimension, 100).await;
        }
        // Another election or restart could free a caller that is stuck.
        while !self.is_over() && self.executor.are_all_idle() {
            self.previous_start = self.round_start;
            self.round_start = self.executor.tap.messages.borrow().len();
            if self.rng.chance(1, 60) {
                let dimension = pick(&mut self.rng, dimensions);
                self.stretched_round(dimension, 15).await;
            } else {
                self.round().await;
            }
        }
        // It comes last, because afterwards any incomplete change may be that of the dead one.
        if self.executor.layout.has_controllers && self.rng.chance(1, 3) {
            self.kill_controller().await;
        }
    }

    fn is_over(&self) -> bool {
        let seconds = self.executor.lab.now().since(SimTime::ZERO).as_secs();
        self.steps >= self.max_steps || seconds >= MAX_SECONDS
    }

    async fn round(&mut self) {
        self.has_late_messages = self.rng.chance(3, 4);
        let has_shards = self.executor.layout.has_shards();
        if self.rng.chance(if has_shards { 2 } else { 3 }, 4) {
            self.hold_client().await;
        }
        if has_shards && self.rng.chance(3, 5) {
            self.hold_change().await;
        }
        if !self.holds.is_empty() && !self.has_late_messages && self.rng.chance(1, 2) {
            self.let_minutes_pass().await;
        }
        self.trip().await;
        self.end_round().await;
    }

    /// Takes long, so as much as possible is pending meanwhile.
    async fn stretched_round(&mut self, dimension: Dimension, scale: u64) {
        self.has_late_messages = dimension != Dimension::Outage || self.rng.chance(1, 3);
        self.work().await;
        self.hold_client().await;
        self.hold_client().await;
        let has_shards = self.executor.layout.has_shards();
        // Otherwise no move is stalled, because clerks couldn't write to its shard.
        if dimension == Dimension::Outage && has_shards {
            self.hold_change().await;
        }
        if dimension == Dimension::Configurations {
            self.stretch_configurations(scale).await;
        } else {
            self.step(Step::Stretch { dimension, scale }).await;
        }
        self.repeat().await;
        self.read().await;
        if has_shards && !self.is_change_stalled() {
            // The old requests may have gone to the other group.
            self.change(REPLY_MS).await;
            self.read().await;
            self.repeat().await;
            self.read().await;
        }
        self.trip().await;
        self.end_round().await;
    }

    /// Costs far less than an outage, but triggers only the timeouts that don't count attempts.
    async fn let_minutes_pass(&mut self) {
        let mut nodes = Vec::new();
        for (_, servers) in &self.executor.layout.groups {
            nodes.extend(self.executor.leader(servers));
        }
        for node in nodes {
            self.step(Step::Jump(node)).await;
        }
    }

    fn trip(&mut self) -> Pending<'_, ()> {
        match pick(&mut self.rng, &self.trips) {
            Trip::Shard => Box::pin(self.shard_trip()),
            Trip::Leader => Box::pin(self.leader_trip()),
            Trip::Restart => Box::pin(self.restart_trip()),
            Trip::Follower => Box::pin(self.follower_trip()),
        }
    }

    /// Fills the time between leaving and coming back.
    async fn meanwhile(&mut self) {
        self.boundary().await;
        self.work().await;
        if !self.is_nested && !self.is_over() && self.rng.chance(1, 3) {
            self.is_nested = true;
            self.trip().await;
            self.is_nested = false;
        }
    }

    /// Lets one client make a few calls, the first with the key that travels most.
    async fn work(&mut self) {
        let Some(caller) = self.idle(false) else { return self.wait(100, 200).await };
        for call in 0..self.rng.between(1..4) {
            if self.rng.chance(1, 6) {
                self.call(None, 0).await;
            }
            let kind = pick(&mut self.rng, self.executor.load.mix);
            let key = usize::from(call > 0 && self.rng.chance(1, 2));
            if self.executor.is_idle(caller) {
                self.call_with(caller, kind, key, REPLY_MS).await;
            }
        }
    }

    /// Looks for harm before a put hides it.
    async fn read(&mut self) {
        if let Some(caller) = self.idle(false) {
            self.call_with(caller, Kind::Get, 0, REPLY_MS).await;
        }
    }

    // ---- choices -----------------------------------------------------------------------------

    /// Chooses a group, most often the one that has last sent a message to a client.
    fn group(&mut self) -> Vec<NodeId> {
        match self.last_answerer() {
            Some(servers) if self.rng.chance(1, 2) => servers,
            _ => pick(&mut self.rng, &self.executor.layout.groups).1,
        }
    }

    fn last_answerer(&self) -> Option<Vec<NodeId>> {
        let Executor { tap, layout, callers, .. } = &*self.executor;
        for Sent { id, .. } in tap.messages.borrow().iter().rev() {
            if callers[..CLIENTS].iter().any(|it| it.id == id.to)
                && let Some(servers) = layout.group_of(id.from)
            {
                return Some(servers.to_vec());
            }
        }
        None
    }

    /// Chooses a server that isn't cut off.
    fn connected(&mut self, servers: &[NodeId]) -> NodeId {
        let mut servers = servers.to_vec();
        servers.retain(|it| !self.cut_off.contains(it));
        pick(&mut self.rng, &servers)
    }

    /// Returns the leader of a group, after an election if it has none.
    async fn leader(&mut self, servers: &[NodeId]) -> Option<NodeId> {
        if self.executor.leader(servers).is_none() {
            let server = self.connected(servers);
            self.step(Step::Elect(server)).await;
        }
        self.executor.leader(servers)
    }

    /// Chooses an idle client or operator. Prefers the first two, so that they make many calls.
    fn idle(&mut self, is_operator: bool) -> Option<usize> {
        let all = if is_operator { CLIENTS..self.executor.callers.len() } else { 0..CLIENTS };
        let mut chosen = None;
        for caller in all {
            if self.executor.is_idle(caller) && !self.stalled.contains(&caller) {
                chosen = Some(caller);
                if self.rng.chance(3, 5) {
                    break;
                }
            }
        }
        chosen
    }

    fn is_change_stalled(&self) -> bool {
        self.stalled.iter().any(|it| *it >= CLIENTS)
    }

    // ---- steps -------------------------------------------------------------------------------

    fn step(&mut self, step: Step) -> Pending<'_, ()> {
        self.steps += 1;
        if matches!(step, Step::Repeat(_)) {
            self.max_steps += 1;
        }
        Box::pin(self.executor.execute((self.steps, step)))
    }

    /// Lets an idle caller begin an operation of this kind or of the mix, and returns the caller.
    async fn call(&mut self, kind: Option<Kind>, wait_ms: u64) -> Option<usize> {
        let Some(caller) = self.idle(kind == Some(Kind::Change)) else {
            self.step(Step::Wait { ms: wait_ms.min(200) }).await;
            return None;
        };
        self.call_by(caller, kind, wait_ms).await;
        Some(caller)
    }

    fn call_by(&mut self, caller: usize, kind: Option<Kind>, wait_ms: u64) -> Pending<'_, ()> {
        let load = &self.executor.load;
        let kind = kind.unwrap_or_else(|| pick(&mut self.rng, load.mix));
        let key = match kind {
            Kind::Fill => load.keys.len(),
            Kind::Change => usize::from(self.rng.chance(1, 6)),
            _ => usize::from(self.rng.chance(1, 3)),
        };
        self.call_with(caller, kind, key, wait_ms)
    }

    fn call_with(
        &mut self,
        caller: usize,
        kind: Kind,
        key: usize,
        wait_ms: u64,
    ) -> Pending<'_, ()> {
        // A shard in a stalled move isn't served, however long the client tries.
        let is_moving = kind != Kind::Change && self.is_change_stalled();
        let wait_ms = if is_moving { wait_ms.min(250) } else { wait_ms };
        self.step(Step::Call { caller, kind, key, wait_ms })
    }

    async fn change(&mut self, wait_ms: u64) -> Option<usize> {
        self.call(Some(Kind::Change), wait_ms).await
    }

    fn wait(&mut self, least_ms: u64, most_ms: u64) -> Pending<'_, ()> {
        let ms = self.rng.between(least_ms..most_ms);
        self.step(Step::Wait { ms })
    }

    fn set(&mut self, links: &Links, state: LinkState) -> Pending<'_, ()> {
        self.step(Step::Set { links: links.clone(), state })
    }

    fn clock(&mut self, node: NodeId, speed: Speed) -> Pending<'_, ()> {
        self.step(Step::Clock { node, speed })
    }
}
