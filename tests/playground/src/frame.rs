//! Describes the present moment of a run, for the page and for the terminal.

use crate::action::CLIENTS;
use crate::rules::{Rule, memory_of};
use crate::run::Run;
use crate::situations::Kind;
use harness::node::{AnyMessage, Node};
use kvraft::kv;
use kvraft::rsm::{self, ClientMessage, Request, Service};
use kvraft::server::Store;
use labrpc::{Event, NodeId, Record, SimTime, World};
use raft::{AppendOutcome, Index, Message};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use shardkv::StoreOp;

/// How many entries of each log, events, and operations of clients a frame has.
const ENTRIES: u64 = 40;
const EVENTS: usize = 40;
const CALLS: usize = 6;

/// The beginnings of the notes that say something about the protocol. The timeline has all notes.
const NOTES: [&str; 14] = [
    "backed up",
    "became",
    "broke a rule",
    "cannot commit yet",
    "committed",
    "dropped",
    "election timed out",
    "installed snapshot",
    "next configuration",
    "sent snapshot",
    "snapshot",
    "starts transfer",
    "transfer done",
    "voted",
];

fn ms(at: SimTime) -> f64 {
    at.as_nanos() as f64 / 1e6
}

impl Run {
    /// Returns what the servers have done so far: the time in milliseconds, and a sentence.
    pub fn events(&self) -> Vec<(f64, String)> {
        self.simulation().world().trace().records().filter_map(|it| self.event(it)).collect()
    }

    fn event(&self, record: &Record) -> Option<(f64, String)> {
        let node = record.node.filter(|it| it.index() < self.plan.servers)?;
        let text = match &record.event {
            Event::Note { what, detail } => self.sentence(what, detail)?,
            Event::Crash { .. } => "crashed".into(),
            Event::Boot { .. } if record.at > SimTime::ZERO => "restarted".into(),
            Event::Pause => "paused".into(),
            Event::Resume => "resumed".into(),
            _ => return None,
        };
        Some((ms(record.at), format!("{node} {text}")))
    }

    /// Returns what a note of a server says, if the page shows it.
    fn sentence(&self, what: &str, detail: &str) -> Option<String> {
        let (first, rest) = detail.split_once(", ").unwrap_or((detail, ""));
        Some(match what {
            "vote denied, already voted" => format!("refuses {first}: has voted already"),
            "vote denied, log behind" => format!("refuses {first}, whose log is behind: {rest}"),
            "proposed" => format!("appended {first}"),
            "cannot commit yet" if self.plan.broken.contains(&Rule::OldTerms) => return None,
            _ if NOTES.iter().any(|it| what.starts_with(it)) => format!("{what}: {detail}"),
            _ => return None,
        })
    }

    pub(crate) fn frame(&self) -> Value {
        let simulation = self.simulation();
        let world = simulation.world();
        let servers: Vec<_> =
            world.ids().take(self.plan.servers).map(|id| self.server(world, id)).collect();
        let flights = self.flights.0.borrow();
        let flights = flights.iter().map(|it| {
            let (kind, text) = (shape(&it.message), format!("{:?}", it.message));
            json!({ "from": it.from, "to": it.to, "sent": ms(it.sent), "isLost": it.is_lost, "kind": kind, "text": text })
        });
        let calls =
            self.clients.calls().into_iter().enumerate().rev().take(CALLS).map(|(place, call)| {
                let waits = self
                    .clients
                    .all
                    .iter()
                    .any(|it| it.waits_for.is_some_and(|(_, of)| of == place));
                let state = if waits { "waits" } else { call.ended.map_or("gave up", |_| "done") };
                json!({ "began": ms(call.began), "what": call.what, "state": state })
            });
        let events = world.trace().records().rev().filter_map(|it| self.event(it)).take(EVENTS);
        let told = self
            .plan
            .story()
            .filter(|(at, _, comment)| *at <= self.plan.until && !comment.is_empty());
        let failure = simulation.outcome().err();
        json!({
            "servers": servers,
            "clients": CLIENTS,
            "cuts": self.cuts(),
            "flights": flights.collect::<Vec<_>>(),
            "calls": calls.collect::<Vec<_>>(),
            "events": events.collect::<Vec<_>>(),
            "story": told.last().map(|(_, _, comment)| comment),
            "failure": failure.map(|it| json!({ "property": it.property, "facts": it.facts })),
            "isUndecided": self.clients.is_undecided,
            "fingerprint": format!("{:016x}", world.fingerprint()),
        })
    }

