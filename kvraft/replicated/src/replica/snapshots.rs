//! Saves a snapshot long before the log is full.
//!
//! After a restart without a majority, the snapshot is all that a server can show. And a state that
//! can't be saved is noticed while the program is developed.

use crate::host::dispatch::Cx;
use crate::host::protocol::Server;
use kvraft::rsm::Service;
use labrpc::Instant;
use std::time::Duration;

/// A changed state is saved when it hasn't changed again for this long.
const QUIET: Duration = Duration::from_secs(1);

/// A state that changes all the time is saved after this time.
const MAX_UNSAVED: Duration = Duration::from_secs(60);

/// The pause between two such snapshots, for each byte of the last snapshot. The server does
/// nothing else while it encodes the state, so a large state is saved less often.
const PAUSE_PER_BYTE_US: u64 = 10;

#[derive(Default)]
pub struct SnapshotTimer {
    /// The machine's count of changes at the last step.
    changes: u64,
    /// The time of the first change that no snapshot has.
    unsaved_since: Option<Instant>,
    due: Option<Instant>,
}

impl SnapshotTimer {
    /// Saves a snapshot if that is due. `changes` grows whenever the machine may have changed.
    pub fn advance<S: Service>(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        changes: u64,
    ) {
        let replica = server.server();
        if changes != self.changes {
            self.changes = changes;
            let last_bytes = replica.saved_state().map_or(0, |(manifest, _)| manifest.bytes);
            self.on_change(cx.now, last_bytes);
        }
        if self.due.is_none_or(|at| cx.now < at) {
            return;
        }
        let is_saved = replica.saved_state().is_some_and(|(_, up_to)| up_to == replica.applied());
        if is_saved || replica.can_save(cx.now, &*cx.disk) {
            self.due = None;
            self.unsaved_since = None;
            server.save(cx);
        } else {
            // Another snapshot is being saved, loaded or sent.
            self.due = Some(cx.now + QUIET);
        }
    }

    fn on_change(&mut self, now: Instant, last_snapshot_bytes: u64) {
        let since = *self.unsaved_since.get_or_insert(now);
        let wanted = (now + QUIET).min(since + MAX_UNSAVED);
        let pause = Duration::from_micros(last_snapshot_bytes.saturating_mul(PAUSE_PER_BYTE_US));
        self.due = Some(wanted.max(since + pause));
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        self.due
    }
}
