//! What the service and the tests can do with a [`Raft`].

use super::{Raft, Role};
use crate::acknowledged::Acknowledged;
use crate::configurations::Configurations;
use crate::consensus::{Applied, Consensus, View};
use crate::encodings::hide_configuration;
use crate::members::{Change, ChangeError, Members};
use crate::message::{AppendEntriesReply, AppendOutcome, InstallSnapshot, Message};
use crate::node::{Cx, NEVER, Node, Timers};
use crate::rejoin::Rejoining;
use crate::snapshot::{put_configuration, take_configuration};
use crate::storage::{self, Forgotten};
use crate::types::{Config, Index, LogId, NotLeader, ReadId, Status, Term};
use labgob::Bytes;
use labgob::internal::Labelled;
use labrpc::{Instant, NodeId, Persister};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

impl Consensus for Raft {
    type Message = Message;
    const SHOWS_SNAPSHOTS: bool = true;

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
        self.check();
        Ok(id)
    }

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
        self.snapshot_keeping(cx, up_to, state, up_to.next());
    }

    fn snapshot_in(message: &mut Message) -> Option<(Term, &mut LogId, &mut Bytes)> {
        let Message::InstallSnapshot(InstallSnapshot { term, last, state }) = message else {
            return None;
        };
        hide_configuration(last, state);
        // The notice of a removal has a configuration, but no snapshot.
        if *last == LogId::BEFORE_FIRST && Labelled::of(state).is_some() {
            return None;
        }
        Some((*term, last, Labelled::bytes_mut(state)))
    }

    fn may_have_entries(message: &Message) -> bool {
        match message {
            Message::AppendEntries(request) => !request.entries.is_empty(),
            message => matches!(message, Message::InstallSnapshot(_)),
        }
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

    fn announce_commit(&mut self, cx: &mut Cx<'_>) {
        if let Role::Leader(leader) = &self.role {
            leader.announce_commit(&mut self.node, cx);
        }
    }

    fn drop_tail(&mut self, cx: &mut Cx<'_>) {
        let last = self.node.log.last_included();
        if !matches!(&self.role, Role::Leader(leader) if leader.has_follower_before(last.index)) {
            storage::trim(cx.disk, &mut self.node.log, last, last.index.next());
            self.check();
        }
    }

    fn steps_during_sync(&self) -> bool {
        true
    }

    /// Lets an acknowledgement of durable entries leave. A read round asks about such entries, so
    /// reads wait for no disk. The term must be durable too:
    ///
    /// 1. A follower acknowledges entry 7 of term 1 to the leader of term 3.
    /// 2. It crashes and is in term 1 again, so the leader of term 2 can replace that entry.
    /// 3. The leader of term 3 never probes below `matchIndex`, so it can't repair this log.
    ///
    /// A follower never acknowledges less in order to reply at once. If its disk hangs, it must
    /// fall silent, or a leader that can't commit would keep its quorum.
    fn may_leave(&self, message: &Message, disk: &dyn Persister) -> bool {
        let Message::AppendEntriesReply(AppendEntriesReply { outcome, .. }) = message else {
            return false;
        };
        let AppendOutcome::Matched(index) = outcome else { return false };
        disk.is_state_durable() && disk.durable_end().is_some_and(|end| index.get() < end)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.maybe_commit(&mut self.node, cx);
            self.check();
        }
    }

    fn step_down(&mut self, cx: &mut Cx<'_>) {
        if matches!(self.role, Role::Leader(_)) && self.node.quorum() > 1 {
            cx.note("stepped down", format_args!("as requested, in {}", self.node.term()));
            self.become_follower(cx, self.node.term());
            self.check();
        }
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

    fn members(&self, at: Index) -> Option<&Members> {
        if self.is_removed() && at >= self.node.log.last().index {
            return self.node.removed_by.as_ref();
        }
        self.node.configurations.at(at.max(self.node.log.last_included().index))
    }

    fn change(
        &mut self,
        cx: &mut Cx<'_>,
        version: u64,
        change: &Change,
        command: &[u8],
    ) -> Result<LogId, ChangeError> {
        if !self.node.may_change() {
            return Err(ChangeError::Unsupported);
        }
        self.check_no_transfer().map_err(ChangeError::NotLeader)?;
        let Role::Leader(leader) = &mut self.role else {
            return Err(ChangeError::NotLeader(self.not_leader()));
        };
        let configuration = self.node.next_configuration(cx.now, version, change)?;
        let id = leader.on_change(&mut self.node, cx, &configuration, command);
        self.check();
        Ok(id)
    }

    fn stand(&mut self, cx: &mut Cx<'_>) {
        if self.role == Role::Follower && self.node.may_vote() && self.node.is_voter() {
            self.become_candidate(cx);
            self.check();
        }
    }

    fn keeping_up(&mut self, now: Instant) -> Vec<NodeId> {
        self.node.keeping_up(now)
    }

    fn replace_list(message: &mut Message, new: Option<&Members>) -> Option<Members> {
        let old = take_configuration(message);
        if let Some(new) = new {
            put_configuration(message, new);
        }
        old
    }

    #[inline]
    fn commit_in(message: &Message) -> Option<Index> {
        match message {
            Message::AppendEntries(request) => Some(request.commit),
            _ => None,
        }
    }

    fn snapshot_keeping(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8], keep_from: Index) {
        self.node.take_snapshot(cx, up_to, state, keep_from);
        self.check();
    }

    fn trim_tail(&mut self, cx: &mut Cx<'_>, keep_from: Option<Index>) {
        let last = self.node.log.last_included();
        match keep_from {
            Some(keep_from) => self.node.trim_log(cx, last, keep_from),
            None => storage::trim(cx.disk, &mut self.node.log, last, last.index.next()),
        }
        self.check();
    }

    fn rest_of_memory(&self) -> Vec<u8> {
        let (configurations, lags) = (&self.node.configurations, &self.node.timers.lags);
        if *configurations == Configurations::default() && lags.is_empty() {
            Vec::new()
        } else {
            labgob::encode(&(configurations, lags))
        }
    }

    fn resume(&mut self, rest_of_memory: &[u8]) -> Result<(), labgob::Error> {
        self.node.uses_notices = false;
        if !rest_of_memory.is_empty() {
            (self.node.configurations, self.node.timers.lags) = labgob::decode(rest_of_memory)?;
        }
        Ok(())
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
