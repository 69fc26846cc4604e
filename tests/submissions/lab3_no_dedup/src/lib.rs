//! A planted bug: a key/value service without client sessions, which executes a repeated request
//! twice.
//!
//! Expected: some points. Scenarios fail if replies are lost or leaders change.

use lab::kvraft::rsm::{self, Config, Outcome, Service, Sessions};
use lab::kvraft::{Clerk, kv::Op, server};
use lab::labrpc::{Context, Instant, NodeId, Process};
use lab::raft::{Consensus, Raft};
use lab::{Lab3, LabServer, ReferenceKv};
use lab::{RecordingRaft, Replica};

type Message = <ReferenceKv<Raft> as Lab3>::Message;

/// The reference store without sessions.
#[derive(Clone, Debug, Default)]
pub struct Store(server::Store);

impl Service for Store {
    type Op = Op;
    type Reply = String;

    fn apply(&mut self, op: &Op) -> Outcome<String> {
        self.0.apply(op)
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<String>> {
        None
    }

    fn is_read(op: &Op) -> bool {
        server::Store::is_read(op)
    }

    fn save(&self) -> Vec<u8> {
        self.0.save()
    }

    fn load(&mut self, state: &[u8]) -> Result<(), lab::labgob::Error> {
        self.0.load(state)
    }
}

/// The reference server with that store.
pub struct Server(rsm::Server<Store, RecordingRaft<Raft>>);

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        self.0.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.0.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }
}

impl LabServer for Server {
    fn is_leader(&self) -> bool {
        Consensus::status(self.0.raft()).is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(&self.0)
    }
}

/// The solution.
pub struct Lab;

impl Lab3 for Lab {
    type Message = Message;
    type Server = Server;
    type Clerk = Clerk;

    fn server(cx: &mut Context<'_, Message>, servers: &[NodeId], config: &Config) -> Server {
        Server(rsm::Server::boot(cx, servers, Store::default(), config.clone()))
    }

    fn clerk(cx: &mut Context<'_, Message>, servers: &[NodeId]) -> Self::Clerk {
        ReferenceKv::<Raft>::clerk(cx, servers)
    }
}
