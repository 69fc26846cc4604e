//! The server's side of a `Replica`. It has no clock, thread or socket, so simulated servers run it
//! too.
//!
//! A driver calls [`Requests::add`] and [`Requests::advance`] in each step, and
//! [`Requests::send_answers`] after each turn. No answer leaves before that.

use super::commits::CommitAnnouncer;
use super::error::Error;
use super::machine::Machine;
use super::pending::{Pending, Promise, watcher};
use super::reads::{Batch, Read, ReadKind, Reads};
use super::request_id::RequestId;
use super::service::{MachineService, Op, Reply};
use super::snapshots::SnapshotTimer;
use super::status::Status;
use crate::host::calls::{CallResult, Callable, Calls, Failure};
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
    Operation { op: Op, id: Option<RequestId>, promise: Promise<M::Reply>, permit: Permit },
    Read(Read<State<M>>),
}

impl<M: Machine> Request<M> {
    pub fn call(op: Op, id: Option<RequestId>, permit: Permit) -> (Self, Pending<M::Reply>) {
        let (promise, pending) = Pending::new();
        (Self::Operation { op, id, promise, permit }, pending)
    }

    pub fn read<T: Send + 'static>(
        kind: ReadKind,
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
        (Self::Read(Read { kind: ReadKind::Linearizable, watcher, _permit: permit }), pending)
    }

    /// Answers that the server has ended.
    pub fn refuse(self) {
        if let Self::Operation { promise, .. } = self {
            let _ = promise.send(Err(Error::Stopped));
        }
    }
}

/// Who waits for the result of a call to the leader.
enum Waiter<M: Machine> {
    Operation { promise: Promise<M::Reply>, has_id: bool, _permit: Permit },
    Reads(Batch<State<M>>),
}

/// An answer that is sent at the end of the turn, when the status shows its entry.
struct Unsent<T> {
    promise: Promise<T>,
    result: Result<T, Error>,
}

/// An entry that this server has appended as the leader of `term`. Once it is applied, so are all
/// operations of earlier leaders.
#[derive(Default)]
struct OwnEntry {
    term: Term,
    index: Index,
}

pub struct Requests<M: Machine> {
    calls: Calls<MachineService<M>, Waiter<M>>,
    reads: Reads<State<M>>,
    unsent: Vec<Unsent<M::Reply>>,
    /// Of the last term in which this server led.
    own_entry: OwnEntry,
    commits: CommitAnnouncer,
    snapshots: SnapshotTimer,
    has_ended: bool,
    /// The servers with which the cluster has begun.
    founders: Vec<String>,
    /// The version of the membership in the status.
    members_version: u64,
    pub status: Status,
}

impl<M: Machine> Requests<M> {
    pub fn new(id: usize, timeout: Duration) -> Self {
        Self {
            calls: Calls::new(timeout),
            reads: Reads::new(),
            unsent: Vec::new(),
            own_entry: OwnEntry::default(),
            commits: CommitAnnouncer::default(),
            snapshots: SnapshotTimer::default(),
            has_ended: false,
            founders: Vec::new(),
            members_version: 0,
            status: Status { id, ..Status::default() },
        }
    }

    pub fn with_founders(mut self, founders: &[String]) -> Self {
        self.founders = founders.to_vec();
        self.status.members = Member::all(None, founders).into();
        self
    }

