//! The controller. All its state is in two keys, so any controller can complete the work of another.
//!
//! 1. A controller claims the next number: it puts its configuration into [`NEXT`]. The version lets only one succeed.
//! 2. Any controllers move the shards. Groups do each step once, and ignore requests of earlier moves.
//! 3. Any controller copies [`NEXT`] to [`CURRENT`].

use super::PAUSE;
use super::leaders::Leaders;
use crate::shards::{Config, GroupOp, GroupReply, Shard, all_shards};
use crate::{Kv, Rpc, Submitted};
use labrpc::NodeId;

/// The key of the configuration that clerks use.
const CURRENT: &str = "current";

/// The key of the configuration that is being reached. Without a change in progress, it is the current one.
const NEXT: &str = "next";

async fn read(configs: &Kv, key: &str) -> (Config, u64) {
    let (text, version) = configs.get(key).await.expect("the first configuration is stored");
    (text.parse().expect("only controllers write this key"), version)
}

/// Returns the current configuration, and the version of its key.
pub(super) async fn current(configs: &Kv) -> (Config, u64) {
    read(configs, CURRENT).await
}

/// A controller.
pub struct Controller {
    leaders: Leaders<GroupOp, GroupReply>,
    configs: Kv,
}

impl Controller {
    /// Creates a controller. `configs` is the server in which it stores configurations.
    pub fn new(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self {
        Self { leaders: Leaders::new(rpc), configs }
    }

    /// Completes the change to the configuration in [`NEXT`], and returns that with the version of the key.
    ///
    /// It reads [`NEXT`] first. In the other order, two changes could come between the reads, and it would move shards from
    /// groups that don't own them.
    async fn complete(&mut self) -> (Config, u64) {
        let (next, claimed) = read(&self.configs, NEXT).await;
        let (old, version) = current(&self.configs).await;
        if old.num < next.num {
            for shard in all_shards().filter(|&it| old.owner(it) != next.owner(it)) {
                if self.move_shard(shard, &old, &next).await.is_none() {
                    self.configs.note("overtaken", format_args!("on the way to {}", next.num));
                    return (next, claimed);
                }
            }
            // If this fails, another controller has written the same.
            self.configs.put(CURRENT, &next.to_string(), version).await;
        }
        (next, claimed)
    }

    /// Moves a shard. Returns `None` if another controller has completed the whole change.
    async fn move_shard(&mut self, shard: Shard, old: &Config, next: &Config) -> Option<()> {
        let (from, to, num) = (old.servers(shard), next.servers(shard), next.num);
        let frozen = self.ask(from, GroupOp::Freeze { shard, num }, next).await?;
        if let GroupReply::Frozen(contents) = frozen {
            self.ask(to, GroupOp::Install { shard, num, contents }, next).await?;
            self.ask(from, GroupOp::Delete { shard, num }, next).await?;
        } else {
            self.configs.note("shard has moved already", format_args!("{shard} for {num}"));
        }
        Some(())
    }

    /// Asks a group until it answers. Returns `None` if `next` has been reached, because the group may be switched off then.
    async fn ask(&mut self, group: &[NodeId], op: GroupOp, next: &Config) -> Option<GroupReply> {
        loop {
            if let Some(reply) = self.leaders.ask(group, &op, &mut false).await {
                return Some(reply);
            }
            if current(&self.configs).await.0.num >= next.num {
                return None;
            }
            self.configs.sleep(PAUSE).await;
        }
    }
}

impl crate::shards::Controller for Controller {
    async fn init(&mut self, config: Config) {
        for key in [CURRENT, NEXT] {
            self.configs.put(key, &config.to_string(), 0).await;
        }
    }

    async fn query(&mut self) -> Config {
        current(&self.configs).await.0
    }

    async fn change_to(&mut self, config: Config) {
        let (last, version) = self.complete().await;
        if last.num.next() == config.num {
            // Whichever put wins, this controller helps to reach its configuration. So `Maybe` needs no care.
            self.configs.put(NEXT, &config.to_string(), version).await;
            self.complete().await;
        }
    }

    async fn recover(&mut self) {
        self.complete().await;
    }
}
