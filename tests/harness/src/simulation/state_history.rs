//! The state of every server at every moment of a run: its role, its term, its log. The
//! [viewer](crate::viewer) shows it next to the trace.
//!
//! After each step, a [`StateRecorder`] stores what has changed at the server. Recording doesn't
//! influence the run.

use super::{ClusterMonitor, Replica};
use crate::node::Node;
use labrpc::{Disk, Event, NodeId, Process, Record, SimTime, World};
use litemap::LiteMap;
use raft::{Index, LogId, Status, Term, View};
use std::collections::BTreeMap;

/// The largest number of characters to keep of a command.
const MAX_COMMAND: usize = 120;

/// The role of a server in its current term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is neither a candidate nor a leader.
    Follower,
    /// It has voted for itself and does not know a leader of its term.
    Candidate,
    /// It believes that it leads the term.
    Leader,
}

/// The state of a server, without its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct State {
    /// Its role.
    pub role: Role,
    /// The latest term it has seen.
    pub term: Term,
    /// Its vote in that term, if its Raft shows the vote.
    pub vote: Option<NodeId>,
    /// The leader of that term, once the server has received a message from it. Known only if the
    /// run is traced.
    pub leader: Option<NodeId>,
    /// The highest index that it knows to be committed.
    pub commit: Index,
    /// The last index that it has applied since its latest start.
    pub applied: Index,
    /// The last entry that its snapshot covers.
    pub covered: LogId,
    /// The last entry of its log.
    pub last: LogId,
}

/// A change of a log: the entries from an index on are replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogChange {
    /// The first index that has changed.
    pub from: Index,
    /// The new entries, from the index `from` to the end of the log. For each entry: its term, and
    /// the position of its command in [`StateHistory::commands`].
    pub entries: Vec<(Term, usize)>,
}

/// The state of a server after a step that changed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateChange {
    /// The number of the step in the trace. Without a trace, the number of events so far.
    pub event: u64,
    /// The server.
    pub node: NodeId,
    /// Its new state.
    pub state: State,
    /// The change of its log, if there was one.
    pub log: Option<LogChange>,
}

/// The servers of one replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The name of the cluster.
    pub name: String,
    /// Its servers.
    pub servers: Vec<NodeId>,
}

/// An operation of a client, in simulated time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCall {
    /// The client.
    pub node: NodeId,
    /// When the operation began.
    pub began: SimTime,
    /// When it returned, or `None` if it never did.
    pub ended: Option<SimTime>,
    /// The request and the reply, as text.
    pub what: String,
    /// Whether the operation is a read.
    pub is_read: bool,
}

/// A message, and the step that sent it. The trace tells only when a message was sent, and a node
/// may take several steps at the same time.
#[derive(Clone, Debug)]
pub(crate) struct SentMessage {
    /// The [number](Record::number) of the event that caused the step.
    pub event: u64,
    pub from: NodeId,
    pub to: NodeId,
    pub at: SimTime,
    /// The `Debug` text, as in the trace.
    pub text: String,
}

/// The states of all servers during a run.
#[derive(Clone, Debug, Default)]
pub struct StateHistory {
    /// The clusters. All other nodes are clients.
    pub clusters: Vec<Cluster>,
    /// All changes, in the order of the steps.
    pub changes: Vec<StateChange>,
    /// The commands of all entries as text. Long ones are cut.
    pub commands: Vec<String>,
    /// All operations of clients.
    pub calls: Vec<ClientCall>,
    /// Whether the states tell only terms, leaders and applied commands, as for a solution in Go.
    pub is_opaque: bool,
    pub(crate) sent: Vec<SentMessage>,
}

/// Records the [`StateHistory`] of a run.
#[derive(Clone, Debug, Default)]
pub struct StateRecorder {
    history: StateHistory,
    /// The state of each server after its latest step.
    servers: LiteMap<NodeId, Known>,
    /// The time at which each leader was elected, by the cluster's number, the term and the server.
    leaders: LiteMap<(usize, Term, NodeId), SimTime>,
    /// The position of each command in the history. Each cluster has its own table, because the
    /// same bytes may be different commands in different clusters.
    commands: LiteMap<usize, BTreeMap<Vec<u8>, usize>>,
}

