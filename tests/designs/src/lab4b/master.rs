//! Adapts the server and the clerk of lab 4A to this lab's messages.

use super::{Cx, Message};
use crate::lab4a::{self, clerk::Clerk, server::Server};
use lab::kvraft::rsm;
use lab::labrpc::{Instant, NodeId, Process};
use lab::shardmaster::{Config, ConfigNum, Op, Reply};
use lab::{LabServer, Replica};

pub(super) struct Adapter<P>(P);

pub(super) type Master = Adapter<Server>;
pub(super) type MasterClerk = Adapter<Clerk>;

impl<P: Process<Message = lab4a::Message>> Process for Adapter<P> {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if let Message::Master(message) = message {
            cx.within(Message::Master, |cx| self.0.on_message(cx, from, message));
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        cx.within(Message::Master, |cx| self.0.on_wakeup(cx));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }
}

impl Master {
    pub(crate) fn boot(
        cx: &mut Cx<'_>,
        servers: &[NodeId],
        shards: u16,
        config: &rsm::Config,
    ) -> Self {
        Self(cx.within(Message::Master, |cx| Server::boot(cx, servers, shards, config)))
    }
}

impl LabServer for Master {
    fn is_leader(&self) -> bool {
        self.0.is_leader()
    }

    fn replica(&self) -> Option<&dyn Replica> {
        self.0.replica()
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        self.0.describe(command)
    }
}

impl MasterClerk {
    pub(crate) fn new(cx: &mut Cx<'_>, servers: &[NodeId]) -> Self {
        Self(Clerk::new(cx.rng, servers))
    }

    /// Starts a query, unless one is running.
    pub(crate) fn maybe_query(&mut self, cx: &mut Cx<'_>, num: Option<ConfigNum>) {
        if !self.0.is_busy() {
            lab::MasterClerk::start(self, cx, Op::Query { num });
        }
    }

    /// Returns the result of a query, once.
    pub(crate) fn take_config(&mut self) -> Option<Config> {
        match self.0.take_reply()? {
            Reply::Config(config) => Some(config),
            _ => None,
        }
    }
}

impl lab::MasterClerk for MasterClerk {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        cx.within(Message::Master, |cx| self.0.start(cx, op));
    }

    fn reply(&self) -> Option<&Reply> {
        self.0.reply()
    }
}
