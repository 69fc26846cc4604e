//! Passes the operations of a program to the gateway of its server, in order, and ends those that
//! take too long.

use crate::dispatch::Cx;
use crate::protocol::{CallError, Server};
use kvraft_rsm::internal::check_value;
use kvraft_rsm::{NoAnswer, Outcome, Seq, Service, SessionId};
use labrpc::Instant;
use runtime::{Frontend, Status};
use std::collections::VecDeque;
use std::time::Duration;

/// The log target, by which users filter.
const LOG: &str = "replicated::calls";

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

/// Takes the session and the result of an operation that the program has started. Returns when it
/// began.
pub type OnCalled<'a, T> = &'a mut dyn FnMut(usize, Result<Outcome<T>, NoAnswer>) -> Instant;

/// A frontend that also takes operations from the program.
pub trait Callable<S: Service>: Frontend<Server<S>> {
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
pub(crate) fn is_decodable<S: Service>(op: &S::Op) -> bool {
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
pub struct Calls<S: Service, C> {
    /// How long a call may take.
    pub timeout: Duration,
    /// Whether the gateway ends calls that began promptly. It gives more time to long ones, and on
    /// a busy link.
    has_gateway_timeout: bool,
    queue: VecDeque<Queued<S::Op, C>>,
    /// Calls that join the queue when `blocks_new_calls` is false. Other calls pass them meanwhile.
    blocked: VecDeque<Queued<S::Op, C>>,
    /// Whether new calls are blocked until this is false again.
    pub blocks_new_calls: bool,
    by_session: Vec<Option<UnderWay<C>>>,
    under_way: usize,
    /// Whether the first call of the queue [can't start](Callable::can_start).
    is_queue_stalled: bool,
    /// When the calls under way were made, in order, with their sessions. Some have ended.
    timed: VecDeque<(Instant, usize)>,
    /// The results may depend on writes that aren't durable yet.
    pub finished: Vec<(C, CallResult<S::Reply>)>,
}

struct Queued<O, C> {
    op: O,
    once: Option<(SessionId, Seq)>,
    caller: C,
    since: Instant,
}

struct UnderWay<C> {
    caller: C,
    since: Instant,
    /// What the program gets if no majority answers.
    no_answer: CallError,
}

impl<S: Service, C> Calls<S, C> {
    /// For a gateway that [leaves timeouts to its caller](Server::embed).
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            has_gateway_timeout: false,
            queue: VecDeque::new(),
            blocked: VecDeque::new(),
            blocks_new_calls: false,
            by_session: Vec::new(),
            under_way: 0,
            is_queue_stalled: false,
            timed: VecDeque::new(),
            finished: Vec::new(),
        }
    }

    /// Creates an empty queue whose calls time out when the gateway gives up.
    pub(crate) fn with_gateway_timeout() -> Self {
        Self { has_gateway_timeout: true, ..Self::new(TIMEOUT) }
    }

    /// Queues an operation. `once` has the caller's own session and sequence number, if any.
    pub fn add(&mut self, op: S::Op, once: Option<(SessionId, Seq)>, caller: C, now: Instant) {
        self.queue.push_back(Queued { op, once, caller, since: now });
    }

    /// Adds a call that doesn't begin while `blocks_new_calls` is set.
    pub fn add_or_hold(
        &mut self,
        op: S::Op,
        once: Option<(SessionId, Seq)>,
        caller: C,
        now: Instant,
    ) {
        let queue = if self.blocks_new_calls { &mut self.blocked } else { &mut self.queue };
        queue.push_back(Queued { op, once, caller, since: now });
    }

    fn has_released_calls(&self) -> bool {
        !self.blocks_new_calls && !self.blocked.is_empty()
    }

    /// Starts and ends calls, and advances the clients.
    pub fn advance(
        &mut self,
        clients: &mut dyn Callable<S>,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        status: &Status,
    ) {
        self.expire_queued(cx.now, self.time_in_queue());
        self.expire_under_way(clients, server, cx.now);
        if self.has_released_calls() {
            self.queue.append(&mut self.blocked);
            self.queue.make_contiguous().sort_by_key(|it| it.since);
        }
        self.start(clients, server, cx);
        clients.advance_with(server, cx, status, &mut |session, result| {
            let UnderWay { caller, since, no_answer } = self.take(session);
            let result = result.map_err(|why| match why {
                NoAnswer::NoMajority => Failure::Local(no_answer),
                why => Failure::Leader(why),
            });
            self.finished.push((caller, result));
            since
        });
    }

