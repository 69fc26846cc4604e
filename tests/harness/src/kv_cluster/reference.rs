//! The reference solution of lab 3, which is in `kvraft/src`, over any Raft.

use super::{KvImpl, Lab3};
use crate::node::{KvClerk, LabServer};
use crate::simulation::{RecordingRaft, Replica};
use kvraft::client::Clerk;
use kvraft::kv::Op;
use kvraft::rsm::{self, Config, Service};
use kvraft::server::{Message, Server, Store};
use labrpc::{Context, NodeId, Wire};
use raft::Consensus;

/// The reference solution of lab 3 over the Raft `R`.
pub type ReferenceKv<R> = Server<R>;

impl KvImpl {
    /// Selects the reference solution over the reference Raft.
    // Inlined, so that a lab's build compiles this server only if it calls the function.
    #[cfg_attr(not(feature = "reference"), inline)]
    pub fn reference() -> Self {
        Self::of::<ReferenceKv<raft::Raft>>()
    }
}

impl<R: Consensus + 'static> Lab3 for Server<R> {
    type Message = Message<R::Message>;
    type Server = Server<RecordingRaft<R>>;
    type Clerk = Clerk<R::Message>;

    fn server(
        cx: &mut Context<'_, Self::Message>,
        servers: &[NodeId],
        config: &Config,
    ) -> Self::Server {
        Server::boot(cx, servers, Store::default(), config.clone())
    }

    fn clerk(cx: &mut Context<'_, Self::Message>, servers: &[NodeId]) -> Self::Clerk {
        Clerk::new(cx, servers)
    }
}

impl<R: Consensus> LabServer for Server<RecordingRaft<R>> {
    fn is_leader(&self) -> bool {
        Consensus::status(self.raft()).is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self)
    }

    fn state(&self) -> Option<Vec<u8>> {
        Some(self.service().save())
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        rsm::describe::<Op>(command)
    }
}

impl<M: Wire> KvClerk for Clerk<M> {
    fn start(&mut self, cx: &mut Context<'_, Message<M>>, op: Op) {
        Clerk::start(self, cx, op);
    }

    fn reply(&self) -> Option<&str> {
        Clerk::reply(self)
    }
}
