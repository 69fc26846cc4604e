//! The clerk: a client that runs one operation after another, each exactly once, on a cluster whose
//! leader it has to find (the dissertation, section 6.2).
//!
//! Each reply says which operation it belongs to. The clerk accepts a result, or a refusal by the
//! service, from any server at any time. It accepts "not leader" only from the server that it asked
//! last, because it has already moved on from the others.

use super::{Answer, ClientId, ClientMessage, Outcome, Reply, Request, Seq};
use labrpc::{Context, Instant, NodeId, Rng};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

/// How long a clerk waits for a reply before it tries another server. On the labs' unreliable
/// network, the request takes at most 34 ms, the leader's append 34 ms, the follower's reply 7 ms,
/// and the leader's reply to the clerk 7 ms. If an append is lost, Raft sends it again after 50 ms.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(150);

/// The longest timeout for a slow or silent server, before jitter.
const MAX_REQUEST_TIMEOUT: Duration = Duration::from_millis(600);

/// The pause after all servers have replied that they are not the leader. An election takes time.
const ELECTION_PAUSE: Duration = Duration::from_millis(50);

/// The number of refusals in a row after which the clerk tries another server.
const REFUSALS_PER_SERVER: usize = 4;

/// A client of a replicated service, as a state machine that a driver steps.
///
/// The clerk sends a request to one server at a time. If the server replies that it is not the
/// leader, the clerk at once tries the leader that the reply names, or the next server if it names
/// none. If the connection to the server breaks, the clerk also tries the next one at once. With N
/// servers, the clerk pauses for 50 ms after every N such moves. If a server doesn't reply within
/// 150 ms, the clerk tries the next one.
///
/// A server that doesn't reply may be dead, unreachable or overloaded. Retries make an overload
/// worse: if all clerks retry before they get a reply, the servers do nothing but filter
/// duplicates. So the clerk keeps a timeout for each server:
///
/// - Each time a server times out during one operation, its timeout doubles, up to 600 ms. Random
///   jitter makes a doubled timeout up to a quarter longer. Later operations start with the doubled
///   timeout.
/// - When a server sends the outcome of an operation during which it hasn't timed out, its timeout
///   becomes twice its response time, but at least 150 and at most 600 ms.
/// - If a server times out only once in each operation, its timeout doesn't exceed 300 ms: a few
///   lost messages don't show that the server is slow.
/// - A server that replies "not leader" gets the initial timeout of 150 ms again.
///
/// Every request restarts the timer. Otherwise the clerk might ask the same wrong servers for ever.
/// For example, n1 is the leader of n0, n1 and n2, but n0 still believes that n2 leads. Each server
/// takes 100 ms to reply:
///
/// 1. The clerk sends to n0, with a timeout at 150 ms.
/// 2. At 100 ms, n0 names n2 as the leader. The clerk sends to n2.
/// 3. At 150 ms, the timer of the first request fires. The clerk leaves n2 and sends to n0.
/// 4. At 200 ms, n2 names n1. The clerk ignores this, because it asked n0 last.
/// 5. At 250 ms, n0 names n2 again, and so on. The clerk never sends to n1.
///
/// A clerk never gives up, because without a reply it can't know whether an operation was done.
///
/// ```
/// use kvraft::kv;
/// use kvraft::rsm::{Answer, Clerk, ClientId, ClientMessage, Outcome, Reply};
/// use labrpc::{ManualDriver, NodeId};
///
/// let mut driver = ManualDriver::<ClientMessage<_, _>>::new(NodeId::new(5));
/// let (client, server) = (ClientId::new(1), NodeId::new(0));
/// let mut clerk = Clerk::new(client, vec![server]);
/// let seq = clerk.start(&mut driver.cx(), kv::Op::Get { key: "x".into() });
/// let answer = Answer::Done(kv::Reply::Value(None));
/// clerk.on_reply(&mut driver.cx(), server, Reply { client, seq, answer });
/// assert_eq!(clerk.take_reply(), Some(Outcome::Done(kv::Reply::Value(None))));
/// ```
#[derive(Clone, Debug)]
pub struct Clerk<O, T> {
    client: ClientId,
    servers: Vec<NodeId>,
    /// The server that gets the next request: the last known leader, or the next to try.
    target: usize,
    /// The clerk's position in its pass through all servers. It is separate from `target`: even if
    /// hints lead back to a silent server again and again, the clerk must still try the others.
    cursor: usize,
    /// The timeout of each server. Servers that are not in the map have [`REQUEST_TIMEOUT`].
    timeouts: BTreeMap<NodeId, Duration>,
    seq: Seq,
    /// The operation in progress.
    call: Option<Call<O>>,
    /// The latest operation, if the service refused it, and the number of refusals in a row.
    refused: Option<(O, usize)>,
    reply: Option<Outcome<T>>,
}

