//! What an operator asks of a cluster's list of servers, and what the leader answers.

use labrpc::NodeId;
use raft::Member;
use serde::{Deserialize, Serialize};

/// A state that the cluster should reach. It is [repeated](super::Gateway::wish) until it is done or refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Wish {
    /// A new learner is in the committed list. Once it runs and has caught up, the leader makes it a voter.
    Add {
        /// Where its clients reach it.
        address: String,
        /// The voter that is removed then. A voter at the same address is replaced in any case.
        replaces: Option<NodeId>,
        /// The first server that had this address. The list lacks their addresses.
        founder: Option<NodeId>,
    },
    /// The committed list lacks this server.
    Remove(NodeId),
    /// This server leads.
    Lead(NodeId),
    /// Another server than this one leads.
    StepDown(NodeId),
}

/// How far a [`Wish`] is. The texts are for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// It is done for this server.
    Done(NodeId),
    /// Why it can't be done yet.
    Waits(String),
    /// Why it won't be done, and what to do instead.
    Refused(String),
}

/// What the list says of a server that was added. Logs and snapshots contain it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Newcomer {
    /// Where its clients reach it.
    pub address: String,
    /// The voter whose place it takes.
    pub replaces: Option<NodeId>,
    /// The token of the wish that has added it.
    pub(crate) token: u64,
}

impl Newcomer {
    /// Returns `None` for the first servers of a cluster.
    pub fn of(member: &Member) -> Option<Self> {
        labgob::decode_prefix(&member.note).ok().map(|it| it.0)
    }
}

/// Returns whether two texts have the same host and port. The case, and a dot at the end of the host, don't matter.
pub fn is_same_address(one: &str, other: &str) -> bool {
    one.replace(".:", ":").eq_ignore_ascii_case(&other.replace(".:", ":"))
}
