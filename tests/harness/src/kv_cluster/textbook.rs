//! Lets the simulator test the textbook solution of lab 3, which is in `kvraft/src`.

use crate::node::{KvClerk, LabServer};
use crate::simulation::{RecordingRaft, Replica};
use kvraft::client::Clerk;
use kvraft::common::Message;
use kvraft::kv::Op;
use kvraft::server::{self, Server};
use labrpc::Context;
use raft::Consensus;

impl KvClerk for Clerk {
    fn start(&mut self, cx: &mut Context<'_, Message>, op: Op) {
        Clerk::start(self, cx, op);
    }

    fn reply(&self) -> Option<&str> {
        Clerk::reply(self)
    }
}

impl<R: Consensus<Message = raft::Message>> LabServer for Server<RecordingRaft<R>> {
    fn is_leader(&self) -> bool {
        Consensus::status(self.raft()).is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self.raft())
    }

    fn state(&self) -> Option<Vec<u8>> {
        Some(self.encode_state())
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        server::describe(command)
    }
}
