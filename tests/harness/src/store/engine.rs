//! The engine of real servers with the store, as a solution of lab 3. So the labs' scenarios test
//! these two.

use crate::kv_cluster::{KvImpl, Lab3};
use crate::node::{KvClerk, LabServer};
use crate::simulation::{RecordingRaft, Replica};
use kvraft::kv::Op;
use kvraft::rsm::{self, Clerk, ClientId, ClientMessage, Outcome};
use kvraft_engine::{Config, Hosted, MessageOf, Server, describe};
use kvraft_store::{Command, Response, Store};
use labrpc::{Context, Instant, NodeId, Process};
use raft::{Consensus, Raft};
use std::time::Duration;

/// How long the clerk waits before it repeats an operation that a full server has refused.
const FULL_PAUSE: Duration = Duration::from_millis(100);

type Message = MessageOf<Store, Raft>;
type Cx<'a> = Context<'a, Message>;

impl KvImpl {
    /// Selects the engine of real servers, with the store as its service.
    pub fn engine() -> Self {
        Self::of::<Engine>()
    }
}

/// The engine with the store, as a solution of lab 3.
pub struct Engine;

impl Lab3 for Engine {
    type Message = Message;
    type Server = Server<Store, RecordingRaft<Raft>>;
    type Clerk = StoreClerk;

    fn server(cx: &mut Cx<'_>, servers: &[NodeId], config: &rsm::Config) -> Self::Server {
        let config = Config { shares_room: config.raft.check_quorum, ..config.clone().into() };
        Server::boot(cx, servers, Store::default(), config)
    }

    fn clerk(cx: &mut Cx<'_>, servers: &[NodeId]) -> StoreClerk {
        StoreClerk(Clerk::new(ClientId::random(cx.rng), servers.to_vec()))
    }
}

impl LabServer for Server<Store, RecordingRaft<Raft>> {
    fn is_leader(&self) -> bool {
        Consensus::status(self.raft()).is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self)
    }

    fn state(&self) -> Option<Vec<u8>> {
        (!self.is_loading()).then(|| self.service().save())
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        describe::<Command>(command)
    }
}

/// A clerk that turns the labs' operations into commands of the store.
pub struct StoreClerk(Clerk<Command, Response>);

impl Process for StoreClerk {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if let Message::Client(ClientMessage::Reply(reply)) = message {
            self.0.on_reply(cx, from, reply);
            if let Some(Outcome::Refused(_)) = self.0.reply() {
                self.0.retry(cx, FULL_PAUSE);
            }
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.0.on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.0.on_lost(cx, peer);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }
}

impl KvClerk for StoreClerk {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        let bytes = |text: String| text.into_bytes().into();
        let command = match op {
            Op::Get { key } => Command::Get { key: bytes(key) },
            Op::Put { key, value } => Command::Put { key: bytes(key), value: bytes(value) },
            Op::Append { key, value } => Command::Append { key: bytes(key), value: bytes(value) },
        };
        self.0.start(cx, command);
    }

    fn reply(&self) -> Option<&str> {
        Some(match self.0.reply()?.reply() {
            Response::Value(Some(value)) => str::from_utf8(value).expect("scenarios write text"),
            Response::Failed(failure) => panic!("the store has refused an operation: {failure:?}"),
            _ => "",
        })
    }
}
