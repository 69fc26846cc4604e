//! A server of a group.

use super::master::MasterClerk;
use super::mistakes::{
    APPEND_AS_PUT, CONFIRM_BEFORE_COMMIT, CONFIRM_ONCE, DELETE_AFTER_TIMEOUT, DELETE_OLD_CONFIG,
    MISSING_KEY_WITHOUT_LOG, NO_NOOP, READ_WITHOUT_LOG, REPLIES_BY_INDEX,
};
use super::push_mistakes::{
    GET_JOINS_HEARTBEAT, MATCHES_CLERKS, MATCHES_NUMBERS, MATCHES_OPERATIONS,
    SNAPSHOT_CONFIRMS_WAITERS,
};
use super::state::{Command, Data, Move, State, Status};
use super::{Cx, Message, Reply};
use crate::harmless::{HIDES_RAFT, WAITS_LONG};
use crate::joined_reads::{EntryKind, JoinedReads};
use crate::lab4a::{RequestId, retry::Retry};
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Instant, Kind, NodeId, Process, Wire};
use lab::raft::{Applied, Consensus, Index, LogId, Raft, Term};
use lab::shardmaster::ConfigNum;
use lab::{GroupInfo, GroupStatus, LabServer, RecordingRaft, labgob};
use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

const QUERY_INTERVAL: Duration = Duration::from_millis(100);

/// How long the old owner keeps a shard with [`DELETE_AFTER_TIMEOUT`].
const MOVE_TIMEOUT: Duration = Duration::from_secs(2);

/// A leader's memory for one term and one configuration.
struct Leader {
    term: Term,
    num: ConfigNum,
    since: Instant,
    next_tick: Instant,
    next_push: Instant,
    has_queried: bool,
    /// The requests to old owners, each with the status that it ends.
    calls: BTreeMap<Move, (Status, Retry)>,
}

/// A clerk that waits for a log entry.
struct Waiter {
    clerk: NodeId,
    id: RequestId,
    op: Op,
    term: Term,
}

impl Waiter {
    /// Returns whether the entry at the waiter's index has its request.
    fn awaits(&self, term: Term, command: &Command) -> bool {
        match command {
            Command::Client(id, _) if MATCHES_CLERKS.is_active() => id.client == self.id.client,
            Command::Client(id, _) if MATCHES_NUMBERS.is_active() => id.seq == self.id.seq,
            Command::Client(_, op) if MATCHES_OPERATIONS.is_active() => *op == self.op,
            _ => term == self.term || REPLIES_BY_INDEX.is_active(),
        }
    }
}

pub(super) struct Group {
    raft: RecordingRaft<Raft>,
    master: MasterClerk,
    max_raft_state: Option<usize>,
    pushes: bool,
    state: State,
    applied: LogId,
    snapshot: LogId,
    leader: Option<Leader>,
    waiting: BTreeMap<Index, Waiter>,
    joined: JoinedReads<(NodeId, RequestId, Op)>,
    /// The servers of new owners that wait for a deletion.
    deletions: BTreeMap<Move, NodeId>,
}

impl Group {
    pub(crate) fn boot(
        cx: &mut Cx<'_>,
        info: &GroupInfo<'_>,
        config: &Config,
        pushes: bool,
    ) -> Self {
        let raft = cx
            .within(Message::Raft, |cx| RecordingRaft::boot(cx, info.servers, config.raft.clone()));
        let mut server = Self {
            raft,
            master: MasterClerk::new(cx, info.masters),
            max_raft_state: config.max_raft_state,
            pushes,
            state: State::new(info.gid, info.shards, pushes),
            applied: LogId::BEFORE_FIRST,
            snapshot: LogId::BEFORE_FIRST,
            leader: None,
            waiting: BTreeMap::new(),
            joined: JoinedReads::new(),
            deletions: BTreeMap::new(),
        };
        server.advance(cx);
        server
    }

