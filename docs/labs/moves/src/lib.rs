//! Lab 5 since 2025: a sharded store whose shards a controller moves. The hand-out is `docs/labs/moves.md`.
//!
//! Write the parts marked with `not_written!`. Don't rename [`Lab`]: the tests and `main.rs` use `moves::Lab`.

mod clerk;
mod controller;
mod group;

pub use clerk::Clerk;
pub use controller::Controller;
pub use group::Group;

use lab::MovesLab;
use lab::kvsrv::shards::{Gid, GroupOp, GroupReply};
use lab::kvsrv::{Kv, Rpc, Submitted};

/// Sends requests to the servers of groups. The reply is `Ok` with the group's reply, or `Err(WrongLeader)`.
pub type GroupRpc = Rpc<GroupOp, Submitted<GroupReply>>;

/// Your solution.
pub struct Lab;

impl MovesLab for Lab {
    type Group = Group;
    /// The reference solution of the lab `rsm`, until you replace it with your own.
    type Rsm = lab::ReferenceRsm<Group>;
    type Clerk = Clerk;
    type Controller = Controller;

    fn group(gid: Gid) -> Group {
        Group::new(gid)
    }

    fn clerk(rpc: GroupRpc, configs: Kv) -> Clerk {
        Clerk { rpc, configs }
    }

    fn controller(rpc: GroupRpc, configs: Kv) -> Controller {
        Controller { rpc, configs }
    }
}
