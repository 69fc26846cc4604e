//! The server's side of a `Replica`. It has no clock, thread or socket, so simulated servers run it
//! too.
//!
//! A driver calls [`Requests::add`] and [`Requests::advance`] in each step, and
//! [`Requests::send_answers`] after each turn. No answer leaves before that.

use super::commits::CommitAnnouncer;
use super::comparison::{Comparison, LOG};
use super::difference::Difference;
use super::duties::{Duties, Needs};
use super::error::Error;
use super::machine::Machine;
use super::ops::{Op, Reply};
use super::pending::{Pending, Promise, watcher};
use super::reads::{Read, ReadBatch, ReadKind, Reads};
use super::request_id::RequestId;
use super::service::MachineService;
use super::snapshots::{LongSaves, SnapshotTimer};
use super::status::Status;
use kvraft_host::calls::{CallResult, Callable, Calls, Failure};
use kvraft_host::dispatch::Cx;
use kvraft_host::inbox::Permit;
use kvraft_host::{CallError, Server, Stopwatch, list_members};
use kvraft_rsm::{ClientId, NoAnswer, Once, Outcome, Seq, SessionId, Stamp};
use labrpc::Instant;
use raft::{Consensus, Index, Term};
use std::time::Duration;

pub type State<M> = Once<MachineService<M>>;

/// What a program asks of its server.
pub enum Request<M: Machine> {
    Operation {
        op: Op,
        once: Option<(SessionId, Seq)>,
        caller: Caller<M>,
        permit: Permit,
    },
    Read(Read<State<M>>),
    /// Raises the level of the state to that of the program. The read waits for that.
    Upgrade(Read<State<M>>),
}

impl<M: Machine> Request<M> {
    pub fn call(op: Op, id: Option<RequestId>, permit: Permit) -> (Self, Pending<M::Reply>) {
        let (promise, pending) = Pending::new();
        // Each id is a session of its own, with a single operation.
        let once = id.map(|RequestId(session)| (session, Seq::new(1)));
        (Self::Operation { op, once, caller: Caller::Program(promise), permit }, pending)
    }

    pub fn remote_call(op: Op, once: (SessionId, Seq), permit: Permit) -> (Self, Pending<Reply>) {
        let (promise, pending) = Pending::new();
        (Self::Operation { op, once: Some(once), caller: Caller::Remote(promise), permit }, pending)
    }

    pub fn move_cursor(op: Op, permit: Permit) -> (Self, Pending<()>) {
        let (promise, pending) = Pending::new();
        (Self::Operation { op, once: None, caller: Caller::Feed(promise), permit }, pending)
    }

    pub fn read<T: Send + 'static>(
        kind: ReadKind,
        look: impl FnMut(&State<M>) -> Option<Result<T, Error>> + Send + 'static,
        permit: Permit,
    ) -> (Self, Pending<T>) {
        let (watcher, pending) = watcher(look);
        (Self::Read(Read { kind, watcher, _permit: permit }), pending)
    }

    /// An id from an old state would be too old from the start, so this is a linearizable read.
    pub fn id(random: u64, permit: Permit) -> (Self, Pending<RequestId>) {
        let client = ClientId::new(random);
        let id = move |it: &State<M>| Some(Ok(RequestId(SessionId { client, since: it.writes() })));
        Self::read(ReadKind::Linearizable, id, permit)
    }

    pub fn upgrade(permit: Permit) -> (Self, Pending<()>) {
        let (watcher, pending) =
            watcher(|it: &State<M>| (it.service().now().level >= M::LEVEL).then_some(Ok(())));
        (Self::Upgrade(Read { kind: ReadKind::Condition, watcher, _permit: permit }), pending)
    }

    /// Answers that the server has ended.
    pub fn refuse(self) {
        match self {
            Self::Operation { caller, .. } => caller.answer(Err(Error::Stopped)),
            // A read answers when it is dropped.
            Self::Read(_) | Self::Upgrade(_) => {}
        }
    }
}

/// Who has sent an operation.
pub enum Caller<M: Machine> {
    Program(Promise<M::Reply>),
    /// A `Client`, which decodes the reply itself.
    Remote(Promise<Reply>),
    /// A feed that moves its cursor.
    Feed(Promise<()>),
}

impl<M: Machine> Caller<M> {
    fn answer(self, result: Result<Reply, Error>) {
        // The program may have dropped its side.
        match (self, result) {
            (Self::Program(promise), result) => {
                drop(promise.send(result.and_then(Reply::decode::<M>)));
            }
            (Self::Remote(promise), result) => drop(promise.send(result)),
            (Self::Feed(promise), Ok(Reply::Index(_))) => drop(promise.send(Ok(()))),
            (Self::Feed(promise), result) => {
                drop(promise.send(result.and_then(Reply::decode::<M>).map(drop)));
            }
        }
    }
}

