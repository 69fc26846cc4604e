//! Passes the operations of a program to the gateway of its server, and ends those that take too
//! long.

mod detach;

pub use detach::detach;

use crate::dispatch::Cx;
use crate::log_target::LOG;
use crate::pace::{Pace, Stopwatch, real_stopwatch};
use crate::protocol::{CallError, Server};
use crate::throttle::{End, Progress, QueueFigures, Queued, Throttle, Ticket, Weight};
use kvraft::rsm::{Outcome, Seq};
use kvraft_engine::{Hosted, NoAnswer, SessionId, check_value};
use labrpc::Instant;
use raft::Consensus;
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

/// How often the calls are ended that are dropped or late. A long queue adds to that, for each
/// call.
const SWEEP_INTERVAL: Duration = Duration::from_millis(20);
const SWEEP_PER_CALL: Duration = Duration::from_micros(2);

/// For how long a call that has lost its caller keeps its place in the throttle, unless its answer
/// comes. Its entry still costs the same.
const ABANDONED_TIME: Duration = Duration::from_secs(2);

/// The same while the whole log is applied. The call or its answer is probably lost.
const LOST_TIME: Duration = Duration::from_millis(500);

/// For how long a server that stops goes on with its queue. The runtime waits a little longer.
const STOP_TIME: Duration = Duration::from_millis(3_500);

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

/// An operation of a program. A `C` says who waits for it.
pub struct Call<O, C> {
    /// What to do.
    pub op: O,
    /// The caller's own session and sequence number, if any.
    pub once: Option<(SessionId, Seq)>,
    /// Who gets the result.
    pub caller: C,
    /// How long the call may take, with its time in the queue.
    pub timeout: Duration,
}

/// The calls of a program.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Calls<S: Hosted, C> {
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
    /// Whether the server stops and has calls left, and when it gives up on them.
    is_stopping: bool,
    stop_at: Option<Instant>,
    /// Whether the first call of the queue [can't start](Callable::can_start).
    is_queue_stalled: bool,
    /// The same for the next throttled call.
    is_throttle_stalled: bool,
    /// The results may depend on writes that aren't durable yet.
    pub finished: Vec<(C, CallResult<S::Reply>)>,
}

struct UnderWay<C> {
    /// `None` if the call only keeps its [place](ABANDONED_TIME).
    caller: Option<C>,
    since: Instant,
    timeout: Duration,
    /// `None` if the gateway ends it.
    deadline: Option<Instant>,
    ticket: Option<Ticket>,
    /// What the program gets if no majority answers.
    no_answer: CallError,
}

impl<S: Hosted, C: Waiting> Calls<S, C> {
    /// For a gateway that [leaves timeouts to its caller](Server::embed).
    pub fn new(stopwatch: Stopwatch) -> Self {
        Self {
            has_gateway_timeout: false,
            pace: Some(Pace::new(stopwatch)),
            queue: VecDeque::new(),
            throttle: Throttle::new(),
            blocks_new_calls: false,
            by_session: Vec::new(),
            under_way: 0,
            sweep_at: Instant::ZERO,
            is_stopping: false,
            stop_at: None,
            is_queue_stalled: false,
            is_throttle_stalled: false,
            finished: Vec::new(),
        }
    }

    /// Creates an empty queue whose calls time out when the gateway gives up.
    pub(crate) fn with_gateway_timeout(is_paced: bool) -> Self {
        let calls = Self::new(real_stopwatch);
        let pace = if is_paced { calls.pace } else { None };
        Self { has_gateway_timeout: true, pace, ..calls }
    }

    /// Queues an operation that is cheap to apply.
    pub fn add(&mut self, call: Call<S::Op, C>, now: Instant) {
        self.queue.push_back((now, call));
    }

