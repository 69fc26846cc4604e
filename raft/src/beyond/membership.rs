//! Membership changes, one server at a time (chapter 4 of the dissertation).
//!
//! A change is a log entry with the next *configuration*: the voters and learners of the cluster.
//! If two configurations differ in one voter, each majority of one shares a server with each
//! majority of the other. So they can't elect two leaders, or commit different entries.
//!
//! Each rule below stands with the events that it prevents. {1,2,3} is a configuration's voters.
//!
//! 1. **The latest configuration in the log counts,** from when it is appended until it is
//!    overwritten. A snapshot has the configuration as of its last entry. If only committed
//!    configurations counted:
//!    1. {1,2,3} grows to {1,2,3,4,5}.
//!    2. Servers 2 and 3 restart, and don't know that these changes are committed.
//!    3. They elect a leader in {1,2,3}, while 1, 4 and 5 elect another.
//! 2. **A leader makes one change at a time, after it has committed an entry of its term.** It
//!    never removes itself, so it is always a voter. Without the entry of its term:
//!    1. Leader 1 promotes 5 in {1,2,3,4}, and only 5 hears of it.
//!    2. Server 2 wins an election. It commits "remove 1" and a write together with 3.
//!    3. Server 1 wins an election with 4 and 5, although it lacks that write.
//! 3. **Only voters count and become candidates, but every server answers every other.** A server
//!    that was down may not know the present leader, or its own promotion.
//! 4. **A learner gets only committed entries.** Otherwise its log can be later than that of the
//!    only candidate, which has promoted it and needs its vote. A single voter may commit before
//!    its sync, so appends announce only commits that some follower has acknowledged.
//! 5. **Voters change only if those that keep up are a majority of the new configuration,** without
//!    the new voter. Only a single voter may promote a second one without that. Otherwise:
//!    1. Server 4 joins {1,2,3} while 3 is dead.
//!    2. Server 4 dies too. Servers 1 and 2 can't commit anything, not even its removal.
//! 6. **Ids are never used again.** An empty server with an old id could vote twice in a term.
//! 7. **A server with a configuration doesn't answer `Rejoin`,** because the server that has lost
//!    its disk asks only the initial servers.
//!
//! | rule | code |
//! |---|---|
//! | 1 | `Node::load_configurations` and the three methods after it |
//! | 2, 5 | `Node::next_configuration` |
//! | 3 | `Node::is_majority`, `Raft::on_election_timeout`, `Raft::admit` |
//! | 4 | `last_for` and `Leader::announced_commit` in `changes.rs` |
//! | 6 | `Members::after` |
//! | 7 | `Node::on_rejoin` |

use crate::beyond::codec::{has_configuration, split_configuration};
use crate::beyond::configurations::Lag;
use crate::beyond::members::{Change, ChangeError, Members};
use crate::message::Message;
use crate::node::{Node, Timers};
use crate::raft::{Raft, Role};
use crate::types::{Index, LogId};
use labrpc::{Context, Instant, NodeId, Persister};

impl Raft {
    /// Returns the cluster's configuration as of the entry `at`, or as of the snapshot if that is
    /// later. Elections and commits use the configuration as of the last entry. Returns `None`
    /// before the first [change](Self::change).
    ///
    /// The log of a removed server lacks its removal. Once it has learned of that, the
    /// configuration as of its last entry is one without it.
    pub fn members(&self, at: Index) -> Option<&Members> {
        if self.is_removed() && at >= self.node.log.last().index {
            return self.node.removed_by.as_ref();
        }
        self.node.configurations.at(at.max(self.node.log.last_included().index))
    }

    /// Does what [`propose`](crate::Consensus::propose) does, with an entry that also changes the
    /// configuration.
    ///
    /// `version` must be that of the latest configuration, or 0 before the first change. A leader
    /// learns which followers keep up only after the first call, so repeat a refused change later.
    pub fn change(
        &mut self,
        cx: &mut Context<'_, Message>,
        version: u64,
        change: &Change,
        command: &[u8],
    ) -> Result<LogId, ChangeError> {
        if !self.node.may_change() {
            return Err(ChangeError::Unsupported);
        }
        self.check_no_transfer().map_err(ChangeError::NotLeader)?;
        let Role::Leader(leader) = &mut self.role else {
            return Err(ChangeError::NotLeader(self.not_leader()));
        };
        let configuration = self.node.next_configuration(cx.now, version, change)?;
        let id = leader.on_change(&mut self.node, cx, &configuration, command);
        self.check();
        Ok(id)
    }
}

