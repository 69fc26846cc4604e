//! A server that also passes the operations of its clients to the leader.

mod driver;
mod erasure;
mod pending;
mod recording;
mod stalls;
mod time_of_day;

pub use recording::GatewayCall;

use super::change::ChangeOutcome;
use super::server::{Control, Host, MessageOf};
use super::{
    ClientId, ClientMessage, Hosted, Message, Once, OnceOp, Outcome, Reply, Request, Seq, Server,
    SessionId,
};
use labrpc::times;
use labrpc::{Context, Instant, NodeId, Persister, Process};
use pending::{Pending, REQUEST_TIMEOUT, SlowAnswer};
use raft::beyond::Extensions;
use raft::beyond::Recordable;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The pause before a request is sent again because the server wasn't the leader, or because the
/// connection broke.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How many outcomes of membership changes a gateway remembers.
const MAX_CHANGE_OUTCOMES: usize = 64;

type Cx<'a, S, R> = Context<'a, MessageOf<Once<S>, R>>;

/// A replica that accepts operations from clients of its own and passes them to the leader.
///
/// A [`Clerk`](kvraft::rsm::Clerk) is a node of its own and searches for the leader. A gateway needs no
/// search, because the Raft beside it knows the leader. While there is no leader, operations wait.
///
/// Each client has a *session*, which does one operation at a time. The operations of a session are
/// numbered, so a write takes effect at most once, and never after the session's next one, even if
/// the gateway has given up. When a client leaves, the next one takes over its session and
/// continues its numbers. After a restart, a gateway has new sessions, and [`Once`] drops the old
/// ones later.
///
/// ```
/// use kvraft::rsm::Outcome;
/// use kvraft_engine::{Config, Gateway, Once, Server};
/// use kvraft_store::{Command, Response, Store};
/// use labrpc::{Network, NodeId, World};
/// use raft::Raft;
/// use std::time::Duration;
///
/// let mut world = World::new(1, Network::reliable());
/// let servers = [0, 1, 2].map(NodeId::new);
/// for _ in servers {
///     world.add(move |cx| {
///         let store = Once::new(Store::default());
///         let server = Server::<_, Raft>::boot(cx, &servers, store, Config::default());
///         Gateway::new(cx, server)
///     });
/// }
/// let append = Command::Append { key: "x".into(), value: "1".into() };
/// let session = world.poke(servers[0], |gateway, cx| {
///     let session = gateway.open();
///     gateway.start(cx, session, append);
///     session
/// });
/// world.run_for(Duration::from_secs(2)); // a leader is elected, whichever it is
/// let finished = world.poke(servers[0], |gateway, _| gateway.next_finished()).unwrap();
/// assert_eq!(finished, Some((session.unwrap(), Ok(Outcome::Done(Response::Integer(1))))));
/// ```
///
/// Its serialized form is its [memory](Gateway::memory). Recordings contain it without the names of
/// the fields, so the fields keep their types and their order. Only [`resume`](Gateway::resume)
/// makes a decoded gateway usable.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "R: Recordable")]
pub struct Gateway<S: Hosted, R: Extensions> {
    server: Server<Once<S>, R>,
    /// The client id of the first session. The other sessions have the next ids.
    first_id: u64,
    sessions: Vec<Session<S::Op>>,
    /// Sessions without a client.
    free: Vec<usize>,
    /// The leader to which the operations in progress were sent.
    leader: Option<NodeId>,
    /// When to check whether a request still has no reply. The pause is always the same, so the
    /// times are in order.
    timeouts: VecDeque<Timeout>,
    /// When to send the requests that are not [sent](Pending::is_sent).
    #[serde(with = "times")]
    retry_at: Option<Instant>,
    /// The last slow answer, while the link to the leader counts as busy.
    #[serde(skip)]
    slow_answer: Option<SlowAnswer>,
    /// When the last step began, unless the gateway has just been resumed.
    #[serde(skip)]
    stepped_at: Option<Instant>,
    #[serde(skip)]
    finished: VecDeque<Finished<S::Reply>>,
    /// The encoded [calls](GatewayCall) that haven't been taken yet, if they are recorded.
    #[serde(skip)]
    calls: Option<Vec<u8>>,
    /// The latest outcomes of membership changes, with their tokens. No step depends on them.
    #[serde(skip)]
    change_outcomes: Vec<(u64, ChangeOutcome)>,
    /// The last finished operation of each session that the driver numbers. No step depends on it.
    #[serde(skip)]
    driver_sessions: BTreeMap<ClientId, Seq>,
}

