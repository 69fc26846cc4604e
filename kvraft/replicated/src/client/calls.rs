//! The calls of a client, from their start to their results. Each has a *tag*.
//!
//! A call whose error [can be resumed](Error::can_resume) is *suspended*. It keeps its session
//! until the program resumes or releases it.

use super::call::{Call, Next, Sessions};
use super::connection::{Connection, Sent};
use super::error::{Error, ErrorKind};
use super::queue::{Queue, Rank};
use super::route::{GroupId, Target};
use super::topology::Topology;
use kvraft_host::inbox::MAX_BYTES;
use kvraft_host::resp::{ErrorReply, Value};
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;

/// The calls for one group take at most this many times the room that is left. So a dead group
/// leaves room for the others.
const MAX_SHARE: usize = 16;

/// A server gets this part of a call's timeout less than is left, so that its refusal comes in
/// time.
const WAY_BACK: u32 = 10;

pub(crate) type OnResult = Box<dyn FnOnce(Result<Value, Error>) + Send>;

/// A call that has no result yet.
struct Running {
    call: Call,
    on_result: OnResult,
    deadline: Instant,
    /// The queue in which it waits, or has last waited.
    target: Target,
    rank: Rank,
}

impl Running {
    /// Returns whether the servers have been busy during this call, which has had no effect and has
    /// little time left. If it were sent now, it would probably end with an unknown outcome.
    fn is_too_late(&self, queue: &Queue, now: Instant) -> bool {
        let timeout = self.call.timeout;
        queue.busy_at.is_some_and(|at| self.deadline <= at + timeout)
            && self.deadline < now + 2 * timeout / WAY_BACK
            && !self.call.may_be_done()
    }
}

struct Suspended {
    call: Call,
    why: ErrorKind,
    /// If it began anew, calls that are often resumed would take all retries from the others.
    rank: Rank,
}

pub(crate) struct Calls {
    running: BTreeMap<u64, Running>,
    suspended: BTreeMap<u64, Suspended>,
    deadlines: BTreeSet<(Instant, u64)>,
    queues: BTreeMap<Target, Queue>,
    sessions: Sessions,
    /// The writes that have ended while a copy may wait at a server.
    pub abandoned: BTreeSet<u64>,
}

