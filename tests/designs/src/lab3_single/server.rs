//! A server whose log has an entry for each request.

use super::cache_mistakes::{
    FOLLOWERS_READ, LEADER_READS_ALONE, MATCHES_CLERKS, MATCHES_NUMBERS, MATCHES_OPERATIONS,
    NEVER_SNAPSHOTS, ONLY_LEADER_SNAPSHOTS, REPLIES_BEFORE_COMMIT, SAVES_NEXT_VALUE,
    SNAPSHOT_INDEX_TOO_HIGH, TRUSTS_INDEX,
};
use super::mistakes::{
    GET_TRUSTS_INDEX, JOINS_WITH_COMMAS, LEADER_TRUSTS_INDEX, LEASE_FROM_COMMIT, PROPOSES_ONCE,
};
use super::store::Store;
use super::{Action, Cx, Message, Reply, Request, RequestId, Variant};
use crate::harmless::{HIDES_RAFT, SNAPSHOT_INDEX_TOO_LOW};
use crate::joined_reads::{EntryKind, JoinedReads};
use crate::lab3::mistakes::SNAPSHOT_CONFIRMS_WAITERS;
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Instant, NodeId, Process};
use lab::raft::{Applied, Consensus, Index, LogId, NotLeader, Raft, Term};
use lab::{LabServer, RecordingRaft, labgob};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a request waits at its index.
const WAIT: Duration = Duration::from_secs(2);

/// How long a leader reads alone with [`LEASE_FROM_COMMIT`].
const LEASE: Duration = Duration::from_millis(300);

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Noop,
    Client(Request),
}

/// The way back to a clerk.
#[derive(Clone, Copy)]
struct Route {
    clerk: NodeId,
    /// The server that has forwarded the request.
    via: Option<NodeId>,
}

impl Route {
    fn send(self, cx: &mut Cx<'_>, id: RequestId, reply: Reply) {
        let Self { clerk, via } = self;
        match via {
            Some(server) => cx.send(server, Message::ForwardedReply { clerk, id, reply }),
            None => cx.send(clerk, Message::Reply(id, reply)),
        }
    }
}

struct Waiter {
    route: Route,
    request: Request,
    deadline: Instant,
}

impl Waiter {
    /// Returns whether the entry at the waiter's index has its request.
    fn awaits(&self, entry: &Request) -> bool {
        let Request { id, action } = &self.request;
        if MATCHES_CLERKS.is_active() {
            id.client == entry.id.client
        } else if MATCHES_NUMBERS.is_active() {
            id.seq == entry.id.seq
        } else if MATCHES_OPERATIONS.is_active() {
            *action == entry.action
        } else {
            *id == entry.id
        }
    }
}

pub(super) struct Server {
    raft: RecordingRaft<Raft>,
    max_raft_state: Option<usize>,
    forwards: bool,
    caches_replies: bool,
    is_booting: bool,
    store: Store,
    waiting: BTreeMap<Index, Waiter>,
    /// The last term that this server has led.
    led: Option<Term>,
    /// Only [`LEASE_FROM_COMMIT`] sets it.
    lease_end: Option<Instant>,
    /// The requests that this server has proposed and not applied. Only [`PROPOSES_ONCE`] fills it.
    proposed: BTreeSet<RequestId>,
    /// The gets that have joined entries, with their keys.
    joined: JoinedReads<(Route, RequestId, String)>,
}

