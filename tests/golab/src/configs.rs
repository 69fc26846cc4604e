//! What the clerks of a run have learned about the shard controller's configurations.

use harness::property::Unsafe;
use harness::{Outcome, ensure};
use labrpc::NodeId;
use shardmaster::{Config, ConfigNum, Gid, Op, Problem, Reply, SHARDS};
use std::collections::BTreeMap;

/// The configurations of one controller. Their `holders` are empty.
#[derive(Default)]
pub(crate) struct Controller {
    known: BTreeMap<ConfigNum, Config>,
    /// The change that each clerk works on.
    pub changes: BTreeMap<NodeId, Op>,
}

/// The controllers of a run, each by its lowest server.
pub(crate) type Configs = BTreeMap<NodeId, Controller>;

fn gids(op: &Op) -> Vec<Gid> {
    match op {
        Op::Join { groups } => groups.keys().copied().collect(),
        Op::Leave { gids } => gids.clone(),
        Op::Move { gid, .. } => vec![*gid],
        Op::Query { .. } => Vec::new(),
    }
}

impl Controller {
    /// Adds the reply to a query. Fails if an earlier reply differs.
    pub(crate) fn learn(&mut self, config: &Config) -> Outcome {
        let known = self.known.entry(config.num).or_insert_with(|| config.clone());
        ensure!(
            known == config,
            Unsafe::SameOnAllServers,
            "got {config:?}, but an earlier query got {known:?}. Likely cause: the assignment of \
             shards depends on the order of a map, or configurations share a map"
        );
        Ok(())
    }

    /// Answers a change for which the course has no rule, as our chapter does. Returns `None` if
    /// the change is valid, whatever becomes of the other clerks' changes.
    pub(crate) fn answer_unspecified(&self, op: &Op) -> Option<Reply> {
        let latest = self.known.values().next_back();
        let num = latest.map_or(ConfigNum::new(0), |it| it.num);
        let is_member = |gid: &Gid| latest.is_some_and(|it| it.groups.contains_key(gid));
        let are_moves = |other: &Op| matches!((op, other), (Op::Move { .. }, Op::Move { .. }));
        let conflicts =
            |other: &Op| !are_moves(other) && gids(other).iter().any(|it| gids(op).contains(it));
        let problem = match op {
            Op::Join { groups } if groups.contains_key(&Gid::new(0)) => Problem::GroupZero,
            Op::Join { groups } if groups.values().any(Vec::is_empty) => Problem::NoServers,
            Op::Join { groups } if groups.keys().any(is_member) => Problem::AlreadyJoined,
            Op::Leave { .. } | Op::Move { .. } if !gids(op).iter().all(is_member) => {
                Problem::NoSuchGroup
            }
            Op::Move { shard, .. } if shard.get() >= SHARDS => Problem::NoSuchShard,
            _ if self.changes.values().any(conflicts) => Problem::NoSuchGroup,
            Op::Move { shard, gid } if latest?.owner(*shard) == Some(*gid) => {
                return Some(Reply::Unchanged(num));
            }
            _ => return gids(op).is_empty().then_some(Reply::Unchanged(num)),
        };
        Some(Reply::Invalid(problem))
    }
}
