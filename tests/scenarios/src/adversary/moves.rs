//! The large moves of the adversary. Most begin a fault, make other moves meanwhile, and end the
//! fault. So a few moves make a situation that single faults would rarely reach.

mod messages;
mod servers;

use super::executor::{CLIENTS, Executor};
use super::load::Kind;
use super::step::{LinkState, Links, Speed, Step};
use super::tap::Sent;
use crate::random::{any_scale, pick};
use harness::run::Testbed;
use kvsrv::Pending;
use labrpc::{NodeId, Rng, SimTime};

/// No move begins after this many steps or simulated seconds.
const MAX_STEPS: u64 = 70;
const MAX_SECONDS: u64 = 15;

/// Moves within this many others contain no further faults that last.
const MAX_DEPTH: usize = 2;

/// How long the adversary waits for a reply: longer than any timeout that the chapters allow.
const REPLY_MS: u64 = 1_200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Move {
    Calls,
    Change,
    Elect,
    Restart,
    Repeat,
    Crowd,
    Silence,
    Depose,
    StallClient,
    StallChange,
    WalkChange,
    Lag,
    Lossy,
}

/// Each move, the percentage of the runs that have it, and its weight in those runs. Some bugs
/// appear only when other moves are off, and crowds and silence take long.
const MOVES: [(Move, u32, usize); 13] = [
    (Move::Calls, 100, 2),
    (Move::Change, 90, 4),
    (Move::Elect, 50, 1),
    (Move::Restart, 60, 2),
    (Move::Repeat, 60, 3),
    (Move::Crowd, 8, 4),
    (Move::Silence, 12, 3),
    (Move::Depose, 70, 4),
    (Move::StallClient, 70, 4),
    (Move::StallChange, 80, 8),
    (Move::WalkChange, 70, 6),
    (Move::Lag, 40, 2),
    (Move::Lossy, 20, 1),
];

/// Draws moves, and executes their steps.
pub struct Mover<'a, C> {
    executor: &'a mut Executor<C>,
    rng: Rng,
    /// The moves of this run, each as often as its weight says.
    moves: Vec<Move>,
    steps: u64,
    /// [`MAX_STEPS`], plus the repeated messages, which cost little.
    max_steps: u64,
    depth: usize,
    /// The callers that a move in progress has stalled.
    stalled: Vec<usize>,
    /// The servers that a move in progress has cut off.
    cut_off: Vec<NodeId>,
    /// Links that may have messages to release.
    held: Vec<Links>,
}

impl<'a, C: Testbed> Mover<'a, C> {
    pub fn new(executor: &'a mut Executor<C>, mut rng: Rng) -> Self {
        let mut moves = Vec::new();
        for (it, percent, weight) in MOVES {
            let needs_shards = matches!(it, Move::Change | Move::StallChange | Move::WalkChange);
            if rng.chance(percent, 100) && (!needs_shards || executor.layout.has_shards()) {
                moves.resize(moves.len() + weight, it);
            }
        }
        let (stalled, cut_off, held) = (Vec::new(), Vec::new(), Vec::new());
        Self {
            executor,
            rng,
            moves,
            steps: 0,
            max_steps: MAX_STEPS,
            depth: 0,
            stalled,
            cut_off,
            held,
        }
    }

