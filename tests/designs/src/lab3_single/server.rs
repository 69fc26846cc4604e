//! A server whose log has an entry for each request.

use super::mistakes::{
    GET_TRUSTS_INDEX, JOINS_WITH_COMMAS, LEADER_TRUSTS_INDEX, LEASE_FROM_COMMIT, PROPOSES_ONCE,
};
use super::store::Store;
use super::{Action, Cx, Message, Reply, Request, RequestId};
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

pub(super) struct Server {
    raft: RecordingRaft<Raft>,
    max_raft_state: Option<usize>,
    forwards: bool,
    store: Store,
    waiting: BTreeMap<Index, Waiter>,
    /// The last term that this server has led.
    led: Option<Term>,
    /// Only [`LEASE_FROM_COMMIT`] sets it.
    lease_end: Option<Instant>,
    /// The requests that this server has proposed and not applied. Only [`PROPOSES_ONCE`] fills it.
    proposed: BTreeSet<RequestId>,
}

impl Server {
    pub fn boot(cx: &mut Cx<'_>, servers: &[NodeId], config: &Config, forwards: bool) -> Self {
        let raft =
            cx.within(Message::Raft, |cx| RecordingRaft::boot(cx, servers, config.raft.clone()));
        let mut server = Self {
            raft,
            max_raft_state: config.max_raft_state,
            forwards,
            store: Store::default(),
            waiting: BTreeMap::new(),
            led: None,
            lease_end: None,
            proposed: BTreeSet::new(),
        };
        server.advance(cx);
        server
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &Command) -> Result<LogId, NotLeader> {
        cx.within(Message::Raft, |cx| self.raft.propose(cx, &labgob::encode(command)))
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
        match self.propose(cx, &Command::Client(request.clone())) {
            Ok(entry) => {
                if PROPOSES_ONCE.is_active() {
                    self.proposed.insert(request.id);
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

    /// Returns `None` unless a mistake is active.
    fn reply_without_log(&self, now: Instant, Request { id, action }: &Request) -> Option<Reply> {
        if !self.is_leader() {
            return None;
        }
        if let Action::Execute(Op::Get { key }) = action
            && self.lease_end.is_some_and(|end| now < end)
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
        if status.is_leader && self.led != Some(status.term) {
            self.led = Some(status.term);
            self.lease_end = None;
            self.propose(cx, &Command::Noop).expect("this server leads");
        }
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            match applied {
                Applied::Command { id: entry, command } => {
                    let command = labgob::decode(command).expect("the log has only commands");
                    self.apply(cx, entry.index, command);
                    self.maybe_snapshot(cx, entry.index);
                }
                Applied::Snapshot { last, state } => {
                    self.store = labgob::decode(state).expect("a snapshot is a store");
                    self.proposed.clear();
                    self.refuse_waiters(cx, |index, _| index <= last.index);
                }
            }
        }
    }

    fn apply(&mut self, cx: &mut Cx<'_>, index: Index, command: Command) {
        let is_leader = self.is_leader();
        if LEASE_FROM_COMMIT.is_active() && is_leader {
            self.lease_end = Some(cx.now + LEASE);
        }
        let mut applied = None;
        if let Command::Client(Request { id, action }) = command {
            applied = Some(id);
            self.proposed.remove(&id);
            if let Action::Execute(op) = action {
                self.store.apply(id, op, is_leader);
            }
        }
        let Some(Waiter { route, request, .. }) = self.waiting.remove(&index) else { return };
        let is_done = applied == Some(request.id) || (LEADER_TRUSTS_INDEX.is_active() && is_leader);
        let reply = match request.action {
            Action::Execute(Op::Get { key }) if is_done || GET_TRUSTS_INDEX.is_active() => {
                Reply::Done(self.store.get(&key))
            }
            Action::Execute(_) if is_done => Reply::Done(String::new()),
            Action::Register if is_done => Reply::Registered { client: index.get() },
            _ => Reply::TryAnother,
        };
        route.send(cx, request.id, reply);
    }

    fn refuse_waiters(&mut self, cx: &mut Cx<'_>, is_over: impl Fn(Index, &Waiter) -> bool) {
        for (index, waiter) in &self.waiting {
            if is_over(*index, waiter) {
                waiter.route.send(cx, waiter.request.id, Reply::TryAnother);
            }
        }
        self.waiting.retain(|index, waiter| !is_over(*index, waiter));
    }

    fn maybe_snapshot(&mut self, cx: &mut Cx<'_>, applied: Index) {
        if self.max_raft_state.is_some_and(|limit| cx.disk.raft_state_bytes() > limit / 10 * 9) {
            let state = labgob::encode(&self.store);
            cx.within(Message::Raft, |cx| self.raft.snapshot(cx, applied, &state));
        }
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
        self.refuse_waiters(cx, |_, waiter| waiter.deadline <= now);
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
        Some(&self.raft)
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        Some(format!("{:?}", labgob::decode::<Command>(command).ok()?))
    }
}
