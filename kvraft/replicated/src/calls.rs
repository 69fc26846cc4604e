//! Passes the calls of a program to the server that runs in it.

use crate::dispatch::Cx;
use crate::protocol::{CallError, Server};
use crossbeam_channel::Receiver;
use kvraft::rsm::{NoAnswer, Service};
use labrpc::Instant;
use runtime::{Frontend, Output, Reserve, Status, Stopper};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// How many calls begin in one step. The server does nothing else meanwhile.
const MAX_AT_ONCE: usize = 1_000;

/// How many calls are under way together. The others wait, because too many would get no answer in time.
const MAX_UNDER_WAY: usize = 10_000;

/// An operation that the program wants, and where its answer goes.
pub struct Call<S: Service> {
    pub op: S::Op,
    pub answer: Sender<S::Reply>,
}

type Sender<T> = oneshot::Sender<Result<T, CallError>>;

type Unsent<T> = (Sender<T>, Result<T, CallError>);

impl<S: Service> Call<S> {
    pub fn answer(self, answer: Result<S::Reply, CallError>) {
        // The program may no longer wait.
        let _ = self.answer.send(answer);
    }
}

/// Takes the session and the result of an operation that the program has started. Returns when it began.
pub(crate) type OnCalled<'a, T> = &'a mut dyn FnMut(usize, Result<T, NoAnswer>) -> Instant;

/// A frontend that also takes operations from the program.
pub(crate) trait Callable<S: Service>: Frontend<Server<S>> {
    /// Starts an operation for the program, and returns its session.
    fn start_call(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        op: S::Op,
    ) -> Result<usize, CallError>;

    /// Does what [`Frontend::advance`] does. `on_called` takes the results of [`start_call`](Self::start_call).
    fn advance_with(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
        on_called: OnCalled<'_, S::Reply>,
    );
}

/// The frontend of a server: its clients, and the calls of its program.
///
/// The clients are behind `dyn`, so that the runtime is compiled once for a service, whatever protocols it has.
pub struct WithCalls<'a, S: Service> {
    clients: &'a mut dyn Callable<S>,
    inbox: Receiver<Call<S>>,
    waker: Stopper,
    /// The calls under way, by their sessions.
    waiting: BTreeMap<usize, Waiting<S::Reply>>,
    /// Answers that are sent after the next sync of the disk.
    unsent: Vec<Unsent<S::Reply>>,
}

struct Waiting<T> {
    answer: Sender<T>,
    since: Instant,
    /// What the program gets if no majority answers.
    no_answer: CallError,
}

impl<'a, S: Service> WithCalls<'a, S> {
    pub fn new(clients: &'a mut dyn Callable<S>, inbox: Receiver<Call<S>>, waker: Stopper) -> Self {
        Self { clients, inbox, waker, waiting: BTreeMap::new(), unsent: Vec::new() }
    }

    fn start_calls(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let count = MAX_AT_ONCE.min(MAX_UNDER_WAY - self.waiting.len());
        for Call { op, answer } in self.inbox.try_iter().take(count) {
            let no_answer = if S::is_read(&op) { CallError::NotDone } else { CallError::Unknown };
            match self.clients.start_call(server, cx, op) {
                Ok(session) => {
                    self.waiting.insert(session, Waiting { answer, since: cx.now, no_answer });
                }
                Err(why) => self.unsent.push((answer, Err(why))),
            }
        }
    }
}

impl<S: Service> Drop for WithCalls<'_, S> {
    fn drop(&mut self) {
        for call in self.inbox.try_iter() {
            call.answer(Err(CallError::Stopped));
        }
    }
}

impl<S: Service> Frontend<Server<S>> for WithCalls<'_, S> {
    fn advance(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>, status: &Status) {
        self.start_calls(server, cx);
        let Self { waiting, unsent, .. } = self;
        self.clients.advance_with(server, cx, status, &mut |session, result| {
            let call = waiting.remove(&session).expect("this call is under way");
            unsent.push((call.answer, result.map_err(|_| call.no_answer)));
            call.since
        });
        if !self.inbox.is_empty() && self.waiting.len() < MAX_UNDER_WAY {
            self.waker.wake();
        }
    }

    fn next_output(&mut self) -> Option<Output<'_>> {
        for (answer, result) in self.unsent.drain(..) {
            // The program may no longer wait.
            let _ = answer.send(result);
        }
        self.clients.next_output()
    }

    fn is_idle(&self) -> bool {
        self.inbox.is_empty() && self.unsent.is_empty() && self.clients.is_idle()
    }

    fn give_up(&mut self) {
        for call in std::mem::take(&mut self.waiting).into_values() {
            self.unsent.push((call.answer, Err(call.no_answer)));
        }
        self.clients.give_up();
    }

    // ---- only for clients --------------------------------------------------------------------

    fn open(&mut self, client: usize) {
        self.clients.open(client);
    }

    fn open_from(&mut self, client: usize, address: SocketAddr) {
        self.clients.open_from(client, address);
    }

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        self.clients.receive(client, bytes);
    }

    fn wants_input(&self, client: usize) -> bool {
        self.clients.wants_input(client)
    }

    fn is_stranger(&self, client: usize) -> bool {
        self.clients.is_stranger(client)
    }

    fn is_answered(&self, client: usize) -> bool {
        self.clients.is_answered(client)
    }

    fn close(&mut self, client: usize) {
        self.clients.close(client);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clients.next_wakeup()
    }

    fn take_calls(&mut self, calls: &mut Vec<u8>) {
        self.clients.take_calls(calls);
    }

    fn memory(&self, server: &Server<S>) -> Option<Vec<u8>> {
        self.clients.memory(server)
    }

    fn forgetful(&self, server: &Server<S>) -> Option<u16> {
        self.clients.forgetful(server)
    }

    fn reserve(&self) -> Reserve {
        self.clients.reserve()
    }

    fn is_link(&self, client: usize) -> bool {
        self.clients.is_link(client)
    }

    fn set_surplus(&mut self, client: usize) {
        self.clients.set_surplus(client);
    }

    fn too_many_clients(&self) -> &'static [u8] {
        self.clients.too_many_clients()
    }
}
