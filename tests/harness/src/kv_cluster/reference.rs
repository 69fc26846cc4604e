//! The reference solution of lab 3, over any Raft.

use super::replies::text;
use super::{KvImpl, Lab3};
use crate::node::{KvClerk, LabServer};
use crate::simulation::{RecordingRaft, Replica};
use kvraft::Clerk;
use kvraft::kv::Op;
use kvraft::rsm::{self, ClientId, ClientMessage, Message, Server};
use kvraft::store::{Command, Response, Store};
use labrpc::{Context, Instant, NodeId, Process};
use raft::Consensus;
use std::marker::PhantomData;

/// The reference solution of lab 3 over the Raft `R`.
#[derive(Clone, Copy, Debug)]
pub struct ReferenceKv<R>(PhantomData<R>);

impl KvImpl {
    /// Selects the larger solution, which is built on `kvraft::rsm` and `kvraft::store`. For the
    /// short one, pass `kvraft::server::Server<Raft>` to [`KvImpl::of`].
    // Inlined, so that a lab's build compiles this store only if it calls the function.
    #[cfg_attr(not(feature = "reference"), inline)]
    pub fn reference() -> Self {
        Self::of::<ReferenceKv<raft::Raft>>()
    }
}

type KvMessage<R> = Message<<R as Consensus>::Message, Command, Response>;

/// The clerk of the reference solution, as a node of the simulation.
pub struct KvClerkNode<R> {
    clerk: Clerk,
    raft: PhantomData<R>,
}

impl<R: Consensus + 'static> Lab3 for ReferenceKv<R> {
    type Message = KvMessage<R>;
    type Server = Server<Store, RecordingRaft<R>>;
    type Clerk = KvClerkNode<R>;

    fn server(
        cx: &mut Context<'_, Self::Message>,
        servers: &[NodeId],
        config: &rsm::Config,
    ) -> Self::Server {
        Server::boot(cx, servers, Store::default(), config.clone())
    }

    fn clerk(cx: &mut Context<'_, Self::Message>, servers: &[NodeId]) -> KvClerkNode<R> {
        let clerk = Clerk::new(ClientId::random(cx.rng), servers.to_vec());
        KvClerkNode { clerk, raft: PhantomData }
    }
}

impl<R: Consensus> LabServer for Server<Store, RecordingRaft<R>> {
    fn is_leader(&self) -> bool {
        Consensus::status(self.raft()).is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self)
    }

    fn state(&self) -> Option<Vec<u8>> {
        (!self.is_loading()).then(|| rsm::Service::save(self.service()))
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        rsm::describe::<Command>(command)
    }
}

impl<R: Consensus> Process for KvClerkNode<R> {
    type Message = KvMessage<R>;

    fn on_message(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        from: NodeId,
        message: Self::Message,
    ) {
        if let Message::Client(ClientMessage::Reply(reply)) = message {
            self.clerk.on_reply(cx, from, reply);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Self::Message>) {
        self.clerk.on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Self::Message>, peer: NodeId) {
        self.clerk.on_lost(cx, peer);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}

impl<R: Consensus> KvClerk for KvClerkNode<R> {
    fn start(&mut self, cx: &mut Context<'_, Self::Message>, op: Op) {
        self.clerk.start(cx, op);
    }

    fn reply(&self) -> Option<&str> {
        self.clerk.reply().map(text)
    }
}
