//! Controllers, and the checks of the configurations that they return and reach.

use super::KvsrvLab;
use super::handovers::Handovers;
use crate::property::{NoProgress, Unsafe};
use crate::{Outcome, ensure, fail};
use kvsrv::shards::{
    Config, ConfigNum, Controller, Gid, GroupOp, GroupReply, Shard, all_shards, shard_of,
};
use kvsrv::{Driver, Op, Pending, Rpc, Submitted};
use labrpc::NodeId;
use litemap::LiteMap;
use std::rc::Rc;
use std::time::Duration;

/// A controller of any type.
pub(crate) trait AnyController {
    fn init(&mut self, config: Config) -> Pending<'_, ()>;
    fn query(&mut self) -> Pending<'_, Config>;
    fn change_to(&mut self, config: Config) -> Pending<'_, ()>;
    fn recover(&mut self) -> Pending<'_, ()>;
}

impl<C: Controller> AnyController for C {
    fn init(&mut self, config: Config) -> Pending<'_, ()> {
        Box::pin(Controller::init(self, config))
    }

    fn query(&mut self) -> Pending<'_, Config> {
        Box::pin(Controller::query(self))
    }

    fn change_to(&mut self, config: Config) -> Pending<'_, ()> {
        Box::pin(Controller::change_to(self, config))
    }

    fn recover(&mut self) -> Pending<'_, ()> {
        Box::pin(Controller::recover(self))
    }
}

/// The configurations that controllers were given, and those that queries have returned.
#[derive(Default)]
pub(crate) struct Configs {
    given: Vec<Config>,
    returned: LiteMap<ConfigNum, Config>,
    pub handovers: Handovers,
}

impl Configs {
    /// Fails if a change has ended without one of its shards. Call it only for a run that is stuck,
    /// because an install can take effect without a reply.
    pub(crate) fn check_shards(&self) -> Outcome {
        let Some((num, shard)) = self.handovers.dropped() else { return Ok(()) };
        ensure!(
            self.returned.keys().all(|returned| *returned < num),
            Unsafe::NoShardIsLost,
            "the change to {num} has ended without {shard}: its old owner has dropped it, but no \
             group has confirmed its `Install`. Likely cause: a controller sends `Delete` before \
             `Install` is done, or a group obeys an old `Delete`"
        );
        Ok(())
    }
}

/// A controller.
pub struct ControllerHandle {
    /// The controller's node.
    pub id: NodeId,
    lab: KvsrvLab,
    driver: Rc<dyn Driver>,
    controller: Box<dyn AnyController>,
}

impl ControllerHandle {
    fn new(lab: &KvsrvLab, id: NodeId, driver: Rc<dyn Driver>) -> Self {
        let new = lab.cluster().solution.controller.expect("this lab has controllers");
        let controller = new(Rc::clone(&driver), lab.single());
        Self { id, lab: lab.clone(), driver, controller }
    }

    /// Starts a new controller on the same node. Only one of them may work at a time.
    #[must_use]
    pub fn successor(&self) -> Self {
        Self::new(&self.lab, self.id, Rc::clone(&self.driver))
    }

    /// See [`Controller::init`].
    pub async fn init(&mut self, config: Config) {
        self.lab.cluster_mut().configs.given.push(config.clone());
        let call = self.lab.cluster_mut().begin_other(self.id, "init".into(), false);
        self.controller.init(config).await;
        self.lab.cluster_mut().end_other(call, "done");
    }

    /// Returns the current configuration. Fails if it is older than one that was returned before the call, or if its number
    /// has had another configuration.
    pub async fn query(&mut self) -> Outcome<Config> {
        let newest = self.lab.cluster().configs.returned.keys().next_back().copied();
        let call = self.lab.cluster_mut().begin_other(self.id, "query".into(), true);
        let config = self.controller.query().await;
        self.lab.cluster_mut().end_other(call, &config.num.to_string());
        let Configs { given, returned, .. } = &mut self.lab.cluster_mut().configs;
        let (num, property) = (config.num, Unsafe::Configurations);
        ensure!(given.contains(&config), property, "no controller was given \"{config}\"");
        if let Some(newest) = newest {
            ensure!(num >= newest, property, "a query returned {num}, after one returned {newest}");
        }
        let first = returned.entry(num).or_insert_with(|| config.clone());
        ensure!(*first == config, property, "{num} was \"{first}\", and now it is \"{config}\"");
        Ok(config)
    }

    /// See [`Controller::change_to`].
    pub async fn change_to(&mut self, config: Config) {
        self.lab.cluster_mut().configs.given.push(config.clone());
        let call =
            self.lab.cluster_mut().begin_other(self.id, format!("change_to {}", config.num), false);
        self.controller.change_to(config).await;
        self.lab.cluster_mut().end_other(call, "done");
    }

