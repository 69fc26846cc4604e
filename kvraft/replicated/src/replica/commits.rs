//! Tells the followers of an idle leader what is committed.
//!
//! Followers learn the commit index with the next entries, or with the next heartbeat. Reads and
//! waits run on each server's own state, so on an idle cluster they would lag by a heartbeat.

use kvraft_engine::Hosted;
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use labrpc::Instant;
use raft::{Consensus, Index};
use std::time::Duration;

/// A leader is idle if no entry follows a commit within this time.
const IDLE: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct CommitAnnouncer {
    /// The highest commit index for which an announcement was planned.
    commit: Index,
    due: Option<Instant>,
}

impl CommitAnnouncer {
    pub(crate) fn advance<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let raft = server.server().raft().status();
        let has_entries_in_flight = raft.commit < raft.last.index;
        if !raft.is_leader || has_entries_in_flight {
            self.due = None;
        } else if raft.commit > self.commit {
            self.commit = raft.commit;
            self.due = Some(cx.now + IDLE);
        } else if self.due.is_some_and(|at| at <= cx.now) {
            self.due = None;
            server.announce_commit(cx);
        }
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.due
    }
}
