//! Notices a disk that hangs, and lets another server lead.
//!
//! A leader commits without its own disk. But if it stayed in office:
//!
//! 1. It can't save a snapshot, so its log grows until it refuses writes.
//! 2. If it reaches only a bare majority, it commits nothing at all.
//! 3. In both cases, its heartbeats prevent an election.
//!
//! Afterwards it can't be elected, because its requests for votes wait for the disk.

use super::dispatch::Cx;
use super::protocol::Server;
use crate::log_target::LOG;
use kvraft_engine::{ChangeRequest, Hosted};
use labrpc::Instant;
use log::{info, warn};
use std::time::Duration;

/// After this many election timeouts, a sync counts as hanging. A leader then hands over to a
/// server whose disk works.
const HANGS_AFTER: u32 = 2;

/// After this many election timeouts, a leader steps down without a successor.
const STEPS_DOWN_AFTER: u32 = 4;

const RETRY_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(crate) struct DiskWatch {
    /// When the running sync began.
    sync_began: Option<Instant>,
    /// When the work began that the loop has just done.
    work_began: Option<Instant>,
    /// Whether long work has moved `sync_began`.
    has_excused_work: bool,
    /// Whether the loop has seen that the sync takes an election timeout.
    is_slow: bool,
    is_hanging: bool,
    /// When a leader whose disk hangs asks again for a successor.
    next_attempt: Option<Instant>,
}

impl DiskWatch {
    /// Notes when a sync has begun, or that it has ended.
    pub(crate) fn on_sync(&mut self, began: Option<Instant>) {
        if self.is_hanging {
            info!(target: LOG, "the disk answers again");
        }
        *self = Self { sync_began: began, ..Self::default() };
    }

    pub(crate) fn on_work(&mut self, began: Instant) {
        self.work_began = Some(began);
    }

    /// Keeps long work from counting towards the sync. Otherwise:
    ///
    /// 1. A script begins during a sync, and runs for seconds.
    /// 2. The sync ends at once, but the loop learns that only in its next turn.
    /// 3. Before that turn, the healthy leader steps down.
    ///
    /// A sync that outlasts such work is really slow, so the deadline is extended only once.
    fn excuse_work(&mut self, now: Instant, election_timeout: Duration) {
        if let Some(time) = self.work_began.take().map(|at| now.since(at))
            && time >= election_timeout
            && !self.has_excused_work
        {
            self.has_excused_work = true;
            self.sync_began = self.sync_began.map(|at| at + time);
        }
    }

    /// Returns for how long the sync is known to wait for the disk. If the loop first looks after
    /// a freeze or a long step, the sync may be over, so that look counts as a punctual one.
    fn sync_time(&mut self, now: Instant, election_timeout: Duration) -> Duration {
        self.excuse_work(now, election_timeout);
        let Some(began) = &mut self.sync_began else { return Duration::ZERO };
        if !self.is_slow
            && let Some(delay) = now.since(*began).checked_sub(election_timeout)
        {
            self.is_slow = true;
            *began = *began + delay;
        }
        now.since(*began)
    }

    pub(crate) fn is_hanging(&self) -> bool {
        self.is_hanging
    }

    pub(crate) fn next_wakeup(&self, election_timeout: Duration) -> Option<Instant> {
        if self.is_hanging {
            return self.next_attempt;
        }
        let timeouts = if self.is_slow { HANGS_AFTER } else { 1 };
        Some(self.sync_began? + timeouts * election_timeout)
    }

    /// `has_others` says whether any other server is connected.
    pub(crate) fn advance<S: Hosted>(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        election_timeout: Duration,
        has_others: bool,
    ) {
        let time = self.sync_time(cx.now, election_timeout);
        if time < HANGS_AFTER * election_timeout {
            return;
        }
        if !self.is_hanging {
            self.is_hanging = true;
            warn!(target: LOG,
                "the disk hangs: a sync has taken {} ms so far. Until it ends, this server can't \
                 vote or store entries, and fails its health check. Check the disk",
                time.as_millis()
            );
        }
        if !has_others || server.server().leading_term().is_none() {
            self.next_attempt = None;
            return;
        }
        if self.next_attempt.is_some_and(|at| cx.now < at) {
            return;
        }
        self.next_attempt = Some(cx.now + RETRY_INTERVAL);
        if time < STEPS_DOWN_AFTER * election_timeout {
            // No client asks for the outcome, so any token will do.
            server.request_change(cx, 0, ChangeRequest::StepDown(cx.me));
        } else {
            server.step_down(cx);
        }
    }
}

#[test]
fn a_freeze_counts_as_one_election_timeout_of_a_sync() {
    let [timeout, freeze] = [1, 60].map(Duration::from_secs);
    let mut disk = DiskWatch::default();
    disk.on_sync(Some(Instant::ZERO));
    let thaw = Instant::ZERO + freeze;
    assert_eq!(disk.sync_time(thaw, timeout), timeout);
    assert_eq!(disk.next_wakeup(timeout), Some(thaw + timeout));
    assert_eq!(disk.sync_time(thaw + timeout, timeout), HANGS_AFTER * timeout);
}
