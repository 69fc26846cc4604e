//! The calls and queries of one connection from a `Client`. They take the same way as those of the
//! server's own program. `client/protocol.rs` has their format.

use super::access::Access;
use super::error::Error;
use super::machine::Machine;
use super::ops::{Op, Reply, decode_op};
use super::pending::Pending;
use super::reads::ReadKind;
use super::request::{Request, State};
use crate::client::protocol::MAX_MACHINE_CALLS;
use kvraft::rsm::Seq;
use kvraft_engine::panic_text;
use kvraft_host::inbox::{Inbox, Permit};
use kvraft_host::resp::{Arguments, ErrorReply, SYNTAX_ERROR, Writer, parse_integer};
use kvraft_host::thread::lock;
use labrpc::Instant;
use std::panic::catch_unwind;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

/// Queries are refused while this many bytes wait for their connection. The client repeats them.
const MAX_OUTPUT: usize = 32 << 20;

/// Takes the requests for a server. A simulated server has no [`Inbox`].
pub(crate) trait Intake<M: Machine>: Send + Sync {
    /// Returns a place for a request of this size, unless too many wait.
    fn permit(&self, bytes: usize) -> Option<Permit>;

    fn submit(&self, request: Request<M>);
}

impl<M: Machine> Intake<M> for Inbox<Request<M>> {
    fn permit(&self, bytes: usize) -> Option<Permit> {
        self.permit(bytes)
    }

    fn submit(&self, request: Request<M>) {
        if let Err(request) = self.send(request) {
            request.refuse();
        }
    }
}

/// The numbers of the connections that have new results.
#[derive(Clone, Default)]
pub(crate) struct Woken(Arc<Mutex<Vec<usize>>>);

impl Woken {
    pub(crate) fn take(&self, connections: &mut Vec<usize>) {
        let mut woken = lock(&self.0);
        woken.sort_unstable();
        woken.dedup();
        connections.append(&mut woken);
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        if lock(&self.0).is_empty() { None } else { Some(Instant::ZERO) }
    }
}

struct WakeConnection {
    woken: Woken,
    number: usize,
}

impl Wake for WakeConnection {
    fn wake(self: Arc<Self>) {
        lock(&self.woken.0).push(self.number);
    }
}

pub(crate) struct RemoteCalls<M: Machine> {
    pub access: Access<M>,
    intake: Arc<dyn Intake<M>>,
    woken: Woken,
    waker: Waker,
    /// The bytes that the socket hasn't taken.
    pub unsent: usize,
    /// The bytes that wait for the connection, with the answers that aren't written yet.
    output: Arc<AtomicUsize>,
    /// With their tags.
    under_way: Vec<(i64, Pending<Reply>)>,
}

impl<M: Machine> RemoteCalls<M> {
    pub(crate) fn new(access: Access<M>, intake: Arc<dyn Intake<M>>, woken: Woken) -> Self {
        Self {
            access,
            intake,
            woken,
            waker: Waker::noop().clone(),
            unsent: 0,
            output: Arc::default(),
            under_way: Vec::new(),
        }
    }

    pub(crate) fn set_number(&mut self, number: usize) {
        self.waker = Arc::new(WakeConnection { woken: self.woken.clone(), number }).into();
    }

    /// A client's limit is lower by one, so that the server still reads when it leaves.
    pub(crate) fn has_room(&self) -> bool {
        self.under_way.len() <= MAX_MACHINE_CALLS
    }

    /// Begins a `CALL` or a `QUERY`, or writes why that isn't possible.
    pub(crate) fn begin(&mut self, command: Arguments<'_>, writer: &mut Writer) {
        let Some(tag) = command.get(1).and_then(parse_integer) else {
            return writer.error(SYNTAX_ERROR);
        };
        let is_call = command[0].eq_ignore_ascii_case(b"call");
        let begun = match (self.intake.permit(command.size()), command.len()) {
            (None, _) => Err(explain(&Error::Busy)),
            (Some(permit), 5 | 6) if is_call => self.call(command, permit),
            (Some(permit), 3) if !is_call => self.query(command[2].to_vec(), permit),
            _ => Err(SYNTAX_ERROR.into()),
        };
        match begun {
            Ok((request, pending)) => {
                self.intake.submit(request);
                self.under_way.push((tag, pending));
            }
            Err(error) => write_result(tag, Err(&error), writer),
        }
    }

