//! Names the run whose step doesn't return. It ends nothing: a thread can't be stopped, and the
//! step may only be slow, or in a debugger.

use super::case::{Case, Choice};
use super::command;
use std::io::{Write, stderr};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// For how many seconds a step can run without a warning.
const LIMIT: u32 = 10;

#[derive(Default)]
pub(super) struct Watchdog {
    runs: Mutex<Vec<Arc<Progress>>>,
}

struct Progress {
    case: Mutex<Case>,
    /// For how many seconds the latest step has run.
    seconds: AtomicU32,
}

/// Keeps a run under watch until it is dropped.
pub(super) struct Watch<'a> {
    watchdog: &'a Watchdog,
    progress: Arc<Progress>,
}

/// Prints a warning that the test harness doesn't capture. It would never show that of a test
/// which passes or hangs.
#[inline]
pub(super) fn warn(text: &str) {
    let _ = writeln!(stderr(), "warning: {text}");
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Watchdog {
    /// Watches the runs that `work` makes.
    pub(crate) fn guard<T>(&self, work: impl FnOnce() -> T) -> T {
        let program = command::this_program();
        thread::scope(|scope| {
            let (_is_working, end) = mpsc::channel::<()>();
            // Without a further thread, the runs just aren't watched.
            let _ = thread::Builder::new().spawn_scoped(scope, move || {
                while end.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
                    self.on_second(&program);
                }
            });
            work()
        })
    }

    #[inline]
    fn on_second(&self, program: &str) {
        for run in lock(&self.runs).iter() {
            if run.seconds.fetch_add(1, Relaxed) == LIMIT {
                let case = lock(&run.case).to_string();
                warn(&format!(
                    "a step or a property hasn't returned for {LIMIT} s, in the run \"{case}\". \
                     Look for an endless loop.\nTo replay it: {}",
                    command::replaying(&case, program)
                ));
            }
        }
    }

    #[inline]
    pub(crate) fn watch(&self, case: &Case) -> Watch<'_> {
        let progress = Arc::new(Progress { case: case.clone().into(), seconds: 0.into() });
        lock(&self.runs).push(Arc::clone(&progress));
        Watch { watchdog: self, progress }
    }
}

impl Watch<'_> {
    #[inline]
    pub(crate) fn on_step(&self) {
        self.progress.seconds.store(0, Relaxed);
    }

    #[inline]
    pub(crate) fn on_applied(&self, choice: Choice) {
        lock(&self.progress.case).choices.push(choice);
    }
}

impl Drop for Watch<'_> {
    #[inline]
    fn drop(&mut self) {
        lock(&self.watchdog.runs).retain(|it| !Arc::ptr_eq(it, &self.progress));
    }
}
