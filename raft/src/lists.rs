//! Servers that come and go, one at a time (chapter 4 of the dissertation).
//!
//! Lists that differ in one voter have no two majorities without a common server. Below, {1,2,3} is a list of voters.
//!
//! 1. **The latest list in the log counts,** from when it is appended until it is overwritten. A snapshot has the list as of its
//!    last entry. Otherwise {1,2,3} grows to five, 2 and 3 restart without knowing what is committed, and {2,3} and {1,4,5} both elect.
//! 2. **A leader makes one change at a time, after it has committed an entry of its term.** Otherwise 1 promotes 5 in {1,2,3,4},
//!    and only 5 hears of it. 2 wins, and commits "remove 1" and a write with 3. Then 1 wins with 4 and 5, without that write.
//!    It never removes itself, so it always counts.
//! 3. **Only voters count and stand, but every server answers every other.** A server that was down doesn't know the present
//!    leader, or its own promotion.
//! 4. **A learner gets only committed entries.** Otherwise its log can be later than that of the only candidate, which has
//!    promoted it and needs its vote. A single voter commits before its sync, so appends announce only commits that some
//!    follower has acknowledged.
//! 5. **Voters change only if those that keep up are a majority of the new list,** without the new voter. Otherwise 4 joins
//!    {1,2,3} while 3 is dead, and dies too. Then not even a removal is committed. A single voter may promote a second.
//! 6. **Ids are never used again.** An empty server with an old id could vote twice in a term.
//! 7. **A server with a list doesn't answer `Rejoin`,** because the other one asks only the first servers.

use crate::encodings::split_list;
use crate::members::{Change, ChangeError, Members};
use crate::node::Node;
use crate::types::Index;
use labrpc::{Instant, NodeId, Persister, times};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A follower keeps up if it has acknowledged all that was committed this long ago.
const MAX_LAG: Duration = Duration::from_secs(1);

/// The lists that a server knows. The default stands for a first server without any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Lists {
    /// Each with the index from which it counts. The first can be that of the snapshot.
    all: Vec<(Index, Members)>,
    /// Whether this server isn't one of the first.
    is_added: bool,
    /// How many slots at the end are of such servers. Slots are never removed, so that none inherits the replies of another server.
    added_slots: usize,
    /// By slot. It is empty if there never was a list.
    standings: Vec<Standing>,
    /// How many of them aren't voters.
    pub without_vote: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Standing {
    Voter,
    Learner,
    Outside,
}

/// How far behind a follower is.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Pace {
    /// It has all that was committed at this time.
    #[serde(with = "times")]
    current_at: Option<Instant>,
    /// The commit index at a later time.
    goal: Index,
    #[serde(with = "times")]
    goal_at: Option<Instant>,
}

impl Pace {
    pub fn current(now: Instant) -> Self {
        Self { current_at: Some(now), ..Self::default() }
    }
}

impl Lists {
    pub fn latest(&self) -> Option<&Members> {
        self.all.last().map(|it| &it.1)
    }

    pub fn at(&self, index: Index) -> Option<&Members> {
        self.all.iter().rev().find(|it| it.0 <= index).map(|it| &it.1)
    }

    #[inline]
    pub fn standing(&self, slot: usize) -> Standing {
        self.standings.get(slot).copied().unwrap_or(Standing::Voter)
    }

    #[inline]
    pub fn votes(&self, slot: usize) -> bool {
        self.without_vote == 0 || self.standing(slot) == Standing::Voter
    }
}

impl Node {
    pub fn may_change(&self) -> bool {
        self.config.pre_vote && self.config.check_quorum
    }

    pub fn is_voter(&self) -> bool {
        self.lists.latest().map_or(!self.lists.is_added, |it| it.is_voter(self.me))
    }

    /// Returns whether this voter and the voters whose slots pass a test are a majority.
    #[inline]
    pub fn is_majority(&self, test: impl Fn(usize) -> bool) -> bool {
        1 + (0..self.peers.len()).filter(|slot| test(*slot) && self.lists.votes(*slot)).count()
            >= self.quorum()
    }

    /// Reads the lists at boot, after the log has been repaired.
    pub fn load_lists(&mut self, disk: &dyn Persister, is_added: bool) {
        self.lists.is_added = is_added;
        let covered = self.log.last_included().index;
        self.on_snapshot(covered, split_list(disk.snapshot()).map(|it| it.0));
        for index in Index::span(covered.next(), self.log.last().index) {
            self.on_record(index, disk.record(index.get()));
        }
    }

