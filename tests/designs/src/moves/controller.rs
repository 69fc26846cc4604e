//! A controller that takes all moving shards through one phase after the other.
//!
//! Each configuration is written once to [`NEXT`], and then once to [`CURRENT`]. So the two keys
//! have the same version unless a change is in progress.

use super::mistakes::{
    DELETE_BEFORE_INSTALL, MAYBE_LOSES_CLAIM, MAYBE_WINS_CLAIM, PUBLISH_REREADS_VERSION,
    RECOVER_DOES_NOTHING, SILENT_OWNER_IS_EMPTY,
};
use crate::rsm::clerk::{Caller, Doubts, PAUSE};
use crate::rsm::store::Store;
use lab::kvsrv::shards::{self, Config, ConfigNum, GroupOp, GroupReply, all_shards};
use lab::kvsrv::{Kv, Reply, StateMachine};
use lab::labrpc::NodeId;

pub(super) const CURRENT: &str = "published";
const NEXT: &str = "claimed";

/// Returns the configuration in a key, and the key's version.
pub(super) async fn read(configs: &Kv, key: &str) -> (Config, u64) {
    let (text, version) = configs.get(key).await.expect("`init` has written both keys");
    (text.parse().expect("both keys hold configurations"), version)
}

/// Another controller has completed the change.
struct Overtaken;

pub(super) struct Controller {
    pub caller: Caller<GroupOp, GroupReply>,
    pub configs: Kv,
}

impl Controller {
    /// Tries to make `new` the next configuration, and returns whether it is.
    async fn claim(&self, new: &Config, version: u64) -> bool {
        match self.configs.put(NEXT, &new.to_string(), version).await {
            Reply::Ok => true,
            Reply::Maybe if MAYBE_WINS_CLAIM.is_active() => true,
            Reply::Maybe if MAYBE_LOSES_CLAIM.is_active() => false,
            _ => read(&self.configs, NEXT).await.0 == *new,
        }
    }

    async fn complete(&mut self, old: &Config, new: &Config, mut version: u64) {
        if self.move_shards(old, new).await.is_err() {
            return;
        }
        if PUBLISH_REREADS_VERSION.is_active() && read(&self.configs, CURRENT).await.0 == *old {
            let (current, latest) = read(&self.configs, CURRENT).await;
            if current != *new {
                version = latest;
            }
        }
        self.configs.put(CURRENT, &new.to_string(), version).await;
    }

    async fn move_shards(&mut self, old: &Config, new: &Config) -> Result<(), Overtaken> {
        let num = new.num;
        let moving: Vec<_> = all_shards().filter(|&it| old.owner(it) != new.owner(it)).collect();
        let mut frozen = Vec::new();
        for &shard in &moving {
            let reply = self.ask(old.servers(shard), GroupOp::Freeze { shard, num }, num).await?;
            if let GroupReply::Frozen(contents) = reply {
                frozen.push((shard, contents));
            }
        }
        for (shard, contents) in frozen {
            if DELETE_BEFORE_INSTALL.is_active() {
                self.ask(old.servers(shard), GroupOp::Delete { shard, num }, num).await?;
            }
            self.ask(new.servers(shard), GroupOp::Install { shard, num, contents }, num).await?;
        }
        for shard in moving {
            self.ask(old.servers(shard), GroupOp::Delete { shard, num }, num).await?;
        }
        Ok(())
    }

    /// Repeats a request until the group has done it, or the configuration `num` is published.
    async fn ask(
        &mut self,
        servers: &[NodeId],
        op: GroupOp,
        num: ConfigNum,
    ) -> Result<GroupReply, Overtaken> {
        let is_freeze = matches!(op, GroupOp::Freeze { .. });
        let mut rounds = 0;
        loop {
            if let Some(reply) = self.caller.round(servers, &op, &mut Doubts::default()).await {
                return Ok(reply);
            }
            self.configs.sleep(PAUSE).await;
            if read(&self.configs, CURRENT).await.0.num >= num {
                return Err(Overtaken);
            }
            rounds += 1;
            if SILENT_OWNER_IS_EMPTY.is_active() && is_freeze && rounds == 10 {
                return Ok(GroupReply::Frozen(Store::default().snapshot().into()));
            }
        }
    }
}

impl shards::Controller for Controller {
    async fn init(&mut self, config: Config) {
        self.configs.put(NEXT, &config.to_string(), 0).await;
        self.configs.put(CURRENT, &config.to_string(), 0).await;
    }

    async fn query(&mut self) -> Config {
        read(&self.configs, CURRENT).await.0
    }

    async fn change_to(&mut self, new: Config) {
        let (old, version) = read(&self.configs, CURRENT).await;
        if new.num == old.num.next() && self.claim(&new, version).await {
            self.complete(&old, &new, version).await;
        }
    }

    async fn recover(&mut self) {
        let (old, version) = read(&self.configs, CURRENT).await;
        let (new, _) = read(&self.configs, NEXT).await;
        // A higher number belongs to a change that has begun after this call.
        if new.num == old.num.next() && !RECOVER_DOES_NOTHING.is_active() {
            self.complete(&old, &new, version).await;
        }
    }
}
