//! Finds the situations in a run, and follows each until a client would see a mistake in it.
//!
//! 1. A server meets a situation. The tracker marks what a mistake would damage, such as a key.
//! 2. A put or a snapshot that would repair the damage removes the mark.
//! 3. The server applies a read. Its reply carries the marks of what it has read.
//! 4. If that is the first reply to reach the client, the situations count as reached.

use super::log::{Call, Executed, Log, RequestId, Session};
use super::situation::{
    Age, Arrival, Event, Fate, Kind, Known, Origin, Service, Situation, Source, Stage, Write,
};
use super::tap::snapshot_index;
use harness::simulation::Replica;
use labrpc::{Links, NodeId, Persister};
use raft::{Index, LogId, Status, Term};
use shardmaster::{ConfigNum, SHARDS, Shard};
use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

thread_local! {
    /// The tracker of the run on this thread.
    pub static TRACKER: RefCell<Tracker> = RefCell::default();
}

/// A message that matters to the tracker.
pub enum Input {
    Request(Call),
    Done(RequestId),
    /// A shard, and the configuration in which it moves.
    Shard(Shard, ConfigNum),
}

/// A step of a server.
pub struct Step {
    /// The message and its sender.
    pub input: Option<(NodeId, Input)>,
    pub before: Status,
    /// The last index of the snapshot that the step has saved.
    pub saved: Option<Index>,
}

type Marks = BTreeSet<Situation>;

/// The latest snapshot that a server has loaded.
#[derive(Clone, Copy)]
struct Loaded {
    source: Source,
    /// The last index that the server had applied before.
    before: Index,
    last: Index,
}

/// A request that a server has proposed.
struct Proposal {
    term: Term,
    from: NodeId,
    call: Call,
}

/// A server since its latest start.
struct Server {
    /// The first server of its Raft, which stands for the log.
    log: NodeId,
    applied: Index,
    next_record: u64,
    loaded: Option<Loaded>,
    proposals: BTreeMap<Index, Proposal>,
    /// The snapshot that the present step saves. It stays here if the step ends in a crash.
    saving: Option<(Source, Index)>,
    /// The crash that has ended the server's previous life.
    crash: Option<(Source, Write)>,
    /// The shards that are still in the phase that the server has loaded.
    stages: BTreeMap<Shard, Stage>,
    keys: BTreeMap<Vec<u8>, Marks>,
    /// The marks of old reads, which may have set their client's session back.
    clients: BTreeMap<kvraft::rsm::ClientId, Marks>,
}

#[derive(Default)]
pub struct Tracker {
    pub reached: BTreeSet<(Service, Situation)>,
    servers: BTreeMap<NodeId, Server>,
    logs: BTreeMap<NodeId, Log>,
    executed: Executed,
    /// The marks of requests that a wrong reply would have ended before they were executed.
    requests: BTreeMap<RequestId, Marks>,
    /// Such marks from the present step, each with its client. They need a link to that client.
    unsent: Vec<(NodeId, RequestId, Situation)>,
    shards: BTreeMap<Shard, Marks>,
    /// The marks of executed requests whose sessions a snapshot may have lost.
    retries: BTreeMap<RequestId, Marks>,
    /// The marks of each server's reply to a request.
    replies: BTreeMap<(NodeId, RequestId), Marks>,
    answered: BTreeSet<RequestId>,
}

impl Tracker {
    /// Notes that a server starts from this disk.
    pub fn on_boot(
        &mut self,
        id: NodeId,
        disk: &dyn Persister,
        service: Service,
        gid: u64,
        log: NodeId,
    ) {
        self.logs.entry(log).or_insert_with(|| Log::new(service, gid));
        let (mut loaded, mut crash) = (None, None);
        if let Some(old) = self.servers.get(&id) {
            if service == Service::Master {
                let before = Index::BEFORE_FIRST;
                loaded = Some(Loaded { source: Source::Restart, before, last: old.applied });
            }
            crash = old.saving.map(|(source, last)| (source, last_write(disk, last)));
        }
        let server = Server {
            log,
            applied: Index::BEFORE_FIRST,
            next_record: 0,
            loaded,
            proposals: BTreeMap::new(),
            saving: None,
            crash,
            stages: BTreeMap::new(),
            keys: BTreeMap::new(),
            clients: BTreeMap::new(),
        };
        self.servers.insert(id, server);
    }

