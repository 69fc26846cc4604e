//! Servers that run in another program, which calls their service directly.

mod calls;

use crate::dispatch::{Direct, Dispatch};
use crate::serve::{Prepared, Serve, prepare};
use crate::{CallError, Connection, Inspector, Protocol};
use calls::{Call, WithCalls};
use crossbeam_channel::{Sender, unbounded};
use kvraft::rsm::Service;
use kvraft::store::Store;
use runtime::Stopper;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// How much longer an operation is in the log: its session and its number.
const OVERHEAD: usize = 64;

/// A server of a replicated service that runs in this program, on a thread of its own.
///
/// All threads can call the service through a shared reference, for example in an [`Arc`](std::sync::Arc). Several
/// servers can run in one program. They use its logger, and leave signals to it. The server stops when this value is
/// dropped.
///
/// The example `embedded` runs three servers in one program.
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
    /// Starts a server. `service` is the initial state of a new cluster.
    ///
    /// Its port for clients answers `kvraft status` and `kvraft backup`.
    ///
    /// # Errors
    /// If the server can't start, for example because its folder is in use.
    pub fn start(arguments: &Serve, service: S) -> Result<Self, String> {
        let password = arguments.access.password()?;
        let connect = || {
            let shared = Inspector::shared(password);
            (move || Inspector::new(&shared), Direct)
        };
        Self::launch(prepare::<S, Inspector>(arguments)?, service, connect)
    }

    /// Starts a server that also has clients of its own. `connect` creates the state for a client that has just
    /// connected.
    ///
    /// # Errors
    /// As [`start`](Running::start).
    pub fn start_with<C: Protocol<S>>(
        arguments: &Serve,
        service: S,
        connect: impl FnMut() -> C + Send + 'static,
    ) -> Result<Self, String> {
        Self::launch(prepare::<S, C>(arguments)?, service, || (connect, Direct))
    }

    /// `protocol` runs on the server's thread, because what clients share is usually not [`Send`].
    fn launch<C: Protocol<S>, F: FnMut() -> C + 'static, D: Dispatch<S>>(
        prepared: Prepared,
        service: S,
        protocol: impl FnOnce() -> (F, D) + Send + 'static,
    ) -> Result<Self, String> {
        let (calls, inbox) = unbounded();
        let stopper = prepared.node.stopper();
        let waker = stopper.clone();
        let thread = std::thread::Builder::new().name("kvraft".into()).spawn(move || {
            let result =
                prepared.run(service, protocol(), |clients| WithCalls::new(clients, inbox, waker));
            // The program may not ask for the reason.
            result.inspect_err(|why| log::error!("a server has stopped: {why}"))
        });
        let thread = thread.map_err(|error| format!("can't start a thread: {error}"))?;
        Ok(Self { calls, stopper, thread: Mutex::new(Some(thread)) })
    }
}

impl Running<Store> {
    /// Starts a server of the key/value store. Redis clients can use it too.
    ///
    /// # Errors
    /// As [`start`](Running::start).
    pub fn start_store(arguments: &Serve) -> Result<Self, String> {
        let mut prepared = prepare::<Store, Connection>(arguments)?;
        let (protocol, store) = arguments.store(&mut prepared)?;
        Self::launch(prepared, store, protocol)
    }
}

impl<S: Service> Running<S> {
    /// Does an operation, and waits for its answer. A write has been stored by a majority of the servers then.
    ///
    /// # Errors
    /// If there is no answer. The operation may have been done nevertheless: see [`CallError`].
    pub fn call(&self, op: S::Op) -> Result<S::Reply, CallError> {
        self.begin(op).wait()
    }

    /// Begins an operation, and returns at once. Operations that are under way together can be done in any order.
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

    /// Returns whether the server runs. It ends by itself if its disk fails, if its port for clients is in use, or if the service
    /// panics. The log says why.
    pub fn is_running(&self) -> bool {
        self.thread().as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Stops the server, after it has answered what has begun.
    ///
    /// # Errors
    /// If the server had ended by itself.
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
