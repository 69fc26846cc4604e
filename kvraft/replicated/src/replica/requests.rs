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
use super::new_cluster::NewCluster;
use super::ops::{Op, Reply};
use super::reads::{ReadBatch, Reads};
use super::request::{Caller, Request, State};
use super::service::MachineService;
use super::snapshots::{LongSaves, SnapshotTimer};
use super::status::Status;
use kvraft::rsm::{Outcome, Stamp};
use kvraft_engine::NoAnswer;
use kvraft_host::calls::{Call, CallResult, Callable, Calls, Failure, Waiting};
use kvraft_host::dispatch::Cx;
use kvraft_host::inbox::Permit;
use kvraft_host::{CallError, Server, Stopwatch, list_members};
use labrpc::Instant;
use raft::{Consensus, Index, Term};
use std::time::Duration;

/// Who waits for the result of a call to the leader.
pub(crate) enum Waiter<M: Machine> {
    Operation { caller: Caller<M>, has_id: bool, _permit: Permit },
    Reads(ReadBatch<State<M>>),
    Raise,
    NewCluster,
}

impl<M: Machine> Waiting for Waiter<M> {
    fn is_dropped(&self) -> bool {
        matches!(self, Self::Operation { caller, .. } if caller.is_dropped())
    }
}

/// The options of a server that its requests need.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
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

pub(crate) struct Requests<M: Machine> {
    pub calls: Calls<MachineService<M>, Waiter<M>>,
    timeout: Duration,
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
    new_cluster: NewCluster,
    stops_in_minority: bool,
    has_ended: bool,
    /// The servers with which the cluster has begun.
    founders: Vec<String>,
    /// The version of the membership in the status.
    members_version: u64,
    pub status: Status,
}

impl<M: Machine> Requests<M> {
    pub(crate) fn new(id: usize, settings: Settings) -> Self {
        Self {
            calls: Calls::new(settings.stopwatch),
            timeout: settings.timeout,
            reads: Reads::new(),
            unsent: Vec::new(),
            own_entry: OwnEntry::default(),
            commits: CommitAnnouncer::default(),
            snapshots: SnapshotTimer::default(),
            long_saves: LongSaves::default(),
            comparison: Comparison::default(),
            duties: Duties::new(settings.time_of_day),
            new_cluster: NewCluster::new(M::LEVEL),
            stops_in_minority: settings.stops_in_minority,
            has_ended: false,
            founders: Vec::new(),
            members_version: 0,
            status: Status { id, ..Status::default() },
        }
    }

    pub(crate) fn with_founders(mut self, founders: &[String]) -> Self {
        self.founders = founders.to_vec();
        self.status.members = list_members(None, founders).into();
        self
    }

    /// Takes the new requests, if there are any. Call this before each step.
    pub(crate) fn add(&mut self, requests: impl IntoIterator<Item = Request<M>>, now: Instant) {
        for request in requests {
            match request {
                Request::Operation { op, once, caller, permit, timeout } => {
                    let mut timeout = timeout.unwrap_or(self.timeout);
                    if matches!(caller, Caller::Remote(_)) {
                        // After the server's own timeout, a client may find a better server.
                        timeout = timeout.min(self.timeout);
                    }
                    let caller =
                        Waiter::Operation { caller, has_id: once.is_some(), _permit: permit };
                    let call = Call { op, once, caller, timeout };
                    match call.op.weight() {
                        Some(weight) => self.calls.add_throttled(call, weight, now),
                        None => self.calls.add(call, now),
                    }
                }
                Request::Read(read) => self.reads.add(read),
                Request::Upgrade(read) => {
                    self.duties.wants_level = true;
                    self.reads.add(read);
                }
            }
        }
        while let Some(batch) = self.reads.next_batch(now, self.timeout) {
            let op = if batch.is_timed() { Op::Tick(Stamp::default()) } else { Op::ReadIndex };
            let timeout = batch.deadline.since(now);
            self.calls.add(Call { op, once: None, caller: Waiter::Reads(batch), timeout }, now);
        }
    }

    fn add_own(&mut self, op: Op, caller: Waiter<M>, now: Instant) {
        self.calls.add(Call { op, once: None, caller, timeout: self.timeout }, now);
    }

