//! Membership changes: what an operator requests, and what the leader answers.

mod reasons;

pub use reasons::{RefusalReason, WaitReason};

use labrpc::NodeId;
use raft::beyond::Member;
use serde::{Deserialize, Serialize};

/// A state that the cluster should reach. The operator
/// [repeats](super::Gateway::request_change) the request until it is done or refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeRequest {
    /// The committed membership has a new learner. Once that server runs and has caught up, the
    /// leader makes it a voter.
    Add {
        /// Where clients reach the new server.
        address: String,
        /// The voter to remove then. A voter at the same address is replaced in any case.
        replaces: Option<NodeId>,
        /// The server with which the cluster began at this address, if there is one. The
        /// membership lacks the addresses of those servers.
        founder: Option<NodeId>,
    },
    /// The committed membership lacks this server.
    Remove(NodeId),
    /// This server leads.
    Lead(NodeId),
    /// Another server than this one leads.
    StepDown(NodeId),
}

/// The leader's answer to a [`ChangeRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeOutcome {
    /// The request is done, for this server.
    Done(NodeId),
    /// The request isn't done yet, and should be repeated.
    Waits(WaitReason),
    /// The request won't be done.
    Refused(RefusalReason),
}

/// The [note](Member::note) of a server that was added. Logs and snapshots contain it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedServer {
    /// Where clients reach the server.
    pub address: String,
    /// The voter whose place it takes.
    pub replaces: Option<NodeId>,
    /// The token of the request that has added it.
    pub(crate) token: u64,
}

impl AddedServer {
    /// Decodes a member's note. Returns `None` for the servers with which the cluster began.
    pub fn of(member: &Member) -> Option<Self> {
        let (added, _rest) = labgob::decode_prefix(&member.note).ok()?;
        Some(added)
    }
}

/// Returns whether two addresses have the same host and port. The case, and a dot at the end of
/// the host, don't matter.
pub fn is_same_address(one: &str, other: &str) -> bool {
    one.replace(".:", ":").eq_ignore_ascii_case(&other.replace(".:", ":"))
}