/// An operation without a result.
#[derive(Clone, Debug)]
struct Call<O> {
    op: O,
    /// How often the clerk has left a server before the timeout during this attempt: the server was
    /// not the leader, or the connection to it broke.
    early_moves: usize,
    /// How often the service refused the operation before this attempt.
    refusals: usize,
    /// For each server, the time of the clerk's last request and the number of requests that have
    /// timed out. After a timeout, the response time is unknown: a reply could belong to any of the
    /// requests.
    requests: BTreeMap<NodeId, (Instant, u32)>,
    timer: Timer,
}

impl<O> Call<O> {
    fn new(op: O, refusals: usize, now: Instant) -> Self {
        let timer = Timer::Send(now);
        Self { op, early_moves: 0, refusals, requests: BTreeMap::new(), timer }
    }
}

/// What the clerk does at the next wakeup, and when.
#[derive(Clone, Copy, Debug)]
enum Timer {
    /// Give up on the present target, and send the request to the next server.
    Timeout(Instant),
    /// Send the request to the present target.
    Send(Instant),
}

impl<O: Clone + Debug, T: Clone + Debug> Clerk<O, T> {
    /// Creates a clerk. It tries the servers in the given order until it knows the leader. No other
    /// clerk may ever use the same `client` id. After a restart, the clerk needs a new one.
    ///
    /// # Panics
    /// If there are no servers.
    pub fn new(client: ClientId, servers: Vec<NodeId>) -> Self {
        assert!(!servers.is_empty(), "a clerk needs servers");
        Self {
            client,
            servers,
            target: 0,
            cursor: 0,
            timeouts: BTreeMap::new(),
            seq: Seq::default(),
            call: None,
            refused: None,
            reply: None,
        }
    }

    /// Starts an operation and returns its number. An operation that is longer than about
    /// [`raft::COMMAND_LIMIT`] when encoded never ends: no server accepts it.
    ///
    /// # Panics
    /// If the previous operation has not been answered: a clerk runs one operation at a time.
    pub fn start<M: From<ClientMessage<O, T>>>(&mut self, cx: &mut Context<'_, M>, op: O) -> Seq {
        assert!(self.call.is_none(), "{:?} has not been answered", self.call);
        self.seq = self.seq.next();
        self.reply = None;
        self.refused = None;
        self.call = Some(Call::new(op, 0, cx.now));
        self.send_request(cx);
        self.seq
    }

