//! Servers that run in another program, which calls their service directly.

use crate::calls::Call;
use crate::dispatch::Dispatch;
use crate::prepared::Prepared;
use crate::protocol::{CallError, Protocol};
use crossbeam_channel::{Sender, unbounded};
use kvraft::rsm::Service;
use runtime::Stopper;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// The log target, by which users filter.
const LOG: &str = "kvraft_server::running";

/// How much longer an operation is in the log: its session and its number.
const OVERHEAD: usize = 64;

/// A server on a thread of its own, which stops when this value is dropped. `kvraft_server::Running` documents its functions.
pub struct Running<S: Service> {
    calls: Sender<Call<S>>,
    stopper: Stopper,
    thread: Mutex<Option<JoinHandle<Result<(), String>>>>,
}

/// The answer to a call, which may not be there yet.
///
/// [`wait`](Answer::wait) blocks the thread. An asynchronous function can use `.await`. If this value is dropped, the
/// operation goes on.
#[must_use = "the operation may fail"]
pub struct Answer<T>(oneshot::Receiver<Result<T, CallError>>);

impl<T> Answer<T> {
    /// Waits for the answer, which takes some seconds at most. Only a new cluster gives none before all of its servers have
    /// started.
    ///
    /// # Errors
    /// If the operation has no result.
    pub fn wait(self) -> Result<T, CallError> {
        self.0.recv().unwrap_or(Err(CallError::Unknown))
    }

    /// Waits for the answer, but not longer than this. Returns `None` if it isn't there yet. After an answer, don't call this
    /// again.
    pub fn wait_for(&self, limit: Duration) -> Option<Result<T, CallError>> {
        match self.0.recv_timeout(limit) {
            Ok(answer) => Some(answer),
            Err(oneshot::RecvTimeoutError::Timeout) => None,
            Err(oneshot::RecvTimeoutError::Disconnected) => Some(Err(CallError::Unknown)),
        }
    }
}

impl<T: Send + 'static> IntoFuture for Answer<T> {
    type Output = Result<T, CallError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { self.0.await.unwrap_or(Err(CallError::Unknown)) })
    }
}

impl<S> Running<S>
where
    S: Service + Send + 'static,
    S::Op: Send,
    S::Reply: Send,
{
    /// Starts a server. `protocol` runs on the server's thread, because what clients share is usually not [`Send`].
    pub fn start<C: Protocol<S>, F: FnMut() -> C + 'static, D: Dispatch<S>>(
        prepared: Prepared,
        service: S,
        protocol: impl FnOnce() -> (F, D) + Send + 'static,
    ) -> Result<Self, String> {
        let (calls, inbox) = unbounded();
        let stopper = prepared.node.stopper();
        let thread = std::thread::Builder::new().name("kvraft".into()).spawn(move || {
            let result = prepared.run(service, protocol(), Some(inbox));
            // The program may not ask for the reason.
            result.inspect_err(|why| log::error!(target: LOG, "a server has stopped: {why}"))
        });
        let thread = thread.map_err(|error| format!("can't start a thread: {error}"))?;
        Ok(Self { calls, stopper, thread: Mutex::new(Some(thread)) })
    }
}

impl<S: Service> Running<S> {
    /// Begins an operation.
    pub fn begin(&self, op: S::Op) -> Answer<S::Reply> {
        let (answer, receiver) = oneshot::channel();
        let is_too_long = labgob::encoded_len(&op) + OVERHEAD > raft::COMMAND_LIMIT;
        let call = Call { op, answer };
        if is_too_long {
            call.answer(Err(CallError::TooLong));
        } else if let Err(refused) = self.calls.send(call) {
            refused.0.answer(Err(CallError::Stopped));
        } else {
            self.stopper.wake();
        }
        Answer(receiver)
    }

    /// Returns whether the server runs.
    pub fn is_running(&self) -> bool {
        self.thread().as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Stops the server.
    pub fn stop(&self) -> Result<(), String> {
        self.stopper.stop();
        let Some(thread) = self.thread().take() else { return Ok(()) };
        thread.join().unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<&str>().copied();
            let text =
                text.or_else(|| panic.downcast_ref().map(String::as_str)).unwrap_or_default();
            Err(format!("the server has panicked: {text}. The log of this program says more"))
        })
    }

    fn thread(&self) -> MutexGuard<'_, Option<JoinHandle<Result<(), String>>>> {
        self.thread.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Service> Drop for Running<S> {
    fn drop(&mut self) {
        // The thread has logged the reason if it had ended.
        let _ = self.stop();
    }
}