    /// Drops a call whose client has given up. It may have begun.
    pub(crate) fn cancel(&mut self, command: Arguments<'_>, writer: &mut Writer) {
        let tag = command.get(1).and_then(parse_integer);
        if let Some(place) = self.under_way.iter().position(|(of, _)| Some(*of) == tag) {
            let (tag, _) = self.under_way.swap_remove(place);
            write_result(tag, Err(&explain(&Error::Unknown)), writer);
        }
    }

    fn call(&self, command: Arguments<'_>, permit: Permit) -> Result<Begun<M>, String> {
        if !self.access.serves_calls {
            let why = "the server's program doesn't use `Builder::serve_calls`";
            return Err(ErrorReply::Denied.with(&[why]));
        }
        let session = str::from_utf8(&command[2]).ok().and_then(|it| it.parse().ok());
        let number = parse_integer(&command[3]).and_then(|it| u64::try_from(it).ok());
        let once = session.zip(number.map(Seq::new)).ok_or(SYNTAX_ERROR)?;
        // The log gets only bytes that this server has encoded, with the level that it has found.
        let op = catch_unwind(|| {
            Op::of::<M>(&decode_op::<M>(&command[4]).map_err(Error::BadOperation)?, None)
        });
        let op = op.unwrap_or_else(|panic| Err(Error::BadOperation(panic_text(&*panic).into())));
        let (mut request, pending) =
            Request::remote_call(op.map_err(|error| explain(&error))?, once, permit);
        if let Some(word) = command.get(5) {
            let millis = parse_integer(word).and_then(|it| u64::try_from(it).ok());
            request.set_timeout(Some(Duration::from_millis(millis.ok_or(SYNTAX_ERROR)?)));
        }
        Ok((request, pending))
    }

    fn query(&self, query: Vec<u8>, permit: Permit) -> Result<Begun<M>, String> {
        let Some(answer) = self.access.queries else {
            let why = "the server's program doesn't use `Builder::serve_queries`";
            return Err(ErrorReply::Denied.with(&[why]));
        };
        let output = Arc::clone(&self.output);
        let look = move |state: &State<M>| {
            if output.load(Relaxed) > MAX_OUTPUT {
                return Some(Err(Error::Busy));
            }
            let result = answer(&state.service().machine, &query);
            if let Ok(Reply::Applied(bytes)) = &result {
                output.fetch_add(bytes.len(), Relaxed);
            }
            Some(result)
        };
        Ok(Request::read(ReadKind::Linearizable, look, permit))
    }

    /// Writes the results that are there. The others will wake the connection.
    pub(crate) fn write_results(&mut self, writer: &mut Writer) {
        let mut cx = Context::from_waker(&self.waker);
        self.under_way.retain_mut(|(tag, pending)| {
            let Poll::Ready(result) = Pin::new(pending).poll(&mut cx) else { return true };
            match result.and_then(Reply::into_bytes) {
                Ok(bytes) => write_result(*tag, Ok(&bytes), writer),
                Err(error) => write_result(*tag, Err(&explain(&error)), writer),
            }
            false
        });
        self.output.store(self.unsent + writer.output.len(), Relaxed);
    }
}

type Begun<M> = (Request<M>, Pending<Reply>);

fn write_result(tag: i64, result: Result<&[u8], &str>, writer: &mut Writer) {
    writer.array(2);
    writer.integer(tag);
    match result {
        Ok(bytes) => writer.bulk(bytes),
        Err(error) => writer.error(error),
    }
}

/// Returns the error for the client. Its first words tell the client whether to repeat the call.
fn explain(error: &Error) -> String {
    match error {
        Error::Forgotten => ErrorReply::CallForgotten.text().into(),
        Error::BadReply(why) => ErrorReply::BadReply.with(&[why]),
        Error::Unavailable => ErrorReply::Unavailable.text().into(),
        Error::Busy => ErrorReply::Busy.text().into(),
        Error::Stopped => ErrorReply::Stopping.text().into(),
        Error::NoRoom => {
            "OOM command not allowed: disks are full, or snapshots are too slow".into()
        }
        Error::BadOperation(why) => format!("ERR the server can't decode the request: {why}"),
        Error::Panicked(why) => format!("ERR the query has panicked: {why}"),
        _ => ErrorReply::CallTimedOut.text().into(),
    }
}