/// Who waits for the result of a call to the leader.
enum Waiter<M: Machine> {
    Operation { caller: Caller<M>, has_id: bool, _permit: Permit },
    Reads(ReadBatch<State<M>>),
    Raise,
}

/// The options of a server that its requests need.
#[derive(Clone, Copy)]
pub struct Settings {
    pub timeout: Duration,
    pub stops_in_minority: bool,
    /// When the server has started, in microseconds since 1970.
    pub time_of_day: u64,
    pub stopwatch: Stopwatch,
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
    /// Answers that are sent at the end of the turn, when the status shows their entries.
    unsent: Vec<(Caller<M>, Result<Reply, Error>)>,
    /// Of the last term in which this server led.
    own_entry: OwnEntry,
    commits: CommitAnnouncer,
    snapshots: SnapshotTimer,
    long_saves: LongSaves,
    comparison: Comparison,
    duties: Duties,
    /// Whether the state is unused, and below the program's level. Calls then wait for an upgrade
    /// that was asked for, or they would get the rules of a version that never ran here. With a
    /// used state they must not wait, because a rolling upgrade can take long.
    is_new_below_level: bool,
    stops_in_minority: bool,
    has_ended: bool,
    /// The servers with which the cluster has begun.
    founders: Vec<String>,
    /// The version of the membership in the status.
    members_version: u64,
    pub status: Status,
}

impl<M: Machine> Requests<M> {
    pub fn new(id: usize, settings: Settings) -> Self {
        Self {
            calls: Calls::new(settings.timeout, settings.stopwatch),
            reads: Reads::new(),
            unsent: Vec::new(),
            own_entry: OwnEntry::default(),
            commits: CommitAnnouncer::default(),
            snapshots: SnapshotTimer::default(),
            long_saves: LongSaves::default(),
            comparison: Comparison::default(),
            duties: Duties::new(settings.time_of_day),
            is_new_below_level: M::LEVEL != 0,
            stops_in_minority: settings.stops_in_minority,
            has_ended: false,
            founders: Vec::new(),
            members_version: 0,
            status: Status { id, ..Status::default() },
        }
    }

    pub fn with_founders(mut self, founders: &[String]) -> Self {
        self.founders = founders.to_vec();
        self.status.members = list_members(None, founders).into();
        self
    }

    /// Takes the new requests, if there are any. Call this before each step.
    pub fn add(&mut self, requests: impl IntoIterator<Item = Request<M>>, now: Instant) {
        for request in requests {
            match request {
                Request::Operation { op, once, caller, permit } => {
                    let waiter =
                        Waiter::Operation { caller, has_id: once.is_some(), _permit: permit };
                    if op.of_machine().is_some() {
                        self.calls.add_throttled(op, once, waiter, now);
                    } else {
                        self.calls.add(op, once, waiter, now);
                    }
                }
                Request::Read(read) => self.reads.add(read),
                Request::Upgrade(read) => {
                    self.duties.want_level(now);
                    self.calls.blocks_new_calls = self.is_new_below_level;
                    self.reads.add(read);
                }
            }
        }
        while let Some(batch) = self.reads.next_batch(now, self.calls.timeout) {
            let op = if batch.is_timed() { Op::Tick(Stamp::default()) } else { Op::ReadIndex };
            self.calls.add(op, None, Waiter::Reads(batch), now);
        }
    }

    pub fn advance(
        &mut self,
        clients: &mut dyn Callable<MachineService<M>>,
        server: &mut Server<MachineService<M>>,
        cx: &mut Cx<'_, MachineService<M>>,
        status: &runtime::Status,
    ) {
        if let Some(op) = self.duties.next_raise::<M>(self.status.level, cx.now) {
            self.calls.add(op, None, Waiter::Raise, cx.now);
        }
        if let Some(pace) = &mut self.calls.pace {
            // The leader may be the server whose state is wrong.
            pace.may_skip = self.status.difference.is_none();
        }
        self.calls.advance(clients, server, cx, status);
        self.has_ended = server.server().has_stopped() || self.reason_to_stop().is_some();
        self.take_results(cx.now);
        self.commits.advance(server, cx);
        self.long_saves.advance(server, cx.now);
        let service = server.server().service().service();
        if !service.is_unused || service.now().level >= M::LEVEL {
            self.is_new_below_level = false;
            self.calls.blocks_new_calls = false;
        }
        let fencing_token = self.reads.waits_to_lead();
        let needs = Needs { format_2: fencing_token || service.has_tables(), fencing_token };
        let changes = service.changes;
        self.snapshots.advance(server, cx, changes);
        if !server.server().has_stopped() {
            self.comparison.advance(server, cx, needs.format_2);
        }
        self.update_status(server, cx.now);
        self.duties.lead(server, cx, self.status.leading_term, needs, &self.comparison);
        self.show_state(server);
        self.reads.expire(cx.now);
    }