    fn server(&self, world: &World<Node>, id: NodeId) -> Value {
        let raft = self.controls.rafts.borrow().get(&id).cloned();
        let ahead = self.controls.ahead.borrow().get(&id).copied().unwrap_or_default();
        // A server that is down is shown as it would boot, but with what it had applied as committed.
        let copy = world.node(id).is_none().then(|| world.boot_copy(id));
        let (node, disk) = match &copy {
            Some((node, disk)) => (node, disk),
            None => (world.node(id).expect("it is up"), world.disk(id)),
        };
        let replica = node.replica().expect("the reference shows its Raft");
        let (status, view) =
            (replica.status(), replica.view().expect("the reference shows its state"));
        let memory = raft.as_ref().map_or_default(memory_of);
        let role = match &memory[1] {
            _ if copy.is_some() => "down",
            _ if status.is_leader => "leader",
            role if role.get("Candidate").is_some() => "candidate",
            _ => "follower",
        };
        let timeout = memory[0]["timers"]["election"].as_f64().unwrap_or_default();
        let timeout =
            ms(world.now()) + (timeout - (world.clock(id) + ahead).as_nanos() as f64) / 1e6;
        let first =
            view.log().start.max(Index::new(status.last.index.get().saturating_sub(ENTRIES)));
        let entries = Index::span(first, status.last.index).filter_map(|index| {
            let (term, command) = view.entry(disk, index)?;
            Some(json!([index, term, self.label(node, command).unwrap_or("no-op".into())]))
        });
        let (simulation, size) = (
            self.simulation(),
            if self.plan.situation.kind == Kind::Sharded { 3 } else { self.plan.servers },
        );
        let applied = simulation.cluster(id.index() / size).applied(id.index() % size);
        json!({
            "role": role,
            "isPaused": world.is_paused(id),
            "term": status.term,
            "vote": view.voted_for(),
            "commit": status.commit.max(applied),
            "timeout": timeout,
            "snapshot": view.last_included().index,
            "entries": entries.collect::<Vec<_>>(),
            "state": state(node),
        })
    }

    /// Describes a server's log entry: `x=1` for a put, and otherwise the name of the operation. Returns `None` for a no-op.
    fn label(&self, node: &Node, command: &[u8]) -> Option<String> {
        let name = if self.plan.situation.kind != Kind::Sharded {
            match operation_in(command)? {
                kv::Op::Put { key, value } => return Some(format!("{key}={value}")),
                _ => "get", // Clients send nothing else.
            }
        } else if node.group_status().is_some() {
            match operation_in(command)? {
                StoreOp::Client(kv::Op::Put { key, value }) => {
                    return Some(format!("{key}={value}"));
                }
                StoreOp::Client(_) => "get",
                StoreOp::Configure(_) => "configure",
                StoreOp::Install { .. } => "install",
                StoreOp::Drop { .. } => "drop",
            }
        } else {
            match operation_in(command)? {
                shardmaster::Op::Join { .. } => "join",
                shardmaster::Op::Leave { .. } => "leave",
                shardmaster::Op::Move { .. } => "move",
                shardmaster::Op::Query { .. } => "query",
            }
        };
        Some(name.into())
    }
}

/// Returns how the page draws a message.
fn shape(message: &AnyMessage) -> &'static str {
    use ClientMessage::Request as Asks;
    use shardkv::Message as Sharded;
    let single = message.downcast_ref::<kvraft::server::Message>();
    match (single, message.downcast_ref::<Sharded<Message>>()) {
        (Some(rsm::Message::Raft(message)), _) | (_, Some(Sharded::Raft(message))) => match message
        {
            Message::RequestVote(_) => "vote",
            Message::RequestVoteReply(reply) if reply.granted => "yes",
            Message::AppendEntries(append) if append.entries.is_empty() => "heartbeat",
            Message::AppendEntries(_) => "append",
            Message::AppendEntriesReply(reply)
                if matches!(reply.outcome, AppendOutcome::Matched(_)) =>
            {
                "yes"
            }
            Message::InstallSnapshot(_) => "snapshot",
            Message::InstallSnapshotReply(_) => "yes",
            _ => "no",
        },
        (_, Some(Sharded::Store(Asks(Request { op: StoreOp::Install { .. }, .. })))) => "snapshot",
        (Some(rsm::Message::Client(Asks(_))), _)
        | (_, Some(Sharded::Master(Asks(_)) | Sharded::Store(Asks(_)))) => "request",
        _ => "answer",
    }
}

/// Describes what a server has applied: its keys and values, or its shards.
fn state(node: &Node) -> Vec<String> {
    if let Some(group) = node.group_status() {
        return group
            .phases
            .iter()
            .map(|(shard, phase)| format!("{shard} {phase:?}").to_lowercase())
            .collect();
    }
    let mut store = Store::default();
    if node.state().is_none_or(|state| store.load(&state).is_err()) {
        return Vec::new();
    }
    store.values().iter().map(|(key, value)| format!("{key}={value}")).collect()
}

/// Returns the operation in a log entry, or `None` for a no-op.
fn operation_in<O: DeserializeOwned>(command: &[u8]) -> Option<O> {
    match labgob::decode(command).ok()? {
        rsm::Command::NoOp => None,
        rsm::Command::Client(Request { op, .. }) | rsm::Command::Internal(op) => Some(op),
    }
}
