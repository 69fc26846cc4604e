//! Runs the solutions of labs 2 to 4 with the tools that a student's solution gets. The library has
//! the solution of lab 3, which is in `kvraft/src`.
//!
//! ```text
//! cargo run --profile suites -p textbook          parts 2A to 4B and their extra parts
//! cargo test -p textbook                          parts 3A, 3B and 3X
//! cargo run -p textbook -- fuzz kv --for 60s      random workloads and faults
//! cargo run -p textbook --example cluster         three real servers of lab 3, for redis-cli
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
