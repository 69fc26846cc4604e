//! What a server does when it has nothing else to do.

use crate::host::dispatch::Cx;
use crate::host::protocol::Server;
use kvraft::rsm::Service;
use labrpc::Instant;
use raft::{Consensus, Index};
use std::time::Duration;

/// A leader is idle if no entry follows a commit within this time. Under load, the next entries carry the commit.
const IDLE: Duration = Duration::from_millis(1);

/// A changed state is saved when it hasn't changed again for this long.
const QUIET: Duration = Duration::from_secs(1);

/// A state that changes all the time is saved after this time.
const MAX_UNSAVED: Duration = Duration::from_secs(60);

/// The pause between two such saves, for each byte of the last snapshot.
const PAUSE_PER_BYTE_US: u64 = 10;

/// Tells the followers of an idle leader what is committed.
#[derive(Default)]
pub struct Announcer {
    commit: Index,
    pub due: Option<Instant>,
}

impl Announcer {
    pub fn advance<S: Service>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let raft = server.server().raft().status();
        if !raft.is_leader || raft.commit < raft.last.index {
            self.due = None;
        } else if raft.commit > self.commit {
            (self.commit, self.due) = (raft.commit, Some(cx.now + IDLE));
        } else if self.due.take_if(|at| *at <= cx.now).is_some() {
            server.announce_commit(cx);
        }
    }
}

/// Saves the state long before the log is full. After a restart without a majority, the snapshot is all that a server can
/// show. And a state that can't be saved is noticed while the program is developed.
#[derive(Default)]
pub struct Saver {
    changes: u64,
    unsaved_since: Option<Instant>,
    pub due: Option<Instant>,
}

impl Saver {
    pub fn advance<S: Service>(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        changes: u64,
    ) {
        if std::mem::replace(&mut self.changes, changes) != changes {
            let since = *self.unsaved_since.get_or_insert(cx.now);
            let bytes = server.server().saved_state().map_or(0, |it| it.0.bytes);
            let pause = Duration::from_micros(bytes.saturating_mul(PAUSE_PER_BYTE_US));
            self.due = Some((cx.now + QUIET).min(since + MAX_UNSAVED).max(since + pause));
        }
        if self.due.take_if(|at| *at <= cx.now).is_none() {
            return;
        }
        let replica = server.server();
        let is_saved = replica.saved_state().is_some_and(|it| it.1 == replica.applied());
        if is_saved || replica.can_save(cx.now, &*cx.disk) {
            self.unsaved_since = None;
            server.save(cx);
        } else {
            self.due = Some(cx.now + QUIET);
        }
    }
}