    /// Notes a server's step, which may still end in a crash.
    pub fn on_step(&mut self, id: NodeId, step: Step, replica: &dyn Replica) {
        self.unsent.clear();
        if step.before.is_leader
            && let Some((from, input)) = step.input
        {
            self.on_input(id, from, input, step.before, replica.status());
        }
        self.apply(id, replica, Source::Install);
        let server = self.server(id);
        server.saving = step.saved.map(|last| {
            let is_loaded = server.loaded.is_some_and(|loaded| loaded.last == last);
            (if is_loaded { Source::Install } else { Source::Restart }, last)
        });
    }

    /// Notes that a node's step has ended without a crash.
    pub fn after_step(&mut self, id: NodeId, links: &Links) {
        let Some(server) = self.servers.get_mut(&id) else { return };
        server.saving = None;
        for (client, request, situation) in self.unsent.drain(..) {
            if !links.is_cut(id, client) {
                self.requests.entry(request).or_default().insert(situation);
            }
        }
    }

    /// Notes that the result of an operation reaches a client of the script.
    pub fn on_reply(&mut self, from: NodeId, request: RequestId) {
        if self.answered.insert(request) {
            let service = self.logs[&self.servers[&from].log].service;
            for situation in self.replies.remove(&(from, request)).unwrap_or_default() {
                self.reached.insert((service, situation));
            }
        }
    }

    fn server(&mut self, id: NodeId) -> &mut Server {
        self.servers.get_mut(&id).expect("the server has started")
    }

    fn on_input(&mut self, id: NodeId, from: NodeId, input: Input, before: Status, now: Status) {
        let server = &self.servers[&id];
        let log = &self.logs[&server.log];
        match input {
            Input::Request(call) => {
                let session = log.session(&call, server.applied);
                let is_repeated = session.is_some_and(|session| session.seq >= call.id.1);
                if is_repeated && log.serves(call.shard, server.applied) {
                    self.meet(id, &call);
                }
                self.mark_phase(id, call.shard, Event::Request);
                if now.last.index > before.last.index {
                    let proposal = Proposal { term: now.term, from, call };
                    self.server(id).proposals.insert(before.last.index.next(), proposal);
                }
            }
            Input::Shard(shard, since) => {
                let is_awaited = log.stage(shard, server.applied) == Some(Stage::Awaited);
                if since < log.config() || (since == log.config() && !is_awaited) {
                    self.mark_phase(id, shard, Event::OldCopy);
                }
            }
            Input::Done(_) => {}
        }
    }

    /// Marks a shard if the leader `id` still has it in the phase that it has loaded. A leader's
    /// mistake with a shard spreads to other groups, so a read at any server shows it.
    fn mark_phase(&mut self, id: NodeId, shard: Shard, event: Event) {
        let server = &self.servers[&id];
        if let (Some(stage), Some(loaded)) = (server.stages.get(&shard), server.loaded) {
            let situation = Situation::Phase(*stage, loaded.source, event);
            self.shards.entry(shard).or_default().insert(situation);
            if event == Event::NextPhase {
                let retry = Situation::Phase(*stage, loaded.source, Event::Retry);
                for request in self.executed.latest(shard) {
                    self.retries.entry(request).or_default().insert(retry);
                }
            }
        }
    }

    /// Follows the commands and snapshots that a server's Raft has handed to its service.
    pub fn apply(&mut self, id: NodeId, replica: &dyn Replica, source: Source) {
        let records = replica.apply_records();
        let first = std::mem::replace(&mut self.server(id).next_record, records.end());
        for record in records.since(first) {
            if record.is_snapshot {
                self.load(id, record.id.index, source);
            } else {
                self.apply_entry(id, record.id, records.bytes(record), replica.status().is_leader);
            }
            self.server(id).applied = record.id.index;
        }
    }

