//! "A log entry is committed once the leader that created the entry has replicated it on a majority
//! of the servers" (section 5.3).
//!
//! 1. A server commits an entry that a majority lacks, and its client gets a reply.
//! 2. That majority elects a leader, which replaces the entry.
//!
//! So half of an even number of servers are enough. The check is made when a commit index becomes
//! the highest in the cluster. A server that is down counts as having the entry, because its state
//! is unknown.

use super::{Monitor, Step};
use crate::property::Unsafe;
use crate::{Outcome, ensure};
use raft::{Index, LogId};

#[derive(Default)]
pub(crate) struct OnMajority {
    highest_commit: Index,
}

impl Monitor for OnMajority {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let (commit, Some(view)) = (step.status.commit, step.view) else { return Ok(()) };
        if commit <= self.highest_commit {
            return Ok(());
        }
        self.highest_commit = commit;
        let Some((term, _)) = view.entry(step.disk, commit) else {
            return Ok(());
        };
        let id = LogId { term, index: commit };
        let holders = (step.count_holders)(id);
        ensure!(
            2 * holders >= step.servers,
            Unsafe::CommittedOnAMajority,
            "{} committed entry {id}, but only {holders} of {} servers have it",
            step.node,
            step.servers
        );
        Ok(())
    }
}
