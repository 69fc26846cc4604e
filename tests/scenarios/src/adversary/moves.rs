//! The large moves of the adversary. Most begin a fault, make other moves meanwhile, and end the
//! fault. So a few moves make a situation that single faults would rarely reach.

use super::load::Kind;
use super::steps::LinkState::{Cut, Holding, Open};
use super::steps::{CLIENTS, Executor, LinkState, Links, Speed, Step};
use super::tap::Sent;
use crate::fuzz::draw::{any_scale, pick};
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
            if rng.chance(percent, 100) && (!needs_shards || executor.callers.len() > CLIENTS) {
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
        let has_shards = self.executor.callers.len() > CLIENTS;
        if has_shards {
            self.call(Some(Kind::Get), REPLY_MS).await;
        }
        if self.rng.chance(2, 3) {
            self.calls().await;
            if has_shards {
                self.change().await;
            }
        }
        while !self.is_over() {
            self.any_move().await;
            // A later put would hide the harm.
            self.call(Some(Kind::Get), REPLY_MS).await;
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
                Box::pin(self.stall_client())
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

    // ---- moves that end at once --------------------------------------------------------------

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

    async fn elect(&mut self) {
        let servers = self.group();
        let server = self.connected(&servers);
        self.step(Step::Elect(server)).await;
    }

    /// Restarts one server or all of a group, from a snapshot or the log, and lets it lead.
    async fn restart(&mut self) {
        let servers = self.group();
        let server = match self.executor.leader(&servers) {
            Some(leader) if self.rng.chance(2, 3) => leader,
            _ => self.connected(&servers),
        };
        let tears = self.rng.chance(1, 4);
        if tears || self.rng.chance(1, 2) {
            let wait_ms = if tears { self.rng.below(25) } else { 60 };
            self.call(Some(Kind::Fill), wait_ms).await;
        }
        if tears {
            let writes = self.rng.below(4) as u32;
            self.step(Step::Tear { server, writes }).await;
            self.call(None, 50).await;
        }
        let restarted = if self.rng.chance(1, 2) { servers } else { vec![server] };
        self.step(Step::Restart(restarted)).await;
        self.step(Step::Elect(server)).await;
    }

    /// Delivers old messages: those that were held back, and copies of those between two parties.
    async fn repeat(&mut self) {
        if let Some(links) = self.held.pop() {
            self.step(Step::Release(links)).await;
        }
        let layout = &self.executor.layout;
        let only_moves = !layout.duplicates || layout.groups.len() > 1 && self.rng.chance(1, 2);
        self.duplicate(only_moves).await;
    }

    /// Repeats messages that have moved shards, or else those of one party.
    async fn duplicate(&mut self, only_moves: bool) {
        let Executor { tap, layout, callers, .. } = &*self.executor;
        let is_group = |node| tap.party(node) < Some(layout.groups.len());
        let is_operator = |node| callers[CLIENTS..].iter().any(|it| it.id == node);
        let moves_shards = |from, to| is_group(to) && (is_group(from) || is_operator(from));
        let party = match &layout.configurations {
            Some(_) if self.rng.chance(1, 6) => Some(layout.groups.len()),
            _ => tap.party(callers[self.rng.below(3) as usize].id),
        };
        let mut leaders = Vec::new();
        for (_, servers) in &layout.groups {
            leaders.push(self.executor.leader(servers));
        }
        let mut old = Vec::new();
        for &Sent { id, .. } in tap.messages.borrow().iter() {
            let is_chosen = if only_moves {
                moves_shards(id.from, id.to)
            } else {
                tap.party(id.from) == party || tap.party(id.to) == party
            };
            // A follower would only refuse.
            if is_chosen && (!is_group(id.to) || leaders.contains(&Some(id.to))) {
                old.push(id);
            }
        }
        while old.len() > if only_moves { 24 } else { 10 } {
            old.remove(self.rng.below(old.len() as u64) as usize);
        }
        if self.rng.chance(1, 2) {
            self.rng.shuffle(&mut old);
        }
        if !only_moves && self.rng.chance(1, 3) {
            self.call(None, 0).await;
        }
        for id in old {
            self.step(Step::Repeat(id)).await;
        }
        self.wait(20, 40).await;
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
        let longest = if self.executor.layout.groups.len() > 1 { 12_000 } else { 64_000 };
        let ms = any_scale(&mut self.rng, 2_000..longest);
        self.step(Step::Wait { ms }).await;
        self.call(None, REPLY_MS).await;
    }

    // ---- moves that contain others -----------------------------------------------------------

    /// Replaces a leader that has entries in flight. It doesn't learn of that for a while, and may
    /// then lead again.
    async fn depose(&mut self) {
        let servers = self.group();
        let Some((old, others)) = self.whole_group(&servers).await else { return };
        let (peers, replies) = (Links::between(&[old], &others), Links::one_way(&others, &[old]));
        let keeps_entries = self.rng.chance(2, 5);
        let stops_clock = self.rng.chance(1, 2);
        // This client knows the old leader, and won't hear of the new one.
        let reader = self.call(Some(Kind::Get), 0).await;
        let stalled_before = self.stalled.len();
        self.stalled.extend(reader);
        if self.depth == 0 {
            self.wait(60, 61).await;
        }
        if keeps_entries {
            self.set(&replies, Holding).await;
        } else {
            self.set(&peers, Cut).await;
        }
        let mut waiting = Vec::new();
        for _ in 0..pick(&mut self.rng, &[1, 2, 3, 3]) {
            waiting.extend(self.call(None, 0).await);
        }
        self.wait(30, 70).await;
        if self.rng.chance(1, 4) {
            waiting.clear();
        }
        for &caller in &waiting {
            self.clock(self.executor.callers[caller].id, Speed::Stopped).await;
        }
        self.stalled.extend(&waiting);
        if keeps_entries {
            self.set(&peers, Cut).await;
        }
        if stops_clock {
            self.clock(old, Speed::Stopped).await;
        }
        self.cut_off.push(old);
        self.step(Step::Elect(others[0])).await;
        let is_brief = self.rng.chance(1, 3);
        if !is_brief {
            self.calls().await;
            if self.rng.chance(1, 3) {
                self.call(Some(Kind::Fill), REPLY_MS).await;
            }
            self.meanwhile(0, 1).await;
        }
        if keeps_entries && self.rng.chance(1, 2) {
            self.step(Step::Release(replies)).await;
        }
        if let Some(reader) = reader {
            let kind = pick(&mut self.rng, &[Some(Kind::Get), Some(Kind::Get), None]);
            self.call_by(reader, kind, 30).await;
        }
        self.cut_off.pop();
        self.set(&peers, Open).await;
        if stops_clock {
            self.clock(old, Speed::Normal).await;
        }
        self.wait(100, 250).await;
        if is_brief || self.rng.chance(1, 3) {
            self.step(Step::Elect(old)).await;
            self.calls().await;
        }
        for &caller in &waiting {
            self.clock(self.executor.callers[caller].id, Speed::Normal).await;
        }
        self.stalled.truncate(stalled_before);
        for caller in waiting {
            self.step(Step::AwaitReply { caller, most_ms: REPLY_MS }).await;
        }
    }

    /// Loses or delays the requests or the replies of one operation.
    async fn stall_client(&mut self) {
        let Some(caller) = self.idle(false) else { return self.wait(100, 500).await };
        let (id, mut servers) = ([self.executor.callers[caller].id], self.all_groups());
        if self.rng.chance(1, 2) {
            // The first attempt of the next call goes to the leader.
            self.call_by(caller, None, REPLY_MS).await;
        }
        let all = Links::between(&id, &servers);
        let group = self.group();
        let first = if self.rng.chance(2, 3) {
            // Followers can still send the client on.
            servers.retain(|it| !group.contains(it));
            servers.extend(self.executor.leader(&group));
            Links::one_way(&servers, &id)
        } else {
            Links::one_way(&id, &servers)
        };
        let state = pick(&mut self.rng, &[Cut, Holding, Holding]);
        self.set(&first, state).await;
        self.call_by(caller, None, 70).await;
        self.stall(caller, &all).await;
        if self.rng.chance(1, 2) {
            self.call_by(caller, None, REPLY_MS).await;
        }
    }

    /// Begins a change of the configuration. Returns its operator, some links that it needs, and
    /// about how many messages these carry.
    async fn begin_change(&mut self) -> Option<(usize, Links, u64)> {
        let caller = self.call(Some(Kind::Change), 0).await?;
        let (group, mut others) = (self.group(), self.all_groups());
        let (layout, id) = (&self.executor.layout, [self.executor.callers[caller].id]);
        let configurations = &layout.configurations.as_ref()?.1;
        Some(match (layout.has_controllers, self.rng.below(5)) {
            (true, 0..2) => (caller, Links::between(&id, configurations), 16),
            (true, _) => (caller, Links::between(&id, &others), 9),
            (false, 0) => (caller, Links::between(&group, configurations), 6),
            (false, _) => {
                others.retain(|it| !group.contains(it));
                (caller, Links::between(&group, &others), 8)
            }
        })
    }

    /// Interrupts a change of the configuration after any of its messages.
    async fn stall_change(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let passing = self.rng.below(messages);
        self.step(Step::Catch { links: links.clone(), passing, quiet_ms: 300 }).await;
        self.held.push(links.clone());
        self.set(&links, Cut).await;
        self.stall(caller, &links).await;
    }

    /// Holds back one message of a change after the other, and does the same harm each time.
    async fn walk_change(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let (harm, loses) = (self.rng.below(6), self.rng.chance(1, 2));
        let mut quiet_ms = 300;
        self.stalled.push(caller);
        for _ in 0..messages * 3 / 2 {
            let held = self.executor.late.len();
            self.step(Step::Catch { links: links.clone(), passing: 0, quiet_ms }).await;
            let Some(message) = self.executor.late.get(held) else { break };
            let (from, to) = (message.sender(), message.receiver());
            let groups = &self.executor.layout.groups;
            let senders = groups.iter().find(|it| it.1.contains(&from)).map(|it| it.1.clone());
            let may_be_done = senders.is_some() && self.executor.leader(&[from]).is_some();
            match (harm, senders) {
                (0..3, _) if may_be_done => self.duplicate(true).await,
                (3, _) => _ = self.call(None, 0).await,
                (4, Some(servers)) if may_be_done && self.rng.chance(1, 2) => {
                    self.step(Step::Restart(servers)).await;
                    self.step(Step::Elect(from)).await;
                }
                _ => {}
            }
            if (loses || harm == 5) && quiet_ms < REPLY_MS && self.rng.chance(1, 2) {
                quiet_ms = REPLY_MS;
            } else {
                quiet_ms = 200;
                self.step(Step::Release(Links::one_way(&[from], &[to]))).await;
            }
        }
        self.stalled.pop();
        self.step(Step::AwaitReply { caller, most_ms: REPLY_MS }).await;
    }

    /// Makes other moves while a caller waits. Then opens its links, and waits for it.
    async fn stall(&mut self, caller: usize, links: &Links) {
        let id = self.executor.callers[caller].id;
        let stops_clock = links.from == [id] && self.rng.chance(3, 4);
        if stops_clock {
            if self.rng.chance(1, 8) {
                // The caller runs out of any attempts, but can still read a configuration.
                let times = if self.executor.layout.configurations.is_some() { 9 } else { 40 };
                self.set(links, Cut).await;
                self.clock(id, Speed::Times(times)).await;
                self.wait(1_000, if times > 9 { 3_000 } else { 7_000 }).await;
            }
            self.clock(id, Speed::Stopped).await;
            self.set(links, Open).await;
        }
        self.stalled.push(caller);
        if self.rng.chance(1, 2) {
            if caller < CLIENTS { self.calls().await } else { self.change().await }
        }
        self.meanwhile(1, 2).await;
        self.stalled.pop();
        if stops_clock {
            self.clock(id, Speed::Normal).await;
        } else {
            self.set(links, Open).await;
        }
        if self.rng.chance(1, 4) {
            self.step(Step::Release(links.clone())).await;
        }
        self.step(Step::AwaitReply { caller, most_ms: 2 * REPLY_MS }).await;
    }

    /// Lets a follower miss some moves, catch up by the log or a snapshot, and lead.
    async fn lag(&mut self) {
        let servers = self.group();
        let Some((leader, others)) = self.whole_group(&servers).await else { return };
        let (behind, links) = (others[0], Links::between(&others[..1], &[leader, others[1]]));
        let state = pick(&mut self.rng, &[Cut, Cut, Holding]);
        self.set(&links, state).await;
        self.clock(behind, Speed::Stopped).await;
        self.cut_off.push(behind);
        self.meanwhile(1, 2).await;
        self.call(Some(Kind::Fill), 100).await;
        self.cut_off.pop();
        self.set(&links, Open).await;
        self.clock(behind, Speed::Normal).await;
        self.wait(150, 300).await;
        self.step(Step::Elect(behind)).await;
    }

    async fn lossy(&mut self) {
        self.step(Step::Lossy(true)).await;
        self.meanwhile(2, 3).await;
        self.step(Step::Lossy(false)).await;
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

    /// Returns the leader and the followers, in a random order, unless a server is cut off.
    async fn whole_group(&mut self, servers: &[NodeId]) -> Option<(NodeId, Vec<NodeId>)> {
        if servers.iter().any(|it| self.cut_off.contains(it)) {
            return None;
        }
        let (leader, mut others) = (self.leader(servers).await?, servers.to_vec());
        others.retain(|it| *it != leader);
        self.rng.shuffle(&mut others);
        Some((leader, others))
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
        if state == Holding {
            self.held.push(links.clone());
        }
        self.step(Step::Set { links: links.clone(), state })
    }

    fn clock(&mut self, node: NodeId, speed: Speed) -> Pending<'_, ()> {
        self.step(Step::Clock { node, speed })
    }
}