    /// Proposes a command if this server leads and the command can take effect.
    fn propose(&mut self, cx: &mut Cx<'_>, command: &Command) -> Option<LogId> {
        // `on_request` decides about a clerk's request.
        if !matches!(command, Command::Client(..)) && !self.state.accepts(command) {
            return None;
        }
        let entry =
            cx.within(Message::Raft, |cx| self.raft.propose(cx, &labgob::encode(command))).ok()?;
        let kind = match command {
            Command::Noop => EntryKind::Noop,
            Command::Client(_, op) => EntryKind::of(op),
            _ => EntryKind::Write,
        };
        self.joined.joinable = kind.is_joined_by_gets().then_some(entry);
        Some(entry)
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, clerk: NodeId, id: RequestId, op: Op) {
        if !self.is_leader() {
            return cx.send(clerk, Message::Reply(id, Reply::NotLeader));
        }
        if !self.pushes && !self.state.serves(op.key()) {
            return cx.send(clerk, Message::Reply(id, Reply::WrongGroup));
        }
        let is_ready = self.applied.term == self.raft.status().term;
        let skips_log = READ_WITHOUT_LOG.is_active()
            || MISSING_KEY_WITHOUT_LOG.is_active() && self.state.get(op.key()).is_empty();
        if let Op::Get { .. } = op
            && let Some(entry) = self.joined.pending_entry(&self.raft.status())
        {
            return self.joined.join(entry, (clerk, id, op));
        }
        let op = match op {
            Op::Get { .. } if GET_JOINS_HEARTBEAT.is_active() && is_ready => {
                return self.joined.join(self.applied, (clerk, id, op));
            }
            Op::Get { key } if skips_log && is_ready => {
                return cx.send(clerk, Message::Reply(id, Reply::Done(self.state.get(&key))));
            }
            Op::Append { key, value } if APPEND_AS_PUT.is_active() && is_ready => {
                Op::Put { value: self.state.get(&key) + &value, key }
            }
            op => op,
        };
        if let Some(LogId { term, index }) = self.propose(cx, &Command::Client(id, op.clone())) {
            self.waiting.insert(index, Waiter { clerk, id, op, term });
        }
    }

    fn answer_joined_gets(&mut self, cx: &mut Cx<'_>) {
        for (clerk, id, op) in self.joined.take_ready(self.applied) {
            cx.send(clerk, Message::Reply(id, self.state.apply(Command::Client(id, op))));
        }
    }

    fn on_pull(&self, cx: &mut Cx<'_>, from: NodeId, transfer: Move) {
        // A leaving shard never changes, so even a deposed leader has the right data.
        if self.is_leader() && self.state.is_at(transfer, Status::Leaving) {
            cx.send(from, Message::Shard(transfer, self.state.export(transfer.shard)));
        } else {
            cx.send(from, Message::Refused(transfer));
        }
    }

    fn on_shard(&mut self, cx: &mut Cx<'_>, from: NodeId, transfer: Move, data: Data) {
        if self.propose(cx, &Command::Install(transfer, data)).is_none() {
            return;
        }
        if let Some((Status::Pulling, retry)) = self.call(transfer) {
            retry.on_answer(from);
        }
        if CONFIRM_BEFORE_COMMIT.is_active() {
            cx.send(from, Message::Delete(transfer));
        }
    }

    fn on_delete(&mut self, cx: &mut Cx<'_>, from: NodeId, transfer: Move) {
        let logged = if DELETE_OLD_CONFIG.is_active() {
            self.state.current_move(transfer.shard)
        } else {
            transfer
        };
        if self.propose(cx, &Command::Delete(logged)).is_some() || self.state.has_deleted(transfer)
        {
            self.deletions.insert(transfer, from);
        } else {
            cx.send(from, Message::Refused(transfer));
        }
    }

    fn on_deleted(&mut self, cx: &mut Cx<'_>, from: NodeId, transfer: Move) {
        if self.propose(cx, &Command::Finish(transfer)).is_some()
            && let Some((_, retry)) = self.call(transfer)
        {
            retry.on_answer(from);
        }
    }