    fn load(&mut self, id: NodeId, last: Index, source: Source) {
        let server = self.servers.get_mut(&id).expect("the server has started");
        let (log, before) = (&self.logs[&server.log], server.applied);
        server.loaded = Some(Loaded { source, before, last });
        server.keys.clear();
        server.clients.clear();
        server.stages.clear();
        if source == Source::Install {
            server.crash.take_if(|(_, write)| *write != Write::Nothing);
        }
        for shard in (0..SHARDS).map(Shard::new) {
            // A server that keeps its old phase does no harm if that is the same.
            if let Some(stage) = log.stage(shard, last)
                && (stage == Stage::Serving || log.stage(shard, before) != Some(stage))
            {
                server.stages.insert(shard, stage);
            }
        }
        let later = server.proposals.split_off(&last.next());
        for proposal in std::mem::replace(&mut server.proposals, later).into_values() {
            self.lose(&proposal, Fate::Snapshot);
        }
    }

    /// Notes that a proposal wasn't executed at its index. That matters if it wasn't at another.
    fn lose(&mut self, Proposal { from, call, .. }: &Proposal, fate: Fate) {
        if !self.executed.has(call) {
            self.unsent.push((*from, call.id, Situation::Waiting(call.kind, fate)));
        }
    }

    fn apply_entry(&mut self, id: NodeId, entry: LogId, bytes: &[u8], is_leader: bool) {
        let server = self.servers.get_mut(&id).expect("the server has started");
        let log = self.logs.get_mut(&server.log).expect("each server has a log");
        let call = log.entry(entry.index, bytes, &mut self.executed);
        let is_served = call.as_ref().is_some_and(|call| log.serves(call.shard, entry.index));
        let mut ended = Vec::new();
        if call.is_none() {
            for (&shard, &stage) in &server.stages {
                if log.stage(shard, entry.index) != Some(stage) {
                    ended.push(shard);
                }
            }
        }
        match server.proposals.remove(&entry.index) {
            Some(proposal) if proposal.term != entry.term => {
                self.lose(&proposal, fate(&proposal.call, call.as_deref()));
            }
            Some(proposal) if !is_served => self.lose(&proposal, Fate::ShardHasLeft),
            Some(Proposal { call, .. }) => {
                let situation = Situation::Waiting(call.kind, Fate::SameEntry);
                self.requests.entry(call.id).or_default().insert(situation);
            }
            None => {}
        }
        for shard in ended {
            if is_leader {
                self.mark_phase(id, shard, Event::NextPhase);
            }
            self.server(id).stages.remove(&shard);
        }
        if is_served && let Some(call) = call {
            self.meet(id, &call);
            if is_leader && call.kind.is_read() {
                self.read(id, &call);
            }
        }
    }

    /// Marks what a server would damage if it looked a request up in a wrong session.
    fn meet(&mut self, id: NodeId, call: &Call) {
        let server = self.servers.get_mut(&id).expect("the server has started");
        let log = &self.logs[&server.log];
        let session = log.session(call, server.applied);
        let age = match session.map(|session| call.id.1.cmp(&session.seq)) {
            None | Some(Ordering::Greater) => Age::New,
            Some(Ordering::Equal) => Age::Latest,
            Some(Ordering::Less) => Age::Older,
        };
        let mut marks = session.map_or_default(|it| situations(server, log, call, it, age));
        let is_master = log.service == Service::Master;
        if age == Age::New {
            marks.extend(self.requests.get(&call.id).into_iter().flatten());
        } else if !call.kind.is_read() {
            marks.extend(server.clients.get(&call.id.0).into_iter().flatten());
            marks.extend(self.retries.get(&call.id).into_iter().flatten());
        }
        let damaged = match age {
            Age::Older if call.kind.is_read() => server.clients.entry(call.id.0).or_default(),
            // A forgotten reply is empty, so it is right for a key without a value.
            _ if call.kind == Kind::Get && !self.executed.writers.contains_key(&call.key) => return,
            _ if call.kind.is_read() => self.replies.entry((id, call.id)).or_default(),
            // A change that is executed again gets another reply.
            Age::Latest if is_master => self.replies.entry((id, call.id)).or_default(),
            Age::New => {
                let damaged = server.keys.entry(call.key.clone()).or_default();
                if call.kind == Kind::Put {
                    damaged.clear();
                }
                damaged
            }
            _ if log.would_change(call, &self.executed) => {
                server.keys.entry(call.key.clone()).or_default()
            }
            _ => return,
        };
        damaged.extend(marks);
    }

