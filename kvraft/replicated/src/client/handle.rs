//! The program's side of a client and of its calls.

use super::calls::OnResult;
use super::driver::{Driver, Order};
use super::error::{Error, ErrorKind};
use super::protocol::Request;
use crate::replica::builder::MAX_TIMEOUT;
use crate::replica::pending::{Pending, Receiver, Remote, channel, ready};
use kvraft_engine::panic_text;
use kvraft_host::resp::Value;
use std::collections::VecDeque;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// Turns a reply into the result of a call.
type Decode<T> = fn(Value) -> Result<T, String>;

/// A shared thread, and the options of the calls that begin here.
#[derive(Clone)]
pub(crate) struct Handle {
    pub driver: Arc<Driver>,
    pub timeout: Duration,
}

impl Handle {
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(MAX_TIMEOUT), ..self.clone() }
    }

    /// Begins a call.
    pub(crate) fn call<T: Send + 'static>(
        &self,
        request: Request,
        decode: Decode<T>,
    ) -> Pending<T, Error> {
        let is_write = request.effect.changes_state();
        let (on_result, receiver) = result_channel(decode, is_write);
        let tag = match self.driver.call(request, self.timeout, on_result) {
            Ok(tag) => tag,
            Err(error) => return Pending::failed(error),
        };
        let call = CallHandle {
            driver: AssertUnwindSafe(Arc::clone(&self.driver)),
            tag,
            decode,
            is_write,
            has_ended: false,
            later_results: AssertUnwindSafe(VecDeque::new()),
        };
        Pending::remote(receiver, Box::new(call))
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.driver.fmt(f)
    }
}

/// Lets a [`Pending`] give orders about its call.
struct CallHandle<T> {
    driver: AssertUnwindSafe<Arc<Driver>>,
    tag: u64,
    decode: Decode<T>,
    is_write: bool,
    /// Whether the program has taken its final result.
    has_ended: bool,
    /// Each time that the call is resumed, it gets one more result. An earlier result may be on its
    /// way then, and counts if it is final.
    later_results: AssertUnwindSafe<VecDeque<Receiver<T, Error>>>,
}

fn result_channel<T: Send + 'static>(
    decode: Decode<T>,
    is_write: bool,
) -> (OnResult, Receiver<T, Error>) {
    let (promise, receiver) = channel();
    let on_result: OnResult = Box::new(move |result| {
        // The program may have dropped its side.
        let _ = promise.send(result.and_then(|reply| decode_reply(reply, decode, is_write)));
    });
    (on_result, receiver)
}

fn decode_reply<T>(reply: Value, decode: Decode<T>, is_write: bool) -> Result<T, Error> {
    let result = catch_unwind(|| decode(reply)).unwrap_or_else(|it| Err(panic_text(&*it).into()));
    result.map_err(|why| {
        Error::new(ErrorKind::BadReply, format!("can't decode the reply: {why}"))
            .with_doubt(is_write)
    })
}

impl<T: Send + 'static> Remote<T, Error> for CallHandle<T> {
    fn ends_with(&mut self, result: &Result<T, Error>) -> bool {
        self.has_ended = !result.as_ref().is_err_and(Error::can_resume);
        self.has_ended
    }

    fn later_result(&mut self) -> Option<Receiver<T, Error>> {
        self.later_results.pop_front()
    }

    fn resume(&mut self) {
        let (on_result, receiver) = result_channel(self.decode, self.is_write);
        self.later_results.push_back(match self.driver.send(self.tag, Order::Resume(on_result)) {
            Ok(()) => receiver,
            Err(error) => ready(Err(error.with_doubt(self.is_write))),
        });
    }

    fn cancel(&self) {
        // A thread that has failed sends nothing.
        let _ = self.driver.send(self.tag, Order::Cancel);
    }
}

impl<T> Drop for CallHandle<T> {
    fn drop(&mut self) {
        if !self.has_ended {
            let _ = self.driver.send(self.tag, Order::Release);
        }
    }
}

/// The calls of a [`Clerk`](super::Clerk) or a [`Client`](super::Client).
impl<T> Pending<T, Error> {
    /// Goes on with the same call, for one more timeout. Wait for its result again afterwards. It
    /// takes effect at most once, however often it is resumed.
    ///
    /// This is possible until the program has taken a reply, or an error that
    /// [can't be resumed](Error::can_resume). Otherwise, the next result is [`ErrorKind::Invalid`].
    ///
    /// ```no_run,standalone_crate
    #[doc = include_str!("../../examples/resume.rs")]
    /// ```
    pub fn resume(&mut self) {
        if let Some(remote) = &mut self.remote {
            remote.resume();
        } else if self.receiver.is_none() {
            self.receiver = Some(ready(Err(Error::not_resumable())));
        }
    }

    /// Lets the client send no further copy of the call, and tells a machine's server to drop one
    /// that hasn't begun. The result follows at once: the reply if
    /// that was faster, and otherwise [`ErrorKind::Cancelled`].
    ///
    /// A copy that has left can still take effect, also after later calls. The error
    /// [tells](Error::may_be_done) whether there is one.
    pub fn cancel(&self) {
        if let Some(remote) = &self.remote {
            remote.cancel();
        }
    }
}