    pub(crate) fn advance(
        &mut self,
        clients: &mut dyn Callable<MachineService<M>>,
        server: &mut Server<MachineService<M>>,
        cx: &mut Cx<'_, MachineService<M>>,
        status: &runtime::Status,
    ) {
        self.follow_level(server, cx.now);
        if let Some(pace) = &mut self.calls.pace {
            // The leader may be the server whose state is wrong.
            pace.may_skip = self.status.difference.is_none();
        }
        self.calls.advance(clients, server, cx, status);
        self.has_ended = server.server().has_stopped();
        self.take_results(cx.now);
        self.commits.advance(server, cx);
        self.long_saves.advance(server, cx.now);
        let service = server.server().service().service();
        let fencing_token = self.reads.waits_to_lead();
        let needs = Needs { format_2: fencing_token || service.has_tables(), fencing_token };
        let changes = service.changes;
        self.snapshots.advance(server, cx, changes);
        if !server.server().has_stopped() {
            self.comparison.advance(server, cx, needs.format_2);
        }
        self.update_status(server, cx.now);
        if let Some(difference) = self.reason_to_stop() {
            server.halt(difference.to_string());
            self.withhold_answers();
        }
        self.follow_level(server, cx.now);
        self.duties.lead(server, cx, self.status.leading_term, needs, &self.comparison);
        self.show_state(server);
        self.reads.expire(cx.now);
    }

    /// Raises the level if the program has asked for that, or if the cluster is new.
    fn follow_level(&mut self, server: &Server<MachineService<M>>, now: Instant) {
        if M::LEVEL == 0 {
            return;
        }
        let replica = server.server();
        let (state, level) = (replica.service(), replica.service().service().now().level);
        // A snapshot can come before the first operation.
        let is_unused = state.service().is_unused || state.writes() == 0;
        self.new_cluster.update(is_unused && level < M::LEVEL, replica.applied().get());
        // In a rolling upgrade, the earlier program's level is enough until this one asks for more.
        let common = self.comparison.lowest_level(M::LEVEL, now);
        let (is_possible, wants_level) = (self.new_cluster.is_possible(), self.duties.wants_level);
        self.reads.are_held = is_possible && level < common;
        self.calls.blocks_new_calls = is_possible && (level < common || wants_level);
        if self.new_cluster.take_question(now) {
            self.add_own(Op::ReadIndex, Waiter::NewCluster, now);
        }
        let wanted = if self.new_cluster.is_certain() && level < common {
            common
        } else if wants_level {
            M::LEVEL
        } else {
            level
        };
        if self.duties.take_raise(level < wanted, now) {
            self.add_own(Op::raise(wanted), Waiter::Raise, now);
        }
    }

    /// Keeps back all that a wrong state has computed in this turn.
    fn withhold_answers(&mut self) {
        (self.has_ended, self.status.leading_term) = (true, None);
        self.reads = Reads::new();
        for (_, result) in &mut self.unsent {
            if result.is_ok() {
                *result = Err(Error::Unknown);
            }
        }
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

    /// Returns the difference because of which this server must stop.
    pub(crate) fn reason_to_stop(&self) -> Option<&Difference> {
        self.status.difference.as_ref().filter(|it| it.is_in_minority && self.stops_in_minority)
    }

    /// Ends the requests that have waited for too long while a new cluster lacks servers. Returns
    /// when the next is due.
    pub(crate) fn before_boot(&mut self, now: Instant) -> Option<Instant> {
        let due = self.calls.sweep_queues(now);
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
                Waiter::NewCluster => match result {
                    Ok(Outcome::Done(Reply::Index(index))) => self.new_cluster.on_index(index),
                    _ => self.new_cluster.on_failure(now),
                },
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
    pub(crate) fn send_answers(&mut self) {
        self.calls.end_turn();
        for (caller, result) in self.unsent.drain(..) {
            caller.answer(result);
        }
        self.reads.send_answers();
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let all = [
            self.calls.next_wakeup(),
            self.reads.next_wakeup(),
            self.commits.next_wakeup(),
            self.snapshots.next_wakeup(),
        ];
        let own = [
            self.comparison.next_wakeup(),
            self.duties.next_wakeup(),
            self.new_cluster.next_wakeup(),
        ];
        let own = if self.has_ended { [None; 3] } else { own };
        all.into_iter().chain(own).flatten().min()
    }

    pub(crate) fn is_idle(&self) -> bool {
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
