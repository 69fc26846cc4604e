//! Lab 3's clerk: [`rsm::Clerk`] with the operations of the key/value store.

use crate::kv::Op;
use crate::rsm::{self, ClientId, ClientMessage};
use crate::server::Message;
use labrpc::{Context, Instant, NodeId, Process, Wire};
use std::marker::PhantomData;

/// The clerk of one client. It runs one operation at a time, and never gives up. `M` is the message
/// of the servers' Raft.
///
/// A method only starts its operation. A driver passes messages and wakeups to the clerk until it
/// has a [`reply`](Clerk::reply). In a test, `KvLab` does that: see the [first example](crate).
#[derive(Clone, Debug)]
pub struct Clerk<M = raft::Message> {
    clerk: rsm::Clerk<Op, String>,
    raft: PhantomData<M>,
}

impl<M> Clerk<M> {
    /// Creates a clerk.
    #[doc(alias = "MakeClerk")]
    pub fn new(cx: &mut Context<'_, Message<M>>, servers: &[NodeId]) -> Self {
        // The ID must be new even if this client has run before. Otherwise the servers would take
        // its operations for repetitions of old ones. 64 random bits need no coordination.
        let clerk = rsm::Clerk::new(ClientId::random(cx.rng), servers.to_vec());
        Self { clerk, raft: PhantomData }
    }

    /// Starts to read the value of a key.
    pub fn get(&mut self, cx: &mut Context<'_, Message<M>>, key: &str) {
        self.start(cx, Op::Get { key: key.into() });
    }

    /// Starts to set the value of a key.
    pub fn put(&mut self, cx: &mut Context<'_, Message<M>>, key: &str, value: &str) {
        self.start(cx, Op::Put { key: key.into(), value: value.into() });
    }

    /// Starts to append to the value of a key.
    pub fn append(&mut self, cx: &mut Context<'_, Message<M>>, key: &str, value: &str) {
        self.start(cx, Op::Append { key: key.into(), value: value.into() });
    }

    /// Starts an operation.
    ///
    /// # Panics
    /// If the previous operation has no [reply](Self::reply) yet.
    #[doc(alias = "PutAppend")]
    pub fn start(&mut self, cx: &mut Context<'_, Message<M>>, op: Op) {
        self.clerk.start(cx, op);
    }

    /// Returns the result of the latest operation, once it has one: the value for a get, and an
    /// empty string for a put or an append.
    pub fn reply(&self) -> Option<&str> {
        Some(self.clerk.reply()?.reply())
    }
}

impl<M: Wire> Process for Clerk<M> {
    type Message = Message<M>;

    fn on_message(&mut self, cx: &mut Context<'_, Message<M>>, from: NodeId, message: Message<M>) {
        if let Message::Client(ClientMessage::Reply(reply)) = message {
            self.clerk.on_reply(cx, from, reply);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message<M>>) {
        self.clerk.on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Message<M>>, server: NodeId) {
        self.clerk.on_lost(cx, server);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}
