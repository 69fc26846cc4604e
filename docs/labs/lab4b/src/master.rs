//! The shard master: the reference solution, so that you can do lab 4B without lab 4A. You don't need to
//! change this file.

use crate::{Message, Raft};
use lab::kvraft::rsm::{self, ClientId, ClientMessage, Config, Outcome};
use lab::labrpc::{Context, Instant, NodeId, Process};
use lab::raft::Consensus;
use lab::shardmaster::{Op, Reply};
use lab::{LabServer, RecordingRaft};

type Inner = rsm::Server<lab::shardmaster::Master, RecordingRaft<Raft>>;

/// One server of the shard master.
pub struct Master {
    inner: Inner,
}

impl Master {
    /// Starts a server from its disk, which is empty the first time.
    pub fn boot(
        cx: &mut Context<'_, Message>,
        servers: &[NodeId],
        shards: u16,
        config: &Config,
    ) -> Self {
        let master = lab::shardmaster::Master::new(shards);
        Self { inner: cx.within(wrapped, |cx| Inner::boot(cx, servers, master, config.clone())) }
    }
}

type InnerMessage = rsm::Message<<Raft as Consensus>::Message, Op, Reply>;

/// Wraps a message of the master in this lab's [`Message`].
fn wrapped(message: InnerMessage) -> Message {
    match message {
        rsm::Message::Raft(message) => Message::Raft(message),
        rsm::Message::Client(message) => Message::Master(message),
    }
}

impl Process for Master {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        let message = match message {
            Message::Raft(message) => rsm::Message::Raft(message),
            Message::Master(message) => rsm::Message::Client(message),
            _ => return,
        };
        cx.within(wrapped, |cx| self.inner.on_message(cx, from, message));
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        cx.within(wrapped, |cx| self.inner.on_wakeup(cx));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.inner.next_wakeup()
    }
}

impl LabServer for Master {
    fn is_leader(&self) -> bool {
        self.inner.raft().status().is_leader
    }

    fn replica(&self) -> Option<&dyn lab::Replica> {
        Some(&self.inner)
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        rsm::describe::<Op>(command)
    }
}

/// A clerk of the shard master. Each server of a group and each clerk of the store has one.
pub struct MasterClerk {
    clerk: rsm::Clerk<Op, Reply>,
}

impl MasterClerk {
    /// Creates a clerk that talks to these servers of the master.
    pub fn new(cx: &mut Context<'_, Message>, masters: &[NodeId]) -> Self {
        Self { clerk: rsm::Clerk::new(ClientId::random(cx.rng), masters.to_vec()) }
    }
}

impl Process for MasterClerk {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        if let Message::Master(ClientMessage::Reply(reply)) = message {
            cx.within(Message::Master, |cx| self.clerk.on_reply(cx, from, reply));
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        cx.within(Message::Master, |cx| self.clerk.on_wakeup(cx));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}

impl lab::MasterClerk for MasterClerk {
    fn start(&mut self, cx: &mut Context<'_, Message>, op: Op) {
        cx.within(Message::Master, |cx| self.clerk.start(cx, op));
    }

    fn reply(&self) -> Option<&Reply> {
        self.clerk.reply().map(Outcome::reply)
    }
}
