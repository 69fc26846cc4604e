//! Whether a server can serve clients now, for `GET /health`.
//!
//! Only a read that a majority confirms shows that. Other threads put their questions into an
//! inbox. The server does one read for all questions that wait, in the same way as for a client.

use crate::metrics::Metrics;
pub use crate::protocol::{Health, SERVES};
use crate::resp::ErrorReply;

use crate::protocol::Server;
use kvraft_engine::Hosted;
use labrpc::{Instant, NodeId};
use oneshot::RecvTimeoutError;
use runtime::Stopper;
use runtime::internal::is_busy;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// How long the read may take.
pub const LIMIT: Duration = Duration::from_secs(2);

/// How much longer to wait for a server that says nothing. It looks at the time twice a second.
const MARGIN: Duration = Duration::from_secs(1);

/// How often a thread that waits for an answer looks whether the server is busy.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// A load balancer must keep a server whose clients only wait for a long command. It would
/// disconnect them, and all servers are busy together.
const BUSY: &str = "this server serves clients, but a long command makes them wait";

/// Why a removed server serves no clients.
pub const REMOVED: &str = ErrorReply::Removed.text().split_at("ERR ".len()).1;

const FULL: &str = "this server has reached its limit on clients, and refuses new ones";

type Question = oneshot::Sender<Health>;

/// Returns a function with which other threads ask a server. It waits until the server has done a
/// read, for three seconds at most.
pub(crate) fn connect(server: Stopper) -> (impl Fn() -> Health + Send + Sync, Questions) {
    let (questions, inbox) = channel();
    let ask = move || {
        if server.is_stopping() {
            return Err("this server stops");
        }
        let (question, answer) = oneshot::channel();
        // If the server has ended, this drops the question, and `answer` reports that.
        let _ = questions.send(question);
        server.wake();
        for _ in 0..(LIMIT + MARGIN).as_millis() / LOOK_INTERVAL.as_millis() {
            match answer.recv_timeout(LOOK_INTERVAL) {
                Ok(health) => return health,
                Err(RecvTimeoutError::Disconnected) => return Err("this server has stopped"),
                Err(RecvTimeoutError::Timeout) if is_busy(&server) => return Ok(BUSY),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
        Err("this server hangs, for example in a sync of its disk")
    };
    (ask, Questions::new(inbox))
}

/// The questions to a server that aren't answered yet.
pub struct Questions {
    inbox: Receiver<Question>,
    waiting: Vec<Question>,
    /// The session of the read under way, and when it began.
    read: Option<(usize, Instant)>,
    pub(crate) is_removed: bool,
    pub(crate) has_hanging_disk: bool,
}

impl Questions {
    /// Creates the state for the health checks that arrive at `inbox`.
    pub fn new(inbox: Receiver<Question>) -> Self {
        Self { inbox, waiting: Vec::new(), read: None, is_removed: false, has_hanging_disk: false }
    }

    /// Creates the state for a server that gets no questions.
    pub(crate) fn none() -> Self {
        Self::new(channel().1)
    }

    /// Answers the questions whose answer is known. Returns a read if the others need one.
    /// `is_full` says whether the server is full of clients.
    pub fn next_read<S: Hosted>(
        &mut self,
        server: &Server<S>,
        now: Instant,
        is_full: impl FnOnce() -> bool,
    ) -> Option<S::Op> {
        self.waiting.extend(self.inbox.try_iter());
        if self.waiting.is_empty() {
            return None;
        }
        let mut is_waiting_for_work = false;
        if let Some((_, began)) = &mut self.read
            && server.server().is_cluster_busy(now)
            && live_leader(server).is_some()
        {
            *began = now;
            is_waiting_for_work = true;
        }
        let is_late = self.read.is_some_and(|(_, began)| now.since(began) >= LIMIT);
        if self.is_removed {
            self.answer(Err(REMOVED));
        } else if self.has_hanging_disk {
            self.answer(Err("this server's disk hangs"));
        } else if let Some(why) = obstacle(server).or_else(|| is_late.then(|| no_answer(server))) {
            self.answer(Err(why));
        } else if is_full() {
            self.answer(Err(FULL));
        } else if is_waiting_for_work {
            self.answer(Ok(BUSY));
        } else if self.read.is_none() {
            let read = S::health_read();
            if read.is_none() {
                self.answer(live_leader(server).map(|_| SERVES).ok_or_else(|| no_answer(server)));
            }
            return read;
        }
        None
    }

    /// Notes that the read has begun.
    pub fn on_read(&mut self, session: usize, now: Instant) {
        self.read = Some((session, now));
    }

    /// Takes the result of an operation if it is the read. Returns whether it is.
    pub fn on_result<S: Hosted>(
        &mut self,
        session: usize,
        is_answer: bool,
        server: &Server<S>,
        product: &impl Metrics<S>,
    ) -> bool {
        let is_read = self.read.take_if(|(own, _)| *own == session).is_some();
        if is_read {
            self.answer(if is_answer { product.health(server) } else { Err(no_answer(server)) });
        }
        is_read
    }

    /// Returns whether a read is under way.
    pub(crate) fn is_reading(&self) -> bool {
        self.read.is_some()
    }

    fn answer(&mut self, health: Health) {
        for question in self.waiting.drain(..) {
            // The other thread may no longer wait.
            let _ = question.send(health);
        }
    }
}

/// Returns the leader, unless the server has stopped hearing from it. Without a majority, no new
/// term begins, so the gateway keeps the last leader for ever.
pub fn live_leader<S: Hosted>(server: &Server<S>) -> Option<NodeId> {
    let leader = server.leader()?;
    (server.server().raft().live_leader() == Some(leader)).then_some(leader)
}

/// Returns why a server refuses some clients, although it may pass on their reads.
fn obstacle<S: Hosted>(server: &Server<S>) -> Option<&'static str> {
    let server = server.server();
    if server.has_stopped() {
        Some("this server has stopped, because it can't read a snapshot: see its log")
    } else if !server.may_vote() {
        Some("this server rejoins: it has lost its directory, and can't vote yet")
    } else if !server.has_state() {
        Some("this server loads its state from another one")
    } else {
        None
    }
}

/// Returns why a read has had no answer.
fn no_answer<S: Hosted>(server: &Server<S>) -> &'static str {
    if server.server().is_loading() {
        "this server loads its state"
    } else if live_leader(server).is_none() {
        "this server knows no leader: it may reach no majority (quorum) of the voters"
    } else {
        "no majority of the servers answers"
    }
}
