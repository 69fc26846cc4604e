//! Servers that run in another program, which calls their service directly.

use crate::calls::{
    Call, Callable, Calls, Failure, MAX_OPERATION, TIMEOUT, Waiting, detach, is_decodable,
};
use crate::dispatch::{Cx, Dispatch};
use crate::error::HostError;
use crate::inbox::{Inbox, Permit};
use crate::prepared::{Prepared, check_service};
use crate::program::Program;
use crate::protocol::{CallError, Protocol, Server};
use crate::thread::ServerThread;
use crate::throttle::Weight;
use kvraft::rsm::Outcome;
use kvraft_engine::{Hosted, NoAnswer};
use labrpc::Instant;
use runtime::Status;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// A server on a thread of its own, which stops when this value is dropped.
/// `kvraft_server::Running` documents its functions.
pub struct Running<S: Hosted> {
    inbox: Arc<Inbox<Submission<S>>>,
    thread: ServerThread,
}

/// An operation on its way to the server's thread.
struct Submission<S: Hosted> {
    op: S::Op,
    weight: Weight,
    caller: Caller<S::Reply>,
    permit: Permit,
}

/// Where the answer to a call goes.
enum Caller<T> {
    Reply(oneshot::Sender<Result<T, CallError>>),
    Outcome(oneshot::Sender<Result<Outcome<T>, CallError>>),
}

impl<T> Caller<T> {
    /// The program may have dropped its side.
    fn answer(self, result: Result<Outcome<T>, CallError>) {
        match self {
            Self::Reply(it) => {
                drop(it.send(result.map(|(Outcome::Done(it) | Outcome::Refused(it))| it)));
            }
            Self::Outcome(it) => drop(it.send(result)),
        }
    }
}

impl<T> Waiting for (Caller<T>, Permit) {
    fn is_dropped(&self) -> bool {
        match &self.0 {
            Caller::Reply(it) => it.is_closed(),
            Caller::Outcome(it) => it.is_closed(),
        }
    }
}

/// The answer to a call, which may not be there yet.
///
/// [`wait`](Answer::wait) blocks the thread. An asynchronous function can use `.await`. Dropping
/// this value cancels the operation: if it hasn't begun, it never does.
#[must_use = "the operation may fail"]
pub struct Answer<T>(oneshot::Receiver<Result<T, CallError>>);

impl<T> Answer<T> {
    /// Lets the operation go on without waiting for its answer.
    pub fn detach(self)
    where
        T: Send + 'static,
    {
        detach(self.0.into_future());
    }

    /// Waits for the answer, which takes some seconds at most. Only a new cluster gives none before
    /// all of its servers have started.
    ///
    /// # Errors
    /// If the operation has no result.
    pub fn wait(self) -> Result<T, CallError> {
        self.0.recv().unwrap_or(Err(CallError::Unknown))
    }

    /// Waits for the answer, but not longer than this. Returns `None` if it isn't there yet. After
    /// an answer, don't call this again.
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
    S: Hosted + Send + 'static,
    S::Op: Send,
    S::Reply: Send,
{
    /// Starts a server. `protocol` runs on the server's thread, because what clients share is
    /// usually not [`Send`]. `may_be_slow` is false for a service that limits the work of a step by
    /// itself.
    pub fn start<C: Protocol<S>, F: FnMut() -> C + 'static, D: Dispatch<S>>(
        prepared: Prepared,
        service: S,
        may_be_slow: bool,
        protocol: impl FnOnce() -> (F, D) + Send + 'static,
    ) -> Result<Self, HostError> {
        check_service(&service)?;
        let stopper = prepared.node.stopper();
        let inbox = Arc::new(Inbox::new(stopper.clone()));
        let mut program = ServiceProgram {
            inbox: Arc::clone(&inbox),
            calls: Calls::with_gateway_timeout(may_be_slow),
        };
        let explain = prepared.wording.error;
        let run = move || prepared.run_in(Some(&mut program), service, protocol());
        Ok(Self { inbox, thread: ServerThread::start(stopper, explain, run, |_| {})? })
    }
}

