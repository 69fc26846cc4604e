//! The trips within one group: they change who leads, and where its state comes from.

use super::{Mover, REPLY_MS};
use crate::adversary::load::Kind;
use crate::adversary::step::LinkState::{Cut, Holding, Open};
use crate::adversary::step::{Links, Speed, Step};
use crate::random::pick;
use harness::run::Testbed;
use labrpc::NodeId;

impl<C: Testbed> Mover<'_, C> {
    /// Lets one server or all of a group return to an earlier snapshot, or to the start of the log.
    pub(super) async fn restart_trip(&mut self) {
        let mut servers = self.group();
        if self.rng.chance(5, 6) {
            self.call(Some(Kind::Fill), REPLY_MS).await;
            servers = self.last_answerer().unwrap_or(servers);
        }
        if self.rng.chance(3, 5) {
            // The restart then returns to a state in which these messages were still awaited.
            self.release_all().await;
            self.work().await;
        } else if self.rng.chance(1, 2) {
            self.meanwhile().await;
        }
        let server = match self.executor.leader(&servers) {
            Some(leader) if self.rng.chance(2, 3) => leader,
            _ => self.connected(&servers),
        };
        if self.rng.chance(1, 6) {
            let (wait_ms, writes) = (self.rng.below(25), self.rng.below(4) as u32);
            self.call(Some(Kind::Fill), wait_ms).await;
            self.step(Step::Tear { server, writes }).await;
            self.call(None, 50).await;
        }
        let restarted = if self.rng.chance(3, 4) { servers.clone() } else { vec![server] };
        self.step(Step::Restart(restarted)).await;
        self.lead(server, &servers).await;
        self.read().await;
    }

    /// Replaces a leader that has entries in flight. It doesn't learn of that for a while, and may
    /// then lead again.
    pub(super) async fn leader_trip(&mut self) {
        let servers = self.group();
        let Some((old, others)) = self.whole_group(&servers).await else { return };
        let (peers, replies) = (Links::between(&[old], &others), Links::one_way(&others, &[old]));
        let keeps_entries = self.rng.chance(2, 5);
        let stops_clock = self.rng.chance(1, 2);
        // This client knows the old leader, and won't hear of the new one.
        let reader = self.call(Some(Kind::Get), 60).await;
        self.stalled.extend(reader);
        if keeps_entries {
            self.set(&replies, Holding).await;
        } else {
            self.set(&peers, Cut).await;
        }
        let waiting = self.calls_in_flight().await;
        if keeps_entries {
            self.set(&peers, Cut).await;
        }
        if stops_clock {
            self.clock(old, Speed::Stopped).await;
        }
        self.cut_off.push(old);
        if self.rng.chance(1, 3) {
            self.lead(others[0], &others).await;
        } else {
            // Copies of the waiting clients' requests would reach this leader, and end their wait.
            self.step(Step::Elect(others[0])).await;
        }
        let is_brief = self.rng.chance(1, 3);
        if !is_brief {
            self.meanwhile().await;
            if self.rng.chance(1, 3) {
                self.call(Some(Kind::Fill), REPLY_MS).await;
            }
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
        if is_brief || self.rng.chance(1, 2) {
            self.lead(old, &servers).await;
            self.work().await;
        }
        for &caller in &waiting {
            self.clock(self.executor.callers[caller].id, Speed::Normal).await;
        }
        self.stalled.retain(|it| !waiting.contains(it) && Some(*it) != reader);
    }

    /// Begins some calls. Returns the clients that are stalled, so that they don't try again.
    async fn calls_in_flight(&mut self) -> Vec<usize> {
        let mut waiting = Vec::new();
        for _ in 0..pick(&mut self.rng, &[1, 2, 3, 3]) {
            waiting.extend(self.call(None, 0).await);
        }
        self.wait(30, 70).await;
        if self.rng.chance(1, 4) {
            return Vec::new();
        }
        for &caller in &waiting {
            self.clock(self.executor.callers[caller].id, Speed::Stopped).await;
        }
        self.stalled.extend(&waiting);
        waiting
    }

    /// Lets a follower fall behind, catch up by the log or a snapshot, and lead.
    pub(super) async fn follower_trip(&mut self) {
        let servers = self.group();
        let Some((leader, others)) = self.whole_group(&servers).await else { return };
        let (behind, links) = (others[0], Links::between(&others[..1], &[leader, others[1]]));
        let state = pick(&mut self.rng, &[Cut, Cut, Holding]);
        self.set(&links, state).await;
        self.clock(behind, Speed::Stopped).await;
        self.cut_off.push(behind);
        if self.executor.layout.has_shards() && self.rng.chance(1, 2) {
            self.change(REPLY_MS).await;
            self.wait(100, 400).await;
        }
        self.meanwhile().await;
        self.call(Some(Kind::Fill), 100).await;
        self.cut_off.pop();
        self.set(&links, Open).await;
        self.clock(behind, Speed::Normal).await;
        self.wait(150, 300).await;
        self.lead(behind, &servers).await;
        if state == Holding {
            self.step(Step::Release(links)).await;
        }
    }

    /// Lets a server lead the others. Its first entry may wait at a boundary, or be lost.
    async fn lead(&mut self, server: NodeId, servers: &[NodeId]) {
        self.step(Step::Elect(server)).await;
        let mut followers = servers.to_vec();
        followers.retain(|it| *it != server && !self.cut_off.contains(it));
        if !self.executor.leads(server) || followers.is_empty() {
            return;
        }
        if followers.len() == 2 && self.rng.chance(1, 8) {
            self.lose_entry(server, &followers).await;
        }
        if self.rng.chance(5, 6) {
            let replies = Links::one_way(&followers, &[server]);
            self.set(&replies, Holding).await;
            if self.rng.chance(1, 2) {
                self.call(None, 30).await;
            }
            self.boundary().await;
            self.repeat().await;
            self.set(&replies, Open).await;
            self.step(Step::Release(replies)).await;
        }
    }

    /// Lets a follower lead briefly, and replace the entry that the leader has just proposed. The
    /// follower hears no outside node, so it can't propose that entry itself.
    pub(super) async fn lose_entry(&mut self, leader: NodeId, followers: &[NodeId]) {
        let peers = Links::between(&[leader], followers);
        let mut outside = self.executor.nodes();
        outside.retain(|it| *it != leader && !followers.contains(it));
        // Opening their links afterwards would end their holds.
        for &caller in &self.stalled {
            outside.retain(|it| *it != self.executor.callers[caller].id);
        }
        let outside = Links::one_way(&outside, followers);
        self.set(&peers, Holding).await;
        self.set(&outside, Holding).await;
        self.step(Step::Elect(followers[0])).await;
        self.wait(15, 30).await;
        self.set(&peers, Open).await;
        self.step(Step::Release(Links::one_way(followers, &[leader]))).await;
        self.wait(15, 30).await;
        self.step(Step::Elect(leader)).await;
        self.set(&outside, Open).await;
    }

    /// Returns the leader and the followers, in a random order, unless a server is cut off.
    pub(super) async fn whole_group(
        &mut self,
        servers: &[NodeId],
    ) -> Option<(NodeId, Vec<NodeId>)> {
        if servers.iter().any(|it| self.cut_off.contains(it)) {
            return None;
        }
        let (leader, mut others) = (self.leader(servers).await?, servers.to_vec());
        others.retain(|it| *it != leader);
        self.rng.shuffle(&mut others);
        Some((leader, others))
    }
}
