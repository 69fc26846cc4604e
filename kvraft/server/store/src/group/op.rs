//! The operations of a group, and its refusals.

use super::{DatabaseParcel, GroupId, Plan};
use crate::{Command, Response, large};
use kvraft::rsm::Stamp;
use kvraft_engine::slots::Slot;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// The [level](kvraft_engine::Hosted::level) that servers need for groups.
pub const LEVEL: u16 = 2;

/// An operation of a group. All but [`Client`](GroupOp::Client) can be done twice, and respond with
/// [`Response::Stored`] unless they say otherwise. Each can be [refused](Refusal).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GroupOp {
    /// Does a client's command, if the group serves all its slots under the numbers of the route.
    ///
    /// [`Count`](Command::Count), [`Scan`](Command::Scan) and [`Clear`](Command::Clear) begin at
    /// the route's slot, and go on while the group serves the next one. They respond with
    /// [`Response::All`]: their result, and the first slot that they haven't finished. Keys come in
    /// the order of their slots.
    ///
    /// A command for a [whole](crate::Store::is_whole) database is a [`Command::In`], also
    /// for number 0. Its route has only [that database's slot](kvraft_engine::slots::slot_of_database).
    Client {
        /// What the sender knows of the slots.
        route: Route,
        /// The command.
        command: Command,
    },
    /// Adds some keys to the index by slot. Responds with whether it is complete, as
    /// [`Response::Integer`]: 1 or 0.
    Index,
    /// Makes a cluster with a complete index the first group of a store. No other operation creates
    /// slots.
    Found(Plan),
    /// Makes a cluster without keys a group without slots.
    Enter {
        /// The name of the group.
        me: GroupId,
        /// The plan, which doesn't have the group yet.
        plan: Plan,
    },
    /// Makes the next plan. Only the first group that isn't lost does that.
    Change {
        /// The version that the group must have.
        previous: u64,
        /// The next plan.
        plan: Plan,
    },
    /// Stores a plan that another group has, if it is later.
    Adopt(Plan),
    /// Changes nothing. Is done only if the group has a majority, the same plan, and room for some
    /// slots.
    Ready {
        /// The version of the plan.
        version: u64,
        /// The size of the slots.
        bytes: u64,
    },
    /// Stops serving some slots, and gives them the next number. A slot with a database goes alone,
    /// inside [`WithDatabases`](GroupOp::WithDatabases).
    Give {
        /// The slots.
        slots: Range<Slot>,
        /// The number under which the group serves them.
        number: u64,
        /// Their next owner.
        to: GroupId,
    },
    /// Stores keys of slots that another group has given away. Unless the group has all of them
    /// then, it responds with the key after which the next parcel must begin, as
    /// [`Response::Value`].
    Take(Parcel),
    /// Stops keeping slots that their next owner has confirmed. Also deletes some keys of all slots
    /// that it has forgotten.
    Forget {
        /// The slots.
        slots: Range<Slot>,
        /// The number with which they have left.
        number: u64,
    },
    /// Serves slots of a lost group, with the keys that this group has of them. While it has
    /// outdated ones, it only deletes some of these.
    Revive {
        /// The slots.
        slots: Range<Slot>,
        /// The [era](Plan::era) in which the group was declared lost. It becomes the number of the
        /// slots.
        era: u64,
    },
    /// Stores a part of a database that another group copies. Responds as
    /// [`Take`](GroupOp::Take) does.
    Receive(DatabaseParcel),
    /// Does a [`Found`](GroupOp::Found), an [`Enter`](GroupOp::Enter) or a
    /// [`Ready`](GroupOp::Ready) for a store whose [layout](super::Layout) has databases. Earlier
    /// versions can't decode it, so their clusters get no slots. Also does the
    /// [`Give`](GroupOp::Give) of a database that is copied.
    WithDatabases(Box<GroupOp>),
}

