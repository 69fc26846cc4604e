//! The moves within one group: they change who leads, and where its state comes from.

use super::{Mover, REPLY_MS};
use crate::adversary::load::Kind;
use crate::adversary::step::LinkState::{Cut, Holding, Open};
use crate::adversary::step::{Links, Speed, Step};
use crate::random::pick;
use harness::run::Testbed;
use labrpc::NodeId;

impl<C: Testbed> Mover<'_, C> {
    pub(super) async fn elect(&mut self) {
        let servers = self.group();
        let server = self.connected(&servers);
        self.step(Step::Elect(server)).await;
    }

    /// Restarts one server or all of a group, from a snapshot or the log, and lets it lead.
    pub(super) async fn restart(&mut self) {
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

    /// Replaces a leader that has entries in flight. It doesn't learn of that for a while, and may
    /// then lead again.
    pub(super) async fn depose(&mut self) {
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
            self.step(Step::Wait { ms: 60 }).await;
        }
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

    /// Begins some calls. Returns the clients that are stalled, so that they don't try again.
    async fn calls_in_flight(&mut self) -> Vec<usize> {
        let mut waiting = Vec::new();
        for _ in 0..pick(&mut self.rng, &[1, 2, 3, 3]) {
            waiting.extend(self.call(None, 0).await);
        }
        if self.rng.chance(1, 25) {
            self.step(Step::Crowd { clerks: 20, calls: 1, kind: Kind::Put }).await;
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

    /// Lets a follower miss some moves, catch up by the log or a snapshot, and lead.
    pub(super) async fn lag(&mut self) {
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
}
