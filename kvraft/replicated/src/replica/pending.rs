//! Results that come later, for threads and for asynchronous functions.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the threads of a program wait in real time"
)]

use super::error::Error;
use kvraft_engine::panic_text;
use kvraft_host::thread::IS_SERVER;
use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

/// The result of a request that has begun. Use `.await`, on any runtime, or [`wait`](Pending::wait)
/// without one.
///
/// Dropping it cancels the request, unless it is [detached](Pending::detach). An operation that
/// hasn't begun then never begins. One that has been sent may still take effect.
#[must_use = "the request may fail"]
pub struct Pending<T, E = Error> {
    /// `None` after its result is taken.
    pub(crate) receiver: Option<Receiver<T, E>>,
    pub(crate) remote: Option<Box<dyn Remote<T, E>>>,
}

pub(crate) type Promise<T, E = Error> = oneshot::Sender<Result<T, E>>;

pub(crate) type Receiver<T, E> = oneshot::AsyncReceiver<Result<T, E>>;

/// The call of a client, which can be cancelled and resumed.
pub(crate) trait Remote<T, E>: Send + UnwindSafe + RefUnwindSafe {
    /// Sees a result before the program does. Returns whether it is final.
    fn ends_with(&mut self, result: &Result<T, E>) -> bool;

    /// Returns where to wait next, if the call has been resumed.
    fn later_result(&mut self) -> Option<Receiver<T, E>>;

    fn resume(&mut self);

    fn cancel(&self);
}

pub(crate) fn channel<T, E>() -> (Promise<T, E>, Receiver<T, E>) {
    let (sender, receiver) = oneshot::channel();
    (sender, receiver.into_future())
}

pub(crate) fn ready<T, E>(result: Result<T, E>) -> Receiver<T, E> {
    let (promise, receiver) = channel();
    let _ = promise.send(result);
    receiver
}

impl<T, E: From<Error>> Pending<T, E> {
    pub(crate) fn new() -> (Promise<T, E>, Self) {
        let (promise, receiver) = channel();
        (promise, Self { receiver: Some(receiver), remote: None })
    }

    pub(crate) fn failed(error: E) -> Self {
        Self { receiver: Some(ready(Err(error))), remote: None }
    }

    pub(crate) fn remote(receiver: Receiver<T, E>, call: Box<dyn Remote<T, E>>) -> Self {
        Self { receiver: Some(receiver), remote: Some(call) }
    }

    /// Lets the request go on until its result or its timeout, without waiting for it. It can take
    /// effect after later calls.
    pub fn detach(self)
    where
        T: Send + 'static,
        E: Send + 'static,
    {
        kvraft_host::calls::detach(self);
    }

    /// Blocks this thread until the result is there.
    pub fn wait(mut self) -> Result<T, E> {
        self.wait_mut()
    }

    /// Does what [`wait`](Self::wait) does, but keeps the call, so that it can be
    /// [resumed](Self::resume). The asynchronous form is `(&mut call).await`.
    pub fn wait_mut(&mut self) -> Result<T, E> {
        loop {
            if let Some(result) = self.wait_timeout(Duration::MAX) {
                return result;
            }
        }
    }

    /// Blocks this thread for at most `limit`. Returns `None` if there is no result yet. A result
    /// can be taken once.
    ///
    /// # Panics
    /// In a closure that runs on a server's thread, which would wait for itself.
    pub fn wait_timeout(&mut self, limit: Duration) -> Option<Result<T, E>> {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        // The clock is read only if the result isn't there at once.
        let mut began = None;
        loop {
            if let Poll::Ready(result) = Pin::new(&mut *self).poll(&mut Context::from_waker(&waker))
            {
                return Some(result);
            }
            assert!(
                limit.is_zero() || !IS_SERVER.get(),
                "code that runs on a server's thread must not wait for a request"
            );
            let waited = began.get_or_insert_with(Instant::now).elapsed();
            let left = limit.checked_sub(waited)?;
            thread::park_timeout(left);
        }
    }
}

impl<T, E: From<Error>> Future for Pending<T, E> {
    type Output = Result<T, E>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut taken = None;
        loop {
            if self.receiver.is_none() {
                self.receiver = self.remote.as_mut().and_then(|it| it.later_result());
            }
            let Some(receiver) = &mut self.receiver else {
                // A promise is dropped without a result if its server ends during the turn.
                return Poll::Ready(taken.unwrap_or_else(|| Err(Error::Unknown.into())));
            };
            taken = std::task::ready!(Pin::new(receiver).poll(cx)).ok();
            self.receiver = None;
            if let Some(result) = &taken
                && self.remote.as_mut().is_some_and(|it| it.ends_with(result))
            {
                self.remote = None;
            }
        }
    }
}

impl<T, E> fmt::Debug for Pending<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pending")
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// A closure of the program that looks at a value until it has a result. If it is dropped, its
/// server has ended.
pub(crate) trait Watcher<V>: Send {
    /// Returns whether there is a result.
    fn look(&mut self, value: &V) -> bool;

    /// Returns whether the program still waits.
    fn is_wanted(&self) -> bool;

    /// Sends the result, or [`Error::Unavailable`] if there is none.
    fn finish(self: Box<Self>);
}

pub(crate) fn watcher<V, T: Send + 'static>(
    look: impl FnMut(&V) -> Option<Result<T, Error>> + Send + 'static,
) -> (Box<dyn Watcher<V>>, Pending<T>) {
    let (promise, pending) = Pending::new();
    (Box::new(Closure { look, result: None, promise: Some(promise) }), pending)
}

/// A closure, and its result until the server may send that.
struct Closure<F, T> {
    look: F,
    result: Option<Result<T, Error>>,
    promise: Option<Promise<T>>,
}

impl<F, T> Closure<F, T> {
    fn send(&mut self, result: Result<T, Error>) {
        if let Some(promise) = self.promise.take() {
            // The program may have dropped its side.
            let _ = promise.send(result);
        }
    }
}

impl<V, T: Send, F: FnMut(&V) -> Option<Result<T, Error>> + Send> Watcher<V> for Closure<F, T> {
    fn look(&mut self, value: &V) -> bool {
        // The closure can't change the value, so the server can go on after a panic.
        self.result = match catch_unwind(AssertUnwindSafe(|| (self.look)(value))) {
            Ok(found) => found,
            Err(panic) => Some(Err(Error::Panicked(panic_text(&*panic).into()))),
        };
        self.result.is_some()
    }

    fn is_wanted(&self) -> bool {
        self.promise.as_ref().is_some_and(|it| !it.is_closed())
    }

    fn finish(mut self: Box<Self>) {
        let result = self.result.take();
        self.send(result.unwrap_or(Err(Error::Unavailable)));
    }
}

impl<F, T> Drop for Closure<F, T> {
    fn drop(&mut self) {
        self.send(Err(Error::Stopped));
    }
}
