//! Checks each configuration against the one before it. The model of the master checks the numbers,
//! the groups and the replies.

use super::requests::{join, leave};
use crate::suites::part_4a::{check_balance, check_fewest_moves};
use crate::suites::sessions::target::{Source, Target};
use harness::property::Unsafe;
use harness::shard_cluster::{Admin, ShardLab};
use harness::{Outcome, ensure};
use labrpc::NodeId;
use shardmaster::{Config, ConfigNum, Gid, Op, Shard};
use std::collections::BTreeMap;

/// More groups than there are shards.
const GROUPS: u64 = 14;

/// A client that has read each configuration.
struct Witness {
    lab: ShardLab,
    admin: Admin,
    configs: Vec<Config>,
}

impl Witness {
    async fn new(lab: &ShardLab) -> Outcome<Self> {
        let admin = lab.admin();
        Ok(Self { lab: lab.clone(), admin, configs: vec![lab.query(admin, None).await?] })
    }

    fn latest(&self) -> &Config {
        self.configs.last().expect("there is a first configuration")
    }

    /// Asks for a change, which may be invalid or have no effect.
    async fn change(&mut self, op: Op) -> Outcome {
        self.lab.ask(self.admin, op.clone()).await;
        let after = self.lab.query(self.admin, None).await?;
        let before = self.latest();
        if after.num == before.num {
            ensure!(
                after == *before,
                Unsafe::PastConfigurations,
                "{op:?} has made no configuration, but {before:?} became {after:?}"
            );
            return Ok(());
        }
        if after.groups != before.groups {
            check_balance(&after)?;
            check_fewest_moves(before, &after)?;
        }
        self.configs.push(after);
        Ok(())
    }

    /// Gives a random group several shards, and sends requests that must leave them there.
    async fn unbalance(&mut self) -> Outcome {
        let gids: Vec<Gid> = self.latest().groups.keys().copied().collect();
        let Some(&gid) = self.lab.rng(|rng| rng.pick(&gids)) else { return Ok(()) };
        for _ in 0..self.lab.below(8) {
            let shard = Shard::new(self.lab.below(self.lab.shards().into()) as u16);
            self.change(Op::Move { shard, gid }).await?;
        }
        let useless = match self.lab.below(4) {
            0 => Op::Join { groups: BTreeMap::new() },
            1 => Op::Leave { gids: Vec::new() },
            2 => join_all(&[GROUPS + 1, gid.get()]),
            _ => Op::Leave { gids: vec![gid, Gid::new(GROUPS + 1)] },
        };
        self.change(useless).await
    }

    /// Lets random groups join or leave in one request, so that there are `count` of them.
    async fn resize(&mut self, count: usize) -> Outcome {
        let present = &self.latest().groups;
        let grows = count > present.len();
        let mut gids: Vec<u64> = (1..=GROUPS).collect();
        gids.retain(|gid| present.contains_key(&Gid::new(*gid)) != grows);
        self.lab.rng(|rng| rng.shuffle(&mut gids));
        gids.truncate(count.abs_diff(present.len()));
        if grows {
            return self.change(join_all(&gids)).await;
        }
        self.change(Op::Leave { gids: gids.into_iter().map(Gid::new).collect() }).await
    }

    /// Lets another server lead, and reads all configurations from it.
    async fn ask_next_leader(&self, source: Source) -> Outcome {
        let target = Target::follower(&self.lab, &self.lab.masters()).await?;
        target.lead(source).await?;
        for future in [self.latest().num.next(), ConfigNum::new(u64::MAX)] {
            self.lab.query(self.admin, Some(future)).await?;
        }
        for config in &self.configs {
            let again = self.lab.query(self.admin, Some(config.num)).await?;
            ensure!(
                again == *config,
                Unsafe::SameOnAllServers,
                "{} {} and became the leader. It has {again:?} instead of {config:?}. Likely \
                 cause: a later request has changed this configuration, or servers break ties \
                 differently",
                target.id,
                source.text()
            );
        }
        Ok(())
    }
}

fn join_all(gids: &[u64]) -> Op {
    let mut groups = BTreeMap::new();
    for &gid in gids {
        // The servers aren't sorted, and must stay so.
        groups.insert(Gid::new(gid), [200, 100].map(|it| NodeId::new(it + gid as u16)).to_vec());
    }
    Op::Join { groups }
}

pub(super) async fn random_changes_4ax(lab: ShardLab) -> Outcome {
    let mut witness = Witness::new(&lab).await?;
    for count in [3, 4, 3, 2, 6, 7, 4, 11, 12, 13, 12, 11, 10, 9, 14, 4, 0, 12, 1, 3] {
        witness.resize(count).await?;
        if lab.chance(2, 3) {
            witness.unbalance().await?;
        }
    }
    witness.ask_next_leader(Source::Log).await?;
    witness.ask_next_leader(Source::Restart).await
}

pub(super) async fn holders_4ax(lab: ShardLab) -> Outcome {
    let mut witness = Witness::new(&lab).await?;
    for count in [2, 3, 0, 4, 2, 0] {
        witness.resize(count).await?;
        witness.unbalance().await?;
    }
    for op in [join(GROUPS + 2), leave(GROUPS + 2)] {
        witness.change(op).await?;
    }
    let mut holders = vec![None; lab.shards().into()];
    for config in &witness.configs {
        for (holder, owner) in holders.iter_mut().zip(&config.shards) {
            *holder = owner.or(*holder);
        }
        ensure!(
            config.holders == holders,
            Unsafe::Holders,
            "the holders of {} are {:?} instead of {holders:?}. The holder of a shard is the group \
             that serves it, or else the last one that did",
            config.num,
            config.holders
        );
    }
    witness.ask_next_leader(Source::Restart).await
}
