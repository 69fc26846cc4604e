//! The clerks of a single server and of a replicated store.

use super::leaders::Leaders;
use super::{PAUSE, TIMEOUT};
use crate::{Op, Reply, Rpc, Submitted};
use labrpc::NodeId;

/// Returns what a clerk reports. `is_repeated` says that an earlier request for the same operation has no known outcome:
///
/// 1. The server does a put, and its reply gets lost.
/// 2. The clerk repeats the put, which fails because the version is higher now.
/// 3. The clerk would get the same reply if its first request was lost, and another client has done a put.
pub(super) fn reported(reply: Reply, is_repeated: bool) -> Reply {
    if is_repeated && reply == Reply::WrongVersion { Reply::Maybe } else { reply }
}

/// The clerk of a single server.
pub struct Clerk {
    rpc: Rpc<Op, Reply>,
    server: NodeId,
}

impl Clerk {
    /// Creates a clerk.
    pub fn new(rpc: Rpc<Op, Reply>, server: NodeId) -> Self {
        Self { rpc, server }
    }
}

impl crate::Clerk for Clerk {
    async fn call(&mut self, op: Op) -> Reply {
        let mut is_repeated = false;
        loop {
            match self.rpc.call(self.server, op.clone(), TIMEOUT).await {
                Some(reply) => return reported(reply, is_repeated),
                None => is_repeated = true,
            }
        }
    }
}

/// The clerk of a replicated store.
pub struct ReplicatedClerk {
    leaders: Leaders<Op, Reply>,
    servers: Vec<NodeId>,
}

impl ReplicatedClerk {
    /// Creates a clerk.
    pub fn new(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> Self {
        Self { leaders: Leaders::new(rpc), servers: servers.to_vec() }
    }
}

impl crate::Clerk for ReplicatedClerk {
    async fn call(&mut self, op: Op) -> Reply {
        let mut is_repeated = false;
        loop {
            if let Some(reply) = self.leaders.ask(&self.servers, &op, &mut is_repeated).await {
                return reported(reply, is_repeated);
            }
            self.leaders.rpc.sleep(PAUSE).await;
        }
    }
}
