//! The messages between servers of different groups. The operator's commands use them too.

use crate::SlotSize;
use crate::group::{GroupId, Membership};
use crate::handover::Phase;
use crate::{Command, Response, Store};
use kvraft::rsm::Outcome;
use kvraft_engine::{Gateway, NoAnswer, OnceOp};
use labrpc::{NodeId, Persister};
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};

/// The name of a group for others: the id of its store, and its own.
pub type Name = (u64, GroupId);

/// A request to any server of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The reply has the same id.
    pub id: u64,
    /// The group that must be at this address, or `None` for any cluster.
    pub to: Option<Name>,
    /// What the sender wants.
    pub ask: Ask,
}

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ask {
    /// Pass a [`Command::Group`] to the leader.
    Do(OnceOp<Command>),
    /// Describe the replica.
    Survey,
    /// Try to connect to the server at this address.
    Reach(String),
    /// Try for some seconds whether this group has a majority or a server that may be loading, over
    /// the links that the server has.
    Probe(GroupId),
    /// Tell how much the replica has, and how much it can take.
    Sizes {
        /// Whether the answer has the size of each slot.
        with_slots: bool,
    },
}

/// A reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The id of the request.
    pub id: u64,
    /// The highest count of writes that the server knows.
    pub writes: u64,
    /// The place of the leader among the group's servers, if the server knows it.
    pub leader: Option<u16>,
    /// The answer.
    pub answer: Answer,
}

/// The answer in a [`Reply`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The operation is done.
    Done(Response),
    /// The operation is [refused](crate::group::Refusal::of).
    Refused(Response),
    /// The operation has no result.
    None(NoAnswer),
    /// The server's replica.
    Survey(Box<Survey>),
    /// The server has reached the other server or the group, or can't for this reason.
    Reached(Result<(), String>),
    /// The server belongs to another group than the request names.
    OtherGroup,
    /// The server knows of no group. Its cluster is on its own, or it is still loading its data.
    NoGroup,
    /// The sizes of the server's replica.
    Sizes(Box<Sizes>),
    /// The answer to an operation in a whole database comes later: the leader does long work.
    Busy,
}

/// How much a replica has, and how much it can take.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sizes {
    /// The size of its keys and values.
    pub bytes: u64,
    /// The server's limit for that size, or `u64::MAX` if it has none.
    pub max_data: u64,
    /// The free space on its disk, or `u64::MAX` if that isn't known.
    pub free_bytes: u64,
    /// The slots that have keys, if the request has asked for them.
    pub slots: Vec<SlotSize>,
}

impl Sizes {
    pub(super) fn of(store: &Store, disk: &dyn Persister, with_slots: bool) -> Self {
        Self {
            bytes: store.data_size() as u64,
            max_data: store.max_data().map_or(u64::MAX, |limit| limit as u64),
            free_bytes: if disk.has_room() { disk.free_bytes() } else { 0 },
            slots: if with_slots { store.describe_slots() } else { Vec::new() },
        }
    }
}

impl Answer {
    /// Returns whether the server may not belong to the group that was asked.
    pub(super) fn is_from_foreign_server(&self) -> bool {
        matches!(self, Self::OtherGroup | Self::NoGroup)
    }
}

impl From<Result<Outcome<Response>, NoAnswer>> for Answer {
    fn from(outcome: Result<Outcome<Response>, NoAnswer>) -> Self {
        match outcome {
            Ok(Outcome::Done(response)) => Self::Done(response),
            Ok(Outcome::Refused(response)) => Self::Refused(response),
            Err(why) => Self::None(why),
        }
    }
}

/// What a server's replica has. It may be behind, but all of this was once true.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The addresses of the servers of its cluster.
    pub servers: Vec<String>,
    /// What it knows of the groups, or `None` if its cluster is on its own.
    pub membership: Option<Membership>,
    /// The number of its keys in all databases, also those of slots that it doesn't serve.
    pub keys: u64,
    /// The size of these keys and their values.
    pub bytes: u64,
    /// The size of the slots that it still has to give away.
    pub bytes_to_give: u64,
}

impl Survey {
    pub(super) fn of<R: Extensions>(
        gateway: &Gateway<Store, R>,
        servers: &[(NodeId, String)],
    ) -> Self {
        let store = gateway.server().service().service();
        let to_give = |membership: &Membership| -> usize {
            let elsewhere =
                membership.plan().wishes.runs().filter(|(_, it)| **it != membership.me());
            let here = elsewhere.flat_map(|(slots, _)| membership.slots().within(slots));
            let pending = here.filter(|(_, it)| it.is(Phase::Serving) || it.is(Phase::Leaving));
            pending.map(|(slots, _)| store.bytes_to_send(&slots)).sum()
        };
        Self {
            servers: servers.iter().map(|(_, address)| address.clone()).collect(),
            membership: store.membership().cloned(),
            keys: store.databases().map(|(_, values)| values.len() as u64).sum(),
            bytes: store.data_size() as u64,
            bytes_to_give: store.membership().map_or(0, to_give) as u64,
        }
    }
}
