//! Passes the operations of a program to the gateway of its server, in order, and ends those that
//! take too long.

mod detach;

pub use detach::detach;

use crate::LOG;
use crate::dispatch::Cx;
use crate::pace::{Pace, Stopwatch};
use crate::protocol::{CallError, Server};
use crate::throttle::Throttle;
use kvraft::rsm::{Outcome, Seq};
use kvraft_engine::{Hosted, NoAnswer, SessionId, check_value};
use labrpc::Instant;
use runtime::{Frontend, Status};
use std::collections::VecDeque;
use std::time::Duration;

/// The length of an encoded operation. In the log, it also has its session and its number.
pub(crate) const MAX_OPERATION: usize = raft::COMMAND_LIMIT - 64;

/// How long a call may take by default, with its time in the queue.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// A call that begins within this time hasn't waited for others.
const PROMPT: Duration = Duration::from_secs(1);

/// How many calls begin in one step. The server does nothing else meanwhile.
const MAX_AT_ONCE: usize = 1_000;

/// How many calls are under way together. The others wait, because too many would get no answer in
/// time.
const MAX_UNDER_WAY: usize = 10_000;

/// How often the calls under way are ended that the program has dropped.
const SWEEP_INTERVAL: Duration = Duration::from_millis(20);

/// Who waits for the result of a call.
pub trait Waiting {
    /// Returns whether the program has dropped the call. It then doesn't begin, and isn't repeated.
    /// Otherwise it could overwrite a later write.
    fn is_dropped(&self) -> bool;
}

/// Takes the session and the result of an operation that the program has started. Returns when it
/// began.
pub type OnCalled<'a, T> = &'a mut dyn FnMut(usize, Result<Outcome<T>, NoAnswer>) -> Instant;

/// A frontend that also takes operations from the program.
pub trait Callable<S: Hosted>: Frontend<Server<S>> {
    /// Returns false while the server can't pass an operation on, as when it has just been added.
    fn can_start(&self, server: &Server<S>, op: &S::Op, has_session: bool) -> bool;

    /// Starts an operation for the program, and returns its session. It must be
    /// [possible](Self::can_start).
    fn start_call(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        op: S::Op,
        once: Option<(SessionId, Seq)>,
    ) -> Result<usize, CallError>;

    /// Takes the calls that the gateway has recorded. They belong to the present step.
    fn collect_calls(&mut self, server: &mut Server<S>);

    /// Stops waiting for an operation, which may still take effect.
    fn cancel_call(&mut self, server: &mut Server<S>, session: usize);

    /// Does what [`Frontend::advance`] does. `on_called` takes the results of
    /// [`start_call`](Self::start_call).
    fn advance_with(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
        on_called: OnCalled<'_, S::Reply>,
    );
}

/// Returns whether the servers could decode an operation. If not, logs why.
pub(crate) fn is_decodable<S: Hosted>(op: &S::Op) -> bool {
    let log = |why: &String| {
        log::error!(target: LOG, "an operation can't be decoded: {why}: {:.1000}", format!("{op:?}"));
    };
    !S::checks_encoding() || check_value(op).inspect_err(log).is_ok()
}

/// Why a call has no outcome.
#[derive(Clone, Copy)]
pub enum Failure {
    /// This server has ended the call.
    Local(CallError),
    /// The leader has answered this.
    Leader(NoAnswer),
}

/// The outcome of a call, or why it has none.
pub type CallResult<T> = Result<Outcome<T>, Failure>;

/// The calls of a program. A `C` says who waits for each.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Calls<S: Hosted, C> {
    /// How long a call may take.
    pub timeout: Duration,
    /// Whether the gateway ends calls that began promptly. It gives more time to long ones, and on
    /// a busy link.
    has_gateway_timeout: bool,
    /// `None` if the service limits the work of a step by itself, as the store does.
    pub pace: Option<Pace>,
    /// The calls that pass the throttled ones, each with the time of its arrival.
    queue: VecDeque<(Instant, Call<S::Op, C>)>,
    throttle: Throttle<Call<S::Op, C>>,
    /// Whether the throttled calls wait until this is false again.
    pub blocks_new_calls: bool,
    by_session: Vec<Option<UnderWay<C>>>,
    under_way: usize,
    sweep_at: Instant,
    /// Whether the first call of the queue [can't start](Callable::can_start).
    is_queue_stalled: bool,
    /// The same for the first throttled call.
    is_throttle_stalled: bool,
    /// When the calls under way were made, in order, with their sessions. Some have ended.
    timed: VecDeque<(Instant, usize)>,
    /// The results may depend on writes that aren't durable yet.
    pub finished: Vec<(C, CallResult<S::Reply>)>,
}

struct Call<O, C> {
    op: O,
    once: Option<(SessionId, Seq)>,
    caller: C,
    is_throttled: bool,
}

