//! The thread on which a server runs in a program.

use super::error::HostError;
use crate::log_target::LOG;
use kvraft_engine::panic_text;
use runtime::Stopper;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

/// Enough to decode a deeply nested state in a debug build.
pub const STACK_BYTES: usize = 32 << 20;

thread_local! {
    /// Whether a server runs on this thread.
    pub static IS_SERVER: Cell<bool> = const { Cell::new(false) };
}

/// Stops its server when it is dropped.
pub struct ServerThread {
    /// Wakes or stops the server.
    pub stopper: Stopper,
    handle: Mutex<Option<JoinHandle<Result<(), HostError>>>>,
}

impl ServerThread {
    /// Calls `run`, and then `on_end` with its result, or with the message of its panic. `explain`
    /// puts an error into words for the log.
    pub fn start(
        stopper: Stopper,
        explain: fn(&HostError) -> String,
        run: impl FnOnce() -> Result<(), HostError> + Send + 'static,
        on_end: impl FnOnce(&Result<(), HostError>) + Send + 'static,
    ) -> Result<Self, HostError> {
        let body = move || {
            IS_SERVER.set(true);
            let result = catch_unwind(AssertUnwindSafe(run))
                .unwrap_or_else(|panic| Err(HostError::Panicked(panic_text(&*panic).into())));
            // The program may not ask for the reason.
            if let Err(error) = &result {
                log::error!(target: LOG, "a server has stopped: {}", explain(error));
            }
            on_end(&result);
            result
        };
        let builder = thread::Builder::new().name("kvraft".into()).stack_size(STACK_BYTES);
        let handle = builder
            .spawn(body)
            .map_err(|error| runtime::Error::from(format!("can't start a thread: {error}")))?;
        Ok(Self { stopper, handle: Mutex::new(Some(handle)) })
    }

    /// Returns whether the server hasn't ended.
    pub fn is_running(&self) -> bool {
        lock(&self.handle).as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Stops the server. The first call waits for that, and returns the result.
    pub fn stop(&self) -> Result<(), HostError> {
        self.stopper.stop();
        // A closure of the program may own the last handle of its server.
        #[expect(clippy::disallowed_methods, reason = "a thread can't wait for itself")]
        let handle = lock(&self.handle).take_if(|it| it.thread().id() != thread::current().id());
        handle.and_then(|it| it.join().ok()).unwrap_or(Ok(()))
    }
}

impl Drop for ServerThread {
    fn drop(&mut self) {
        // The thread has logged the reason if it had ended.
        let _ = self.stop();
    }
}

/// Locks a value that stays valid if a thread panics.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
