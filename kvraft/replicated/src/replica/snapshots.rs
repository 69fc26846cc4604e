//! Saves a snapshot long before the log is full.
//!
//! After a restart without a majority, the snapshot is all that a server can show. And a state that
//! can't be saved is noticed while the program is developed.

use super::machine::Machine;
use super::service::MachineService;
use kvraft_engine::Hosted;
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use labrpc::Instant;
use std::time::Duration;

/// A changed state is saved when it hasn't changed again for this long.
const QUIET: Duration = Duration::from_secs(1);

/// A state that changes all the time is saved after this time.
const MAX_UNSAVED: Duration = Duration::from_secs(60);

/// The pause between two such snapshots, for each byte of the last snapshot. So a large state is
/// saved less often.
const PAUSE_PER_BYTE_US: u64 = 10;

/// A save whose first step takes this long is logged.
const LONG_SAVE: Duration = Duration::from_millis(100);

/// The pause between two such lines.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// Logs the saves that have stopped the server for long.
#[derive(Default)]
pub(crate) struct LongSaves {
    /// When the last save began that has been looked at.
    began: Option<Instant>,
    logged_at: Option<Instant>,
}

impl LongSaves {
    /// Looks at a save in the step after its first one.
    pub(crate) fn advance<M: Machine>(&mut self, server: &Server<MachineService<M>>, now: Instant) {
        let Some(began) = server.server().save_began() else { return };
        if began == now || self.began.replace(began) == Some(began) {
            return;
        }
        let time = now.since(began);
        if time < LONG_SAVE || self.logged_at.is_some_and(|at| now < at + LOG_PAUSE) {
            return;
        }
        self.logged_at = Some(now);
        let service = server.server().service().service();
        let bytes = service.snapshots.root_bytes;
        let advice = if service.has_tables() && service.cursors().is_none() {
            "Tables are saved in parts once all servers have this version of `replicated`"
        } else if bytes < 1 << 20 {
            "Either the machine is busy, the build isn't optimised, or many request ids are saved"
        } else {
            "Keep the large parts of the state in a `replicated::Table`, which is saved in parts"
        };
        log::warn!(
            "a snapshot has stopped this server for {time:.2?}, with {:.1} MB of the state in one \
             step. Its requests wait meanwhile. {advice}",
            bytes as f64 / 1e6
        );
    }
}

#[derive(Default)]
pub(crate) struct SnapshotTimer {
    /// The machine's count of changes at the last step.
    changes: u64,
    /// The time of the first change that no snapshot has.
    unsaved_since: Option<Instant>,
    due: Option<Instant>,
}

impl SnapshotTimer {
    /// Saves a snapshot if that is due. `changes` grows whenever the machine may have changed.
    pub(crate) fn advance<S: Hosted>(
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

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.due
    }
}
