//! A clerk that asks the last leader first, and then all servers at once.

use super::mistakes::ID_FROM_CLOCK;
use super::{Cx, Message, Request};
use lab::KvClerk;
use lab::kvraft::kv::Op;
use lab::labrpc::{Instant, NodeId, Process};
use std::collections::BTreeSet;
use std::time::Duration;

// The longest times that the chapter allows.
const TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Clerk {
    servers: Vec<NodeId>,
    client: u64,
    seq: u64,
    leader: Option<NodeId>,
    /// The running operation.
    op: Option<Op>,
    /// The servers that were asked last and have not refused.
    asked: BTreeSet<NodeId>,
    retry_at: Option<Instant>,
    reply: Option<String>,
}

impl Clerk {
    pub(crate) fn new(cx: &mut Cx<'_>, servers: &[NodeId]) -> Self {
        Self {
            servers: servers.to_vec(),
            client: if ID_FROM_CLOCK.is_active() { cx.now.as_nanos() } else { cx.rng.next_u64() },
            seq: 0,
            leader: None,
            op: None,
            asked: BTreeSet::new(),
            retry_at: None,
            reply: None,
        }
    }

    fn send(&mut self, cx: &mut Cx<'_>) {
        let Some(op) = &self.op else { return };
        self.asked = match self.leader {
            Some(leader) => BTreeSet::from([leader]),
            None => self.servers.iter().copied().collect(),
        };
        for &server in &self.asked {
            let request = Request { client: self.client, seq: self.seq, op: op.clone() };
            cx.send(server, Message::Request(request));
        }
        self.retry_at = Some(cx.now + TIMEOUT);
    }

    fn on_refusal(&mut self, cx: &mut Cx<'_>, server: NodeId) {
        if self.leader == Some(server) {
            self.leader = None;
            self.send(cx);
        } else if self.asked.remove(&server) && self.asked.is_empty() {
            self.retry_at = Some(cx.now + PAUSE);
        }
    }

    fn is_running(&self, seq: u64) -> bool {
        self.op.is_some() && seq == self.seq
    }
}

impl KvClerk for Clerk {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        self.seq += 1;
        self.op = Some(op);
        self.reply = None;
        self.send(cx);
    }

    fn reply(&self) -> Option<&str> {
        self.reply.as_deref()
    }
}

impl Process for Clerk {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Done { seq, value } if self.is_running(seq) => {
                self.leader = Some(from);
                self.op = None;
                self.retry_at = None;
                self.reply = Some(value);
            }
            Message::NotLeader { seq } if self.is_running(seq) => self.on_refusal(cx, from),
            _ => {}
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.leader = None;
        self.send(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.retry_at
    }
}