    /// Takes the new requests, if there are any. Call this before each step.
    pub fn add(&mut self, requests: impl IntoIterator<Item = Request<M>>, now: Instant) {
        for request in requests {
            match request {
                Request::Operation { op, id, promise, permit } => {
                    let waiter =
                        Waiter::Operation { promise, has_id: id.is_some(), _permit: permit };
                    // Each id is a session of its own, with a single operation.
                    let once = id.map(|RequestId(session)| (session, Seq::new(1)));
                    self.calls.add(op, once, waiter, now);
                }
                Request::Read(read) => self.reads.add(read),
            }
        }
        if let Some(batch) = self.reads.next_batch(now, self.calls.timeout) {
            self.calls.add(Op::ReadIndex, None, Waiter::Reads(batch), now);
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
        self.commits.advance(server, cx);
        self.snapshots.advance(server, cx, changes);
        self.update_status(server);
    }

    /// Ends the requests that have waited for too long while a new cluster lacks servers. Returns
    /// when the next is due.
    pub fn before_boot(&mut self, now: Instant) -> Option<Instant> {
        let due = self.calls.expire_queued(now, self.calls.timeout);
        self.take_results();
        self.reads.expire(now);
        self.status.has_started = true;
        due.into_iter().chain(self.reads.next_wakeup()).min()
    }

    fn take_results(&mut self) {
        for (waiter, result) in self.calls.finished.drain(..) {
            match waiter {
                Waiter::Reads(batch) => match result {
                    Ok(
                        Outcome::Done(Reply::Index(index)) | Outcome::Refused(Reply::Index(index)),
                    ) => {
                        self.reads.on_index(batch, index);
                    }
                    // Reads that are dropped say that the server has ended.
                    _ if self.has_ended => drop(batch),
                    _ => self.reads.on_failure(batch),
                },
                Waiter::Operation { promise, has_id, .. } => {
                    let result = decode_result::<M>(result, has_id, self.has_ended);
                    self.unsent.push(Unsent { promise, result });
                }
            }
        }
    }

    fn update_status(&mut self, server: &Server<MachineService<M>>) {
        let replica = server.server();
        let status = &mut self.status;
        if replica.has_stopped() {
            status.leading_term = None;
            return;
        }
        let raft = replica.raft().status();
        let is_new_leader = raft.is_leader && self.own_entry.term < raft.term;
        if is_new_leader && raft.last.term == raft.term {
            self.own_entry = OwnEntry { term: raft.term, index: raft.last.index };
        }
        // A task that runs only on the leader must not begin with a state that lacks operations.
        let is_up_to_date = replica.leading_term() == Some(self.own_entry.term)
            && replica.applied() >= self.own_entry.index;
        status.leading_term = is_up_to_date.then_some(self.own_entry.term.get());
        status.leader = replica.raft().live_leader().map(|it| it.index() + 1);
        status.term = raft.term.get();
        status.applied = replica.applied().get();
        if let Some(members) = replica.committed_members()
            && members.version > self.members_version
        {
            self.members_version = members.version;
            status.members = Member::all(Some(members), &self.founders).into();
        }
        status.snapshot_error = replica.snapshot_error().map(String::from);
        // A server that has lost its state gets no further without the others.
        if !replica.is_loading() || replica.has_lost_state() {
            status.has_started = true;
        }
    }

    /// Sends the answers.
    pub fn send_answers(&mut self) {
        for Unsent { promise, result } in self.unsent.drain(..) {
            // The program may have dropped its side.
            let _ = promise.send(result);
        }
        self.reads.send_answers();
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        let all = [
            self.calls.next_wakeup(),
            self.reads.next_wakeup(),
            self.commits.next_wakeup(),
            self.snapshots.next_wakeup(),
        ];
        all.into_iter().flatten().min()
    }

    pub fn is_idle(&self) -> bool {
        self.calls.is_idle()
    }
}

/// Returns what the program gets for an operation. An error must say "nothing was done" only if
/// that is certain.
fn decode_result<M: Machine>(
    result: CallResult<Reply>,
    has_id: bool,
    has_ended: bool,
) -> Result<M::Reply, Error> {
    match result {
        Ok(Outcome::Done(reply) | Outcome::Refused(reply)) => reply.decode::<M>(),
        Err(Failure::Local(CallError::NotDone)) if !has_ended => Err(Error::Unavailable),
        Err(Failure::Local(CallError::NotDone | CallError::Stopped)) => Err(Error::Stopped),
        Err(Failure::Leader(NoAnswer::Forgotten)) if has_id => Err(Error::Forgotten),
        Err(_) => Err(Error::Unknown),
    }
}

impl<M: Machine> Drop for Requests<M> {
    fn drop(&mut self) {
        // In its first turn, a single server can have results that aren't durable.
        self.unsent.clear();
        self.calls.finished.clear();
        self.calls.give_up();
        self.take_results();
        // Reads that are dropped say that the server has ended.
        self.reads = Reads::new();
        self.send_answers();
    }
}