impl Node {
    /// Returns whether the settings allow changes. Without pre-vote, a removed server would depose
    /// the leader each time that its election timer fires.
    pub(crate) fn may_change(&self) -> bool {
        self.config.pre_vote && self.config.check_quorum
    }

    // ---- following the log (rule 1) ----------------------------------------------------------

    /// Reads the configurations at boot, after the log has been repaired.
    pub(crate) fn load_configurations(&mut self, disk: &dyn Persister, is_added: bool) {
        self.configurations.is_added = is_added;
        let covered = self.log.last_included().index;
        let of_snapshot = split_configuration(disk.snapshot()).map(|(members, _)| members);
        self.on_snapshot(covered, of_snapshot);
        for index in Index::span(covered.next(), self.log.last().index) {
            self.on_record(index, disk.record(index.get()));
        }
    }

    /// Notes an entry that has been appended.
    #[inline]
    pub(crate) fn on_record(&mut self, index: Index, record: &[u8]) {
        if has_configuration(record) {
            self.add_configuration(index, record);
        }
    }

    /// Forgets the configurations of the entries from this one on.
    pub(crate) fn drop_configurations(&mut self, from: Index) {
        self.configurations.truncate(from);
        self.update_peers();
    }

    /// Replaces the configurations up to the last entry of a snapshot by that of the snapshot.
    pub(crate) fn on_snapshot(&mut self, last: Index, configuration: Option<Members>) {
        self.configurations.compact(last, configuration);
        self.update_peers();
    }

    #[cold]
    #[inline(never)]
    fn add_configuration(&mut self, index: Index, record: &[u8]) {
        let (members, _) = split_configuration(record).expect("the entry is valid");
        self.configurations.push(index, members);
        self.update_peers();
    }

    /// Gives each server of the latest configuration a slot and timers.
    fn update_peers(&mut self) {
        self.configurations.assign_slots(self.me, &mut self.peers);
        let Timers { resend, give_up, replied, .. } = &mut self.timers;
        for by_slot in [resend, give_up, replied] {
            by_slot.resize(self.peers.len(), Instant::ZERO);
        }
    }

    // ---- deciding on a change (rules 2 and 5) ------------------------------------------------

    /// Notes that a follower has the entries up to `matched`, if this leader measures its lag.
    #[inline]
    pub(crate) fn measure_lag(&mut self, slot: usize, matched: Index, now: Instant) {
        // A new leader's commit index is too low, so followers would seem to have everything.
        if slot < self.timers.lags.len() && self.has_committed_in_term() {
            self.timers.lags[slot].on_matched(matched, self.commit_index, now);
        }
    }

    /// Returns this leader and the followers that keep up. The first call in a term starts the
    /// measurement, so it returns no follower.
    pub(crate) fn keeping_up(&mut self, now: Instant) -> Vec<NodeId> {
        self.timers.lags.resize(self.peers.len(), Lag::default());
        let mut ids = vec![self.me];
        for (id, lag) in self.peers.iter().zip(&self.timers.lags) {
            if lag.keeps_up(now) {
                ids.push(*id);
            }
        }
        ids
    }

    /// Returns the configuration that this leader may append for a change. `version` is that of the
    /// configuration to which the caller wants to apply the change.
    pub(crate) fn next_configuration(
        &mut self,
        now: Instant,
        version: u64,
        change: &Change,
    ) -> Result<Members, ChangeError> {
        // This comes first, so that a refused change starts the measurement too.
        let keeping_up = self.keeping_up(now);
        let current = self.current_configuration();
        if current.version != version {
            return Err(ChangeError::Outdated);
        }
        let is_committed = self.configurations.latest_index() <= self.commit_index;
        if !is_committed || !self.has_committed_in_term() {
            return Err(ChangeError::Uncommitted);
        }
        let next = current.after(change)?;
        let has_majority = next.is_majority(&|id| current.is_voter(id) && keeping_up.contains(&id));
        let is_only_voter = self.quorum() == 1;
        match *change {
            Change::Remove(id) if id == self.me => Err(ChangeError::IsLeader),
            Change::Remove(id) if current.is_voter(id) && !has_majority => {
                Err(ChangeError::NoMajority)
            }
            Change::Promote(id) if !keeping_up.contains(&id) => Err(ChangeError::Behind),
            Change::Promote(_) if !has_majority && !is_only_voter => Err(ChangeError::NoMajority),
            _ => Ok(next),
        }
    }

    /// Returns the latest configuration, or the initial servers before the first change.
    pub(crate) fn current_configuration(&self) -> Members {
        if let Some(latest) = self.configurations.latest() {
            return latest.clone();
        }
        let mut ids = self.configurations.initial_peers(&self.peers).to_vec();
        ids.push(self.me);
        Members::first(&ids)
    }
}