    /// Retries the operation that was refused, after a pause and under the same number. If an
    /// operation is still in progress, this only changes when its next request is sent.
    ///
    /// # Panics
    /// If there is no operation that was refused or is in progress.
    pub fn retry<M: From<ClientMessage<O, T>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        pause: Duration,
    ) {
        self.reply = None;
        if let Some((op, refusals)) = self.refused.take() {
            // After several refusals, try another server: this one may be a deposed leader with an
            // old state.
            if refusals.is_multiple_of(REFUSALS_PER_SERVER) {
                self.target = self.next_server();
            }
            self.call = Some(Call::new(op, refusals, cx.now));
        }
        let call = self.call.as_mut().expect("there is an operation to retry");
        if pause.is_zero() {
            self.send_request(cx);
        } else {
            call.timer = Timer::Send(cx.now + pause);
        }
    }

    /// Replaces the servers. The next request for an operation that is in progress, or was refused,
    /// goes to the new servers. These must have the sessions of the old servers, or they could
    /// repeat an operation that the old servers have done.
    ///
    /// # Panics
    /// If there are no servers.
    pub fn set_servers(&mut self, servers: Vec<NodeId>) {
        assert!(!servers.is_empty(), "a clerk needs servers");
        (self.servers, self.target, self.cursor) = (servers, 0, 0);
        // When the timer fires, start with the first new server instead of skipping it.
        if let Some(call) = &mut self.call
            && let Timer::Timeout(at) = call.timer
        {
            call.timer = Timer::Send(at);
        }
    }

    /// Returns the server that gets the next request. Right after a result, this is the server that
    /// sent it.
    pub fn target(&self) -> NodeId {
        self.servers[self.target]
    }

    /// Returns how long the clerk waits for a reply from [`target`](Clerk::target), without the
    /// random jitter.
    pub fn request_timeout(&self) -> Duration {
        self.timeouts.get(&self.target()).copied().unwrap_or(REQUEST_TIMEOUT)
    }

    /// Returns whether the service has refused the latest operation, and no retry is in progress.
    pub fn is_refused(&self) -> bool {
        self.refused.is_some()
    }

    /// Returns whether an operation is in progress.
    pub fn is_busy(&self) -> bool {
        self.call.is_some()
    }

    /// Returns the outcome of the latest operation, or `None` if it has not arrived yet.
    pub fn reply(&self) -> Option<&Outcome<T>> {
        self.reply.as_ref()
    }

    /// Removes and returns the outcome of the latest operation.
    pub fn take_reply(&mut self) -> Option<Outcome<T>> {
        self.reply.take()
    }

    /// Handles a reply. Ignores replies from other nodes than the clerk's servers, and replies that
    /// don't belong to the operation in progress.
    pub fn on_reply<M: From<ClientMessage<O, T>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        from: NodeId,
        reply: Reply<T>,
    ) {
        let Some(call) = &mut self.call else { return };
        let Some(slot) = self.servers.iter().position(|&server| server == from) else { return };
        if (reply.client, reply.seq) != (self.client, self.seq) {
            return;
        }
        let leader = match reply.answer {
            Answer::Done(reply) => return self.finish(cx.now, slot, Outcome::Done(reply)),
            Answer::Refused(reply) => return self.finish(cx.now, slot, Outcome::Refused(reply)),
            Answer::NotLeader { leader } => leader,
        };
        self.timeouts.remove(&from);
        call.requests.remove(&from);
        self.move_on(cx, slot, leader);
    }

    /// Handles the news that the connection to a node broke. If the clerk waits for a reply from
    /// this node, the request or the reply may be lost, so the clerk tries another server.
    pub fn on_lost<M: From<ClientMessage<O, T>>>(&mut self, cx: &mut Context<'_, M>, node: NodeId) {
        if let Some(slot) = self.servers.iter().position(|&server| server == node) {
            self.move_on(cx, slot, None);
        }
    }

    /// Leaves a server before its timeout, and tries `leader` or, if that is `None`, the next
    /// server.
    fn move_on<M: From<ClientMessage<O, T>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        slot: usize,
        leader: Option<NodeId>,
    ) {
        let Some(call) = &mut self.call else { return };
        // Ignore late news: the clerk has already moved on from this server.
        if slot != self.target || matches!(call.timer, Timer::Send(_)) {
            return;
        }
        call.early_moves += 1;
        // Pause after as many moves as there are servers, because an election takes time. Without
        // pauses, if two servers name each other as the leader, the clerk would send requests as
        // fast as the network allows.
        let has_tried_all = call.early_moves.is_multiple_of(self.servers.len());
        let hint = leader.and_then(|leader| self.servers.iter().position(|&it| it == leader));
        self.target = match hint {
            Some(hint) if hint != slot && !has_tried_all => {
                cx.note("redirected to leader", format_args!("{}", self.servers[hint]));
                hint
            }
            _ => self.next_server(),
        };
        if has_tried_all {
            cx.note("no leader found", format_args!("{:?}", self.seq));
            let call = self.call.as_mut().expect("an operation is in progress");
            call.timer = Timer::Send(cx.now + ELECTION_PAUSE);
        } else {
            self.send_request(cx);
        }
    }

    /// Handles the wakeup that [`next_wakeup`](Clerk::next_wakeup) asked for.
    pub fn on_wakeup<M: From<ClientMessage<O, T>>>(&mut self, cx: &mut Context<'_, M>) {
        match self.call.as_ref().map(|call| call.timer) {
            Some(Timer::Timeout(at)) if at <= cx.now => {
                cx.note("no reply", format_args!("from {}", self.servers[self.target]));
                self.on_timeout();
                self.target = self.next_server();
                self.send_request(cx);
            }
            Some(Timer::Send(at)) if at <= cx.now => self.send_request(cx),
            _ => {}
        }
    }

    /// Returns when to wake the clerk next, or `None` if no operation is in progress.
    pub fn next_wakeup(&self) -> Option<Instant> {
        self.call.as_ref().map(|call| match call.timer {
            Timer::Timeout(at) | Timer::Send(at) => at,
        })
    }

    fn next_server(&mut self) -> usize {
        let after = |slot: usize| (slot + 1) % self.servers.len();
        self.cursor = after(self.cursor);
        if self.cursor == self.target {
            self.cursor = after(self.cursor);
        }
        self.cursor
    }

    fn send_request<M: From<ClientMessage<O, T>>>(&mut self, cx: &mut Context<'_, M>) {
        let (target, timeout) = (self.target(), self.request_timeout());
        let call = self.call.as_mut().expect("an operation is in progress");
        call.timer = Timer::Timeout(cx.now + with_jitter(cx.rng, timeout, REQUEST_TIMEOUT));
        call.requests.entry(target).or_insert((cx.now, 0)).0 = cx.now;
        let request = Request { client: self.client, seq: self.seq, op: call.op.clone() };
        cx.send(target, ClientMessage::Request(request).into());
    }

    /// Raises the timeout of the present target.
    fn on_timeout(&mut self) {
        let (target, timeout) = (self.target(), self.request_timeout());
        let call = self.call.as_mut().expect("an operation is in progress");
        if let Some((_, timeouts)) = call.requests.get_mut(&target) {
            *timeouts += 1;
            let doubled = REQUEST_TIMEOUT * (1 << (*timeouts).min(8));
            self.timeouts.insert(target, doubled.clamp(timeout, MAX_REQUEST_TIMEOUT));
        }
    }

    fn finish(&mut self, now: Instant, slot: usize, outcome: Outcome<T>) {
        let call = self.call.take().expect("an operation is in progress");
        let server = self.servers[slot];
        if let Some((sent, 0)) = call.requests.get(&server) {
            let timeout = 2 * now.since(*sent);
            self.timeouts.insert(server, timeout.clamp(REQUEST_TIMEOUT, MAX_REQUEST_TIMEOUT));
        }
        if matches!(outcome, Outcome::Refused(_)) {
            self.refused = Some((call.op, call.refusals + 1));
        }
        (self.target, self.cursor) = (slot, slot);
        self.reply = Some(outcome);
    }
}

/// Makes a delay up to a quarter longer, at random, so that the clerks of a server don't all retry
/// at once. A delay of `shortest` or less stays the same.
pub fn with_jitter(rng: &mut Rng, delay: Duration, shortest: Duration) -> Duration {
    if delay <= shortest { delay } else { rng.duration(&(delay..delay + delay / 4)) }
}