/// A session, and the outcome of its operation.
pub type Finished<T> = (usize, Result<Outcome<T>, NoAnswer>);

/// The reason why an operation has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoAnswer {
    /// No majority has answered in time, or a leader refuses a write that may be in its log
    /// already. The write may still take effect, but not after a later write of the same session.
    NoMajority,
    /// The session has done an operation with a higher number. This one won't take effect any more.
    Superseded,
    /// The write may have taken effect, but the servers [remember](Once) only recent writes.
    Forgotten,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Session<O> {
    /// The number of the latest operation. It goes on from one client to the next.
    seq: Seq,
    pending: Option<Pending<O>>,
}

/// When to check whether an operation still has no reply.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Timeout {
    #[serde(with = "times")]
    at: Instant,
    session: usize,
    seq: Seq,
}

impl<S: Hosted, R: Extensions> Gateway<S, R> {
    /// Adds a gateway to a server that has just booted.
    pub fn new(cx: &mut Cx<'_, S, R>, mut server: Server<Once<S>, R>) -> Self {
        server.host = Host::Gateway;
        Self {
            server,
            first_id: cx.rng.next_u64(),
            sessions: Vec::new(),
            free: Vec::new(),
            leader: None,
            timeouts: VecDeque::new(),
            retry_at: None,
            slow_answer: None,
            stepped_at: None,
            finished: VecDeque::new(),
            calls: None,
            change_outcomes: Vec::new(),
            driver_sessions: BTreeMap::new(),
        }
    }

    /// Returns the replica.
    pub fn server(&self) -> &Server<Once<S>, R> {
        &self.server
    }

    /// Begins to save the replica's state: see [`Server::save`].
    pub fn save(&mut self, cx: &mut Cx<'_, S, R>) {
        self.record(&GatewayCall::Save);
        self.server.save(cx);
    }

    /// Keeps the parts of the saved state for a while: see [`Server::on_part_read`].
    pub fn on_part_read(&mut self, now: Instant) {
        self.record(&GatewayCall::PartRead);
        self.server.on_part_read(now);
    }

    /// Returns the leader that this server knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns a session for a new client.
    pub fn open(&mut self) -> usize {
        self.record(&GatewayCall::Open);
        if let Some(session) = self.free.pop() {
            return session;
        }
        self.sessions.push(Session { seq: Seq::default(), pending: None });
        self.sessions.len() - 1
    }

    /// Frees a client's session. Returns whether the client leaves without the outcome of an
    /// operation. The operation may still take effect.
    pub fn close(&mut self, session: usize) -> bool {
        self.record(&GatewayCall::Close(session));
        let outcomes = self.finished.len();
        self.finished.retain(|(of, _)| *of != session);
        let had_outcome = self.finished.len() < outcomes;
        let was_pending = self.sessions[session].pending.take().is_some();
        self.free.push(session);
        was_pending || had_outcome
    }

    /// Starts an operation. [`next_finished`](Gateway::next_finished) returns its outcome.
    ///
    /// # Panics
    /// If an operation of this session is in progress.
    pub fn start(&mut self, cx: &mut Cx<'_, S, R>, session: usize, op: S::Op) {
        self.record(&GatewayCall::Start(session, &op));
        let (client, since) = (self.client(session), self.server.service().writes());
        let seq = self.sessions[session].seq.next();
        self.begin(cx, session, OnceOp { session: SessionId { client, since }, seq, op });
    }

    /// Starts an operation whose [`SessionId`] and number the client has chosen. The client can
    /// repeat the operation through any server, and it still takes effect once.
    ///
    /// # Panics
    /// As [`start`](Gateway::start).
    pub fn start_once(&mut self, cx: &mut Cx<'_, S, R>, session: usize, op: OnceOp<S::Op>) {
        let recorded = OnceOp { session: op.session, seq: op.seq, op: &op.op };
        self.record(&GatewayCall::StartOnce(session, recorded));
        self.begin(cx, session, op);
    }

    /// Starts an operation as [`start_once`](Gateway::start_once) does if the client has a session
    /// of its own, and otherwise as [`start`](Gateway::start) does.
    pub fn start_in(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        session: usize,
        op: S::Op,
        own: Option<(SessionId, Seq)>,
    ) {
        match own {
            Some((of, seq)) => self.start_once(cx, session, OnceOp { session: of, seq, op }),
            None => self.start(cx, session, op),
        }
    }