    /// Adds the marks of all that a read depends on to its reply.
    fn read(&mut self, id: NodeId, call: &Call) {
        let server = &self.servers[&id];
        let log = &self.logs[&server.log];
        let marks = self.replies.entry((id, call.id)).or_default();
        marks.extend(server.keys.get(&call.key).into_iter().flatten());
        if log.service == Service::Group {
            marks.extend(self.shards.get(&call.shard).into_iter().flatten());
        }
        marks.extend(server.crash.map(|(source, write)| Situation::Crash(source, write)));
        if let Some(Loaded { source: Source::Install, before, last }) = server.loaded
            && let Some(writes) = log.writes.get(&call.key)
        {
            let mut is_from_snapshot = false;
            for &(at, kind) in writes.iter().rev().take_while(|(at, _)| *at > before) {
                is_from_snapshot = at <= last;
                if is_from_snapshot || kind == Kind::Put {
                    break;
                }
            }
            if is_from_snapshot {
                let known = if writes[0].0 <= before { Known::Older } else { Known::Nothing };
                marks.insert(Situation::Merge(Arrival::ValueInSnapshot, known));
            }
        }
    }
}

/// Returns the situations in which a request meets the session of its client.
fn situations(server: &Server, log: &Log, call: &Call, session: Session, age: Age) -> Marks {
    let mut marks = Marks::new();
    let loaded = server.loaded.filter(|loaded| session.since <= loaded.last);
    // The server has the session both from the log and from the snapshot.
    if loaded.is_some_and(|loaded| session.since <= loaded.before) {
        return marks;
    }
    let source = loaded.map_or(Source::Log, |loaded| loaded.source);
    marks.insert(Situation::Request(call.kind, age, source, session.origin));
    if age != Age::Latest || call.kind.is_read() {
        return marks;
    }
    if session.origin == Origin::Here && loaded.is_some_and(|it| it.last == session.since) {
        marks.insert(Situation::LastEntry(source));
    }
    if let Some(Loaded { source: Source::Install, before, .. }) = loaded {
        let known = if log.session(call, before).is_some() { Known::Older } else { Known::Nothing };
        marks.insert(Situation::Merge(Arrival::SessionInSnapshot, known));
    }
    marks.extend(session.replaced.map(|known| Situation::Merge(Arrival::SessionInShard, known)));
    if log.overtaken.get(&call.id).is_some_and(|at| *at <= server.applied) {
        marks.insert(Situation::Merge(Arrival::SessionInShard, Known::Newer));
    }
    marks
}

/// Returns how the entry that has replaced a proposal relates to it.
fn fate(proposed: &Call, applied: Option<&Call>) -> Fate {
    let Some(applied) = applied else { return Fate::OtherEntry };
    let is_same_operation = applied.kind == proposed.kind && applied.key == proposed.key;
    if applied.id.0 == proposed.id.0 && applied.id.1 < proposed.id.1 {
        Fate::OldCopy
    } else if applied.id.1 == proposed.id.1 && is_same_operation {
        Fate::Lookalike
    } else {
        Fate::OtherEntry
    }
}

/// Returns the last write that has survived of a step that saved the snapshot up to `last`.
fn last_write(disk: &dyn Persister, last: Index) -> Write {
    if snapshot_index(disk) < last {
        Write::Nothing
    } else if disk.log().start > last.get() {
        Write::All
    } else if disk.log().is_empty() {
        Write::EmptyLog
    } else {
        Write::Snapshot
    }
}
