//! The clerk of a sharded store.

use super::PAUSE;
use super::clerk::reported;
use super::controller::current;
use super::leaders::Leaders;
use crate::shards::{Config, GroupOp, GroupReply, shard_of};
use crate::{Kv, Op, Reply, Rpc, Submitted};

/// The clerk of a sharded store.
pub struct ShardClerk {
    leaders: Leaders<GroupOp, GroupReply>,
    configs: Kv,
    config: Option<Config>,
}

impl ShardClerk {
    /// Creates a clerk. `configs` is the server in which controllers store configurations.
    pub fn new(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self {
        Self { leaders: Leaders::new(rpc), configs, config: None }
    }
}

impl crate::Clerk for ShardClerk {
    async fn call(&mut self, op: Op) -> Reply {
        let (shard, op) = (shard_of(op.key()), GroupOp::Client(op));
        // It stays set at the next owner, which gets the shard with the put that the last owner has done.
        let mut is_repeated = false;
        loop {
            if let Some(config) = &self.config {
                let reply = self.leaders.ask(config.servers(shard), &op, &mut is_repeated).await;
                if let Some(GroupReply::Client(reply)) = reply {
                    return reported(reply, is_repeated);
                }
                self.configs.sleep(PAUSE).await;
            }
            // A group that doesn't answer may have left, and be switched off for good.
            self.config = Some(current(&self.configs).await.0);
        }
    }
}
