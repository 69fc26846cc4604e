//! The operations of the shard master, and their results.

use crate::{Config, ConfigNum, Gid, Shard};
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// An operation of the master.
///
/// ```
/// use shardmaster::{Gid, Op, Shard};
/// let op = Op::Move { shard: Shard::new(3), gid: Gid::new(100) };
/// assert_eq!(format!("{op:?}"), "Move { shard: s3, gid: g100 }");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// Adds groups.
    Join {
        /// The new groups, each with its servers.
        groups: BTreeMap<Gid, Vec<NodeId>>,
    },
    /// Removes groups.
    Leave {
        /// The groups.
        gids: Vec<Gid>,
    },
    /// Assigns one shard to a group and ignores the balance, which is restored when groups next
    /// join or leave.
    Move {
        /// The shard.
        shard: Shard,
        /// The group.
        gid: Gid,
    },
    /// Reads a configuration.
    Query {
        /// The number of the configuration. `None` and numbers that don't exist yet stand for the
        /// latest configuration.
        num: Option<ConfigNum>,
    },
}

/// The result of an operation.
///
/// ```
/// use shardmaster::{ConfigNum, Problem, Reply};
/// assert_ne!(Reply::Made(ConfigNum::new(1)), Reply::Unchanged(ConfigNum::new(1)));
/// assert_eq!(Problem::NoSuchGroup.to_string(), "there is no such group");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reply {
    /// The master has created a new configuration with this number.
    Made(ConfigNum),
    /// The request changes nothing. Contains the number of the latest configuration.
    Unchanged(ConfigNum),
    /// The configuration that a query has read.
    Config(Config),
    /// The request is invalid and has changed nothing.
    Invalid(Problem),
}

/// Why a request is invalid. If there are several reasons, this is the first one that the master
/// finds.
///
/// ```
/// use shardmaster::Problem;
/// assert_eq!(Problem::NoServers.to_string(), "a group needs servers");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Problem {
    /// The request contains gid 0, which means "no group" in the labs.
    GroupZero,
    /// The request adds a group that has already joined.
    AlreadyJoined,
    /// The request adds a group without servers.
    NoServers,
    /// The request names a group that has not joined, or has left.
    NoSuchGroup,
    /// The shard doesn't exist.
    NoSuchShard,
    /// A group that has left tries to join again with different servers. The data of its shards may
    /// still be on the old servers.
    OtherServers,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::GroupZero => "gid 0 means no group",
            Self::AlreadyJoined => "the group has already joined",
            Self::NoServers => "a group needs servers",
            Self::NoSuchGroup => "there is no such group",
            Self::NoSuchShard => "there is no such shard",
            Self::OtherServers => "the group must join with the same servers as before",
        })
    }
}
