//! The server's side of a `Replica`. It has no clock, thread or socket, so simulated servers run it too.

use super::chores::{Announcer, Saver};
use super::error::Error;
use super::machine::Machine;
use super::pending::{Pending, Promise, watcher};
use super::reads::{Batch, Kind, Read, Reads};
use super::request_id::RequestId;
use super::service::{MachineService, Op, Reply};
use super::status::Status;
use crate::host::calls::{Callable, Calls, Failure};
use crate::host::dispatch::Cx;
use crate::host::inbox::Permit;
use crate::host::members::Member;
use crate::host::protocol::{CallError, Server};
use kvraft::rsm::{ClientId, NoAnswer, Once, Outcome, Seq, SessionId};
use labrpc::Instant;
use raft::{Consensus, Index, Term};
use std::time::Duration;

type State<M> = Once<MachineService<M>>;

/// What a program asks of its server.
pub enum Request<M: Machine> {
    Call { op: Op, id: Option<RequestId>, promise: Promise<M::Reply>, permit: Permit },
    Read(Read<State<M>>),
}

impl<M: Machine> Request<M> {
    pub fn call(op: Op, id: Option<RequestId>, permit: Permit) -> (Self, Pending<M::Reply>) {
        let (promise, pending) = Pending::new();
        (Self::Call { op, id, promise, permit }, pending)
    }

    pub fn read<T: Send + 'static>(
        kind: Kind,
        mut look: impl FnMut(&M) -> Option<T> + Send + 'static,
        permit: Permit,
    ) -> (Self, Pending<T>) {
        let (watcher, pending) = watcher(move |it: &State<M>| look(&it.service().machine));
        (Self::Read(Read { kind, watcher, _permit: permit }), pending)
    }

    /// An id from an old state would be too old from the start, so this is a linearizable read.
    pub fn id(random: u64, permit: Permit) -> (Self, Pending<RequestId>) {
        let client = ClientId::new(random);
        let (watcher, pending) =
            watcher(move |it: &State<M>| Some(RequestId(SessionId { client, since: it.writes() })));
        (Self::Read(Read { kind: Kind::Linearizable, watcher, _permit: permit }), pending)
    }

    /// Answers that the server has ended.
    pub fn refuse(self) {
        if let Self::Call { promise, .. } = self {
            let _ = promise.send(Err(Error::Stopped));
        }
    }
}

enum Caller<M: Machine> {
    Call { promise: Promise<M::Reply>, has_id: bool, _permit: Permit },
    Reads(Batch<State<M>>),
}

type Unsent<T> = (Promise<T>, Result<T, Error>);

pub struct Requests<M: Machine> {
    calls: Calls<MachineService<M>, Caller<M>>,
    reads: Reads<State<M>>,
    /// Answers that are sent after the next sync of the disk.
    unsent: Vec<Unsent<M::Reply>>,
    /// The term in which this server last led, and an entry of that term.
    led: (Term, Index),
    announcer: Announcer,
    saver: Saver,
    has_ended: bool,
    /// The first servers, and the version of the list in the status.
    founders: Vec<String>,
    version: u64,
    pub status: Status,
}

impl<M: Machine> Requests<M> {
    pub fn new(id: usize, timeout: Duration) -> Self {
        Self {
            calls: Calls::new(timeout),
            reads: Reads::new(),
            unsent: Vec::new(),
            led: Default::default(),
            announcer: Announcer::default(),
            saver: Saver::default(),
            has_ended: false,
            founders: Vec::new(),
            version: 0,
            status: Status { id, ..Status::default() },
        }
    }

    pub fn with_founders(mut self, founders: &[String]) -> Self {
        (self.founders, self.status.members) =
            (founders.to_vec(), Member::all(None, founders).into());
        self
    }

    /// Takes the new requests, if there are any. Call this before each step.
    pub fn add(&mut self, requests: impl IntoIterator<Item = Request<M>>, now: Instant) {
        for request in requests {
            match request {
                Request::Call { op, id, promise, permit } => {
                    let caller = Caller::Call { promise, has_id: id.is_some(), _permit: permit };
                    self.calls.add(op, id.map(|it| (it.0, Seq::new(1))), caller, now);
                }
                Request::Read(read) => self.reads.add(read),
            }
        }
        if let Some(batch) = self.reads.next_batch(now, self.calls.timeout) {
            self.calls.add(Op::ReadIndex, None, Caller::Reads(batch), now);
        }
    }