    pub async fn play(&mut self) {
        for (_, servers) in self.executor.layout.groups.clone() {
            self.leader(&servers).await;
        }
        let has_shards = self.executor.layout.has_shards();
        if has_shards {
            self.call(Some(Kind::Get), REPLY_MS).await;
        }
        if self.rng.chance(2, 3) {
            self.calls().await;
            if has_shards {
                self.change().await;
            }
        }
        if has_shards && self.rng.chance(1, 8) {
            for _ in 0..self.rng.between(4..10) {
                self.call(Some(Kind::Change), REPLY_MS).await;
            }
        }
        while !self.is_over() {
            self.any_move().await;
            // A later put would hide the harm.
            self.call(Some(Kind::Get), REPLY_MS).await;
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

    fn any_move(&mut self) -> Pending<'_, ()> {
        let chosen = pick(&mut self.rng, &self.moves);
        match chosen {
            Move::Calls => Box::pin(self.calls()),
            Move::Change => Box::pin(self.change()),
            Move::Elect => Box::pin(self.elect()),
            Move::Restart => Box::pin(self.restart()),
            Move::Repeat => Box::pin(self.repeat()),
            Move::Crowd | Move::Silence if self.depth == 0 && self.rng.chance(3, 4) => {
                // They do most harm while a caller waits.
                if self.executor.layout.has_shards() && self.rng.chance(1, 2) {
                    Box::pin(self.stall_change())
                } else {
                    Box::pin(self.stall_client())
                }
            }
            Move::Crowd => Box::pin(self.crowd()),
            Move::Silence => Box::pin(self.silence()),
            _ if self.depth == MAX_DEPTH => self.any_move(),
            Move::Depose => Box::pin(self.depose()),
            Move::StallClient => Box::pin(self.stall_client()),
            Move::StallChange => Box::pin(self.stall_change()),
            Move::WalkChange => Box::pin(self.walk_change()),
            Move::Lag => Box::pin(self.lag()),
            Move::Lossy => Box::pin(self.lossy()),
        }
    }

    /// Makes from `least` to `most` moves within another.
    async fn meanwhile(&mut self, least: u64, most: u64) {
        self.depth += 1;
        for _ in 0..self.rng.between(least..most + 1) {
            if !self.is_over() {
                self.any_move().await;
            }
        }
        self.depth -= 1;
    }

    async fn calls(&mut self) {
        let wait_ms = pick(&mut self.rng, &[0, REPLY_MS, REPLY_MS]);
        for _ in 0..self.rng.below(3) {
            self.call(None, wait_ms).await;
        }
        self.call(None, REPLY_MS).await;
    }

    async fn change(&mut self) {
        self.call(Some(Kind::Change), REPLY_MS).await;
        if self.rng.chance(2, 3) {
            self.wait(0, 250).await;
            self.call(None, REPLY_MS).await;
        }
    }

    /// Lets many clerks make a call each, or one clerk many calls of one kind.
    async fn crowd(&mut self) {
        self.moves.retain(|it| *it != Move::Crowd);
        let size = any_scale(&mut self.rng, 40..320);
        let step = if self.rng.chance(2, 3) {
            Step::Crowd { clerks: size, calls: 1, kind: Kind::Append }
        } else {
            let kind = pick(&mut self.rng, &[Kind::Get, Kind::Put, Kind::Append]);
            Step::Crowd { clerks: 1, calls: size, kind }
        };
        self.step(step).await;
    }

    async fn silence(&mut self) {
        // Idle groups ask for configurations, which makes their time expensive.
        let longest = if self.executor.layout.has_shards() { 20_000 } else { 64_000 };
        let ms = any_scale(&mut self.rng, 2_000..longest);
        self.step(Step::Wait { ms }).await;
        self.call(None, REPLY_MS).await;
    }

    // ---- choices -----------------------------------------------------------------------------

    /// Chooses a group, most often the one that has last sent a message to a client.
    fn group(&mut self) -> Vec<NodeId> {
        let Executor { tap, layout, .. } = &*self.executor;
        let groups = &layout.groups;
        if self.rng.chance(1, 2) {
            for Sent { id, .. } in tap.messages.borrow().iter().rev() {
                if tap.party(id.to) > Some(groups.len())
                    && let Some((_, servers)) = tap.party(id.from).and_then(|it| groups.get(it))
                {
                    return servers.clone();
                }
            }
        }
        pick(&mut self.rng, groups).1
    }

    fn all_groups(&self) -> Vec<NodeId> {
        let mut all = Vec::new();
        for (_, servers) in &self.executor.layout.groups {
            all.extend_from_slice(servers);
        }
        all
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

    /// Chooses an idle client or operator, most often one of the first, which so get a past.
    fn idle(&mut self, is_operator: bool) -> Option<usize> {
        let all = if is_operator { CLIENTS..self.executor.callers.len() } else { 0..CLIENTS };
        let mut chosen = None;
        for caller in all {
            if self.executor.is_idle(caller) && !self.stalled.contains(&caller) {
                chosen = Some(caller);
                if self.rng.chance(1, 2) {
                    break;
                }
            }
        }
        chosen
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
            _ => pick(&mut self.rng, &[0, 0, load.keys.len() - 1]),
        };
        // A shard in a stalled move isn't served, however long the client tries.
        let is_moving = kind != Kind::Change && self.stalled.iter().any(|it| *it >= CLIENTS);
        let wait_ms = if is_moving { wait_ms.min(250) } else { wait_ms };
        self.step(Step::Call { caller, kind, key, wait_ms })
    }

    fn wait(&mut self, least_ms: u64, most_ms: u64) -> Pending<'_, ()> {
        let ms = self.rng.between(least_ms..most_ms);
        self.step(Step::Wait { ms })
    }

    fn set(&mut self, links: &Links, state: LinkState) -> Pending<'_, ()> {
        if state == LinkState::Holding {
            self.held.push(links.clone());
        }
        self.step(Step::Set { links: links.clone(), state })
    }

    fn clock(&mut self, node: NodeId, speed: Speed) -> Pending<'_, ()> {
        self.step(Step::Clock { node, speed })
    }
}
