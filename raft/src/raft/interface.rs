//! What the service and the tests can do with a [`Raft`].

use super::{Raft, Role};
use crate::beyond::acknowledged::Acknowledged;
use crate::beyond::configurations::Configurations;
use crate::beyond::members::ChangeError;
use crate::beyond::rejoin::Rejoining;
use crate::consensus::{Applied, Consensus, View};
use crate::message::Message;
use crate::node::{Cx, NEVER, Node, Timers};
use crate::storage::{self, Forgotten};
use crate::types::{Config, Index, LogId, NotLeader, ReadId, Status, Term};
use labrpc::{Instant, NodeId, Persister};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

impl Consensus for Raft {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        let is_added = peers.is_empty() && config.pre_vote && config.check_quorum;
        assert!(
            is_added || !peers.is_empty(),
            "{} has no peers, but {}",
            cx.me,
            ChangeError::Unsupported
        );
        assert!(is_added || peers.contains(&cx.me), "{} is not in the cluster {peers:?}", cx.me);
        assert!((1..=1024).contains(&config.max_entries), "max_entries out of range: {config:?}");
        assert!((1..=64).contains(&config.max_in_flight), "max_in_flight out of range: {config:?}");
        assert!(
            (1..=labgob::LENGTH_LIMIT).contains(&config.max_append_bytes),
            "max_append_bytes out of range: {config:?}"
        );
        assert!(!config.heartbeat.is_zero(), "heartbeat is zero: {config:?}");
        assert!(!config.retry.is_zero(), "retry is zero: {config:?}");
        let (hard_state, log) = storage::load(cx.disk, &config);
        let peers = others(cx.me, peers);
        let times = vec![cx.now; peers.len()];
        let timers = Timers {
            election: cx.now,
            resend: times.clone(),
            give_up: times.clone(),
            round: cx.now,
            awaits_since: cx.now,
            replied: times,
            lags: Vec::new(),
        };
        // After a restart, only the entries in the snapshot are known to be committed. A leader
        // will report later commits.
        let commit_index = log.last_included().index;
        let mut node = Node {
            me: cx.me,
            peers,
            config,
            hard_state,
            log,
            commit_index,
            last_applied: Index::BEFORE_FIRST,
            leader: None,
            leader_lost: false,
            out_of_order: BTreeMap::new(),
            reads_taken: 0,
            finished_reads: VecDeque::new(),
            refused: 0,
            acknowledged: Acknowledged::default(),
            configurations: Configurations::default(),
            uses_notices: true,
            removed_by: storage::read_removal(cx.disk),
            timers,
        };
        node.load_configurations(cx.disk, is_added);
        node.await_leader(cx);
        if node.term() == Term::default() {
            node.timers.election = node.timers.election + node.config.first_election_delay;
        }
        let has_lost_disk = node.hard_state.forgotten == Forgotten::Everything;
        let role = if has_lost_disk && node.removed_by.is_none() {
            Role::Rejoining(Rejoining::new(&node, cx))
        } else {
            Role::Follower
        };
        let raft = Self { node, role };
        raft.check();
        let last = raft.node.log.last();
        if last.index > commit_index {
            cx.note("restarted with entries", format_args!("up to {last}"));
        }
        raft
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if let Err(why) = self.handle(cx, from, message) {
            self.node.refused += 1;
            cx.note("refused", format_args!("a message from {from}: {why:?}"));
        }
        self.check();
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        let node = &mut self.node;
        match &mut self.role {
            Role::Leader(_) if node.config.check_quorum && !node.has_quorum(cx.now) => {
                cx.note("stepped down", format_args!("no majority replied in {}", node.term()));
                self.become_follower(cx, self.node.term());
            }
            Role::Leader(leader) => leader.on_wakeup(node, cx),
            Role::Rejoining(rejoining) => rejoining.on_wakeup(node, cx),
            _ if cx.now >= node.timers.election => self.on_election_timeout(cx),
            Role::Follower => {}
            Role::PreCandidate(pre_candidate) => pre_candidate.on_wakeup(node, cx),
            Role::Candidate(candidate) => candidate.on_wakeup(node, cx),
        }
        self.check();
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        let is_followed = self.role == Role::Follower && self.node.leader == Some(peer);
        if self.node.config.pre_vote && is_followed {
            cx.note("lost the connection to the leader", format_args!("{peer}"));
            self.node.on_leader_lost(cx);
        }
        let slot = self.node.peers.iter().position(|other| *other == peer);
        if let (Role::Leader(leader), Some(slot)) = (&mut self.role, slot) {
            leader.on_lost(&mut self.node, cx, slot);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let Timers { election, resend, round, .. } = &self.node.timers;
        match &self.role {
            Role::Follower => Some(*election),
            Role::Rejoining(rejoining) => rejoining.next_wakeup(&self.node),
            Role::PreCandidate(_) | Role::Candidate(_) => {
                resend.iter().copied().chain([*election]).min()
            }
            Role::Leader(leader) => {
                let round = leader.reads.is_round_open().then_some(*round);
                let batch = leader.has_batch(&self.node).then_some(Instant::ZERO);
                resend.iter().copied().chain(round).chain(batch).min().filter(|at| *at != NEVER)
            }
        }
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.check_no_transfer()?;
        let Role::Leader(leader) = &mut self.role else {
            return Err(self.not_leader());
        };
        let id = leader.on_proposal(&mut self.node, cx, command);
        // A batch is checked once, in the step that sends it.
        if !self.node.config.batching || self.node.peers.is_empty() {
            self.check();
        }
        Ok(id)
    }

