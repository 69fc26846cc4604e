//! The safety properties that are checked after every step of every scenario.
//!
//! A [`Monitor`] gets each [`Step`] of a server, with the server's status before and after it, the
//! entries that the server applied, and its disk. Monitors look only at what the step changed, so
//! all of them together take about as much time as the run itself.
//!
//! A monitor may look inside a server, but fails only for what harms a client in every design. Its
//! file names the events that lead there.
//!
//! | property | Raft paper | file |
//! |---|---|---|
//! | election safety | figure 3, 5.2 | `election_safety` |
//! | leader append-only | figure 3, 5.3 | `leader_append_only` |
//! | log matching | figure 3, 5.3 | `log_matching` |
//! | leader completeness | figure 3, 5.4.3 | `leader_completeness` |
//! | committed on a majority | 5.3 | `on_majority` |
//! | state machine safety | figure 3, 5.4.3 | `state_machine_safety` |
//! | replicas agree (only if servers show their state, as those of lab 3 do) | 2 | `replicas_agree` |
//! | monotone term, one vote per term | figure 2 | `monotone` |
//! | each entry is applied once, in order | 5.3, and the labs | `in_order` |
//! | persist before sending | figure 2: "updated on stable storage before responding to RPCs" | `durability` |

mod by_index;
mod committed_log;
mod durability;
mod election_safety;
mod in_order;
mod leader_append_only;
mod leader_completeness;
mod log_matching;
mod monotone;
mod on_majority;
mod replicas_agree;
mod state_machine_safety;

pub use committed_log::{CommittedEntry, CommittedLog, Digest, digest};
pub use durability::{CheckedSteps, Durability, PersistentState};
pub(crate) use monotone::VoteWrite;
pub(crate) use replicas_agree::SnapshotsAgree;

use crate::Outcome;
use crate::simulation::ApplyRecord;
use labrpc::{Disk, NodeId, Persister};
use raft::{LogId, Status, View};

/// If a disk doesn't tell which entries a step has written, this many are checked again.
const RECENT_ENTRIES: u64 = 64;

/// One step of one server.
pub struct Step<'a> {
    /// The server.
    pub node: NodeId,
    /// The server's number in its cluster, counted from 0.
    pub server: usize,
    /// The number of times that the server has restarted.
    pub life: u32,
    /// The server's status after its previous step. `None` for the first step after a start.
    pub before: Option<Status>,
    /// The server's status now.
    pub status: Status,
    /// The state of the server's Raft. `None` if the Raft doesn't show it.
    pub view: Option<&'a dyn View>,
    /// The server's disk.
    pub disk: &'a Disk,
    /// The commands and snapshots that the Raft handed to the service in this step.
    pub applied: &'a [ApplyRecord],
    /// All commands that any server has applied so far, including those of this step.
    pub committed: &'a CommittedLog,
    /// The number of servers in the cluster.
    pub servers: usize,
    /// Returns how many servers have an entry in their log or snapshot. A server that is down, or
    /// that doesn't show its log, is counted as if it had the entry.
    pub count_holders: &'a dyn Fn(LogId) -> usize,
    /// Returns the state of the server's service, if the server shows it: see
    /// [`LabServer::state`](crate::node::LabServer::state).
    pub state: &'a dyn Fn() -> Option<Vec<u8>>,
}

impl Step<'_> {
    /// Returns whether the server became the leader of a term in this step.
    fn became_leader(&self) -> bool {
        let was_leader = self.before.is_some_and(|it| it.is_leader && it.term == self.status.term);
        self.status.is_leader && !was_leader
    }

    /// Returns whether a crash can still undo the server's term or vote, because it takes steps
    /// during syncs.
    fn has_unsynced_state(&self) -> bool {
        self.disk.durable_end().is_some() && !self.disk.is_state_durable()
    }

    /// Returns whether a single voter has elected itself, and may lead this term again after a
    /// crash, with other entries.
    fn is_tentative_leader(&self) -> bool {
        self.status.is_leader && self.has_unsynced_state()
    }

    /// Returns the lowest index whose entry may have changed in this step, or `None` if the log
    /// hasn't changed. A wrong result can hide an entry from the monitors, but accuses no server.
    fn log_changed_from(&self) -> Option<u64> {
        let view = self.view?;
        let held = view.log();
        // A server that has restarted may have crashed while it changed any part of its log.
        let Some(before) = self.before else { return Some(held.start.get()) };
        let writes = self.disk.writes();
        let first_new = (before.last != self.status.last).then(|| before.last.index.next().get());
        if writes.count == 0 && first_new.is_none() {
            return None;
        }
        let was_written_at_index = writes.log_from.is_some_and(|it| it <= before.last.index.get());
        let records_are_entries = self.disk.log().end == held.end.get();
        if records_are_entries && was_written_at_index {
            writes.log_from
        } else if !self.has(before.last) {
            Some(held.start.get())
        } else if records_are_entries {
            first_new
        } else {
            Some(before.last.index.get().saturating_sub(RECENT_ENTRIES))
        }
    }

    /// Returns whether the server shows an entry in its log, or has a snapshot that reaches it.
    fn has(&self, entry: LogId) -> bool {
        let Some(view) = self.view else { return false };
        if entry.index <= view.last_included().index {
            return true;
        }
        let is_held = view.log().contains(&entry.index);
        is_held && view.entry(self.disk, entry.index).is_some_and(|(term, _)| term == entry.term)
    }
}

/// Checks a safety property.
pub trait Monitor {
    /// Checks the property after a step.
    fn after(&mut self, step: &Step<'_>) -> Outcome;
}

/// Creates the monitors that need no knowledge of logs.
pub(crate) fn of_terms() -> Vec<Box<dyn Monitor>> {
    vec![Box::new(election_safety::ElectionSafety::default())]
}

/// Creates the monitors of a cluster with this number of servers.
pub(crate) fn all(servers: usize, vote_write: VoteWrite) -> Vec<Box<dyn Monitor>> {
    vec![
        Box::new(election_safety::ElectionSafety::default()),
        Box::new(monotone::Monotone::new(servers, vote_write)),
        Box::new(in_order::InOrder::new(servers)),
        Box::new(state_machine_safety::StateMachineSafety),
        Box::new(log_matching::LogMatching::default()),
        Box::new(leader_append_only::LeaderAppendOnly),
        Box::new(leader_completeness::LeaderCompleteness::default()),
        Box::new(on_majority::OnMajority::default()),
        Box::new(replicas_agree::ReplicasAgree::default()),
    ]
}