    /// Queues an operation that may be slow. It waits for the throttle, and while
    /// `blocks_new_calls` is set.
    pub fn add_throttled(&mut self, call: Call<S::Op, C>, weight: Weight, now: Instant) {
        if self.pace.is_none() {
            return self.add(call, now);
        }
        self.throttle.add(Queued { since: now, timeout: call.timeout, weight, call });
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
            pace.advance(server, cx);
            let windows = &mut self.throttle.windows;
            windows.longest_turn = windows.longest_turn.max(pace.spent);
            let can_start = |it: &Queued<Call<_, _>>| {
                clients.can_start(server, &it.call.op, it.call.once.is_some())
            };
            self.is_throttle_stalled =
                self.blocks_new_calls || !self.throttle.next().is_none_or(can_start);
            let leader = if self.is_throttle_stalled { None } else { server.leader() };
            self.throttle.update(leader, cx.now);
        }
        let (commit, now) = (server.server().raft().status().commit, cx.now);
        let progress = Progress { now, commit, apply_time: self.apply_time() };
        if now >= self.sweep_at || server.server().has_stopped() {
            self.sweep_queues(now);
            self.sweep_under_way(clients, server, progress);
        }
        self.start_queued(clients, server, cx);
        self.start_throttled(clients, server, cx, progress);
        clients.advance_with(server, cx, status, &mut |session, result| {
            let UnderWay { caller, since, no_answer, .. } =
                self.take(session, End::Answered, progress);
            self.throttle.heard_at = now;
            let result = result.map_err(|why| match why {
                NoAnswer::NoMajority => Failure::Local(no_answer),
                why => Failure::Leader(why),
            });
            if let Some(caller) = caller {
                self.finished.push((caller, result));
            }
            since
        });
        if self.is_stopping {
            self.go_on_stopping(now);
        }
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
        progress: Progress,
    ) {
        for _ in 0..self.room() {
            let Some(Queued { call: Call { op, once, .. }, .. }) = self.throttle.next() else {
                break;
            };
            if !self.throttle.has_room() || !clients.can_start(server, op, once.is_some()) {
                break;
            }
            // Such a call waits for other programs, and not in a queue.
            let waits_for_level = S::needs(op) > server.server().disk_level();
            let Some((queued, refusal)) = self.throttle.take_next(cx.now) else { break };
            let Queued { call, since, weight, timeout } = queued;
            if let Some(why) = refusal {
                self.fail(call.caller, why);
            } else if let Some(session) = self.start(clients, server, cx, since, call)
                && let Some(call) = &mut self.by_session[session]
                && !waits_for_level
            {
                call.ticket = Some(self.throttle.windows.enter(weight, timeout, progress));
            }
        }
    }

    /// Returns the session of the call, unless that has ended.
    fn start(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        since: Instant,
        Call { op, once, caller, timeout }: Call<S::Op, C>,
    ) -> Option<usize> {
        let no_answer = if S::is_read(&op) { CallError::NotDone } else { CallError::Unknown };
        let started = if caller.is_dropped() {
            Err(CallError::NotDone)
        } else {
            clients.start_call(server, cx, op, once)
        };
        let session = match started {
            Ok(session) => session,
            Err(why) => {
                self.fail(caller, why);
                return None;
            }
        };
        if session >= self.by_session.len() {
            self.by_session.resize_with(session + 1, || None);
        }
        let is_timed = !self.has_gateway_timeout || cx.now > since + PROMPT;
        let (caller, deadline) = (Some(caller), is_timed.then(|| since + timeout));
        self.by_session[session] =
            Some(UnderWay { caller, since, timeout, deadline, ticket: None, no_answer });
        self.under_way += 1;
        Some(session)
    }

    fn fail(&mut self, caller: C, why: CallError) {
        self.finished.push((caller, Err(Failure::Local(why))));
    }

    fn take(&mut self, session: usize, end: End, progress: Progress) -> UnderWay<C> {
        self.under_way -= 1;
        let call = self.by_session[session].take().expect("this call is under way");
        if let Some(ticket) = &call.ticket {
            self.throttle.windows.leave(ticket, end, call.timeout, progress);
        }
        call
    }

    /// Ends the calls that can't begin in time. Returns when to do that again.
    pub fn sweep_queues(&mut self, now: Instant) -> Option<Instant> {
        for _ in 0..self.queue.len() {
            let Some((since, call)) = self.queue.pop_front() else { break };
            // Under overload, each call would otherwise begin just before its deadline.
            let limit = if self.under_way > 0 { call.timeout / 2 } else { call.timeout };
            if now >= since + limit {
                self.fail(call.caller, CallError::NotDone);
            } else {
                self.queue.push_back((since, call));
            }
        }
        for (call, why) in self.throttle.sweep(|it| it.caller.is_dropped(), now) {
            self.fail(call.caller, why);
        }
        let waiting = self.queue.len() + self.throttle.len();
        self.sweep_at = now + SWEEP_INTERVAL + SWEEP_PER_CALL * waiting as u32;
        (waiting > 0).then_some(self.sweep_at)
    }

    /// Ends the calls under way that are dropped or late.
    fn sweep_under_way(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        progress: Progress,
    ) {
        if self.under_way == 0 {
            return;
        }
        let (has_stopped, now) = (server.server().has_stopped(), progress.now);
        let is_log_applied =
            server.server().applied() >= server.server().raft().status().last.index;
        for session in 0..self.by_session.len() {
            let Some(call) = &mut self.by_session[session] else { continue };
            let may_be_lost = call.caller.is_none() && is_log_applied;
            let ends_by =
                if may_be_lost { now + ABANDONED_TIME.saturating_sub(LOST_TIME) } else { now };
            let is_late = call.deadline.is_some_and(|at| at <= ends_by || has_stopped);
            if !is_late && !call.caller.as_ref().is_some_and(C::is_dropped) {
                continue;
            }
            // A store with groups may have sent it elsewhere.
            let is_unsent = !self.has_gateway_timeout && server.is_unsent(session);
            let why = if is_unsent { CallError::NotDone } else { call.no_answer };
            let caller = call.caller.take();
            if caller.is_some() && call.ticket.is_some() && !is_unsent && !has_stopped {
                // Other callers probably wait no longer than this one.
                call.timeout = now.since(call.since);
                call.deadline = Some(now + ABANDONED_TIME);
                server.withdraw(session);
                self.throttle.on_miss();
            } else {
                self.take(session, End::GivenUp, progress);
                clients.cancel_call(server, session);
            }
            if let Some(caller) = caller {
                self.fail(caller, why);
            }
        }
    }

    /// Returns when a call must start or time out, or an entry be applied.
    pub fn next_wakeup(&self) -> Option<Instant> {
        let is_ready = !self.queue.is_empty() && !self.is_queue_stalled || self.throttle.has_room();
        let must_stop = self.is_stopping && self.stop_at.is_none();
        if is_ready && self.room() > 0
            || must_stop
            || self.pace.as_ref().is_some_and(Pace::has_work)
        {
            return Some(Instant::ZERO);
        }
        (self.under_way + self.queue.len() + self.throttle.len() > 0).then_some(self.sweep_at)
    }

    /// Returns what the metrics show.
    pub fn figures(&self, now: Instant) -> QueueFigures {
        self.throttle.figures(self.apply_time(), now)
    }

    fn apply_time(&self) -> Duration {
        self.pace.as_ref().map_or(Duration::ZERO, |it| it.apply_time)
    }

    /// Notes that the server stops.
    pub fn stop(&mut self) {
        self.is_stopping = self.pace.is_some();
    }

    /// Lets the last snapshot follow the last calls.
    fn go_on_stopping(&mut self, now: Instant) {
        let is_late = now >= *self.stop_at.get_or_insert(now + STOP_TIME);
        if let Some(pace) = &mut self.pace
            && (is_late
                || self.under_way == 0 && (self.throttle.len() == 0 || self.is_throttle_stalled))
        {
            pace.stop();
            self.is_stopping = false;
            for call in self.by_session.iter_mut().flatten() {
                call.deadline = Some(now);
            }
            self.finished.extend(
                self.throttle
                    .drain()
                    .map(|it| (it.caller, Err(Failure::Local(CallError::Stopped)))),
            );
        }
    }

    /// Returns whether every call has its result, is under way, or can't begin, and whether the
    /// last snapshot is saved.
    pub fn is_idle(&self) -> bool {
        (self.queue.is_empty() || self.is_queue_stalled)
            && (self.throttle.len() == 0 || self.is_throttle_stalled)
            && self.finished.is_empty()
            && !self.is_stopping
            && self.pace.as_ref().is_none_or(Pace::is_idle)
    }

    /// Ends all calls, because the server ends.
    pub fn give_up(&mut self) {
        for UnderWay { caller, no_answer, .. } in self.by_session.drain(..).flatten() {
            self.finished.extend(caller.map(|it| (it, Err(Failure::Local(no_answer)))));
        }
        let queued = self.queue.drain(..).map(|(_, call)| call);
        for Call { caller, .. } in queued.chain(self.throttle.drain()) {
            self.finished.push((caller, Err(Failure::Local(CallError::Stopped))));
        }
    }
}
