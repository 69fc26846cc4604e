//! A clerk of the master.

use super::retry::Retry;
use super::{Cx, Message, RequestId};
use lab::MasterClerk;
use lab::labrpc::{Instant, NodeId, Process, Rng};
use lab::shardmaster::{Op, Reply};

pub(crate) struct Clerk {
    id: RequestId,
    retry: Retry,
    op: Option<Op>,
    reply: Option<Reply>,
}

impl Clerk {
    pub(crate) fn new(rng: &mut Rng, servers: &[NodeId]) -> Self {
        Self { id: RequestId::of_new_clerk(rng), retry: Retry::new(servers), op: None, reply: None }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.op.is_some()
    }

    pub(crate) fn take_reply(&mut self) -> Option<Reply> {
        self.reply.take()
    }

    fn maybe_send(&mut self, cx: &mut Cx<'_>) {
        if let Some(op) = &self.op
            && let Some(server) = self.retry.poll(cx.now)
        {
            cx.send(server, Message::Request(self.id, op.clone()));
        }
    }
}

impl MasterClerk for Clerk {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        self.id.seq = self.id.seq.next();
        self.op = Some(op);
        self.reply = None;
        self.retry.start(cx.now);
        self.maybe_send(cx);
    }

    fn reply(&self) -> Option<&Reply> {
        self.reply.as_ref()
    }
}

impl Process for Clerk {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Done(id, reply) if id == self.id && self.is_busy() => {
                self.op = None;
                self.reply = Some(reply);
                self.retry.on_answer(from);
            }
            Message::NotLeader(id) if id == self.id => self.retry.on_refusal(cx.now, from),
            _ => {}
        }
        self.maybe_send(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.maybe_send(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.retry.due
    }
}
