//! The shard master as a service.

use crate::{Config, ConfigNum, Gid, Op, Problem, Reply, SHARDS, Shard, balance};
use kvraft::rsm::{Outcome, Service, Sessions};
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The state of the shard master: all configurations so far, and the clients' sessions.
///
/// Like every [`Service`], it is a plain value that [`kvraft::rsm::Server`] replicates. It is
/// deterministic, so all servers have the same configurations.
///
/// ```
/// use kvraft::rsm::{Outcome, Service};
/// use labrpc::NodeId;
/// use shardmaster::{ConfigNum, Gid, Master, Op, Problem, Reply};
///
/// let mut master = Master::new(10);
/// let groups = [(Gid::new(1), vec![NodeId::new(7)])].into();
/// let join = Op::Join { groups };
/// assert_eq!(master.apply(&join), Outcome::Done(Reply::Made(ConfigNum::new(1))));
/// assert_eq!(master.apply(&join), Outcome::Done(Reply::Invalid(Problem::AlreadyJoined)));
/// assert_eq!(master.latest().shards, [Some(Gid::new(1)); 10]);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(alias = "ShardMaster", alias = "ShardCtrler", alias = "StartServer")]
pub struct Master {
    /// All configurations, by number.
    configs: Vec<Config>,
    sessions: Sessions<Reply>,
}

impl Default for Master {
    fn default() -> Self {
        Self::new(SHARDS)
    }
}

impl Master {
    /// Creates a master with this number of shards and no groups.
    ///
    /// # Panics
    /// If there are no shards.
    pub fn new(shards: u16) -> Self {
        assert!(shards > 0, "a master needs shards");
        Self { configs: vec![Config::first(shards)], sessions: Sessions::default() }
    }

    /// Returns the latest configuration.
    pub fn latest(&self) -> &Config {
        self.configs.last().expect("there is a first configuration")
    }

    /// Returns all configurations so far. The index of each is its number.
    pub fn configs(&self) -> &[Config] {
        &self.configs
    }

    // The functions below check the whole request before they build a configuration, so that a
    // partly invalid request changes nothing.

    fn join(&self, joining: &BTreeMap<Gid, Vec<NodeId>>) -> Result<Config, Problem> {
        let latest = self.latest();
        for (gid, servers) in joining {
            if gid.get() == 0 {
                return Err(Problem::GroupZero);
            }
            if latest.groups.contains_key(gid) {
                return Err(Problem::AlreadyJoined);
            }
            if servers.is_empty() {
                return Err(Problem::NoServers);
            }
            if self.last_servers(*gid).is_some_and(|before| before != servers) {
                return Err(Problem::OtherServers);
            }
        }
        let mut groups = latest.groups.clone();
        groups.extend(joining.iter().map(|(gid, servers)| (*gid, servers.clone())));
        Ok(self.rebalanced(groups))
    }

    /// Returns the servers of a group in the latest configuration that contains it.
    fn last_servers(&self, gid: Gid) -> Option<&Vec<NodeId>> {
        self.configs.iter().rev().find_map(|config| config.groups.get(&gid))
    }

    fn leave(&self, gids: &[Gid]) -> Result<Config, Problem> {
        let mut groups = self.latest().groups.clone();
        for gid in gids {
            if gid.get() == 0 {
                return Err(Problem::GroupZero);
            }
            // A request may name the same group twice, so look it up in the latest configuration.
            if !self.latest().groups.contains_key(gid) {
                return Err(Problem::NoSuchGroup);
            }
            groups.remove(gid);
        }
        Ok(self.rebalanced(groups))
    }

    fn move_shard(&self, shard: Shard, gid: Gid) -> Result<Config, Problem> {
        let latest = self.latest();
        if shard.index() >= latest.shards.len() {
            return Err(Problem::NoSuchShard);
        }
        if gid.get() == 0 {
            return Err(Problem::GroupZero);
        }
        if !latest.groups.contains_key(&gid) {
            return Err(Problem::NoSuchGroup);
        }
        let mut shards = latest.shards.clone();
        shards[shard.index()] = Some(gid);
        Ok(latest.followed_by(latest.groups.clone(), shards))
    }

    fn rebalanced(&self, groups: BTreeMap<Gid, Vec<NodeId>>) -> Config {
        let latest = self.latest();
        if groups == latest.groups {
            // No group joins or leaves, so shards that a `Move` has assigned stay where they are.
            return latest.clone();
        }
        let shards = balance(&latest.shards, groups.keys().copied());
        latest.followed_by(groups, shards)
    }

    /// Adds a configuration, unless it differs from the latest only in its number.
    fn add(&mut self, config: Result<Config, Problem>) -> Reply {
        let latest = self.latest();
        match config {
            Err(problem) => Reply::Invalid(problem),
            Ok(config) if (&config.shards, &config.groups) == (&latest.shards, &latest.groups) => {
                Reply::Unchanged(latest.num)
            }
            Ok(config) => {
                let num = config.num;
                self.configs.push(config);
                Reply::Made(num)
            }
        }
    }

    fn query(&self, num: Option<ConfigNum>) -> &Config {
        num.and_then(|num| self.configs.get(usize::try_from(num.get()).ok()?))
            .unwrap_or_else(|| self.latest())
    }
}

impl Service for Master {
    type Op = Op;
    type Reply = Reply;

    fn apply(&mut self, op: &Op) -> Outcome<Reply> {
        // An invalid request is `Done` too, so that its reply is stored and a retry gets the same reply.
        Outcome::Done(match op {
            Op::Join { groups } => self.add(self.join(groups)),
            Op::Leave { gids } => self.add(self.leave(gids)),
            Op::Move { shard, gid } => self.add(self.move_shard(*shard, *gid)),
            Op::Query { num } => Reply::Config(self.query(*num).clone()),
        })
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<Reply>> {
        Some(&mut self.sessions)
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Query { .. })
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        let loaded: Self = labgob::decode(state)?;
        let same_first = loaded.configs.first() == self.configs.first();
        if !same_first || !loaded.configs.windows(2).all(|pair| pair[1].follows(&pair[0])) {
            return Err(labgob::Error::Invalid(
                "the configurations do not follow one another".into(),
            ));
        }
        *self = loaded;
        Ok(())
    }
}
