//! A cluster as its clients see it. `members.rs` makes these views.

/// A server of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize)]
#[non_exhaustive]
pub struct Member {
    /// Its number, from 1. Numbers are never used again.
    pub id: usize,
    /// Its `host:port`.
    pub address: String,
    /// False for a new server that hasn't caught up yet. It counts in no majority.
    pub is_voter: bool,
}

/// What a server knows of its cluster. Servers have their numbers from 1.
#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    /// The id of the cluster, or 0 if it isn't known.
    pub id: u64,
    /// The number of this server, from 1.
    pub me: usize,
    /// `None` if this server hears no leader.
    pub leader: Option<Member>,
    /// The latest membership.
    pub members: Vec<Member>,
}
