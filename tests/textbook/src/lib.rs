//! Runs the solution of lab 3 in `kvraft/src` with the tools that a student's solution gets.
//!
//! ```text
//! cargo test -p textbook                          parts 3A, 3B and 3X
//! cargo run -p textbook -- fuzz kv --for 60s      random workloads and faults
//! cargo run -p textbook --example cluster         three real servers, for redis-cli
//! ```

pub use lab::kvraft::client::Clerk;
pub use lab::kvraft::common::{Message, Reply, Request};

use lab::kvraft::rsm::Config;
use lab::labrpc::{Context, NodeId};
use lab::{Lab3, RecordingRaft};

/// The Raft that the servers use.
pub type Raft = lab::raft::Raft;

/// A server whose Raft the monitors watch.
pub type Server = lab::kvraft::server::Server<RecordingRaft<Raft>>;

/// The solution of lab 3.
pub struct Lab;

impl Lab3 for Lab {
    type Message = Message;
    type Server = Server;
    type Clerk = Clerk;

    fn server(cx: &mut Context<'_, Message>, servers: &[NodeId], config: &Config) -> Server {
        Server::boot(cx, servers, config)
    }

    fn clerk(cx: &mut Context<'_, Message>, servers: &[NodeId]) -> Clerk {
        Clerk::new(cx, servers)
    }
}