    fn begin(&mut self, cx: &mut Cx<'_, S, R>, session: usize, op: OnceOp<S::Op>) {
        let Session { seq, pending } = &mut self.sessions[session];
        assert!(pending.is_none(), "session {session} does one operation at a time");
        *seq = seq.next();
        *pending = Some(Pending::new(op, cx.now));
        self.timeouts.push_back(Timeout { at: cx.now + REQUEST_TIMEOUT, session, seq: *seq });
        self.send(cx, session);
    }

    /// Returns the next operation that has finished: its session and its outcome.
    pub fn next_finished(&mut self) -> Option<Finished<S::Reply>> {
        self.finished.pop_front()
    }

    /// Sends the session's request to the leader, unless it is on its way already.
    fn send(&mut self, cx: &mut Cx<'_, S, R>, session: usize) {
        let client = self.client(session);
        let Session { seq, pending: Some(pending) } = &mut self.sessions[session] else { return };
        let Some(leader) = self.leader else { return };
        if pending.is_sent() {
            return;
        }
        if pending.is_withdrawn {
            // Otherwise a copy may have started, and its client may still read the answer.
            if pending.is_void(S::is_read) {
                self.finish(session, Err(NoAnswer::Superseded));
            }
            return;
        }
        if pending.is_expired {
            return self.finish(session, Err(NoAnswer::NoMajority));
        }
        // A write says how many writes the cluster had done before it, so that `Once` can tell a
        // new session from one that it has dropped. That number is fixed when the write first
        // leaves.
        let is_own_session = pending.op.session.client == client;
        if pending.requests() == 0 && is_own_session && !S::is_read(&pending.op.op) {
            if !self.server.has_state() {
                return;
            }
            pending.op.session.since = self.server.service().writes();
        }
        // The leader would close the connection at an operation that it can't decode.
        if !self.server.is_understood(cx, leader, S::needs(&pending.op.op)) {
            self.retry_at.get_or_insert(cx.now + RETRY_PAUSE);
            return;
        }
        pending.on_sent();
        let request = Request { client, seq: *seq, op: pending.op.clone() };
        cx.send(leader, ClientMessage::Request(request).into());
    }

    fn client(&self, session: usize) -> ClientId {
        ClientId::new(self.first_id.wrapping_add(session as u64))
    }

    /// Sends every request that is not on its way to the present leader.
    fn send_all(&mut self, cx: &mut Cx<'_, S, R>) {
        self.retry_at = None;
        for session in 0..self.sessions.len() {
            self.send(cx, session);
        }
    }

    /// Returns the session with this client id, if the id is from this gateway.
    fn session_of(&self, client: ClientId) -> Option<usize> {
        let session = usize::try_from(client.get().wrapping_sub(self.first_id)).ok()?;
        (session < self.sessions.len()).then_some(session)
    }

    fn on_reply(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        reply: Reply<Result<S::Reply, NoAnswer>>,
    ) {
        self.server.on_reply(cx.now);
        let Some(session) = self.session_of(reply.client) else { return };
        let Session { seq, pending: Some(pending) } = &mut self.sessions[session] else { return };
        if *seq != reply.seq {
            return;
        }
        let Some(outcome) = pending.on_answer(from, reply.answer, S::is_read, cx.now) else {
            if !pending.is_sent() {
                self.retry_at.get_or_insert(cx.now + RETRY_PAUSE);
            }
            return;
        };
        let reply = outcome.as_ref().ok().map(Outcome::reply);
        if let Some(answer) = pending.slow_answer(reply, cx.now) {
            self.slow_answer = Some(answer);
        }
        self.finish(session, outcome);
    }

    fn finish(&mut self, session: usize, outcome: Result<Outcome<S::Reply>, NoAnswer>) {
        self.sessions[session].pending = None;
        self.finished.push_back((session, outcome));
        self.drop_timeouts();
    }

    /// Drops the timeouts at the front whose operations have ended.
    fn drop_timeouts(&mut self) {
        while let Some(timeout) = self.timeouts.front() {
            let session = &self.sessions[timeout.session];
            if session.seq == timeout.seq && session.pending.is_some() {
                return;
            }
            self.timeouts.pop_front();
        }
    }

    fn check_timeouts(&mut self, cx: &mut Cx<'_, S, R>) {
        while let Some(&Timeout { at, session, seq }) = self.timeouts.front()
            && at <= cx.now
        {
            self.timeouts.pop_front();
            self.on_timeout(cx, session, seq);
            self.drop_timeouts();
        }
    }