#[derive(Clone, Debug)]
struct Known {
    life: u32,
    /// The number that the server's next [`ApplyRecord`](super::ApplyRecord) will have.
    next_record: u64,
    state: State,
    log: Log,
}

/// The entries of a server's log.
#[derive(Clone, Debug)]
struct Log {
    /// The index of the first entry in `entries`.
    first: u64,
    entries: Vec<(Term, usize)>,
}

impl Default for Log {
    fn default() -> Self {
        Self { first: 1, entries: Vec::new() }
    }
}

impl Log {
    /// Returns the change from this log to a later one, or `None` if they are equal. Entries that
    /// were dropped at the start of the log don't count as a change.
    fn change_to(&self, now: &Self) -> Option<LogChange> {
        let skipped = now.first.checked_sub(self.first).map(|skipped| skipped as usize);
        let kept = skipped.and_then(|skipped| self.entries.get(skipped..));
        if kept == Some(&now.entries) {
            return None;
        }
        let pairs = kept.unwrap_or_default().iter().zip(&now.entries);
        let same = pairs.take_while(|(old, new)| old == new).count();
        let from = Index::new(now.first + same as u64);
        Some(LogChange { from, entries: now.entries[same..].to_vec() })
    }
}

impl StateRecorder {
    /// Returns the history so far.
    pub fn history(&self) -> &StateHistory {
        &self.history
    }

    /// Records the state of a node after its step. Ignores clients.
    pub fn record(&mut self, world: &World<Node>, clusters: &[ClusterMonitor], id: NodeId) {
        let Some(cluster) = clusters.iter().position(|it| it.index_of(id).is_some()) else {
            return;
        };
        let Some(node) = world.node(id) else { return };
        let Some(replica) = node.replica() else { return };
        self.record_server(world, id, cluster, replica, &|command| node.describe(command));
    }

    /// Records the messages that a server or a client has sent in its step.
    pub(crate) fn record_sent(&mut self, world: &World<Node>, from: NodeId) {
        // Messages that wait for a sync leave when it ends.
        let is_origin = |it: &&Record| {
            it.node == Some(from) && (is_step(&it.event) || it.event == Event::Synced)
        };
        let Some(origin) = world.trace().records().rev().find(is_origin) else { return };
        for (to, message) in world.sent() {
            let (event, at, text) = (origin.number, world.now(), format!("{message:?}"));
            self.history.sent.push(SentMessage { event, from, to: *to, at, text });
        }
    }

    /// Records the state of a server after its step. `cluster` is the number of its cluster, and
    /// `describe` returns the text of a command.
    pub fn record_server<P: Process>(
        &mut self,
        world: &World<P>,
        id: NodeId,
        cluster: usize,
        replica: &dyn Replica,
        describe: &dyn Fn(&[u8]) -> Option<String>,
    ) {
        let life = world.life(id);
        let before = self.servers.remove(&id);
        let same_life = before.as_ref().filter(|known| known.life == life);
        let status = replica.status();
        if status.is_leader {
            self.leaders.entry((cluster, status.term, id)).or_insert(world.now());
        }
        let mut applied = same_life.map_or(Index::BEFORE_FIRST, |known| known.state.applied);
        let next_record = same_life.map_or(0, |known| known.next_record);
        if let Some(latest) = replica.apply_records().since(next_record).last() {
            applied = latest.id.index;
        }
        let known_leader = same_life
            .filter(|known| known.state.term == status.term)
            .and_then(|known| known.state.leader);
        let leader = known_leader.or_else(|| self.leader_heard(world, cluster, status.term, id));
        let state = state_of(replica.view(), &status, id, leader, applied);
        let mut number = |command: &[u8]| self.command(cluster, command, describe);
        let now = log_of(replica, world.disk(id), same_life, next_record, &mut number);
        let (old_state, old_log) = before.map(|known| (known.state, known.log)).unzip();
        let old_log: Log = old_log.unwrap_or_default();
        let change = now.as_ref().and_then(|log| old_log.change_to(log));
        let log = now.unwrap_or(old_log);
        if change.is_some() || old_state != Some(state) {
            let event = cause(world, id).map_or(world.events(), |record| record.number);
            self.history.changes.push(StateChange { event, node: id, state, log: change });
        }
        let next_record = replica.apply_records().end();
        self.servers.insert(id, Known { life, next_record, state, log });
    }