    fn call(&mut self, transfer: Move) -> Option<&mut (Status, Retry)> {
        self.leader.as_mut()?.calls.get_mut(&transfer)
    }

    /// Ends each step: applies the committed entries, and does a leader's work.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        loop {
            self.apply(cx);
            let commit = self.raft.status().commit;
            self.maybe_lead(cx);
            // A group of one server commits what it proposes at once.
            if self.raft.status().commit == commit {
                break;
            }
        }
        for (transfer, server) in &self.deletions {
            if self.state.has_deleted(*transfer) {
                cx.send(*server, Message::Deleted(*transfer));
            }
        }
        self.deletions.retain(|transfer, _| !self.state.has_deleted(*transfer));
        self.maybe_snapshot(cx);
    }

    fn apply(&mut self, cx: &mut Cx<'_>) {
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            match applied {
                Applied::Command { id: entry, command } => {
                    let command = labgob::decode(command).expect("the log has only commands");
                    let waiter = self.waiting.remove(&entry.index);
                    let waiter = waiter.filter(|waiter| waiter.awaits(entry.term, &command));
                    let reply = self.state.apply(command);
                    self.applied = entry;
                    if let Some(waiter) = waiter {
                        cx.send(waiter.clerk, Message::Reply(waiter.id, reply));
                    }
                    self.answer_joined_gets(cx);
                }
                Applied::Snapshot { last, state } => {
                    let state = labgob::decode(state).expect("a snapshot is a state");
                    self.state.load(state, self.applied == LogId::BEFORE_FIRST);
                    self.applied = last;
                    self.snapshot = last;
                    let later = self.waiting.split_off(&last.index.next());
                    let covered = mem::replace(&mut self.waiting, later);
                    if SNAPSHOT_CONFIRMS_WAITERS.is_active() {
                        for Waiter { clerk, id, .. } in covered.into_values() {
                            cx.send(clerk, Message::Reply(id, Reply::Done(String::new())));
                        }
                    }
                }
            }
        }
    }

    fn maybe_snapshot(&mut self, cx: &mut Cx<'_>) {
        let Some(limit) = self.max_raft_state else { return };
        if self.applied != self.snapshot && cx.disk.raft_state_bytes() >= limit - limit / 10 {
            self.snapshot = self.applied;
            let state = labgob::encode(&self.state);
            cx.within(Message::Raft, |cx| self.raft.snapshot(cx, self.applied.index, &state));
        }
    }

    fn maybe_lead(&mut self, cx: &mut Cx<'_>) {
        let status = self.raft.status();
        let num = self.state.config.num;
        let previous = self.leader.take().filter(|leader| leader.term == status.term);
        if !status.is_leader {
            return;
        }
        if previous.is_none() && !NO_NOOP.is_active() {
            self.propose(cx, &Command::Noop);
        }
        let mut leader = previous.filter(|leader| leader.num == num).unwrap_or_else(|| Leader {
            term: status.term,
            num,
            since: cx.now,
            next_tick: cx.now,
            next_push: cx.now,
            has_queried: false,
            calls: BTreeMap::new(),
        });
        if leader.next_tick <= cx.now {
            leader.next_tick = cx.now + QUERY_INTERVAL;
            leader.has_queried = false;
            if DELETE_AFTER_TIMEOUT.is_active() && leader.since + MOVE_TIMEOUT <= cx.now {
                for shard in self.state.config.all_shards() {
                    self.propose(cx, &Command::Delete(Move { shard, num }));
                }
            }
        }
        if !leader.has_queried && self.state.is_settled() {
            leader.has_queried = true;
            self.master.maybe_query(cx, Some(num.next()));
        }
        for shard in self.state.config.all_shards() {
            self.maybe_call(cx, &mut leader, Move { shard, num });
        }
        if self.pushes && leader.next_push <= cx.now {
            let ticks = if WAITS_LONG.is_active() { 5 } else { 1 };
            leader.next_push = cx.now + ticks * QUERY_INTERVAL;
            self.push(cx);
        }
        self.leader = Some(leader);
    }

    /// Sends each leaving shard to all servers of its new owner.
    fn push(&self, cx: &mut Cx<'_>) {
        let config = &self.state.config;
        for shard in config.all_shards() {
            if self.state.status(shard) == Status::Leaving
                && let Some(owner) = config.owner(shard)
            {
                let transfer = self.state.current_move(shard);
                for &server in &config.groups[&owner] {
                    cx.send(server, Message::Push(transfer, self.state.export(shard)));
                }
            }
        }
    }

    /// Sends the next request of a move to the old owner, if one is due.
    fn maybe_call(&mut self, cx: &mut Cx<'_>, leader: &mut Leader, transfer: Move) {
        let status = self.state.status(transfer.shard);
        let request = match status {
            Status::Pulling if !self.pushes => Message::Pull(transfer),
            Status::Confirming => Message::Delete(transfer),
            _ => {
                leader.calls.remove(&transfer);
                return;
            }
        };
        let servers = self.state.source(transfer.shard);
        let (called_in, retry) =
            leader.calls.entry(transfer).or_insert_with(|| (Status::Absent, Retry::new(servers)));
        if *called_in != status {
            *called_in = status;
            retry.start(cx.now);
        }
        let Some(server) = retry.poll(cx.now) else { return };
        if CONFIRM_ONCE.is_active() && status == Status::Confirming {
            for server in servers {
                cx.send(*server, request.clone());
            }
            retry.on_answer(server);
            self.propose(cx, &Command::Finish(transfer));
        } else {
            cx.send(server, request);
        }
    }
}