    /// Lets an operation without a reply wait longer, repeats it, or gives it up.
    fn on_timeout(&mut self, cx: &mut Cx<'_, S, R>, session: usize, seq: Seq) {
        let Some(pending) = &mut self.sessions[session].pending else { return };
        let next = Timeout { at: cx.now + REQUEST_TIMEOUT, session, seq };
        if self.slow_answer.is_some_and(|answer| pending.is_queued_behind(answer, cx.now)) {
            self.timeouts.push_back(next);
            return;
        }
        let is_busy = self.leader.is_some() && self.server.is_cluster_busy(cx.now);
        if is_busy && pending.may_be_delayed() {
            let is_under_way = pending.is_sent()
                && self.server.may_be_replying(&pending.op, REQUEST_TIMEOUT, cx.now);
            let serves_others = self.server.has_applied_within(REQUEST_TIMEOUT, cx.now);
            pending.on_busy_timeout(cx.now, serves_others && !is_under_way);
            self.timeouts.push_back(next);
            return self.send(cx, session);
        }
        // A program that embeds the server has its own timeouts, and closes the session then.
        let is_overdue = pending.is_overdue(cx.now) && self.server.host != Host::Program;
        if let Some(why) = pending.fallback(cx.now).or(is_overdue.then_some(NoAnswer::NoMajority)) {
            cx.note("no answer", format_args!("session {session}, {seq:?}"));
            self.sessions[session].pending = None;
            self.finished.push_back((session, Err(why)));
            return;
        }
        pending.on_timeout();
        self.timeouts.push_back(next);
        self.send(cx, session);
    }

    fn on_control(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, message: Control) {
        if let Some((token, outcome)) = self.server.on_control(cx, from, message) {
            self.change_outcomes.retain(|(of, _)| *of != token);
            self.change_outcomes.insert(0, (token, outcome));
            self.change_outcomes.truncate(MAX_CHANGE_OUTCOMES);
        }
    }

    /// Sends all requests again if the leader has changed.
    fn after_step(&mut self, cx: &mut Cx<'_, S, R>) {
        if !self.is_busy(cx.now) {
            self.slow_answer = None;
        }
        let leader = self.server.leader(cx.me);
        if leader != self.leader {
            self.leader = leader;
            self.forget_requests();
            self.send_all(cx);
        }
    }

    /// Notes that all requests on their way may be lost.
    fn forget_requests(&mut self) {
        for session in &mut self.sessions {
            if let Some(pending) = &mut session.pending {
                pending.on_lost();
            }
        }
    }
}

impl<S: Hosted, R: Extensions> Process for Gateway<S, R> {
    type Message = MessageOf<Once<S>, R>;

    fn on_message(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, message: Self::Message) {
        self.before_step(cx.now, false);
        match message {
            Message::Client(ClientMessage::Reply(reply)) => self.on_reply(cx, from, reply),
            Message::Part(part) if self.answer_roll_call(cx, from, &part) => {}
            message => {
                if let Message::Part(part) = &message
                    && let Some(control) = part.control()
                {
                    self.on_control(cx, from, control);
                } else {
                    self.server.on_message(cx, from, message);
                }
                self.after_step(cx);
            }
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_, S, R>) {
        self.before_step(cx.now, false);
        let wakeups = [self.server.next_wakeup(), self.server.next_turn_deadline()];
        if wakeups.into_iter().flatten().any(|at| at <= cx.now) {
            self.server.on_wakeup(cx);
            self.after_step(cx);
        }
        if self.server.next_change_step().is_some_and(|at| at <= cx.now) {
            self.server.advance_changes(cx);
        }
        self.check_timeouts(cx);
        if self.retry_at.is_some_and(|at| at <= cx.now) {
            self.send_all(cx);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let timeout = self.timeouts.front().map(|timeout| timeout.at);
        [self.server.next_wakeup(), self.server.next_change_step(), timeout, self.retry_at]
            .into_iter()
            .flatten()
            .chain(self.server.next_turn_deadline())
            .min()
    }

    /// Requests to that server, and replies from it, may be lost.
    fn on_lost(&mut self, cx: &mut Cx<'_, S, R>, peer: NodeId) {
        self.server.on_lost(cx, peer);
        self.after_step(cx);
        if self.leader == Some(peer) {
            self.forget_requests();
            self.retry_at = Some(cx.now + RETRY_PAUSE);
        }
    }

    fn steps_during_sync(&self) -> bool {
        self.server.steps_during_sync()
    }

    fn may_leave(&self, message: &Self::Message, disk: &dyn Persister) -> bool {
        self.server.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_, S, R>) {
        self.before_step(cx.now, false);
        self.server.on_synced(cx);
    }
}
