//! Ends the process if a command never returns. A leader that hangs would stay up, and nothing would restart it.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// It counts pauses and not time, so that a process which was stopped for a while goes on.
const PAUSES: u32 = 10;
const PAUSE: Duration = Duration::from_secs(1);

/// The number of executions that have begun, plus that of those that have ended.
pub struct Watchdog(Arc<AtomicU64>);

impl Watchdog {
    pub fn start() -> Self {
        Self::with(PAUSE, || {
            log::error!(
                "a command or a script has run for {PAUSES} seconds, and can't be interrupted, so this server ends. It has \
                 changed nothing. Stop the client that sends it, and start the server again"
            );
            std::process::abort();
        })
    }

    #[expect(clippy::disallowed_methods, reason = "the thread that it watches can't do this")]
    fn with(pause: Duration, on_hang: impl FnOnce() + Send + 'static) -> Self {
        let own = Arc::new(AtomicU64::new(0));
        let watched = Arc::downgrade(&own);
        std::thread::spawn(move || {
            let (mut before, mut pauses) = (0, 0);
            while let Some(count) = watched.upgrade().map(|it| it.load(Relaxed)) {
                pauses = if count == before && count % 2 == 1 { pauses + 1 } else { 0 };
                if pauses == PAUSES {
                    return on_hang();
                }
                before = count;
                std::thread::sleep(pause);
            }
        });
        Self(own)
    }

    /// Notes that an execution begins or ends.
    pub fn toggle(&self) {
        self.0.fetch_add(1, Relaxed);
    }
}

#[test]
fn only_an_execution_that_does_not_end_is_reported() {
    let (report, reported) = std::sync::mpsc::channel();
    let watchdog = Watchdog::with(Duration::from_millis(1), move || report.send(()).unwrap());
    assert!(reported.recv_timeout(Duration::from_millis(50)).is_err());
    watchdog.toggle();
    reported.recv_timeout(Duration::from_secs(60)).unwrap();
}