struct UnderWay<C> {
    caller: C,
    since: Instant,
    is_throttled: bool,
    /// What the program gets if no majority answers.
    no_answer: CallError,
}

impl<S: Hosted, C: Waiting> Calls<S, C> {
    /// For a gateway that [leaves timeouts to its caller](Server::embed).
    pub fn new(timeout: Duration, stopwatch: Stopwatch) -> Self {
        Self {
            timeout,
            has_gateway_timeout: false,
            pace: Some(Pace::new(stopwatch)),
            queue: VecDeque::new(),
            throttle: Throttle::new(timeout),
            blocks_new_calls: false,
            by_session: Vec::new(),
            under_way: 0,
            sweep_at: Instant::ZERO,
            is_queue_stalled: false,
            is_throttle_stalled: false,
            timed: VecDeque::new(),
            finished: Vec::new(),
        }
    }

    /// Creates an empty queue whose calls time out when the gateway gives up.
    pub(crate) fn with_gateway_timeout(is_paced: bool) -> Self {
        let calls = Self::new(TIMEOUT, Stopwatch::Real);
        let pace = if is_paced { calls.pace } else { None };
        Self { has_gateway_timeout: true, pace, ..calls }
    }

    /// Queues an operation that is cheap to apply. `once` has the caller's own session and sequence
    /// number, if any.
    pub fn add(&mut self, op: S::Op, once: Option<(SessionId, Seq)>, caller: C, now: Instant) {
        self.queue.push_back((now, Call { op, once, caller, is_throttled: false }));
    }

    /// Queues an operation that may be slow. It waits for the throttle, and while
    /// `blocks_new_calls` is set.
    pub fn add_throttled(
        &mut self,
        op: S::Op,
        once: Option<(SessionId, Seq)>,
        caller: C,
        now: Instant,
    ) {
        if self.pace.is_none() {
            return self.add(op, once, caller, now);
        }
        self.throttle.add(Call { op, once, caller, is_throttled: true }, now);
    }

    /// Applies entries, starts and ends calls, and advances the clients.
    pub fn advance(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
    ) {
        if let Some(pace) = &mut self.pace {
            clients.collect_calls(server);
            let load = pace.advance(server, cx);
            let can_start = |it: &Call<_, _>| clients.can_start(server, &it.op, it.once.is_some());
            self.is_throttle_stalled =
                self.blocks_new_calls || !self.throttle.first().is_none_or(can_start);
            let is_open = !self.is_throttle_stalled && server.leader().is_some();
            self.throttle.update(is_open.then_some(load), cx.now);
        }
        self.expire_queued(cx.now, self.time_in_queue());
        self.expire_under_way(clients, server, cx.now);
        if cx.now >= self.sweep_at {
            self.sweep_at = cx.now + SWEEP_INTERVAL;
            self.end_dropped(clients, server);
        }
        self.start_queued(clients, server, cx);
        self.start_throttled(clients, server, cx);
        clients.advance_with(server, cx, status, &mut |session, result| {
            let UnderWay { caller, since, no_answer, .. } = self.take(session, result.is_ok());
            let result = result.map_err(|why| match why {
                NoAnswer::NoMajority => Failure::Local(no_answer),
                why => Failure::Leader(why),
            });
            self.finished.push((caller, result));
            since
        });
        if let Some(pace) = &mut self.pace {
            pace.end_step(server);
        }
    }

    /// Notes that the answers of a turn leave, so that the next turn may apply entries.
    pub fn end_turn(&mut self) {
        if let Some(pace) = &mut self.pace {
            pace.end_turn();
        }
    }

    /// Returns how long a call may wait in the queue. Under overload, each call would otherwise
    /// begin just before its deadline, and end with an unknown outcome.
    fn time_in_queue(&self) -> Duration {
        if self.under_way > 0 { self.timeout / 2 } else { self.timeout }
    }

    /// Returns how many calls may begin in one step.
    fn room(&self) -> usize {
        MAX_AT_ONCE.min(MAX_UNDER_WAY - self.under_way)
    }

    fn start_queued(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
    ) {
        self.is_queue_stalled = false;
        for _ in 0..self.room() {
            let Some((since, call)) = self.queue.pop_front() else { break };
            if !clients.can_start(server, &call.op, call.once.is_some()) {
                self.is_queue_stalled = true;
                self.queue.push_front((since, call));
                break;
            }
            self.start(clients, server, cx, since, call);
        }
    }

    fn start_throttled(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
    ) {
        for _ in 0..self.room().min(self.throttle.room()) {
            let Some(Call { op, once, .. }) = self.throttle.first() else { break };
            if !clients.can_start(server, op, once.is_some()) {
                break;
            }
            let waits_for_level = S::needs(op) > server.server().disk_level();
            let Some((since, call)) = self.throttle.begin(waits_for_level) else { break };
            self.start(clients, server, cx, since, call);
        }
    }

