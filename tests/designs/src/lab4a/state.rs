//! The master's replicated state: configurations and sessions.

use super::RequestId;
use super::mistakes::{
    MASTER_DEALS_ANEW, MASTER_FORGETS_HOLDERS, MASTER_MAP_ORDER, MASTER_NEVER_UNCHANGED,
    MASTER_QUERY_WRAPS, MASTER_REPEATED_QUERY_EMPTY, MASTER_REPEATS, MASTER_SKIPS_ONLY_LAST,
};
use crate::lab4b::push_mistakes::MASTER_REPEATS_MOVES;
use lab::kvraft::rsm::{ClientId, Seq};
use lab::labrpc::NodeId;
use lab::shardmaster::{Config, ConfigNum, Gid, Op, Problem, Reply};
use std::collections::BTreeMap;

pub(super) struct State {
    configs: Vec<Config>,
    sessions: BTreeMap<ClientId, (Seq, Reply)>,
    /// Differs between servers, as the order of a hash map does, but lets a run be replayed.
    map_order: usize,
}

impl State {
    pub(crate) fn new(shards: u16, map_order: usize) -> Self {
        Self { configs: vec![Config::first(shards)], sessions: BTreeMap::new(), map_order }
    }

    fn latest(&self) -> &Config {
        self.configs.last().expect("configuration 0 exists")
    }

    /// Returns the clerk's last reply if this request has been executed. A clerk ignores the
    /// replies to its earlier requests.
    pub(crate) fn reply_to_repeat(&self, id: RequestId) -> Option<Reply> {
        let (last, reply) = self.sessions.get(&id.client)?;
        let is_repeat =
            if MASTER_SKIPS_ONLY_LAST.is_active() { id.seq == *last } else { id.seq <= *last };
        if !is_repeat {
            return None;
        }
        if MASTER_REPEATED_QUERY_EMPTY.is_active() && matches!(reply, Reply::Config(_)) {
            return Some(Reply::Config(self.configs[0].clone()));
        }
        Some(reply.clone())
    }

    pub(crate) fn apply(&mut self, id: RequestId, op: &Op) -> Reply {
        if !MASTER_REPEATS.is_active()
            && let Some(reply) = self.reply_to_repeat(id)
        {
            return reply;
        }
        let reply = self.execute(op).unwrap_or_else(Reply::Invalid);
        if !(MASTER_REPEATS_MOVES.is_active() && matches!(op, Op::Move { .. })) {
            self.sessions.insert(id.client, (id.seq, reply.clone()));
        }
        reply
    }

    pub(crate) fn query(&self, num: Option<ConfigNum>) -> Reply {
        let latest = self.latest().num;
        let num = match num {
            Some(num) if num <= latest => num,
            Some(num) if num == latest.next() && MASTER_QUERY_WRAPS.is_active() => ConfigNum::FIRST,
            _ => latest,
        };
        Reply::Config(self.configs[num.get() as usize].clone())
    }

    fn execute(&mut self, op: &Op) -> Result<Reply, Problem> {
        if let Op::Query { num } = op {
            return Ok(self.query(*num));
        }
        let mut next = self.edited(op)?;
        if next == *self.latest() && !MASTER_NEVER_UNCHANGED.is_active() {
            return Ok(Reply::Unchanged(next.num));
        }
        if next.groups != self.latest().groups {
            self.balance(&mut next);
        }
        for (holder, owner) in next.holders.iter_mut().zip(&next.shards) {
            if owner.is_some() || MASTER_FORGETS_HOLDERS.is_active() {
                *holder = *owner;
            }
        }
        let num = next.num.next();
        self.configs.push(Config { num, ..next });
        Ok(Reply::Made(num))
    }

    /// Returns the latest configuration with only the changes that the operation names.
    fn edited(&self, op: &Op) -> Result<Config, Problem> {
        let mut next = self.latest().clone();
        match op {
            Op::Join { groups } => {
                for (gid, servers) in groups {
                    self.check_join(*gid, servers)?;
                    next.groups.insert(*gid, servers.clone());
                }
            }
            Op::Leave { gids } => {
                for gid in gids {
                    self.check_joined(*gid)?;
                    next.groups.remove(gid);
                }
            }
            Op::Move { shard, gid } => {
                self.check_joined(*gid)?;
                *next.shards.get_mut(shard.index()).ok_or(Problem::NoSuchShard)? = Some(*gid);
            }
            Op::Query { .. } => {}
        }
        Ok(next)
    }

    fn check_joined(&self, gid: Gid) -> Result<(), Problem> {
        if gid.get() == 0 {
            return Err(Problem::GroupZero);
        }
        if self.latest().groups.contains_key(&gid) { Ok(()) } else { Err(Problem::NoSuchGroup) }
    }

    fn check_join(&self, gid: Gid, servers: &[NodeId]) -> Result<(), Problem> {
        let before = self.configs.iter().find_map(|config| config.groups.get(&gid));
        if gid.get() == 0 {
            Err(Problem::GroupZero)
        } else if self.latest().groups.contains_key(&gid) {
            Err(Problem::AlreadyJoined)
        } else if servers.is_empty() {
            Err(Problem::NoServers)
        } else if before.is_some_and(|before| before != servers) {
            Err(Problem::OtherServers)
        } else {
            Ok(())
        }
    }

    /// Gives the poorest group one shard at a time: a free one, or else one of the richest group.
    fn balance(&self, config: &mut Config) {
        let mut gids: Vec<Gid> = config.groups.keys().copied().collect();
        for owner in &mut config.shards {
            if MASTER_DEALS_ANEW.is_active() || owner.is_some_and(|gid| !gids.contains(&gid)) {
                *owner = None;
            }
        }
        if gids.is_empty() {
            return;
        }
        if MASTER_MAP_ORDER.is_active() {
            let first = self.map_order % gids.len();
            gids.rotate_left(first);
        }
        loop {
            let load = |gid: Gid| config.shards_of(gid).count();
            gids.sort_by_key(|gid| load(*gid));
            let (poorest, richest) = (gids[0], gids[gids.len() - 1]);
            let mut shard = config.all_shards().find(|shard| config.owner(*shard).is_none());
            if shard.is_none() && load(richest) > load(poorest) + 1 {
                shard = config.shards_of(richest).next();
            }
            let Some(shard) = shard else { break };
            config.shards[shard.index()] = Some(poorest);
        }
        if MASTER_DEALS_ANEW.is_active() {
            config.shards.sort_unstable();
        }
    }
}