    /// Returns the leader of a term if the server `id` knows it: it is the leader itself, or
    /// received a message from the leader in its latest step.
    fn leader_heard<P: Process>(
        &self,
        world: &World<P>,
        cluster: usize,
        term: Term,
        id: NodeId,
    ) -> Option<NodeId> {
        if self.leaders.contains_key(&(cluster, term, id)) {
            return Some(id);
        }
        let Event::Deliver { from, sent, .. } = cause(world, id)?.event else { return None };
        // A message that the sender sent before it became leader doesn't count.
        self.leaders.get(&(cluster, term, from)).filter(|since| **since <= sent).map(|_| from)
    }

    /// Returns the position of a command in the history, and adds the command if it is new.
    pub(crate) fn command(
        &mut self,
        cluster: usize,
        bytes: &[u8],
        describe: &dyn Fn(&[u8]) -> Option<String>,
    ) -> usize {
        let known = self.commands.entry(cluster).or_default();
        if let Some(&number) = known.get(bytes) {
            return number;
        }
        let number = self.history.commands.len();
        let text = describe(bytes).unwrap_or_else(|| bytes.escape_ascii().to_string());
        let clipped = match text.char_indices().nth(MAX_COMMAND) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text,
        };
        self.history.commands.push(clipped);
        known.insert(bytes.to_vec(), number);
        number
    }
}

/// Returns the log of a server, or `None` if it has not changed. If the server doesn't show its
/// log, returns the entries that it has applied. `number` returns the position of a command in the
/// history.
fn log_of(
    replica: &dyn Replica,
    disk: &Disk,
    before: Option<&Known>,
    next_record: u64,
    number: &mut dyn FnMut(&[u8]) -> usize,
) -> Option<Log> {
    let Some(view) = replica.view() else {
        let applied = replica.apply_records().since(next_record);
        if before.is_some() && applied.is_empty() {
            return None;
        }
        let mut log = before.map_or_else(Log::default, |known| known.log.clone());
        for record in applied {
            let index = record.id.index.get();
            if record.is_snapshot || index != log.first + log.entries.len() as u64 {
                let first = index + u64::from(record.is_snapshot);
                log = Log { first, entries: Vec::new() };
            }
            if !record.is_snapshot {
                let command = replica.apply_records().bytes(record);
                log.entries.push((record.id.term, number(command)));
            }
        }
        return Some(log);
    };
    if before.is_some() && disk.writes().count == 0 {
        return None;
    }
    let held = view.log();
    let entries = Index::span(held.start, held.end.prev()).map_while(|index| {
        let (term, command) = view.entry(disk, index)?;
        Some((term, number(command)))
    });
    Some(Log { first: held.start.get(), entries: entries.collect() })
}

/// Returns the trace record of the event that caused the latest step of a node. Later records of
/// the node may be about messages that it sent.
fn cause<P: Process>(world: &World<P>, id: NodeId) -> Option<&Record> {
    world.trace().records().rev().find(|record| is_step(&record.event) && record.node == Some(id))
}

fn is_step(event: &Event) -> bool {
    matches!(
        event,
        Event::Boot { .. } | Event::Deliver { .. } | Event::Lost { .. } | Event::Wake | Event::Poke
    )
}

/// Returns the state of the server `id`. `view` is `None` if the server doesn't show its Raft.
pub(crate) fn state_of(
    view: Option<&dyn View>,
    status: &Status,
    id: NodeId,
    leader: Option<NodeId>,
    applied: Index,
) -> State {
    let vote = view.and_then(View::voted_for);
    let role = match leader {
        _ if status.is_leader => Role::Leader,
        None if vote == Some(id) => Role::Candidate,
        _ => Role::Follower,
    };
    State {
        role,
        term: status.term,
        vote,
        leader,
        commit: status.commit,
        applied,
        covered: view.map_or(LogId::BEFORE_FIRST, View::last_included),
        last: status.last,
    }
}