impl Server {
    pub(crate) fn boot<V: Variant>(cx: &mut Cx<'_>, servers: &[NodeId], config: &Config) -> Self {
        let raft =
            cx.within(Message::Raft, |cx| RecordingRaft::boot(cx, servers, config.raft.clone()));
        let mut server = Self {
            raft,
            max_raft_state: config.max_raft_state,
            forwards: V::FORWARDS,
            caches_replies: V::CACHES_REPLIES,
            is_booting: true,
            store: Store::default(),
            waiting: BTreeMap::new(),
            led: None,
            lease_end: None,
            proposed: BTreeSet::new(),
            joined: JoinedReads::new(),
        };
        server.advance(cx);
        server.is_booting = false;
        server
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &Command) -> Result<LogId, NotLeader> {
        let entry =
            cx.within(Message::Raft, |cx| self.raft.propose(cx, &labgob::encode(command)))?;
        let kind = match command {
            Command::Noop => EntryKind::Noop,
            Command::Client(Request { action: Action::Execute(op), .. }) => EntryKind::of(op),
            Command::Client(_) => EntryKind::Write,
        };
        self.joined.joinable = kind.is_joined_by_gets().then_some(entry);
        Ok(entry)
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, route: Route, mut request: Request) {
        if JOINS_WITH_COMMAS.is_active()
            && let Action::Execute(op) = &mut request.action
        {
            join_and_split(op);
        }
        if let Some(reply) = self.reply_without_log(cx.now, &request) {
            return route.send(cx, request.id, reply);
        }
        if let Action::Execute(Op::Get { key }) = &request.action
            && let Some(entry) = self.joined.pending_entry(&self.raft.status())
        {
            return self.joined.join(entry, (route, request.id, key.clone()));
        }
        match self.propose(cx, &Command::Client(request.clone())) {
            Ok(entry) => {
                if PROPOSES_ONCE.is_active() {
                    self.proposed.insert(request.id);
                }
                let is_get = matches!(request.action, Action::Execute(Op::Get { .. }));
                if REPLIES_BEFORE_COMMIT.is_active() && !is_get {
                    route.send(cx, request.id, Reply::Done(String::new()));
                }
                let deadline = cx.now + WAIT;
                self.waiting.insert(entry.index, Waiter { route, request, deadline });
            }
            // A request is forwarded only once, so that it can't go in circles.
            Err(NotLeader { leader: Some(leader) }) if self.forwards && route.via.is_none() => {
                cx.send(leader, Message::ForwardedRequest { clerk: route.clerk, request });
            }
            Err(_) => route.send(cx, request.id, Reply::TryAnother),
        }
    }

    /// Returns a cached reply, or one that a mistake gives.
    fn reply_without_log(&self, now: Instant, Request { id, action }: &Request) -> Option<Reply> {
        if self.caches_replies
            && !MATCHES_CLERKS.is_active()
            && let Some(reply) = self.store.cached_reply(*id)
        {
            return Some(Reply::Done(reply));
        }
        if !self.is_leader() && !FOLLOWERS_READ.is_active() {
            return None;
        }
        let has_lease = self.lease_end.is_some_and(|end| now < end);
        if let Action::Execute(Op::Get { key }) = action
            && (has_lease || LEADER_READS_ALONE.is_active() || FOLLOWERS_READ.is_active())
        {
            return Some(Reply::Done(self.store.get(key)));
        }
        if PROPOSES_ONCE.is_active() && id.seq <= self.store.last_write(id.client) {
            return Some(Reply::Done(String::new()));
        }
        self.proposed.contains(id).then_some(Reply::TryAnother)
    }

