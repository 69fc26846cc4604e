//! A cluster's configuration, which says who its members are, and the changes to it.

use crate::types::NotLeader;
use labgob::Bytes;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The *configuration* of a cluster: its voters and learners. Each
/// [change](crate::Raft::change) puts the next configuration into the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Members {
    /// The number of changes so far.
    pub version: u64,
    /// The highest id that a server has had. Ids are never used again.
    pub highest: NodeId,
    /// In the order of their ids.
    pub servers: Vec<Member>,
}

/// A server in a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// Its id.
    pub id: NodeId,
    /// False for a *learner*, which gets committed entries, but counts in no majority.
    pub is_voter: bool,
    /// What the service has said of it, such as its address. It is empty for the servers with
    /// which the cluster began.
    pub note: Bytes,
}

/// The largest length of a [`Member::note`].
const MAX_NOTE_BYTES: usize = 1024;

impl Members {
    /// A configuration has at most this many servers.
    pub const MAX_SERVERS: usize = 64;

    /// Returns the initial configuration, in which these servers are the voters.
    pub fn first(ids: &[NodeId]) -> Self {
        let mut servers = Vec::new();
        for &id in ids {
            let at = servers.partition_point(|it: &Member| it.id < id);
            if servers.get(at).is_none_or(|it| it.id != id) {
                servers.insert(at, Member { id, is_voter: true, note: Bytes::default() });
            }
        }
        let highest = servers.last().map_or(NodeId::new(0), |it| it.id);
        Self { version: 0, highest, servers }
    }

    /// Returns whether a correct leader can have made this configuration.
    pub(crate) fn is_valid(&self) -> bool {
        let is_sorted = self.servers.is_sorted_by(|a, b| a.id < b.id);
        let ids_fit = self.servers.iter().all(|it| it.id <= self.highest);
        let has_voter = self.servers.iter().any(|it| it.is_voter);
        is_sorted && ids_fit && has_voter
    }

    /// Returns the member with this id.
    pub fn get(&self, id: NodeId) -> Option<&Member> {
        self.servers.iter().find(|it| it.id == id)
    }

    /// Returns whether a server votes.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(|it| it.is_voter)
    }

    /// Returns whether a server was removed. A server with an id above the
    /// [highest](Self::highest) wasn't: a later configuration may add it. An id that the first
    /// servers have skipped counts as removed, because no server can get it.
    pub fn has_removed(&self, id: NodeId) -> bool {
        id <= self.highest && self.get(id).is_none()
    }

    /// Returns whether more than half of the voters pass a test.
    pub fn is_majority(&self, test: &dyn Fn(NodeId) -> bool) -> bool {
        let voters = self.servers.iter().filter(|it| it.is_voter);
        2 * voters.clone().filter(|it| test(it.id)).count() > voters.count()
    }

    /// Returns the configuration after a change. It doesn't check whether the change is safe now:
    /// [`Raft::change`](crate::Raft::change) does.
    pub fn after(&self, change: &Change) -> Result<Self, ChangeError> {
        let mut next = Self { version: self.version.saturating_add(1), ..self.clone() };
        match change {
            Change::AddLearner { note } => next.add_learner(note)?,
            Change::Promote(id) => next.servers[self.position(*id)?].is_voter = true,
            Change::Remove(id) => {
                next.servers.remove(self.position(*id)?);
            }
        }
        Ok(next)
    }

    fn position(&self, id: NodeId) -> Result<usize, ChangeError> {
        self.servers.iter().position(|it| it.id == id).ok_or(ChangeError::NoSuchServer)
    }

    fn add_learner(&mut self, note: &Bytes) -> Result<(), ChangeError> {
        let id = self.highest.index() + 1;
        // People count servers from 1, so the last id stays free.
        let are_ids_used_up = id >= u16::MAX.into();
        let is_full = self.servers.len() >= Self::MAX_SERVERS;
        if are_ids_used_up || is_full || note.len() > MAX_NOTE_BYTES {
            return Err(ChangeError::TooMany);
        }
        self.highest = NodeId::new(id as u16);
        self.servers.push(Member { id: self.highest, is_voter: false, note: note.clone() });
        Ok(())
    }
}

/// A change of one server in a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// Adds a learner with the id after the [highest](Members::highest). Boot it, with an empty
    /// disk and without peers, only when this change is committed. The last id for a learner is
    /// 65,534.
    AddLearner {
        /// At most 1,024 bytes: see [`Member::note`].
        note: Bytes,
    },
    /// Makes a learner a voter.
    Promote(NodeId),
    /// Removes a voter or a learner.
    Remove(NodeId),
}

/// Why the configuration can't be changed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeError {
    /// This Raft has no changes, or runs without [`pre_vote`](crate::Config::pre_vote) and
    /// [`check_quorum`](crate::Config::check_quorum).
    Unsupported,
    /// Only the leader makes changes.
    NotLeader(NotLeader),
    /// The configuration has another version.
    Outdated,
    /// The last change, or the leader's first entry, isn't committed yet.
    Uncommitted,
    /// The server isn't a member.
    NoSuchServer,
    /// A leader doesn't remove itself.
    IsLeader,
    /// The learner lacks recent entries.
    Behind,
    /// The voters that have all recent entries wouldn't be a majority of the new configuration.
    NoMajority,
    /// The configuration is full, the ids are used up, or the note is too long.
    TooMany,
}

impl fmt::Display for ChangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unsupported => {
                "this Raft can't change its servers: that needs `Config::pre_vote` and \
                 `Config::check_quorum` on all of them"
            }
            Self::NotLeader(_) => "this server doesn't lead",
            Self::Outdated => "the list of servers has changed meanwhile",
            Self::Uncommitted => "the last change isn't committed yet",
            Self::NoSuchServer => "there is no such server",
            Self::IsLeader => "another server has to lead first",
            Self::Behind => "the learner lacks recent entries",
            Self::NoMajority => "too few voters have all recent entries",
            Self::TooMany => "a cluster has at most 64 servers, and 65,535 in its whole life",
        })
    }
}

impl std::error::Error for ChangeError {}