    /// See [`Controller::recover`].
    pub async fn recover(&mut self) {
        let call = self.lab.cluster_mut().begin_other(self.id, "recover".into(), false);
        self.controller.recover().await;
        self.lab.cluster_mut().end_other(call, "done");
    }
}

impl KvsrvLab {
    /// Adds a controller.
    pub fn controller(&self) -> ControllerHandle {
        let (id, driver) = self.add_port();
        ControllerHandle::new(self, id, driver)
    }

    /// Returns the `number`th of the keys `k0`, `k1` and so on that belong to a shard.
    pub fn key_in(shard: Shard, number: usize) -> String {
        let mut keys = (0..u32::MAX).map(|it| format!("k{it}")).filter(|it| shard_of(it) == shard);
        keys.nth(number).expect("each shard has many keys")
    }

    /// Reads keys at a group, without a clerk.
    pub async fn read_at(&self, gid: Gid, keys: &[String]) -> Vec<GroupReply> {
        self.call_at(gid, &keys.iter().map(Op::get).collect::<Vec<_>>()).await
    }

    async fn call_at(&self, gid: Gid, ops: &[Op]) -> Vec<GroupReply> {
        let rpc: Rpc<GroupOp, Submitted<GroupReply>> = Rpc::new(self.add_port().1);
        let (servers, mut at, mut replies) = (self.group(gid), 0, Vec::new());
        while let Some(op) = ops.get(replies.len()) {
            let op = GroupOp::Client(op.clone());
            if let Some(Ok(reply)) = rpc.call(servers[at], op, Duration::from_millis(300)).await {
                replies.push(reply);
            } else {
                at = (at + 1) % servers.len();
                self.sleep_ms(20).await;
            }
        }
        replies
    }

    /// Asks each group that is up for a key of each shard, and fails unless only the owner answers. No change may be in progress.
    pub async fn check_owners(&self, config: &Config) -> Outcome {
        let mut serving = LiteMap::<Shard, Gid>::new();
        let mut mismatch = None;
        for gid in self.gids() {
            if !self.group(gid).into_iter().any(|server| self.is_up(server)) {
                continue;
            }
            let (shards, ops) = probes(all_shards());
            for ((shard, op), reply) in
                shards.into_iter().zip(&ops).zip(self.call_at(gid, &ops).await)
            {
                let (owner, num) = (config.owner(shard), config.num);
                let serves = matches!(reply, GroupReply::Client(_));
                let facts = || {
                    format!(
                        "{gid} answers {op:?} with {reply:?}, and {owner} owns {shard} in {num}"
                    )
                };
                if serves && let Some(other) = serving.insert(shard, gid) {
                    ensure!(
                        other == gid,
                        Unsafe::OneOwner,
                        "{other} serves {shard}, but {}",
                        facts()
                    );
                }
                let is_right = if owner == gid { serves } else { reply == GroupReply::WrongGroup };
                if !is_right {
                    mismatch.get_or_insert_with(facts);
                }
            }
        }
        // An unfinished change leaves a shard at one other group, or at none. That loses nothing.
        if let Some(facts) = mismatch {
            fail!(NoProgress::OwnerServes, "{facts}");
        }
        Ok(())
    }

    /// Fails if a group serves a key of these shards after it has refused it, also after a restart. It must be in a change that
    /// takes the shards away, and that can't end.
    pub async fn check_frozen(&self, gid: Gid, leaving: &[Shard]) -> Outcome {
        let ((shards, ops), mut refused) = (probes(leaving.iter().copied()), Vec::new());
        for _ in 0..2 {
            for ((shard, op), reply) in shards.iter().zip(&ops).zip(self.call_at(gid, &ops).await) {
                if reply == GroupReply::WrongGroup {
                    refused.push((shard, op));
                } else if let Some((_, earlier)) = refused.iter().find(|(it, _)| *it == shard) {
                    fail!(
                        Unsafe::OneOwner,
                        "{gid} has frozen {shard} and refused {earlier:?}, but then answers {op:?} with {reply:?}"
                    );
                }
            }
            self.switch_on(&self.group(gid));
        }
        Ok(())
    }
}

/// Returns a put and a get for each shard, and their shards. The puts change nothing, because no key has their version.
fn probes(shards: impl Iterator<Item = Shard>) -> (Vec<Shard>, Vec<Op>) {
    let both = |shard| {
        let key = KvsrvLab::key_in(shard, 0);
        [(shard, Op::put(&key, "", u32::MAX.into())), (shard, Op::get(key))]
    };
    shards.flat_map(both).unzip()
}
