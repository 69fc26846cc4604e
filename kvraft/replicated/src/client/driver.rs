//! Runs a [`Caller`] on a thread of its own, with real sockets.

use super::caller::Caller;
use super::calls::OnResult;
use super::error::{Error, ErrorKind};
use super::protocol::{Effect, Request, Settings};
use crate::Pending;
use kvraft_host::inbox::Inbox;
use kvraft_host::thread::STACK_BYTES;
use kvraft_resp::Value;
use kvraft_rsm::internal::panic_text;
use runtime::Stopper;
use runtime::internal::Poller;
use std::fmt::{self, Display};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{io, thread};

type Requests = Inbox<(Request, OnResult)>;

/// The program's side of the thread. When it is dropped, the thread finishes its calls, and ends.
pub struct Driver {
    servers: Vec<String>,
    requests: Arc<Requests>,
    stopper: Stopper,
}

impl Driver {
    /// Blocks until a server is usable, and starts the thread.
    pub fn connect(settings: Settings, mut poller: Poller) -> Result<Self, Error> {
        let (servers, started_at) = (settings.servers.clone(), poller.now());
        let mut caller = Caller::new(settings, getrandom::u64().map_err(stopped)?, started_at);
        loop {
            let now = poller.now();
            caller.advance(&mut poller.links, now);
            match caller.poll_connect(started_at, now) {
                Some(result) => break result?,
                None => poller.wait(caller.next_wakeup(now)).map_err(stopped)?,
            }
        }
        let stopper = poller.stopper.clone();
        let requests = Arc::new(Inbox::new(stopper.clone()));
        let driver = Self { servers, requests: Arc::clone(&requests), stopper };
        let work = move || {
            let why = match catch_unwind(AssertUnwindSafe(|| run(caller, poller, &requests))) {
                Ok(Ok(())) => return,
                Ok(Err(error)) => stopped(error),
                Err(panic) => stopped(panic_text(&*panic)),
            };
            for (_, on_result) in requests.close() {
                on_result(Err(why.clone()));
            }
        };
        thread::Builder::new()
            .name("client".into())
            .stack_size(STACK_BYTES)
            .spawn(work)
            .map_err(stopped)?;
        Ok(driver)
    }

    /// Begins a call. `decode` gets its reply.
    pub fn call<T: Send + 'static>(
        &self,
        request: Request,
        decode: fn(Value) -> Result<T, String>,
    ) -> Pending<T, Error> {
        let Some(permit) = self.requests.permit(request.size()) else {
            let message =
                "a client holds at most 100,000 calls, or 256 MiB: send fewer or shorter ones";
            return Pending::failed(Error::new(ErrorKind::Busy, message));
        };
        let is_write = request.effect != Effect::Read;
        let bad_reply = move |why| {
            Error::new(ErrorKind::BadReply, format!("can't decode the reply: {why}"))
                .with_doubt(is_write)
        };
        let (promise, pending) = Pending::new();
        let on_result: OnResult = Box::new(move |result| {
            drop(permit);
            let decode = |value| {
                catch_unwind(|| decode(value)).unwrap_or_else(|it| Err(panic_text(&*it).into()))
            };
            // The program may have dropped its side.
            let _ = promise.send(result.and_then(|value| decode(value).map_err(bad_reply)));
        });
        match self.requests.send((request, on_result)) {
            Ok(()) => pending,
            Err(_) => Pending::failed(stopped("its thread has failed. Connect again")),
        }
    }
}

fn run(mut caller: Caller, mut poller: Poller, requests: &Requests) -> io::Result<()> {
    loop {
        // This is read first, so that no request can come after it.
        let is_dropped = poller.stopper.is_stopping();
        let now = poller.now();
        for (request, on_result) in requests.take() {
            caller.call(request, on_result, now);
        }
        caller.advance(&mut poller.links, now);
        if is_dropped && caller.is_idle() {
            return Ok(());
        }
        poller.wait(caller.next_wakeup(now))?;
    }
}

fn stopped(why: impl Display) -> Error {
    Error::new(ErrorKind::Stopped, format!("the client can't run: {why}"))
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.stopper.stop();
    }
}

impl fmt::Debug for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.servers.fmt(f)
    }
}
