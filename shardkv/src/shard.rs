//! The states of a shard at a group, and the transitions between them.
//!
//! ```text
//!                                first owner
//!  .---------. ---------------------------------------> .---------.  no owner   .--------.
//!  |         |   new owner    .---------.   install     |         | ----------> |        |
//!  | nothing | -------------> | Awaited | ------------> | Serving |             | Parked |
//!  |         |                '---------'               |         | <---------- |        |
//!  '---------'                                          '---------' owner again '--------'
//!       ^                     .---------.                 |                          |
//!       |        drop         |         |   other owner   |                          |
//!       '-------------------- | Leaving | <---------------'                          |
//!                             |         | <------------------------------------------'
//!                             '---------'                other owner
//! ```
//!
//! | arrow | when | code |
//! |---|---|---|
//! | *first owner* | the next configuration gives the group a shard that no group ever had | `Store::transition` |
//! | *new owner* | the next configuration gives the group a shard of another group | `Store::transition` |
//! | *no owner*, *owner again*, *other owner* | the next configuration takes the shard away from the group, or gives it back | `Store::transition` |
//! | *install* | the shard arrives | `Store::install` |
//! | *drop* | the new owner has confirmed the install | `Store::drop_shard` |
//!
//! A group goes on to the next configuration only when none of its shards is awaited or leaving. A
//! shard that stays at its group keeps its state, and is served without a pause. *Install* and
//! *drop* name the configuration in which the shard moves, and have no effect in any other.

use crate::{Phase, StoreReply, Values};
use kvraft::rsm::Sessions;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use shardmaster::{ConfigNum, Gid};

/// The contents of a shard. Values and sessions move together. Otherwise the new owner could repeat
/// a request that the old owner has done.
///
/// ```
/// use shardkv::Contents;
/// assert!(Contents::default().values.by_key().is_empty());
/// assert_eq!(labgob::encode(&Contents::default()), [0, 0], "the encoding that travels");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The values by key.
    pub values: Values,
    /// The latest request that was done for each client, and its reply.
    pub sessions: Sessions<StoreReply>,
}

/// The state of a shard at a group that owns the shard or has its contents.
///
/// ```
/// use shardkv::{Phase, State};
/// use shardmaster::Gid;
/// let state = State::Awaited { from: Gid::new(100) };
/// assert_eq!(state.phase(), Phase::Awaited);
/// assert!(!state.is_settled());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// The group owns the shard and has it. Clients can use a shard only in this state, and at most
    /// one group has the shard in this state.
    Serving(Contents),
    /// The group owns the shard, but hasn't received it yet. Clients are told to try again.
    Awaited {
        /// The group that has the shard.
        from: Gid,
    },
    /// Another group owns the shard, but may not have it yet. The contents are frozen, so all
    /// copies that are sent are equal.
    Leaving {
        /// The new owner.
        to: Gid,
        /// The configuration that made `to` the owner.
        since: ConfigNum,
        /// The shard's [`Contents`], encoded.
        contents: Bytes,
    },
    /// No group owns the shard. The last owner keeps it for the next owner, even if the group has
    /// left the configuration, and tells clients to ask the master.
    Parked(Contents),
}

impl State {
    /// Returns the name of the state.
    pub fn phase(&self) -> Phase {
        match self {
            Self::Serving(_) => Phase::Serving,
            Self::Awaited { .. } => Phase::Awaited,
            Self::Leaving { .. } => Phase::Leaving,
            Self::Parked(_) => Phase::Parked,
        }
    }

    /// Returns whether the latest configuration change is finished for this shard.
    pub fn is_settled(&self) -> bool {
        matches!(self, Self::Serving(_) | Self::Parked(_))
    }
}
