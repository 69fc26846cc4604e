//! A server of the master.

use super::mistakes::{
    MASTER_MATCHES_CLERKS, MASTER_MATCHES_NUMBERS, MASTER_QUERY_JOINS_CHANGE,
    MASTER_QUERY_JOINS_QUERY, MASTER_READS_WITHOUT_LOG, MASTER_REPEATS, MASTER_REPLIES_BY_INDEX,
};
use super::state::State;
use super::{Cx, Message, RequestId};
use crate::joined_reads::JoinedReads;
use crate::lab4b::push_mistakes::MASTER_TRUSTS_INDEX;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Instant, NodeId, Process};
use lab::raft::{Applied, Consensus, Index, LogId, Raft, Term};
use lab::shardmaster::{ConfigNum, Op};
use lab::{LabServer, RecordingRaft, labgob};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Noop,
    Client(RequestId, Op),
}

pub(crate) struct Server {
    raft: RecordingRaft<Raft>,
    state: State,
    applied: LogId,
    /// The last term that this server has led.
    led: Option<Term>,
    waiting: BTreeMap<Index, (NodeId, RequestId, Op)>,
    joined: JoinedReads<(NodeId, RequestId, Option<ConfigNum>)>,
}

impl Server {
    pub(crate) fn boot(cx: &mut Cx<'_>, servers: &[NodeId], shards: u16, config: &Config) -> Self {
        let raft =
            cx.within(Message::Raft, |cx| RecordingRaft::boot(cx, servers, config.raft.clone()));
        let position = servers.iter().position(|server| *server == cx.me).unwrap_or_default();
        let mut server = Self {
            raft,
            state: State::new(shards, position),
            applied: LogId::BEFORE_FIRST,
            led: None,
            waiting: BTreeMap::new(),
            joined: JoinedReads::new(),
        };
        server.advance(cx);
        server
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &Command) -> Option<LogId> {
        let entry =
            cx.within(Message::Raft, |cx| self.raft.propose(cx, &labgob::encode(command))).ok()?;
        let is_joinable = match command {
            Command::Noop => false,
            Command::Client(_, Op::Query { .. }) => MASTER_QUERY_JOINS_QUERY.is_active(),
            Command::Client(..) => MASTER_QUERY_JOINS_CHANGE.is_active(),
        };
        self.joined.joinable = is_joinable.then_some(entry);
        Some(entry)
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, clerk: NodeId, id: RequestId, op: Op) {
        let is_ready = self.is_leader() && self.led == Some(self.applied.term);
        if MASTER_READS_WITHOUT_LOG.is_active()
            && is_ready
            && let Op::Query { num } = op
        {
            cx.send(clerk, Message::Done(id, self.state.query(num)));
        } else if let Op::Query { num } = op
            && let Some(entry) = self.joined.pending_entry(&self.raft.status())
        {
            self.joined.join(entry, (clerk, id, num));
        } else if MASTER_REPEATS.is_active()
            && let Some(reply) = self.state.reply_to_repeat(id)
        {
            cx.send(clerk, Message::Done(id, reply));
        } else if let Some(entry) = self.propose(cx, &Command::Client(id, op.clone())) {
            self.waiting.insert(entry.index, (clerk, id, op));
        } else {
            cx.send(clerk, Message::NotLeader(id));
        }
    }

    /// Ends each step: begins a new leader's term, and applies the committed entries.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        let status = self.raft.status();
        if status.is_leader && self.led != Some(status.term) {
            self.led = Some(status.term);
            self.propose(cx, &Command::Noop);
        }
        let trusts_index = MASTER_REPLIES_BY_INDEX.is_active() && status.is_leader;
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            let Applied::Command { id: entry, command } = applied else {
                unreachable!("the master takes no snapshots")
            };
            self.applied = entry;
            let waiter = self.waiting.remove(&entry.index);
            let command = labgob::decode(command).expect("the log has only commands");
            let Command::Client(id, op) = command else { continue };
            let reply = self.state.apply(id, &op);
            let Some((clerk, awaited, asked)) = waiter else { continue };
            // A reply of the wrong kind would give `MASTER_TRUSTS_INDEX` away at once.
            let fits = matches!(asked, Op::Query { .. }) == matches!(op, Op::Query { .. });
            if is_same(awaited, id) || trusts_index || (MASTER_TRUSTS_INDEX.is_active() && fits) {
                cx.send(clerk, Message::Done(awaited, reply));
            }
        }
        for (clerk, id, num) in self.joined.take_ready(self.applied) {
            cx.send(clerk, Message::Done(id, self.state.query(num)));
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
            Message::Request(id, op) => self.on_request(cx, from, id, op),
            Message::Done(..) | Message::NotLeader(_) => {}
        }
        self.advance(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        cx.within(Message::Raft, |cx| self.raft.on_wakeup(cx));
        self.advance(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }
}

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

fn is_same(awaited: RequestId, applied: RequestId) -> bool {
    let has_clerk = awaited.client == applied.client || MASTER_MATCHES_NUMBERS.is_active();
    let has_number = awaited.seq == applied.seq || MASTER_MATCHES_CLERKS.is_active();
    has_clerk && has_number
}