    /// Returns how long a call may wait in the queue. Under overload, each call would otherwise
    /// begin just before its deadline, and end with an unknown outcome.
    fn time_in_queue(&self) -> Duration {
        if self.under_way > 0 { self.timeout / 2 } else { self.timeout }
    }

    fn start(&mut self, clients: &mut dyn Callable<S>, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let count = MAX_AT_ONCE.min(MAX_UNDER_WAY - self.under_way).min(self.queue.len());
        let is_queue_stalled =
            |it: &Queued<_, _>| !clients.can_start(server, &it.op, it.once.is_some());
        let blocked = self.queue.iter().take(count).position(is_queue_stalled);
        self.is_queue_stalled = blocked.is_some();
        for Queued { op, once, caller, since } in self.queue.drain(..blocked.unwrap_or(count)) {
            let no_answer = if S::is_read(&op) { CallError::NotDone } else { CallError::Unknown };
            match clients.start_call(server, cx, op, once) {
                Ok(session) => {
                    if session >= self.by_session.len() {
                        self.by_session.resize_with(session + 1, || None);
                    }
                    self.by_session[session] = Some(UnderWay { caller, since, no_answer });
                    self.under_way += 1;
                    if !self.has_gateway_timeout || cx.now > since + PROMPT {
                        // A call that was held can be older than those under way.
                        let place = self.timed.partition_point(|it| it.0 <= since);
                        self.timed.insert(place, (since, session));
                    }
                }
                Err(why) => self.finished.push((caller, Err(Failure::Local(why)))),
            }
        }
    }

    fn take(&mut self, session: usize) -> UnderWay<C> {
        self.under_way -= 1;
        self.by_session[session].take().expect("this call is under way")
    }

    /// Ends the calls that couldn't begin in time. Returns when the next one is due.
    pub fn expire_queued(&mut self, now: Instant, limit: Duration) -> Option<Instant> {
        for (queue, limit) in [(&mut self.queue, limit), (&mut self.blocked, self.timeout)] {
            let late = queue.partition_point(|it| it.since + limit <= now);
            for Queued { caller, .. } in queue.drain(..late) {
                self.finished.push((caller, Err(Failure::Local(CallError::NotDone))));
            }
        }
        self.next_expiry(limit)
    }

    /// Returns when the next call that hasn't begun is late. `limit` is that of the queue.
    fn next_expiry(&self, limit: Duration) -> Option<Instant> {
        let blocked = self.blocked.front().map(|it| it.since + self.timeout);
        self.queue.front().map(|it| it.since + limit).into_iter().chain(blocked).min()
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
                let UnderWay { caller, no_answer, .. } = self.take(session);
                // A store with groups may have sent it elsewhere.
                let is_unsent = !self.has_gateway_timeout && server.is_unsent(session);
                let why = if is_unsent { CallError::NotDone } else { no_answer };
                clients.cancel_call(server, session);
                self.finished.push((caller, Err(Failure::Local(why))));
            }
            self.timed.pop_front();
        }
    }

    /// Returns when a call must start or time out.
    pub fn next_wakeup(&self) -> Option<Instant> {
        let can_start =
            !self.queue.is_empty() && self.under_way < MAX_UNDER_WAY && !self.is_queue_stalled;
        if can_start || self.has_released_calls() {
            return Some(Instant::ZERO);
        }
        let queued = self.next_expiry(self.time_in_queue());
        self.timed.front().map(|it| it.0 + self.timeout).into_iter().chain(queued).min()
    }

    /// Returns whether every call has its result.
    pub fn is_idle(&self) -> bool {
        (self.queue.is_empty() || self.is_queue_stalled) && self.finished.is_empty()
    }

    /// Ends all calls, because the server ends.
    pub fn give_up(&mut self) {
        self.queue.append(&mut self.blocked);
        let under_way = self.by_session.drain(..).flatten().map(|it| (it.caller, it.no_answer));
        let all = under_way.chain(self.queue.drain(..).map(|it| (it.caller, CallError::Stopped)));
        self.finished.extend(all.map(|(caller, why)| (caller, Err(Failure::Local(why)))));
    }
}