    fn show_state(&mut self, server: &Server<MachineService<M>>) {
        let replica = server.server();
        if !replica.has_state() || replica.is_loading() || self.has_ended {
            return;
        }
        let (state, service) = (replica.service(), replica.service().service());
        self.reads.show(state, replica.applied().get(), service.changes);
        if service.cursors().is_some_and(|it| Some(it.term) == self.status.leading_term) {
            self.reads.show_as_leader(state, service.changes);
        }
    }

    /// Returns the difference because of which the program wants this server to stop.
    pub fn reason_to_stop(&self) -> Option<&Difference> {
        self.status.difference.as_ref().filter(|it| it.is_in_minority && self.stops_in_minority)
    }

    /// Ends the requests that have waited for too long while a new cluster lacks servers. Returns
    /// when the next is due.
    pub fn before_boot(&mut self, now: Instant) -> Option<Instant> {
        let due = self.calls.expire_queued(now, self.calls.timeout);
        self.take_results(now);
        self.reads.expire(now);
        self.status.has_started = true;
        due.into_iter().chain(self.reads.next_wakeup()).min()
    }

    fn take_results(&mut self, now: Instant) {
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
                Waiter::Operation { caller, has_id, .. } => {
                    self.unsent.push((caller, reply_of(result, has_id, self.has_ended)));
                }
                Waiter::Raise => self.duties.on_raise_ended(now),
            }
        }
    }

    fn update_status(&mut self, server: &Server<MachineService<M>>, now: Instant) {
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
        status.missing_voters =
            replica.silent_voters(now).iter().map(|it| it.index() + 1).collect();
        status.term = raft.term.get();
        status.applied = replica.applied().get();
        if let Some(members) = replica.committed_members()
            && members.version > self.members_version
        {
            self.members_version = members.version;
            status.members = list_members(Some(members), &self.founders).into();
        }
        status.level = replica.service().service().now().level;
        status.compared_up_to = self.comparison.compared_up_to;
        if status.difference != self.comparison.difference {
            status.difference.clone_from(&self.comparison.difference);
            log_difference(status.difference.as_ref());
        }
        status.snapshot_error = replica.snapshot_error().map(String::from);
        // A server that has lost its state gets no further without the others.
        if !replica.is_loading() || replica.has_lost_state() {
            status.has_started = true;
        }
    }

    /// Sends the answers.
    pub fn send_answers(&mut self) {
        self.calls.end_turn();
        for (caller, result) in self.unsent.drain(..) {
            caller.answer(result);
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
        let own = [self.comparison.next_wakeup(), self.duties.next_wakeup()];
        let own = if self.has_ended { [None, None] } else { own };
        all.into_iter().chain(own).flatten().min()
    }

    pub fn is_idle(&self) -> bool {
        self.calls.is_idle()
    }
}

fn log_difference(difference: Option<&Difference>) {
    let Some(difference) = difference else {
        return log::info!(target: LOG, "the servers that have differed are restarted or removed");
    };
    log::error!(target: LOG,
        "{difference}. Clients may get different answers from them. The usual causes are different \
         initial states, a new version that does an old operation differently, and an `apply` that \
         uses a clock, random numbers or the order of a `HashMap`"
    );
}

/// Returns what the program gets for an operation. An error must say "nothing was done" only if
/// that is certain.
fn reply_of(result: CallResult<Reply>, has_id: bool, has_ended: bool) -> Result<Reply, Error> {
    match result {
        Ok(Outcome::Done(reply) | Outcome::Refused(reply)) => Ok(reply),
        Err(Failure::Local(CallError::NotDone)) if !has_ended => Err(Error::Unavailable),
        Err(Failure::Local(CallError::NotDone | CallError::Stopped)) => Err(Error::Stopped),
        Err(Failure::Local(CallError::Busy)) => Err(Error::Busy),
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
        self.take_results(Instant::ZERO);
        // Reads that are dropped say that the server has ended.
        self.reads = Reads::new();
        self.send_answers();
    }
}
