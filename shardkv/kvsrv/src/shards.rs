//! The interfaces of a sharded store: configurations, the requests to a group, and the controller.
//!
//! Groups don't talk to each other, and know no configuration. A controller carries each shard from its old owner to the
//! new one, and then publishes the new configuration in a key/value server, where clerks read it.

use crate::{Op, Reply};
use labgob::Bytes;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
pub use shardmaster::{ConfigNum, Gid, Shard};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The number of shards.
pub const SHARDS: usize = 12;

/// The group that owns all shards in the first configuration. Its servers serve them from the start.
pub const FIRST_GROUP: Gid = Gid::new(1);

/// The number of the first configuration.
pub const FIRST_NUM: ConfigNum = ConfigNum::new(1);

/// Returns all shards, in order.
pub fn all_shards() -> impl Iterator<Item = Shard> {
    (0..SHARDS as u16).map(Shard::new)
}

/// Returns the shard of a key: its 32-bit FNV-1a hash modulo [`SHARDS`], as in the labs.
pub fn shard_of(key: &str) -> Shard {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    Shard::new((key.bytes().fold(0x811c_9dc5, step) % SHARDS as u32) as u16)
}

/// Says which group owns which shard. `to_string` and `parse` convert it to a value for a key/value server, and back.
///
/// ```
/// use kvsrv::shards::{Config, Gid};
/// use labrpc::NodeId;
///
/// let config = Config::first(vec![NodeId::new(0)]).with(Gid::new(2), vec![NodeId::new(4), NodeId::new(5)]);
/// assert_eq!(config.to_string(), "2 1,1,1,1,1,1,2,2,2,2,2,2 1=0 2=4,5");
/// assert_eq!(config.to_string().parse(), Ok(config));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The number. Each configuration has the next one.
    pub num: ConfigNum,
    /// The owner of each shard.
    pub shards: [Gid; SHARDS],
    /// The servers of each group.
    pub groups: BTreeMap<Gid, Vec<NodeId>>,
}

impl Config {
    /// Creates the first configuration, from the servers of [`FIRST_GROUP`].
    pub fn first(servers: Vec<NodeId>) -> Self {
        let groups = BTreeMap::from([(FIRST_GROUP, servers)]);
        Self { num: FIRST_NUM, shards: [FIRST_GROUP; SHARDS], groups }
    }

    /// Returns the group that owns a shard.
    pub fn owner(&self, shard: Shard) -> Gid {
        self.shards[shard.index()]
    }

    /// Returns the servers of the group that owns a shard.
    pub fn servers(&self, shard: Shard) -> &[NodeId] {
        &self.groups[&self.owner(shard)]
    }
}

#[cfg(feature = "moves")]
impl Config {
    /// Returns the next configuration, in which a group has joined. As few shards as possible move.
    #[must_use]
    pub fn with(&self, gid: Gid, servers: Vec<NodeId>) -> Self {
        let mut groups = self.groups.clone();
        groups.insert(gid, servers);
        self.followed_by(groups)
    }

    /// Returns the next configuration, in which a group has left.
    ///
    /// # Panics
    /// If it is the only group.
    #[must_use]
    pub fn without(&self, gid: Gid) -> Self {
        let mut groups = self.groups.clone();
        groups.remove(&gid);
        self.followed_by(groups)
    }

    fn followed_by(&self, groups: BTreeMap<Gid, Vec<NodeId>>) -> Self {
        let owners = shardmaster::balance(&self.shards.map(Some), groups.keys().copied());
        let shards = std::array::from_fn(|at| owners[at].expect("the last group can't leave"));
        Self { num: self.num.next(), shards, groups }
    }
}

impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let owners = self.shards.map(|gid| gid.get().to_string());
        write!(f, "{} {}", self.num.get(), owners.join(","))?;
        self.groups.iter().try_for_each(|(gid, servers)| {
            let servers: Vec<String> = servers.iter().map(|it| it.index().to_string()).collect();
            write!(f, " {}={}", gid.get(), servers.join(","))
        })
    }
}

impl FromStr for Config {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse(text).ok_or_else(|| format!("{text:?} is not a configuration"))
    }
}

fn parse(text: &str) -> Option<Config> {
    let gid = |word: &str| word.parse().ok().map(Gid::new);
    let group = |word: &str| {
        let (name, servers) = word.split_once('=')?;
        let servers = servers.split(',').map(|it| it.parse().ok().map(NodeId::new));
        Some((gid(name)?, servers.collect::<Option<_>>()?))
    };
    let mut words = text.split(' ');
    let num = ConfigNum::new(words.next()?.parse().ok()?);
    let shards: Vec<Gid> = words.next()?.split(',').map(gid).collect::<Option<_>>()?;
    let groups: BTreeMap<_, _> = words.map(group).collect::<Option<_>>()?;
    let has_owners = shards.iter().all(|gid| groups.contains_key(gid));
    has_owners.then_some(Config { num, shards: shards.try_into().ok()?, groups })
}

/// A request to a group. `num` is the number of the configuration for which a controller moves the shard.
///
/// A request of an earlier move changes nothing. Its reply is [`GroupReply::Moved`] for a freeze, and else [`GroupReply::Done`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants explain their fields")]
pub enum GroupOp {
    /// An operation of a clerk. The reply is [`GroupReply::Client`] or [`GroupReply::WrongGroup`].
    Client(Op),
    /// Stops serving a shard. The reply is [`GroupReply::Frozen`] or [`GroupReply::Moved`].
    Freeze { shard: Shard, num: ConfigNum },
    /// Begins to serve a shard, with the `contents` that its old owner has frozen. The reply is [`GroupReply::Done`].
    Install { shard: Shard, num: ConfigNum, contents: Bytes },
    /// Deletes the contents of a frozen shard. The reply is [`GroupReply::Done`].
    Delete { shard: Shard, num: ConfigNum },
}

/// The reply to a [`GroupOp`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupReply {
    /// The result of a clerk's operation.
    Client(Reply),
    /// The group doesn't serve the shard of the key, and has done nothing.
    WrongGroup,
    /// The contents of the frozen shard, in any encoding.
    Frozen(Bytes),
    /// The shard has been deleted after this move, so the new owner has it.
    Moved,
    /// The request is done, now or earlier.
    Done,
}

/// Changes the configuration. A controller can crash or be cut off at any time, and several can run at once.
#[allow(async_fn_in_trait, reason = "clients stay on one thread")]
pub trait Controller: 'static {
    /// Stores the first configuration. Called once, before any clerk or other controller starts.
    async fn init(&mut self, config: Config);

    /// Returns the current configuration: the latest one whose shards have all moved.
    async fn query(&mut self) -> Config;

    /// Moves shards to their owners in `config`, and makes it the current configuration. It follows one that
    /// [`query`](Self::query) has returned. If several controllers try configurations with the same number, one of them wins.
    async fn change_to(&mut self, config: Config);

    /// Completes the change that another controller has begun, if there is one.
    async fn recover(&mut self);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_those_of_the_labs() {
        // The FNV-1a hashes of these texts are 0x811c9dc5, 0xe40c292c and 0xbf9cf968.
        assert_eq!(["", "a", "foobar"].map(|key| shard_of(key).get()), [1, 4, 4]);
    }

    #[test]
    fn other_texts_are_not_configurations() {
        let good = Config::first(vec![NodeId::new(0)]).to_string();
        let bad = ["", "1", "1 1,1 1=0", &good.replace("1=0", "2=0"), &good.replace("=0", "=")];
        for text in bad {
            assert_eq!(text.parse::<Config>(), Err(format!("{text:?} is not a configuration")));
        }
    }
}
