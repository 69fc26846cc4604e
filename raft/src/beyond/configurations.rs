//! The cluster configurations in a server's log, and what the latest one says about each peer.
//!
//! A *configuration* is a [`Members`]: the voters and learners of the cluster. It has nothing to do
//! with the settings in `Config`. `membership` has the rules for changing it.
//!
//! Recordings contain the types of this file, so their fields must keep their order.

use crate::beyond::members::Members;
use crate::types::Index;
use labrpc::{Instant, NodeId, times};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A follower keeps up if it has acknowledged all that was committed this long ago.
const MAX_LAG: Duration = Duration::from_secs(1);

/// The configurations that a server knows.
///
/// The *initial* servers, with which the cluster began, are in no entry. So until the first change
/// this has its default value, under which every peer is a voter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Configurations {
    /// In log order. The first can be that of the snapshot.
    all: Vec<Configuration>,
    /// Whether a change has added this server. Otherwise it is an initial one.
    pub is_added: bool,
    /// How many slots at the end of `Node::peers` belong to added servers.
    added_slots: usize,
    /// By slot. It is empty if there never was a configuration.
    kinds: Vec<PeerKind>,
    /// How many of `kinds` aren't voters. While it is 0, counting a majority needs no look-ups.
    pub non_voters: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Configuration {
    /// The entry from which it counts.
    index: Index,
    members: Members,
}

/// What a peer is in the latest configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum PeerKind {
    Voter,
    Learner,
    /// It was removed, or the entry that added it was overwritten.
    Outside,
}

impl Configurations {
    /// Returns the configuration that counts, committed or not.
    pub(crate) fn latest(&self) -> Option<&Members> {
        self.all.last().map(|it| &it.members)
    }

    /// Returns the index of the [latest](Self::latest) configuration.
    pub(crate) fn latest_index(&self) -> Index {
        self.all.last().map_or(Index::BEFORE_FIRST, |it| it.index)
    }

    /// Returns the configuration as of an entry.
    pub(crate) fn at(&self, index: Index) -> Option<&Members> {
        self.all.iter().rev().find(|it| it.index <= index).map(|it| &it.members)
    }

    #[inline]
    fn kind(&self, slot: usize) -> PeerKind {
        self.kinds.get(slot).copied().unwrap_or(PeerKind::Voter)
    }

    /// Returns whether a peer is a voter or a learner.
    #[inline]
    pub(crate) fn is_member(&self, slot: usize) -> bool {
        self.kind(slot) != PeerKind::Outside
    }

    #[inline]
    pub(crate) fn votes(&self, slot: usize) -> bool {
        self.non_voters == 0 || self.kind(slot) == PeerKind::Voter
    }

    /// Returns the peers with which this server booted.
    pub(crate) fn initial_peers<'a>(&self, peers: &'a [NodeId]) -> &'a [NodeId] {
        &peers[..peers.len() - self.added_slots]
    }

    /// Adds the configuration of an entry at the end of the log.
    pub(crate) fn push(&mut self, index: Index, members: Members) {
        self.all.push(Configuration { index, members });
    }

    /// Forgets the configurations of the entries from this one on.
    pub(crate) fn truncate(&mut self, from: Index) {
        self.all.retain(|it| it.index < from);
    }

    /// Replaces the configurations up to the last entry of a snapshot by that of the snapshot.
    pub(crate) fn compact(&mut self, last: Index, of_snapshot: Option<Members>) {
        self.all.retain(|it| it.index > last);
        if let Some(members) = of_snapshot {
            self.all.insert(0, Configuration { index: last, members });
        }
    }

    /// Gives each new member of the latest configuration a slot, and notes the kind of each peer.
    ///
    /// Slots are never removed. Votes, `matchIndex` and the replies to a round are kept by slot, so
    /// a server that moved to another slot would inherit the replies of another server.
    pub(crate) fn assign_slots(&mut self, me: NodeId, peers: &mut Vec<NodeId>) {
        let Some(Configuration { members, .. }) = self.all.last() else {
            return self.return_to_initial(peers.len());
        };
        for member in &members.servers {
            if member.id != me && !peers.contains(&member.id) {
                peers.push(member.id);
                self.added_slots += 1;
            }
        }
        let kind_of = |id: &NodeId| match members.get(*id) {
            Some(member) if member.is_voter => PeerKind::Voter,
            Some(_) => PeerKind::Learner,
            None => PeerKind::Outside,
        };
        self.kinds = peers.iter().map(kind_of).collect();
        self.non_voters = self.kinds.iter().filter(|it| **it != PeerKind::Voter).count();
    }

    /// Lets only the initial peers vote, because the entries of all changes were overwritten.
    fn return_to_initial(&mut self, slots: usize) {
        let was_never_changed = self.kinds.is_empty();
        if was_never_changed {
            return;
        }
        self.kinds = vec![PeerKind::Voter; slots - self.added_slots];
        self.kinds.resize(slots, PeerKind::Outside);
        self.non_voters = self.added_slots;
    }
}

/// Measures how far behind a follower is, in time.
///
/// While writes go on, even a healthy follower may never have everything that is committed. So the
/// leader sets it a goal: the commit index at some moment. When the follower reaches the goal, it
/// has all that was committed at that moment, and gets the next goal.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lag {
    /// The follower has all that was committed at this time. `None` until it has shown that.
    #[serde(with = "times")]
    caught_up_at: Option<Instant>,
    /// The commit index at the time `goal_set_at`.
    goal: Index,
    #[serde(with = "times")]
    goal_set_at: Option<Instant>,
}

impl Lag {
    /// Returns the lag of a follower that has everything.
    pub(crate) fn caught_up(now: Instant) -> Self {
        Self { caught_up_at: Some(now), ..Self::default() }
    }

    /// Notes that the follower has the entries up to `matched`.
    #[inline]
    pub(crate) fn on_matched(&mut self, matched: Index, commit_index: Index, now: Instant) {
        if matched < self.goal {
            return;
        }
        self.caught_up_at = if matched >= commit_index { Some(now) } else { self.goal_set_at };
        self.goal = commit_index;
        self.goal_set_at = Some(now);
    }

    pub(crate) fn keeps_up(&self, now: Instant) -> bool {
        self.caught_up_at.is_some_and(|at| now.since(at) < MAX_LAG)
    }
}
