//! Runs a [`Caller`] on a thread of its own, with real sockets.

use super::caller::Caller;
use super::calls::OnResult;
use super::error::{Error, ErrorKind};
use super::protocol::{Request, Settings};
use kvraft_engine::panic_text;
use kvraft_host::inbox::{Inbox, Permit};
use kvraft_host::thread::STACK_BYTES;
use runtime::Stopper;
use runtime::internal::Poller;
use std::fmt::{self, Display};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{io, thread};

/// What the program wants of a call. The methods of [`Caller`] explain these.
pub(crate) enum Order {
    /// The permit only limits the calls on their way. The thread knows their groups, so it decides
    /// which of them may wait.
    Call {
        request: Request,
        timeout: Duration,
        on_result: OnResult,
        permit: Permit,
    },
    Resume(OnResult),
    Cancel,
    Release,
}

/// Each order has the tag of its call.
type Orders = Inbox<(u64, Order)>;

/// The program's side of the thread. When it is dropped, the thread finishes its calls, and ends.
pub(crate) struct Driver {
    servers: Vec<String>,
    orders: Arc<Orders>,
    stopper: Stopper,
    next_tag: AtomicU64,
}

impl Driver {
    /// Blocks until a server is usable, and starts the thread.
    pub(crate) fn connect(settings: Settings, mut poller: Poller) -> Result<Self, Error> {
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
        let orders = Arc::new(Inbox::new(stopper.clone()));
        let driver = Self { servers, orders: Arc::clone(&orders), stopper, next_tag: 1.into() };
        let work = move || {
            let why = match catch_unwind(AssertUnwindSafe(|| run(caller, poller, &orders))) {
                Ok(Ok(())) => return,
                Ok(Err(error)) => stopped(error),
                Err(panic) => stopped(panic_text(&*panic)),
            };
            for (_, order) in orders.close() {
                match order {
                    Order::Call { on_result, .. } => on_result(Err(why.clone())),
                    Order::Resume(on_result) => on_result(Err(why.clone().with_doubt(true))),
                    Order::Cancel | Order::Release => {}
                }
            }
        };
        thread::Builder::new()
            .name("client".into())
            .stack_size(STACK_BYTES)
            .spawn(work)
            .map_err(stopped)?;
        Ok(driver)
    }

    /// Begins a call, and returns its tag.
    pub(crate) fn call(
        &self,
        request: Request,
        timeout: Duration,
        on_result: OnResult,
    ) -> Result<u64, Error> {
        let permit = self.orders.permit(request.weight()).ok_or_else(Error::busy)?;
        let tag = self.next_tag.fetch_add(1, Ordering::Relaxed);
        self.send(tag, Order::Call { request, timeout, on_result, permit })?;
        Ok(tag)
    }

    /// Gives the thread an order about a call.
    pub(crate) fn send(&self, tag: u64, order: Order) -> Result<(), Error> {
        self.orders.send((tag, order)).map_err(|_| stopped("its thread has failed. Connect again"))
    }
}

fn run(mut caller: Caller, mut poller: Poller, orders: &Orders) -> io::Result<()> {
    loop {
        // This is read first, so that no order can come after it.
        let is_dropped = poller.stopper.is_stopping();
        let now = poller.now();
        for (tag, order) in orders.take() {
            match order {
                Order::Call { request, timeout, on_result, permit } => {
                    drop(permit);
                    caller.call(tag, request, timeout, on_result, now);
                }
                Order::Resume(on_result) => caller.resume(tag, on_result, now),
                Order::Cancel => caller.cancel(tag),
                Order::Release => caller.release(tag),
            }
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