    #[inline]
    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        let Node { log, commit_index, last_applied, .. } = &mut self.node;
        if *last_applied < log.last_included().index {
            let (last, state) = storage::read_snapshot(disk).expect("the snapshot is on disk");
            *last_applied = last.index;
            return Some(Applied::Snapshot { last, state });
        }
        if *last_applied >= *commit_index {
            return None;
        }
        *last_applied = last_applied.next();
        let entry = storage::read_entry(disk, last_applied.get());
        let id = LogId { term: entry.term, index: *last_applied };
        Some(Applied::Command { id, command: entry.command })
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8]) {
        self.node.take_snapshot(cx, up_to, state, up_to.next());
        self.check();
    }

    fn read(&mut self, cx: &mut Cx<'_>) -> Option<Result<ReadId, NotLeader>> {
        let Role::Leader(leader) = &mut self.role else {
            return Some(Err(self.not_leader()));
        };
        let id = leader.on_read(&mut self.node, cx);
        self.check();
        Some(Ok(id))
    }

    fn next_read(&mut self) -> Option<(ReadId, Result<Index, NotLeader>)> {
        let (id, index) = self.node.finished_reads.pop_front()?;
        // The new leader is looked up only now, because this server may have learned of it after
        // the read failed.
        Some((id, index.ok_or(self.not_leader())))
    }

    fn status(&self) -> Status {
        Status {
            term: self.node.term(),
            is_leader: matches!(self.role, Role::Leader(_)),
            last: self.node.log.last(),
            commit: self.node.commit_index,
            refused: self.node.refused,
        }
    }

    fn leader(&self) -> Option<NodeId> {
        self.node.leader
    }

    fn view(&self) -> Option<&dyn View> {
        Some(self)
    }
}

/// Returns each server except `me` once. A server that counted twice would distort majorities.
fn others(me: NodeId, servers: &[NodeId]) -> Vec<NodeId> {
    let mut others = Vec::new();
    for server in servers {
        if *server != me && !others.contains(server) {
            others.push(*server);
        }
    }
    others
}

impl View for Raft {
    fn voted_for(&self) -> Option<NodeId> {
        self.node.hard_state.voted_for
    }

    fn may_vote(&self) -> bool {
        self.node.may_vote()
    }

    fn forgetful(&self) -> Option<NodeId> {
        self.node.acknowledged.forgetful().map(|slot| self.node.peers[slot])
    }

    fn match_index(&self, follower: NodeId) -> Option<Index> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.match_index(self.node.peers.iter().position(|peer| *peer == follower)?)
    }

    fn log(&self) -> Range<Index> {
        self.node.log.range()
    }

    fn last_included(&self) -> LogId {
        self.node.log.last_included()
    }

    fn entry<'a>(&'a self, disk: &'a dyn Persister, index: Index) -> Option<(Term, &'a [u8])> {
        if !self.node.log.range().contains(&index) {
            return None;
        }
        let term = self.node.log.term_at(index)?;
        let entry = storage::read_entry(disk, index.get());
        assert!(entry.term == term, "entry {index}: {term} in memory, {} on disk", entry.term);
        Some((term, entry.command))
    }
}