    /// Ends each step: begins a new leader's term, and applies the committed entries.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        let status = self.raft.status();
        if status.is_leader && self.led != Some(status.term) && !HIDES_RAFT.is_active() {
            self.led = Some(status.term);
            self.lease_end = None;
            self.propose(cx, &Command::Noop).expect("this server leads");
        }
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            match applied {
                Applied::Command { id: entry, command } => {
                    let command = labgob::decode(command).expect("the log has only commands");
                    let before = self.needs_snapshot(cx).then(|| self.store.clone());
                    self.apply(cx, entry.index, command);
                    for (route, id, key) in self.joined.take_ready(entry) {
                        route.send(cx, id, Reply::Done(self.store.get(&key)));
                    }
                    if let Some(before) = before {
                        self.snapshot(cx, entry.index, &before);
                    }
                }
                Applied::Snapshot { last, state } => {
                    self.store.load(state, self.is_booting);
                    self.proposed.clear();
                    let confirms = SNAPSHOT_CONFIRMS_WAITERS.is_active();
                    let reply =
                        if confirms { Reply::Done(String::new()) } else { Reply::TryAnother };
                    self.end_waits(cx, &reply, |index, _| index <= last.index);
                }
            }
        }
    }

    fn apply(&mut self, cx: &mut Cx<'_>, index: Index, command: Command) {
        let is_leader = self.is_leader();
        if LEASE_FROM_COMMIT.is_active() && is_leader {
            self.lease_end = Some(cx.now + LEASE);
        }
        let waiter = self.waiting.remove(&index);
        let mut is_done =
            TRUSTS_INDEX.is_active() || (LEADER_TRUSTS_INDEX.is_active() && is_leader);
        let mut result = String::new();
        if let Command::Client(entry) = command {
            is_done |= waiter.as_ref().is_some_and(|waiter| waiter.awaits(&entry));
            self.proposed.remove(&entry.id);
            match entry.action {
                Action::Execute(op) if self.caches_replies => {
                    result = self.store.apply_and_cache(entry.id, op);
                }
                Action::Execute(op) => self.store.apply(entry.id, op, is_leader),
                Action::Register => {}
            }
        }
        let Some(Waiter { route, request, .. }) = waiter else { return };
        let reply = match request.action {
            Action::Execute(_) if is_done && self.caches_replies => Reply::Done(result),
            Action::Execute(Op::Get { key }) if is_done || GET_TRUSTS_INDEX.is_active() => {
                Reply::Done(self.store.get(&key))
            }
            Action::Execute(_) if is_done => Reply::Done(String::new()),
            Action::Register if is_done => Reply::Registered { client: index.get() },
            _ => Reply::TryAnother,
        };
        route.send(cx, request.id, reply);
    }

    fn end_waits(
        &mut self,
        cx: &mut Cx<'_>,
        reply: &Reply,
        is_over: impl Fn(Index, &Waiter) -> bool,
    ) {
        for (index, waiter) in &self.waiting {
            if is_over(*index, waiter) {
                waiter.route.send(cx, waiter.request.id, reply.clone());
            }
        }
        self.waiting.retain(|index, waiter| !is_over(*index, waiter));
    }

    fn needs_snapshot(&self, cx: &Cx<'_>) -> bool {
        if NEVER_SNAPSHOTS.is_active() || (ONLY_LEADER_SNAPSHOTS.is_active() && !self.is_leader()) {
            return false;
        }
        self.max_raft_state.is_some_and(|limit| cx.disk.raft_state_bytes() > limit / 10 * 9)
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, applied: Index, before: &Store) {
        let index = if SNAPSHOT_INDEX_TOO_HIGH.is_active() {
            applied.next()
        } else if SNAPSHOT_INDEX_TOO_LOW.is_active() || SAVES_NEXT_VALUE.is_active() {
            applied.prev()
        } else {
            applied
        };
        let state = self.store.save(before);
        cx.within(Message::Raft, |cx| self.raft.snapshot(cx, index, &state));
    }
}

/// Changes an operation as if its command were a text with commas between the fields.
fn join_and_split(op: &mut Op) {
    let field = |text: &str, position| text.split(',').nth(position).unwrap_or_default().to_owned();
    match op {
        Op::Get { key } => *key = field(key, 0),
        Op::Put { key, value } | Op::Append { key, value } => {
            let text = format!("{key},{value}");
            *key = field(&text, 0);
            *value = field(&text, 1);
        }
    }
}

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Raft(message) => {
                cx.within(Message::Raft, |cx| self.raft.on_message(cx, from, message));
            }
            Message::Request(request) => {
                self.on_request(cx, Route { clerk: from, via: None }, request);
            }
            Message::ForwardedRequest { clerk, request } => {
                self.on_request(cx, Route { clerk, via: Some(from) }, request);
            }
            Message::ForwardedReply { clerk, id, reply } => {
                cx.send(clerk, Message::Reply(id, reply));
            }
            Message::Reply(..) => {}
        }
        self.advance(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now;
        if self.raft.next_wakeup().is_some_and(|time| time <= now) {
            cx.within(Message::Raft, |cx| self.raft.on_wakeup(cx));
        }
        self.end_waits(cx, &Reply::TryAnother, |_, waiter| waiter.deadline <= now);
        self.advance(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.waiting.values().map(|waiter| waiter.deadline).chain(self.raft.next_wakeup()).min()
    }
}

// Like the skeleton, this leaves out the optional `state`. So a mistake must show in a reply.
impl LabServer for Server {
    fn is_leader(&self) -> bool {
        self.raft.status().is_leader
    }

    fn replica(&self) -> Option<&dyn lab::Replica> {
        if HIDES_RAFT.is_active() { None } else { Some(&self.raft) }
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        Some(format!("{:?}", labgob::decode::<Command>(command).ok()?))
    }
}