impl<S: Hosted> Running<S> {
    /// Begins an operation.
    pub fn begin(&self, op: S::Op) -> Answer<S::Reply> {
        let (sender, receiver) = oneshot::channel();
        self.send(op, Caller::Reply(sender));
        Answer(receiver)
    }

    /// Begins an operation whose answer tells a refusal from a result.
    pub fn begin_outcome(&self, op: S::Op) -> Answer<Outcome<S::Reply>> {
        let (sender, receiver) = oneshot::channel();
        self.send(op, Caller::Outcome(sender));
        Answer(receiver)
    }

    fn send(&self, op: S::Op, caller: Caller<S::Reply>) {
        let bytes = match labgob::internal::try_encoded_len(&op) {
            Some(bytes) if bytes > MAX_OPERATION => return caller.answer(Err(CallError::TooLong)),
            bytes => bytes.unwrap_or_default(),
        };
        if !is_decodable::<S>(&op) {
            return caller.answer(Err(CallError::BadOperation));
        }
        let Some(permit) = self.inbox.permit(bytes) else {
            return caller.answer(Err(CallError::Busy));
        };
        let mut variant = DefaultHasher::new();
        discriminant(&op).hash(&mut variant);
        let weight = Weight { kind: variant.finish() as u16, bytes: bytes as u32 };
        if let Err(Submission { caller, .. }) =
            self.inbox.send(Submission { op, weight, caller, permit })
        {
            caller.answer(Err(CallError::Stopped));
        }
    }

    /// Returns whether the server runs.
    pub fn is_running(&self) -> bool {
        self.thread.is_running()
    }

    /// Stops the server.
    pub fn stop(&self) -> Result<(), HostError> {
        self.thread.stop()
    }
}

/// The server's side of a [`Running`].
struct ServiceProgram<S: Hosted> {
    inbox: Arc<Inbox<Submission<S>>>,
    calls: Calls<S, (Caller<S::Reply>, Permit)>,
}

impl<S: Hosted> Program<S> for ServiceProgram<S> {
    fn advance(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
    ) {
        for Submission { op, weight, caller, permit } in self.inbox.take() {
            let call = Call { op, once: None, caller: (caller, permit), timeout: TIMEOUT };
            if S::is_read(&call.op) {
                self.calls.add(call, cx.now);
            } else {
                self.calls.add_throttled(call, weight, cx.now);
            }
        }
        let advance = || self.calls.advance(clients, server, cx, status);
        if let Err(panic) = catch_unwind(AssertUnwindSafe(advance)) {
            // A recording needs the call in which the service has panicked.
            clients.collect_calls(server);
            resume_unwind(panic);
        }
    }

    /// Calls wait until all servers of a new cluster have started.
    fn before_boot(&mut self, _: Instant) -> Option<Instant> {
        None
    }

    fn send_answers(&mut self) {
        self.calls.end_turn();
        for ((caller, _), result) in self.calls.finished.drain(..) {
            caller.answer(result.map_err(|failure| match failure {
                Failure::Local(error) => error,
                Failure::Leader(NoAnswer::UNDECODABLE) if S::checks_encoding() => {
                    CallError::BadReply
                }
                Failure::Leader(_) => CallError::Unknown,
            }));
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.calls.next_wakeup()
    }

    fn stop(&mut self) {
        self.calls.stop();
    }

    fn is_idle(&self) -> bool {
        self.inbox.is_empty() && self.calls.is_idle()
    }
}

impl<S: Hosted> Drop for ServiceProgram<S> {
    fn drop(&mut self) {
        // In its first turn, a single server can have results that aren't durable.
        self.calls.finished.clear();
        self.calls.give_up();
        self.send_answers();
        for Submission { caller, .. } in self.inbox.close() {
            caller.answer(Err(CallError::Stopped));
        }
    }
}
