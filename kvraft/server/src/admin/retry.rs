//! What every operator's command does if a server is busy, frozen or in an election: it says why it
//! waits, repeats the step at any server that answers, and gives up after its timeout.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The pause before a step is repeated.
const PAUSE: Duration = Duration::from_millis(100);

/// A request that takes longer is shown as a reason to wait.
const SLOW: Duration = Duration::from_secs(2);

/// The time after which the same reason is shown again.
const REMINDER: Duration = Duration::from_secs(10);

/// The recent lines, and when each was shown. Many steps of a command may meet the same server.
static SHOWN: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

/// The wait for one step. The time counts from the first reason to wait.
pub(crate) struct Retry {
    timeout: Duration,
    warn: Option<fn(&str)>,
    began: OnceLock<Instant>,
}

impl Retry {
    /// `warn` prints a line for the user. With a timeout of zero, nothing is repeated or shown.
    pub(crate) fn new(timeout: Duration, warn: Option<fn(&str)>) -> Self {
        Self { timeout, warn, began: OnceLock::new() }
    }

    /// Grants the whole timeout again, because the work has advanced.
    pub(crate) fn on_progress(&mut self) {
        self.began.take();
    }

    /// Shows why an attempt has failed, and pauses before the next. Fails after the timeout.
    pub(crate) fn wait(&self, why: &str) -> Result<(), String> {
        if self.timeout.is_zero() {
            return Err(why.into());
        }
        if self.began.get().is_some_and(|it| it.elapsed() >= self.timeout) {
            return Err(format!("gave up after {:?}: {why}", self.timeout));
        }
        self.show(why);
        thread::sleep(PAUSE);
        Ok(())
    }

    /// Shows a reason to wait, with the timeout.
    pub(crate) fn show(&self, why: &str) {
        self.began.get_or_init(Instant::now);
        let Some(warn) = self.warn else { return };
        if self.timeout.is_zero() {
            return;
        }
        let line = format!("kvraft: waits up to {:?}: {why}", self.timeout);
        let mut shown = SHOWN.lock().unwrap_or_else(PoisonError::into_inner);
        shown.retain(|_, at| at.elapsed() < REMINDER);
        if let Entry::Vacant(new) = shown.entry(line) {
            warn(new.key());
            new.insert(Instant::now());
        }
    }

    /// Runs a request that may block for long, and meanwhile names its server if it does.
    pub(crate) fn watch<T>(&self, server: &str, request: impl FnOnce() -> T) -> T {
        thread::scope(|scope| {
            let (_is_running, end) = mpsc::channel::<()>();
            // Without a thread, only the line is missing.
            let _ = thread::Builder::new().spawn_scoped(scope, move || {
                while end.recv_timeout(SLOW) == Err(RecvTimeoutError::Timeout) {
                    self.show(&format!("{server} hasn't answered yet"));
                }
            });
            request()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_shown_once_and_progress_renews_the_timeout() {
        static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());
        let warn = |line: &str| LINES.lock().unwrap().push(line.into());
        let mut retry = Retry::new(PAUSE, Some(warn));
        for _ in 0..2 {
            assert_eq!(retry.wait("frozen"), Ok(()));
            assert_eq!(retry.wait("frozen"), Err("gave up after 100ms: frozen".into()));
            retry.on_progress();
        }
        assert_eq!(Retry::new(Duration::ZERO, Some(warn)).wait("busy"), Err("busy".into()));
        assert_eq!(*LINES.lock().unwrap(), ["kvraft: waits up to 100ms: frozen"]);
    }
}
