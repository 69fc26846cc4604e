//! The shard master: your solution of lab 4A, with its messages inside those of this lab. You don't need to
//! change this file.

use crate::Message;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Context, Instant, NodeId, Process};
use lab::shardmaster::{Op, Reply};
use lab::{Lab4A, LabServer};

/// A server or a clerk of lab 4A.
pub struct Wrapped<P>(P);

/// One server of the shard master.
pub type Master = Wrapped<<lab4a::Lab as Lab4A>::Server>;

/// A clerk of the shard master. Each server of a group and each clerk of the store has one.
pub type MasterClerk = Wrapped<<lab4a::Lab as Lab4A>::Clerk>;

impl Master {
    /// Starts a server from its disk, which is empty the first time.
    pub fn boot(
        cx: &mut Context<'_, Message>,
        servers: &[NodeId],
        shards: u16,
        config: &Config,
    ) -> Self {
        Self(cx.within(Message::Master, |cx| lab4a::Lab::server(cx, servers, shards, config)))
    }
}

impl MasterClerk {
    /// Creates a clerk that talks to these servers of the master.
    pub fn new(cx: &mut Context<'_, Message>, masters: &[NodeId]) -> Self {
        Self(cx.within(Message::Master, |cx| lab4a::Lab::clerk(cx, masters)))
    }
}

impl<P: Process<Message = <lab4a::Lab as Lab4A>::Message>> Process for Wrapped<P> {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        if let Message::Master(message) = message {
            cx.within(Message::Master, |cx| self.0.on_message(cx, from, message));
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        cx.within(Message::Master, |cx| self.0.on_wakeup(cx));
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Message>, peer: NodeId) {
        cx.within(Message::Master, |cx| self.0.on_lost(cx, peer));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }
}

impl LabServer for Master {
    fn is_leader(&self) -> bool {
        self.0.is_leader()
    }

    fn replica(&self) -> Option<&dyn lab::Replica> {
        self.0.replica()
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        self.0.describe(command)
    }
}

impl lab::MasterClerk for MasterClerk {
    fn start(&mut self, cx: &mut Context<'_, Message>, op: Op) {
        cx.within(Message::Master, |cx| lab::MasterClerk::start(&mut self.0, cx, op));
    }

    fn reply(&self) -> Option<&Reply> {
        lab::MasterClerk::reply(&self.0)
    }
}
