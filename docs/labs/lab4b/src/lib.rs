//! Lab 4B: a sharded key/value store. The hand-out is `docs/labs/lab4b.md`.
//!
//! The code that connects your solution to the shard master and the simulator is complete. Write the
//! parts marked with `not_written!`. Don't rename [`Lab`]: the tests and `main.rs` use `lab4b::Lab`.

mod clerk;
mod group;
mod master;
mod message;

pub use clerk::Clerk;
pub use group::Group;
pub use master::{Master, MasterClerk};
pub use message::{Message, Reply, Request};

use lab::kvraft::rsm::Config;
use lab::labrpc::{Context, NodeId};
use lab::{GroupInfo, Lab4B};

/// The Raft that your servers use: the reference solution, until you replace it with your own.
pub type Raft = lab::raft::Raft;

/// Your solution of lab 4B.
pub struct Lab;

impl Lab4B for Lab {
    type Message = Message;
    type Master = Master;
    type MasterClerk = MasterClerk;
    type Group = Group;
    type Clerk = Clerk;

    fn master(
        cx: &mut Context<'_, Message>,
        servers: &[NodeId],
        shards: u16,
        config: &Config,
    ) -> Master {
        Master::boot(cx, servers, shards, config)
    }

    fn master_clerk(cx: &mut Context<'_, Message>, servers: &[NodeId]) -> MasterClerk {
        MasterClerk::new(cx, servers)
    }

    fn group(cx: &mut Context<'_, Message>, info: &GroupInfo<'_>, config: &Config) -> Group {
        Group::boot(cx, info, config)
    }

    fn clerk(cx: &mut Context<'_, Message>, masters: &[NodeId]) -> Clerk {
        Clerk::new(cx, masters)
    }
}