impl Calls {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            running: BTreeMap::new(),
            suspended: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            queues: BTreeMap::new(),
            sessions: Sessions::new(seed),
            abandoned: BTreeSet::new(),
        }
    }

    /// Queues a new call, unless too many wait.
    pub(crate) fn add(
        &mut self,
        tag: u64,
        call: Call,
        on_result: OnResult,
        topology: &Topology,
        now: Instant,
    ) {
        let target = call.target(topology);
        let room = MAX_BYTES.saturating_sub(self.queues.values().map(|it| it.weight).sum());
        let taken = self.queues.get(&target).map_or(0, |it| it.weight);
        if call.request.weight() > room {
            on_result(Err(Error::busy()));
        } else if topology.is_split() && taken / MAX_SHARE > room {
            let message = "the calls for this key's group nearly fill the clerk: send fewer ones";
            on_result(Err(Error::new(ErrorKind::Busy, message)));
        } else {
            self.start(tag, call, on_result, target, Rank::default(), now);
        }
    }

    fn start(
        &mut self,
        tag: u64,
        call: Call,
        on_result: OnResult,
        target: Target,
        rank: Rank,
        now: Instant,
    ) {
        let deadline = now + call.timeout;
        let queue = self.queues.entry(target).or_default();
        queue.weight += call.request.weight();
        queue.ready.insert(tag);
        let running = Running { call, on_result, deadline, target, rank };
        self.running.insert(tag, running);
        self.deadlines.insert((deadline, tag));
    }

    /// Gives a call its timeout once more. Its result goes to the new function.
    pub(crate) fn resume(
        &mut self,
        tag: u64,
        on_result: OnResult,
        topology: &Topology,
        now: Instant,
    ) {
        if let Some(Suspended { call, why, rank }) = self.suspended.remove(&tag) {
            let target = call.target(topology);
            self.start(tag, call, on_result, target, rank, now);
            // A program that resumes after each refusal must not spin. After a timeout, the pause
            // could take all the time again.
            if !matches!(why, ErrorKind::Unavailable | ErrorKind::Cancelled) {
                self.postpone(tag, now);
            }
        } else if let Some(running) = self.running.get_mut(&tag) {
            self.deadlines.remove(&(running.deadline, tag));
            running.deadline = now + running.call.timeout;
            self.deadlines.insert((running.deadline, tag));
            let error = Error::cancelled().with_doubt(true);
            mem::replace(&mut running.on_result, on_result)(Err(error));
        } else {
            on_result(Err(Error::not_resumable()));
        }
    }

    /// Ends a call that the program has dropped. A later copy could overwrite a later write.
    pub(crate) fn release(&mut self, tag: u64) {
        self.finish(tag, Err(Error::cancelled()));
        if let Some(suspended) = self.suspended.remove(&tag) {
            self.sessions.take_back(suspended.call);
        }
    }

    /// Returns whether the reply to a copy still matters.
    pub(crate) fn awaits(&self, copy: Sent) -> bool {
        self.running.get(&copy.tag).is_some_and(|it| it.call.number() == copy.number)
    }

    /// Returns the call that [awaits](Self::awaits) a copy.
    pub(crate) fn of_copy(&mut self, copy: Sent) -> Option<&mut Call> {
        let call = &mut self.running.get_mut(&copy.tag)?.call;
        (call.number() == copy.number).then_some(call)
    }

    /// Iterates over the targets that have calls.
    pub(crate) fn targets(&self) -> impl Iterator<Item = Target> {
        self.queues.iter().filter(|(_, queue)| queue.weight > 0).map(|(target, _)| *target)
    }

    /// Returns whether a group is one of the [targets](Self::targets).
    pub(crate) fn has_any(&self, group: GroupId) -> bool {
        self.queues.get(&Target::Group(group)).is_some_and(|it| it.weight > 0)
    }

    /// Returns how many calls wait for a connection.
    pub(crate) fn ready(&self, target: Target) -> usize {
        self.queues.get(&target).map_or(0, |it| it.ready.len())
    }

    /// Returns `None` if no call is running.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns a call whose time is over, with its tag and its target.
    pub(crate) fn next_overdue(&self, now: Instant) -> Option<(u64, Target, &Call)> {
        let (_, tag) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        let running = &self.running[tag];
        Some((*tag, running.target, &running.call))
    }

    /// Returns whether an overdue call has failed because the servers were busy.
    pub(crate) fn is_too_late(&self, tag: u64, now: Instant) -> bool {
        let running = &self.running[&tag];
        running.is_too_late(&self.queues[&running.target], now)
    }

    /// Lets the failed calls go on whose pause is over.
    pub(crate) fn advance(&mut self, now: Instant) {
        self.queues.retain(|_, queue| queue.weight > 0);
        for queue in self.queues.values_mut() {
            queue.advance(now);
        }
    }

    /// Moves the waiting calls whose slots have moved. Their old group may take none of them.
    pub(crate) fn follow_routes(&mut self, topology: &Topology) {
        let waiting: Vec<_> = self.queues.values().flat_map(Queue::waiting).collect();
        for tag in waiting {
            let running = &self.running[&tag];
            if running.call.target(topology) != running.target {
                self.queue(tag, topology);
            }
        }
    }

    /// Lets a call send another copy as soon as possible, if that is safe.
    pub(crate) fn queue(&mut self, tag: u64, topology: &Topology) {
        let Some(running) = self.running.get_mut(&tag).filter(|it| it.call.may_repeat()) else {
            return;
        };
        let weight = running.call.request.weight();
        let old = self.queues.entry(running.target).or_default();
        old.remove(tag, running.rank);
        old.weight -= weight;
        running.target = running.call.target(topology);
        let new = self.queues.entry(running.target).or_default();
        new.ready.insert(tag);
        new.weight += weight;
    }

    /// Sends a call again after a pause, if that is safe. Otherwise it fails for the reason `why`.
    pub(crate) fn retry(&mut self, tag: u64, why: &str, now: Instant) {
        let Some(running) = self.running.get(&tag) else { return };
        if !running.call.may_repeat() {
            let message = format!("{why}. This command can't be repeated safely");
            return self.finish(tag, Err(Error::new(ErrorKind::Unavailable, message)));
        }
        self.postpone(tag, now);
    }

    fn postpone(&mut self, tag: u64, now: Instant) {
        let running = self.running.get_mut(&tag).expect("the call is running");
        let queue = self.queues.entry(running.target).or_default();
        queue.remove(tag, running.rank);
        let failures = running.rank.failures.saturating_add(1);
        running.rank = Rank { is_undone: !running.call.may_be_done(), failures };
        queue.add_failed(tag, running.rank, now);
    }

    /// Keeps the new calls for a group back, because it seems dead.
    pub(crate) fn hold_new(&mut self, target: Target, now: Instant) {
        if let Some(queue) = self.queues.get_mut(&target) {
            queue.hold(|tag| self.running[tag].rank.failures == 0, now);
        }
    }

    /// Gives a connection the calls for which it has room.
    pub(crate) fn send(
        &mut self,
        target: Target,
        to: &mut Connection,
        topology: &Topology,
        now: Instant,
    ) {
        while to.has_room()
            && let Some(tag) = self.queues.get_mut(&target).and_then(|it| it.ready.pop_first())
        {
            let running = self.running.get_mut(&tag).expect("a queued call is running");
            let is_too_late = running.is_too_late(&self.queues[&target], now);
            let (call, left) = (&mut running.call, running.deadline.since(now));
            if is_too_late {
                self.finish(tag, Err(Error::too_late()));
            } else if call.target(topology) != target {
                self.queue(tag, topology);
            } else if call.lacks_route(topology) {
                self.retry(tag, "its group isn't known", now);
            } else {
                let attempt = call.next_copy(topology, &mut self.sessions);
                let way_back = (call.timeout / WAY_BACK).min(left / 2);
                to.send(tag, call, attempt, left.saturating_sub(way_back), now);
            }
        }
    }

    /// Ends a call with its reply.
    pub(crate) fn on_reply(&mut self, tag: u64, value: Value) {
        self.on_answer(tag);
        self.finish(tag, Ok(value));
    }

    /// Notes that a group has answered a call, so that the waiting calls can follow.
    fn on_answer(&mut self, tag: u64) {
        if let Some(running) = self.running.get(&tag) {
            self.queues.entry(running.target).or_default().on_answer(running.rank);
        }
    }

    /// Does what a call has decided after the error `text`.
    pub(crate) fn go_on(
        &mut self,
        tag: u64,
        next: Next,
        text: &str,
        topology: &Topology,
        now: Instant,
    ) {
        if ErrorReply::parse(text) == Some(ErrorReply::Busy)
            && let Some(running) = self.running.get(&tag)
        {
            self.queues.entry(running.target).or_default().busy_at = Some(now);
        }
        match next {
            Next::Retry => self.retry(tag, text, now),
            Next::Send => {
                self.on_answer(tag);
                self.queue(tag, topology);
            }
            Next::Fail(error) => {
                self.on_answer(tag);
                self.finish(tag, Err(error));
            }
        }
    }

    pub(crate) fn finish(&mut self, tag: u64, result: Result<Value, Error>) {
        let Some(running) = self.running.remove(&tag) else { return };
        let Running { call, on_result, deadline, target, rank, .. } = running;
        self.deadlines.remove(&(deadline, tag));
        let queue = self.queues.entry(target).or_default();
        queue.remove(tag, rank);
        queue.weight -= call.request.weight();
        let can_resume = result.as_ref().is_err_and(Error::can_resume) && call.may_repeat();
        let failure = result.as_ref().err().map(Error::kind);
        if failure.is_some() && call.may_be_done() {
            self.abandoned.insert(tag);
        }
        on_result(
            result.map_err(|it| it.with_doubt(call.may_be_done()).with_resumption(can_resume)),
        );
        match failure {
            Some(why) if can_resume => {
                self.suspended.insert(tag, Suspended { call, why, rank });
            }
            _ => self.sessions.take_back(call),
        }
    }

    /// Ends the calls that wait for a connection. After a denied login, writes in doubt keep
    /// waiting: the servers may accept the client again, and still know their outcome.
    pub(crate) fn fail_waiting(&mut self, error: &Error) {
        let waiting: Vec<_> = self.queues.values().flat_map(Queue::waiting).collect();
        for tag in waiting {
            if error.kind() != ErrorKind::Denied || !self.running[&tag].call.may_be_done() {
                self.finish(tag, Err(error.clone()));
            }
        }
    }
}
