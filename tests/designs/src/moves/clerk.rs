//! A clerk that keeps no configuration.

use super::controller::{CURRENT, read};
use super::mistakes::{NEW_OWNER_CLEARS_DOUBT, REFUSAL_LEAVES_NO_DOUBT};
use crate::rsm::clerk::{Caller, Doubts, PAUSE};
use lab::kvsrv::shards::{GroupOp, GroupReply, shard_of};
use lab::kvsrv::{Kv, Op, Reply};

pub(super) struct Clerk {
    pub caller: Caller<GroupOp, GroupReply>,
    pub configs: Kv,
}

impl lab::kvsrv::Clerk for Clerk {
    async fn call(&mut self, op: Op) -> Reply {
        let shard = shard_of(op.key());
        let request = GroupOp::Client(op);
        let mut doubts = Doubts::default();
        loop {
            let (config, _) = read(&self.configs, CURRENT).await;
            let reply = self.caller.round(config.servers(shard), &request, &mut doubts).await;
            if REFUSAL_LEAVES_NO_DOUBT.is_active() {
                doubts.refusals = 0;
            }
            match reply {
                Some(GroupReply::Client(reply)) => return doubts.report(reply),
                Some(_) if NEW_OWNER_CLEARS_DOUBT.is_active() => doubts = Doubts::default(),
                _ => {}
            }
            self.configs.sleep(PAUSE).await;
        }
    }
}
