//! Ends the process if a command never returns, and notices a freeze during a command.
//!
//! A leader that hangs would stay up, and nothing would restart it.

use super::host::Clock;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

/// The watchdog counts pauses and not time, so that a process which was frozen goes on.
const PAUSE: Duration = Duration::from_millis(100);

/// If a pause takes this long, the process was frozen, and others may have elected a leader. It
/// is the default election timeout.
const FREEZE: Duration = Duration::from_millis(500);

/// Watches executions from a thread of its own, which ends when the watchdog is dropped.
pub(crate) struct Watchdog {
    /// Counts the beginnings and the ends of executions, and their progress twice. It is odd while
    /// one runs.
    toggles: Arc<AtomicU64>,
    was_frozen: Arc<AtomicBool>,
}

impl Watchdog {
    /// Starts the thread. It ends the process if an execution shows no progress for this long.
    pub(crate) fn start(limit: Duration) -> Self {
        Self::with(limit, move || {
            log::error!(
                "a command or a script has hung for {limit:?}, and can't be interrupted, so \
                 this server ends. It has changed nothing. Stop the client that sends it, and \
                 start the server again"
            );
            std::process::abort();
        })
    }

    #[expect(clippy::disallowed_methods, reason = "the thread that it watches can't do this")]
    fn with(limit: Duration, on_hang: impl FnOnce() + Send + 'static) -> Self {
        let toggles = Arc::new(AtomicU64::new(0));
        let watched = Arc::downgrade(&toggles);
        let was_frozen = Arc::new(AtomicBool::new(false));
        let watchdog = Self { toggles, was_frozen: was_frozen.clone() };
        std::thread::spawn(move || {
            let clock = Clock::default();
            clock.make_real();
            let mut woken_at = clock.now();
            let mut before = 0;
            let mut pauses = 0;
            while let Some(count) = watched.upgrade().map(|it| it.load(Relaxed)) {
                let is_running = count % 2 == 1;
                pauses = if is_running && count == before { pauses + 1 } else { 0 };
                if PAUSE * pauses >= limit {
                    return on_hang();
                }
                before = count;
                std::thread::sleep(PAUSE);
                if clock.now() >= woken_at + FREEZE {
                    was_frozen.store(true, Relaxed);
                }
                woken_at = clock.now();
            }
        });
        watchdog
    }

    /// Returns whether the process was frozen since the execution began.
    pub(crate) fn was_frozen(&self) -> bool {
        self.was_frozen.load(Relaxed)
    }

    /// Notes that the execution goes on.
    #[inline]
    pub(crate) fn on_progress(&self) {
        self.toggles.fetch_add(2, Relaxed);
    }

    /// Notes that an execution begins or ends.
    pub(crate) fn toggle(&self) {
        self.toggles.fetch_add(1, Relaxed);
        self.was_frozen.store(false, Relaxed);
    }
}

#[test]
fn only_an_execution_that_does_not_end_is_reported() {
    let (report, reported) = std::sync::mpsc::channel();
    let watchdog = Watchdog::with(Duration::from_millis(1), move || report.send(()).unwrap());
    assert!(reported.recv_timeout(Duration::from_millis(250)).is_err());
    watchdog.toggle();
    reported.recv_timeout(Duration::from_secs(60)).unwrap();
}