impl GroupOp {
    /// Returns the command of a client, if the operation has one.
    pub fn command(&self) -> Option<&Command> {
        if let Self::Client { command, .. } = self { Some(command) } else { None }
    }

    /// Returns a client's [`Command::In`], if the operation has one.
    #[inline]
    pub(crate) fn in_database(&self) -> Option<&Command> {
        if let Self::Client { command: it @ Command::In { .. }, .. } = self {
            Some(it)
        } else {
            None
        }
    }

    /// Returns the level of the operation, without that of a client's command.
    pub(crate) fn level(&self) -> u16 {
        if matches!(self, Self::Receive(_) | Self::WithDatabases(_)) { large::LEVEL } else { LEVEL }
    }

    /// Returns how many bytes the group must have room for, unless a full one does it too. Slots
    /// that are given always arrive: no group would serve them.
    pub(crate) fn needed_room(&self) -> Option<u64> {
        match self {
            Self::Ready { bytes, .. } => Some(*bytes),
            Self::Receive(parcel) if parcel.needs_room() => Some(1),
            Self::WithDatabases(op) => op.needed_room(),
            _ => None,
        }
    }
}

impl From<GroupOp> for Command {
    fn from(op: GroupOp) -> Self {
        Self::Group { op: op.into(), stamp: Stamp::default() }
    }
}

/// What the sender of a command knows of its slots.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Route {
    /// The slots, in order, each with its number.
    pub slots: Vec<(Slot, u64)>,
    /// [When the session began](kvraft_engine::SessionId::since), if the client has one of its own.
    /// Such a client may repeat the command anywhere, so the numbers prove nothing.
    pub own_since: Option<u64>,
}

/// Keys on their way to another group, in the order of their slots.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Parcel {
    /// The sender.
    pub from: GroupId,
    /// The slots that it has given away together.
    pub slots: Range<Slot>,
    /// Their new number.
    pub number: u64,
    /// The key after which the parcel begins. The next leader of the sender may cut parcels at
    /// other keys.
    pub after: Option<Bytes>,
    /// The keys, each with its value, and the time after which it expires.
    pub entries: Vec<(Bytes, Bytes, Option<Duration>)>,
    /// Whether no keys follow.
    pub is_last: bool,
    /// The sender's count of [writes](kvraft_engine::Once::writes) after it has given the slots
    /// away.
    pub writes: u64,
    /// The last version that the sender has given to a [watched](Command::Watch) key.
    pub last_version: i64,
}

/// Why a group hasn't done an operation. In a refused outcome, it is encoded as a
/// [`Response::Value`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The group knows higher numbers than the route has: these slots, with their numbers and
    /// owners. So it will never do the command under this route.
    Moved(Vec<(Range<Slot>, u64, GroupId)>),
    /// A slot may be on its way, or the server may be behind. The same operation can be done later.
    NotYet,
    /// A slot has arrived after the client's own session began, and its last owner may have done
    /// the command.
    OldSession,
    /// The operation is wrong, for this reason.
    Because(String),
}

impl Refusal {
    pub(super) fn because(why: &str) -> Self {
        Self::Because(why.into())
    }
}

/// The result of [`GroupOp::Index`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexProgress {
    /// The index lacks keys, so the operation must be repeated.
    Partial,
    /// The index has all keys.
    Complete,
}

/// The result of [`GroupOp::Take`] and of [`GroupOp::Receive`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// The next parcel must begin after this key, or with the first one. That of a database
    /// just follows.
    ContinueAfter(Option<Bytes>),
    /// The group has all keys of the slots.
    Complete,
}

/// What a group has done of a command [for all keys](Command::is_for_all_keys).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Walked {
    /// The response for the slots that it has gone through.
    pub result: Response,
    /// The first slot that it hasn't finished.
    pub next: Slot,
}

/// Returns up to which size a group with this [limit](crate::Store::large) takes slots. The
/// rest is for the writes of clients.
pub fn limit_for_moves(max_data: u64) -> u64 {
    max_data - max_data / 10
}
