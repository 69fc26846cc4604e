//! The servers and clerks of the key/value service, the shard controller and the sharded store.

use crate::admin::Admin;
use crate::child::broken_protocol;
use crate::message::Message;
use crate::record::Record;
use crate::remote::{Boot, Cx, Remote};
use crate::run::Run;
use harness::kv_cluster::Lab3;
use harness::node::{KvClerk, LabServer};
use harness::shard_cluster::{GroupInfo, Lab4B};
use kvraft::kv::Op;
use kvraft::rsm;
use labrpc::{Instant, NodeId, Process};

/// If a solution numbers its clerks with a global counter, each process gets this many numbers.
/// It is prime, because some counters wrap around at a round number.
const CLERKS_PER_PROCESS: u64 = 17;

/// Selects the Go solution of the current trial.
pub(crate) struct GoLab;

/// A server, or a clerk of a key/value store.
pub(crate) struct Service {
    remote: Remote,
    /// The result of the clerk's latest operation.
    result: Option<String>,
}

/// Starts a node of a service. `rest` has the fields that only this role has.
pub(crate) fn boot(
    cx: &mut Cx<'_>,
    role: &str,
    peers: &[NodeId],
    max_raft_state: Option<usize>,
    rest: Record,
) -> Remote {
    let run = Run::current();
    let has_counter = run.trial.program.counts_clerks;
    let skipped_clerks = if has_counter { CLERKS_PER_PROCESS * run.processes.get() } else { 0 };
    let mut fields = Record::default().with(skipped_clerks);
    fields.fields.extend(rest.fields);
    let limit = max_raft_state.map_or(-1, |it| i64::try_from(it).unwrap_or(i64::MAX));
    Remote::boot(cx, Boot { role, peers, limit, rest: fields }).0
}

impl Service {
    fn boot(cx: &mut Cx<'_>, role: &str, peers: &[NodeId], limit: Option<usize>) -> Self {
        Self { remote: boot(cx, role, peers, limit, Record::default()), result: None }
    }

    fn handle(&mut self, me: NodeId, answers: &[Record]) {
        for answer in answers.iter().filter(|it| it.name == "result") {
            match answer.parse(0) {
                Ok(value) => self.result = Some(value),
                Err(why) => self.remote.fail(me, broken_protocol(why)),
            }
        }
    }
}

impl Process for Service {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let answers = self.remote.on_message(cx, from, message);
        self.handle(cx.me, &answers);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        let answers = self.remote.on_wakeup(cx);
        self.handle(cx.me, &answers);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.remote.next_wakeup()
    }
}

impl LabServer for Service {
    fn is_leader(&self) -> bool {
        self.remote.is_leader
    }
}

impl KvClerk for Service {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        let event = match op {
            Op::Get { key } => Record::new("op").with("get").with(key),
            Op::Put { key, value } => Record::new("op").with("put").with(key).with(value),
            Op::Append { key, value } => Record::new("op").with("append").with(key).with(value),
        };
        self.result = None;
        let answers = self.remote.step(cx, &event);
        self.handle(cx.me, &answers);
    }

    fn reply(&self) -> Option<&str> {
        self.result.as_deref()
    }
}

impl Lab3 for GoLab {
    type Message = Message;
    type Server = Service;
    type Clerk = Service;

    fn server(cx: &mut Cx<'_>, servers: &[NodeId], config: &rsm::Config) -> Service {
        Service::boot(cx, "kv-server", servers, config.max_raft_state)
    }

    fn clerk(cx: &mut Cx<'_>, servers: &[NodeId]) -> Service {
        Service::boot(cx, "kv-clerk", servers, None)
    }
}

impl Lab4B for GoLab {
    type Message = Message;
    type Master = Service;
    type MasterClerk = Admin;
    type Group = Service;
    type Clerk = Service;

    fn master(cx: &mut Cx<'_>, servers: &[NodeId], _: u16, _: &rsm::Config) -> Service {
        Service::boot(cx, "controller", servers, None)
    }

    fn master_clerk(cx: &mut Cx<'_>, servers: &[NodeId]) -> Admin {
        Admin::new(boot(cx, "controller-clerk", servers, None, Record::default()), servers)
    }

    fn group(cx: &mut Cx<'_>, info: &GroupInfo<'_>, config: &rsm::Config) -> Service {
        let masters = info.masters.iter().map(|id| id.index());
        let rest = Record::default().with(info.gid.get()).with_list(masters);
        Service {
            remote: boot(cx, "group", info.servers, config.max_raft_state, rest),
            result: None,
        }
    }

    fn clerk(cx: &mut Cx<'_>, masters: &[NodeId]) -> Service {
        Service::boot(cx, "shard-clerk", masters, None)
    }
}