    fn start(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        since: Instant,
        Call { op, once, caller, is_throttled }: Call<S::Op, C>,
    ) {
        let no_answer = if S::is_read(&op) { CallError::NotDone } else { CallError::Unknown };
        let started = if caller.is_dropped() {
            Err(CallError::NotDone)
        } else {
            clients.start_call(server, cx, op, once)
        };
        match started {
            Ok(session) => {
                if session >= self.by_session.len() {
                    self.by_session.resize_with(session + 1, || None);
                }
                self.by_session[session] =
                    Some(UnderWay { caller, since, is_throttled, no_answer });
                self.under_way += 1;
                if !self.has_gateway_timeout || cx.now > since + PROMPT {
                    // A throttled call can be older than those under way.
                    let place = self.timed.partition_point(|it| it.0 <= since);
                    self.timed.insert(place, (since, session));
                }
            }
            Err(why) => {
                if is_throttled {
                    self.throttle.on_end(false);
                }
                self.finished.push((caller, Err(Failure::Local(why))));
            }
        }
    }

    fn take(&mut self, session: usize, has_answer: bool) -> UnderWay<C> {
        self.under_way -= 1;
        let call = self.by_session[session].take().expect("this call is under way");
        if call.is_throttled {
            self.throttle.on_end(has_answer);
        }
        call
    }

    /// Ends the calls that can't begin in time. Returns when the next one is due.
    pub fn expire_queued(&mut self, now: Instant, limit: Duration) -> Option<Instant> {
        let late = self.queue.partition_point(|(since, _)| *since + limit <= now);
        for (_, Call { caller, .. }) in self.queue.drain(..late) {
            self.finished.push((caller, Err(Failure::Local(CallError::NotDone))));
        }
        while let Some((Call { caller, .. }, why)) = self.throttle.next_refused(now) {
            self.finished.push((caller, Err(Failure::Local(why))));
        }
        self.next_expiry(limit)
    }

    /// Returns when to look at the calls that haven't begun. `limit` is that of the queue.
    fn next_expiry(&self, limit: Duration) -> Option<Instant> {
        let queued = self.queue.front().map(|(since, _)| *since + limit);
        queued.into_iter().chain(self.throttle.next_wakeup()).min()
    }

    fn end_dropped(&mut self, clients: &mut dyn Callable<S>, server: &mut Server<S>) {
        if self.under_way == 0 {
            return;
        }
        for session in 0..self.by_session.len() {
            if self.by_session[session].as_ref().is_some_and(|it| it.caller.is_dropped()) {
                let UnderWay { caller, no_answer, .. } = self.take(session, false);
                clients.cancel_call(server, session);
                self.finished.push((caller, Err(Failure::Local(no_answer))));
            }
        }
    }

    fn expire_under_way(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        now: Instant,
    ) {
        while let Some(&(since, session)) = self.timed.front() {
            if self.by_session[session].as_ref().is_some_and(|it| it.since == since) {
                if now < since + self.timeout && !server.server().has_stopped() {
                    return;
                }
                let UnderWay { caller, no_answer, .. } = self.take(session, false);
                // A store with groups may have sent it elsewhere.
                let is_unsent = !self.has_gateway_timeout && server.is_unsent(session);
                let why = if is_unsent { CallError::NotDone } else { no_answer };
                clients.cancel_call(server, session);
                self.finished.push((caller, Err(Failure::Local(why))));
            }
            self.timed.pop_front();
        }
    }

    /// Returns when a call must start or time out, or an entry be applied.
    pub fn next_wakeup(&self) -> Option<Instant> {
        let is_ready = !self.queue.is_empty() && !self.is_queue_stalled || self.throttle.room() > 0;
        if is_ready && self.room() > 0 || self.pace.as_ref().is_some_and(Pace::has_backlog) {
            return Some(Instant::ZERO);
        }
        let queued = self.next_expiry(self.time_in_queue());
        let sweep = (self.under_way > 0).then_some(self.sweep_at);
        self.timed
            .front()
            .map(|it| it.0 + self.timeout)
            .into_iter()
            .chain(queued)
            .chain(sweep)
            .min()
    }

    /// Returns whether every call has its result, is under way, or can't begin.
    pub fn is_idle(&self) -> bool {
        (self.queue.is_empty() || self.is_queue_stalled)
            && (self.throttle.first().is_none() || self.is_throttle_stalled)
            && self.finished.is_empty()
    }

    /// Ends all calls, because the server ends.
    pub fn give_up(&mut self) {
        for UnderWay { caller, no_answer, .. } in self.by_session.drain(..).flatten() {
            self.finished.push((caller, Err(Failure::Local(no_answer))));
        }
        let queued = self.queue.drain(..).map(|(_, call)| call);
        for Call { caller, .. } in queued.chain(self.throttle.drain()) {
            self.finished.push((caller, Err(Failure::Local(CallError::Stopped))));
        }
    }
}