    /// Notes an entry that has been appended.
    #[inline]
    pub fn on_record(&mut self, index: Index, record: &[u8]) {
        if crate::encodings::has_list(record) {
            self.add_list(index, record);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_list(&mut self, index: Index, record: &[u8]) {
        self.lists.all.push((index, split_list(record).expect("the entry is valid").0));
        self.use_latest_list();
    }

    /// Forgets the lists of the entries from this one on.
    pub fn drop_lists(&mut self, from: Index) {
        self.lists.all.retain(|it| it.0 < from);
        self.use_latest_list();
    }

    /// Replaces the lists up to an entry by that of a snapshot.
    pub fn on_snapshot(&mut self, last: Index, list: Option<Members>) {
        self.lists.all.retain(|it| it.0 > last);
        if let Some(list) = list {
            self.lists.all.insert(0, (last, list));
        }
        self.use_latest_list();
    }

    fn use_latest_list(&mut self) {
        let Self { me, peers, lists, timers, .. } = self;
        let latest = lists.all.last().map(|it| &it.1);
        if latest.is_none() && lists.standings.is_empty() {
            return;
        }
        for member in latest.map_or(&[][..], |it| &it.servers) {
            if member.id != *me && !peers.contains(&member.id) {
                peers.push(member.id);
                lists.added_slots += 1;
            }
        }
        for times in [&mut timers.resend, &mut timers.give_up, &mut timers.replied] {
            times.resize(peers.len(), Instant::ZERO);
        }
        let standing = |slot: usize| match latest.map(|it| it.get(peers[slot])) {
            None if slot < peers.len() - lists.added_slots => Standing::Voter,
            Some(Some(member)) if member.is_voter => Standing::Voter,
            Some(Some(_)) => Standing::Learner,
            _ => Standing::Outside,
        };
        lists.standings = (0..peers.len()).map(standing).collect();
        lists.without_vote = lists.standings.iter().filter(|it| **it != Standing::Voter).count();
    }

    /// Notes that a follower has the entries up to this one.
    #[inline]
    pub fn note_pace(&mut self, slot: usize, matched: Index, now: Instant) {
        // A new leader's commit index is too low.
        if slot >= self.timers.paces.len() || !self.has_committed_in_term() {
            return;
        }
        let pace = &mut self.timers.paces[slot];
        if matched >= pace.goal {
            let current_at = if matched >= self.commit_index { Some(now) } else { pace.goal_at };
            *pace = Pace { current_at, goal: self.commit_index, goal_at: Some(now) };
        }
    }

    /// Returns this leader and the followers that keep up. It measures that from its first call in a term on.
    pub fn keeping_up(&mut self, now: Instant) -> Vec<NodeId> {
        self.timers.paces.resize(self.peers.len(), Pace::default());
        let mut ids = vec![self.me];
        for (id, pace) in self.peers.iter().zip(&self.timers.paces) {
            if pace.current_at.is_some_and(|at| now.since(at) < MAX_LAG) {
                ids.push(*id);
            }
        }
        ids
    }

    /// Returns the list that this leader may append for a change.
    pub fn next_list(
        &mut self,
        now: Instant,
        version: u64,
        change: &Change,
    ) -> Result<Members, ChangeError> {
        let keeping_up = self.keeping_up(now);
        let founders = &self.peers[..self.peers.len() - self.lists.added_slots];
        let first = Members::first(&[founders, &[self.me]].concat());
        let (since, list) =
            self.lists.all.last().map_or((Index::BEFORE_FIRST, &first), |it| (it.0, &it.1));
        if list.version != version {
            return Err(ChangeError::Outdated);
        }
        if since > self.commit_index || !self.has_committed_in_term() {
            return Err(ChangeError::Uncommitted);
        }
        let next = list.after(change)?;
        let has_majority = next.is_majority(&|id| list.is_voter(id) && keeping_up.contains(&id));
        match *change {
            Change::Remove(id) if id == self.me => Err(ChangeError::IsLeader),
            Change::Remove(id) if list.is_voter(id) && !has_majority => {
                Err(ChangeError::NoMajority)
            }
            Change::Promote(id) if !keeping_up.contains(&id) => Err(ChangeError::Behind),
            Change::Promote(_) if !has_majority && self.quorum() > 1 => {
                Err(ChangeError::NoMajority)
            }
            _ => Ok(next),
        }
    }
}