impl Process for Group {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Raft(message) => {
                let is_reply = message.kind() == Kind::Reply;
                cx.within(Message::Raft, |cx| self.raft.on_message(cx, from, message));
                // In a group of three, one follower and the leader are a majority.
                if GET_JOINS_HEARTBEAT.is_active() && is_reply && self.is_leader() {
                    self.answer_joined_gets(cx);
                }
            }
            Message::Master(_) => {
                self.master.on_message(cx, from, message);
                if let Some(config) = self.master.take_config() {
                    self.propose(cx, &Command::Configure(config));
                }
            }
            Message::Request(id, op) => self.on_request(cx, from, id, op),
            Message::Pull(transfer) => self.on_pull(cx, from, transfer),
            Message::Shard(transfer, data) | Message::Push(transfer, data) => {
                self.on_shard(cx, from, transfer, data);
            }
            Message::Delete(transfer) => self.on_delete(cx, from, transfer),
            Message::Deleted(transfer) => self.on_deleted(cx, from, transfer),
            Message::Refused(transfer) => {
                if let Some((_, retry)) = self.call(transfer) {
                    retry.on_refusal(cx.now, from);
                }
            }
            Message::Reply(..)
            | Message::Parcel(_)
            | Message::Confirmed(_)
            | Message::Numbered(..) => {}
        }
        self.advance(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        if self.raft.next_wakeup().is_some_and(|at| at <= cx.now) {
            cx.within(Message::Raft, |cx| self.raft.on_wakeup(cx));
        }
        self.master.on_wakeup(cx);
        self.advance(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let own = self.leader.as_ref().map(|leader| {
            let calls = leader.calls.values().filter_map(|(_, retry)| retry.due);
            calls.fold(leader.next_tick, Instant::min)
        });
        [own, self.raft.next_wakeup(), self.master.next_wakeup()].into_iter().flatten().min()
    }
}

impl LabServer for Group {
    fn is_leader(&self) -> bool {
        self.raft.status().is_leader
    }

    fn replica(&self) -> Option<&dyn lab::Replica> {
        if HIDES_RAFT.is_active() { None } else { Some(&self.raft) }
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        Some(format!("{:?}", labgob::decode::<Command>(command).ok()?))
    }

    fn group_status(&self) -> Option<GroupStatus<'_>> {
        (!self.pushes).then(|| self.state.group_status(self.applied.index.get()))
    }
}
