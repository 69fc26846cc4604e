//! Passes the calls of a program to the server that runs in it.

use crate::dispatch::Dispatch;
use crate::frontend::GatewayFrontend;
use crate::protocol::{CallError, Protocol, Server, ServerMessage};
use crossbeam_channel::Receiver;
use kvraft::rsm::Service;
use labrpc::{Context, Instant};
use runtime::{Frontend, Output, Status, Stopper};
use std::collections::BTreeMap;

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

/// The frontend of a server whose program calls the service too.
pub struct WithCalls<S: Service, C, D> {
    clients: GatewayFrontend<C, D>,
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

impl<S: Service, C: Protocol<S>, D: Dispatch<S>> WithCalls<S, C, D> {
    pub fn new(clients: GatewayFrontend<C, D>, inbox: Receiver<Call<S>>, waker: Stopper) -> Self {
        Self { clients, inbox, waker, waiting: BTreeMap::new(), unsent: Vec::new() }
    }

    fn start_calls(&mut self, server: &mut Server<S>, cx: &mut Context<'_, ServerMessage<S>>) {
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

impl<S: Service, C, D> Drop for WithCalls<S, C, D> {
    fn drop(&mut self) {
        for call in self.inbox.try_iter() {
            call.answer(Err(CallError::Stopped));
        }
    }
}

impl<S: Service, C: Protocol<S>, D: Dispatch<S>> Frontend<Server<S>> for WithCalls<S, C, D> {
    fn advance(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Context<'_, ServerMessage<S>>,
        status: &Status,
    ) {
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
        Frontend::<Server<S>>::next_output(&mut self.clients)
    }

    fn is_idle(&self) -> bool {
        self.inbox.is_empty()
            && self.unsent.is_empty()
            && Frontend::<Server<S>>::is_idle(&self.clients)
    }

    fn give_up(&mut self) {
        for call in std::mem::take(&mut self.waiting).into_values() {
            self.unsent.push((call.answer, Err(call.no_answer)));
        }
        Frontend::<Server<S>>::give_up(&mut self.clients);
    }

    // ---- only for clients --------------------------------------------------------------------

    fn open(&mut self, client: usize) {
        Frontend::<Server<S>>::open(&mut self.clients, client);
    }

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        Frontend::<Server<S>>::receive(&mut self.clients, client, bytes);
    }

    fn wants_input(&self, client: usize) -> bool {
        Frontend::<Server<S>>::wants_input(&self.clients, client)
    }

    fn is_stranger(&self, client: usize) -> bool {
        Frontend::<Server<S>>::is_stranger(&self.clients, client)
    }

    fn is_answered(&self, client: usize) -> bool {
        Frontend::<Server<S>>::is_answered(&self.clients, client)
    }

    fn close(&mut self, client: usize) {
        Frontend::<Server<S>>::close(&mut self.clients, client);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Frontend::<Server<S>>::next_wakeup(&self.clients)
    }

    fn take_calls(&mut self, calls: &mut Vec<u8>) {
        Frontend::<Server<S>>::take_calls(&mut self.clients, calls);
    }

    fn memory(&self, server: &Server<S>) -> Option<Vec<u8>> {
        self.clients.memory(server)
    }

    fn forgetful(&self, server: &Server<S>) -> Option<u16> {
        self.clients.forgetful(server)
    }

    fn too_many_clients(&self) -> &'static [u8] {
        Frontend::<Server<S>>::too_many_clients(&self.clients)
    }
}