    pub fn advance(
        &mut self,
        clients: &mut dyn Callable<MachineService<M>>,
        server: &mut Server<MachineService<M>>,
        cx: &mut Cx<'_, MachineService<M>>,
        status: &runtime::Status,
    ) {
        self.calls.advance(clients, server, cx, status);
        let replica = server.server();
        self.has_ended = replica.has_stopped();
        self.take_results();
        let changes = replica.service().service().changes;
        if replica.has_state() && !replica.is_loading() && !replica.has_stopped() {
            self.reads.show(replica.service(), replica.applied().get(), changes);
        }
        self.reads.expire(cx.now);
        self.announcer.advance(server, cx);
        self.saver.advance(server, cx, changes);
        self.update_status(server);
    }

    /// Ends the requests that have waited for too long while a new cluster lacks servers. Returns when the next is due.
    pub fn before_boot(&mut self, now: Instant) -> Option<Instant> {
        let due = self.calls.expire_queued(now, self.calls.timeout);
        self.take_results();
        self.reads.expire(now);
        self.status.has_started = true;
        due.into_iter().chain(self.reads.next_wakeup()).min()
    }

    fn take_results(&mut self) {
        for (caller, result) in self.calls.finished.drain(..) {
            match (caller, result.map(|(Outcome::Done(it) | Outcome::Refused(it))| it)) {
                (Caller::Reads(batch), Ok(Reply::Index(index))) => {
                    self.reads.on_answer(batch, Some(index));
                }
                // Reads that are dropped say that the server has ended.
                (Caller::Reads(_), _) if self.has_ended => {}
                (Caller::Reads(batch), _) => self.reads.on_answer(batch, None),
                (Caller::Call { promise, has_id, .. }, result) => {
                    let result = result.map_err(|failure| match failure {
                        Failure::Call(CallError::NotDone) if !self.has_ended => Error::Unavailable,
                        Failure::Call(CallError::NotDone | CallError::Stopped) => Error::Stopped,
                        Failure::Answer(NoAnswer::Forgotten) if has_id => Error::Forgotten,
                        _ => Error::Unknown,
                    });
                    self.unsent.push((promise, result.and_then(Reply::decode::<M>)));
                }
            }
        }
    }

    fn update_status(&mut self, server: &Server<MachineService<M>>) {
        let (replica, status) = (server.server(), &mut self.status);
        if replica.has_stopped() {
            return status.leading_term = None;
        }
        let raft = replica.raft().status();
        if raft.is_leader && self.led.0 < raft.term && raft.last.term == raft.term {
            self.led = (raft.term, raft.last.index);
        }
        let has_applied = |term: &Term| *term == self.led.0 && replica.applied() >= self.led.1;
        status.leading_term = replica.leading_term().filter(has_applied).map(Term::get);
        status.leader = replica.raft().live_leader().map(|it| it.index() + 1);
        (status.term, status.applied) = (raft.term.get(), replica.applied().get());
        if let Some(list) = replica.committed_members().filter(|it| it.version > self.version) {
            (self.version, status.members) =
                (list.version, Member::all(Some(list), &self.founders).into());
        }
        status.snapshot_error = replica.snapshot_error().map(String::from);
        status.has_started |= !replica.is_loading() || replica.has_lost_state();
    }

    /// Sends the answers. All writes so far must be durable.
    pub fn on_synced(&mut self) {
        for (promise, result) in self.unsent.drain(..) {
            // The program may have dropped its side.
            let _ = promise.send(result);
        }
        self.reads.on_synced();
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        let all = [
            self.calls.next_wakeup(),
            self.reads.next_wakeup(),
            self.announcer.due,
            self.saver.due,
        ];
        all.into_iter().flatten().min()
    }

    pub fn is_idle(&self) -> bool {
        self.calls.is_idle()
    }
}

impl<M: Machine> Drop for Requests<M> {
    fn drop(&mut self) {
        // These results may not be durable.
        self.unsent.clear();
        self.calls.finished.clear();
        self.calls.give_up();
        self.take_results();
        self.reads = Reads::new();
        self.on_synced();
    }
}
