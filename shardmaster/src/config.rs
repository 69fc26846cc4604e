//! Configurations: which group serves which shard.

use labrpc::{NodeId, display};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The number of shards in the labs.
///
/// ```
/// use shardmaster::{Master, SHARDS};
/// assert_eq!(Master::default().latest().shards.len(), usize::from(SHARDS));
/// ```
#[doc(alias = "NShards")]
pub const SHARDS: u16 = 10;

/// The id of a replica group. In the labs, gid 0 means "no group". This crate uses `None` instead.
///
/// ```
/// use shardmaster::Gid;
/// assert_eq!(Gid::new(100).to_string(), "g100");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Gid(u64);

/// The number of a shard. Each key belongs to one shard.
///
/// ```
/// use shardmaster::Shard;
/// assert_eq!(Shard::new(3).to_string(), "s3");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Shard(u16);

/// The number of a configuration. The first configuration has the number 0 and contains no groups.
///
/// ```
/// use shardmaster::ConfigNum;
/// assert_eq!(ConfigNum::FIRST.next(), ConfigNum::new(1));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ConfigNum(u64);

impl Gid {
    /// Creates a group id.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl Shard {
    /// Creates a shard number.
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u16 {
        self.0
    }

    /// Returns the shard's index in a list with one item per shard.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

impl ConfigNum {
    /// The number of the first configuration.
    pub const FIRST: Self = Self(0);

    /// Creates a configuration number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the number of the next configuration.
    ///
    /// # Panics
    /// If this is the highest possible number, which a [valid](Config::is_valid) configuration
    /// never has.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

display!(Gid, self, "g{}", self.0);
display!(Shard, self, "s{}", self.0);
display!(ConfigNum, self, "#{}", self.0);

/// A configuration: which group serves which shard. The master never changes a configuration; it
/// creates a new one instead.
///
/// ```
/// use shardmaster::{Config, ConfigNum, Shard};
/// let first = Config::first(10);
/// assert_eq!(first.num, ConfigNum::FIRST);
/// assert_eq!(first.owner(Shard::new(3)), None);
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of the configuration.
    pub num: ConfigNum,
    /// For each shard, the group that serves it, or `None` if no group does.
    pub shards: Vec<Option<Gid>>,
    /// For each shard, the group that has its data once the move to this configuration is complete.
    /// This is the group that serves the shard or, if there is none, the group that served it last.
    /// `None` means that no group has ever served the shard.
    pub holders: Vec<Option<Gid>>,
    /// The servers of each group.
    pub groups: BTreeMap<Gid, Vec<NodeId>>,
}

impl Config {
    /// Creates the first configuration, without any groups.
    pub fn first(shards: u16) -> Self {
        let unassigned = vec![None; usize::from(shards)];
        Self {
            num: ConfigNum::FIRST,
            shards: unassigned.clone(),
            holders: unassigned,
            groups: BTreeMap::new(),
        }
    }

    /// Returns the group that serves a shard, if there is one.
    ///
    /// # Panics
    /// If there is no such shard.
    pub fn owner(&self, shard: Shard) -> Option<Gid> {
        self.shards[shard.index()]
    }

    /// Returns all shards, in order.
    ///
    /// ```
    /// use shardmaster::{Config, Shard};
    /// let shards: Vec<Shard> = Config::first(3).all_shards().collect();
    /// assert_eq!(shards, [0, 1, 2].map(Shard::new));
    /// ```
    pub fn all_shards(&self) -> impl Iterator<Item = Shard> + use<> {
        (0..self.shards.len() as u16).map(Shard)
    }

    /// Returns the shards that a group serves, in order.
    pub fn shards_of(&self, gid: Gid) -> impl Iterator<Item = Shard> + '_ {
        self.all_shards().filter(move |&shard| self.owner(shard) == Some(gid))
    }

    /// Returns whether a master can have created this configuration. Check this first for a
    /// configuration from another node: the other methods may panic on an invalid one.
    ///
    /// In a valid configuration:
    ///
    /// - There are 1 to 65535 shards, and `holders` has one item per shard.
    /// - Each group has servers, and no group has the id 0.
    /// - If a shard has an owner, the owner is one of the groups and also the shard's holder.
    /// - The configuration's number isn't the highest possible `u64`.
    ///
    /// ```
    /// use shardmaster::{Config, Gid};
    /// let mut config = Config::first(10);
    /// assert!(config.is_valid());
    /// config.shards[3] = Some(Gid::new(100));
    /// assert!(!config.is_valid(), "group 100 has no servers");
    /// ```
    pub fn is_valid(&self) -> bool {
        let is_known = |gid| self.groups.contains_key(&gid);
        (1..=usize::from(u16::MAX)).contains(&self.shards.len())
            && self.holders.len() == self.shards.len()
            && self.num.0 < u64::MAX
            && self.groups.iter().all(|(gid, servers)| gid.0 != 0 && !servers.is_empty())
            && self.shards.iter().zip(&self.holders).all(|(owner, holder)| {
                owner.is_none_or(|gid| is_known(gid) && *holder == Some(gid))
            })
    }

    /// Returns whether a master can have created this configuration directly after `before`. This
    /// configuration must be [valid](Config::is_valid), have the next configuration number, and
    /// have as many shards as `before`. A shard without an owner must keep its holder.
    ///
    /// ```
    /// use shardmaster::{Config, ConfigNum};
    /// let first = Config::first(10);
    /// assert!(Config { num: ConfigNum::new(1), ..first.clone() }.follows(&first));
    /// assert!(!Config { num: ConfigNum::new(2), ..first.clone() }.follows(&first));
    /// ```
    pub fn follows(&self, before: &Self) -> bool {
        self.is_valid()
            && before.num.0.checked_add(1) == Some(self.num.0)
            && self.shards.len() == before.shards.len()
            && self.holders == next_holders(&self.shards, &before.holders)
    }

    /// Creates the next configuration from its groups and the owner of each shard.
    #[must_use]
    pub(crate) fn followed_by(
        &self,
        groups: BTreeMap<Gid, Vec<NodeId>>,
        shards: Vec<Option<Gid>>,
    ) -> Self {
        let holders = next_holders(&shards, &self.holders);
        Self { num: self.num.next(), holders, shards, groups }
    }
}

/// Returns the holder of each shard: its new owner or, if it has none, its previous holder.
fn next_holders(shards: &[Option<Gid>], before: &[Option<Gid>]) -> Vec<Option<Gid>> {
    shards.iter().zip(before).map(|(owner, holder)| owner.or(*holder)).collect()
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |owner: &Option<Gid>| owner.map_or("-".to_string(), |gid| gid.0.to_string());
        let owners: Vec<String> = self.shards.iter().map(show).collect();
        write!(f, "{} [{}] {:?}", self.num, owners.join(" "), self.groups)
    }
}
