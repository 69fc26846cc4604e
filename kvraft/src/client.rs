//! The clerk: repeats a request, always with the same ID, until a server has done it.
//!
//! A clerk can't tell a lost request from a lost reply. Its retries make an operation take effect
//! at least once. The servers' sessions make it take effect at most once.

use crate::common::{Message, Reply, Request, RequestId};
use crate::kv::Op;
use crate::rsm::{ClientId, Seq};
use labrpc::{Context, Instant, NodeId, Process};
use std::time::Duration;

/// How long to wait for a reply. A silent server may be down, or a leader without a majority.
const TIMEOUT: Duration = Duration::from_millis(200);

/// How long to wait after all servers have refused. Asking faster doesn't shorten an election.
const PAUSE: Duration = Duration::from_millis(50);

/// The clerk of one client. It runs one operation at a time.
pub struct Clerk {
    /// The ID of the latest operation.
    id: RequestId,
    servers: Vec<NodeId>,
    /// The position in `servers` of the server that gets the requests. It stays the same between
    /// operations, so the clerk searches for the leader only after a failure.
    target: usize,
    /// How many servers have refused since the last timeout, pause or result.
    refusals: usize,
    state: State,
}

enum State {
    /// No operation has started yet.
    New,
    /// The operation has no result yet. At `retry_at`, the clerk asks the next server.
    Waiting { op: Op, retry_at: Instant },
    /// The latest operation has this result.
    Done(String),
}

impl Clerk {
    /// Creates a clerk.
    #[doc(alias = "MakeClerk")]
    pub fn new(cx: &mut Context<'_, Message>, servers: &[NodeId]) -> Self {
        // The ID must be new even if this client has run before. Otherwise the servers would take
        // its operations for repetitions of old ones. 64 random bits need no coordination.
        let id = RequestId { client: ClientId::random(cx.rng), seq: Seq::default() };
        Self { id, servers: servers.to_vec(), target: 0, refusals: 0, state: State::New }
    }

    /// Starts an operation. The previous one must have its [reply](Self::reply).
    #[doc(alias = "PutAppend")]
    pub fn start(&mut self, cx: &mut Context<'_, Message>, op: Op) {
        self.id.seq = self.id.seq.next();
        self.state = State::Waiting { op, retry_at: cx.now };
        self.send(cx);
    }

    /// Returns the result of the latest operation, once it has one: the value for a get, and an
    /// empty string for a put or an append.
    pub fn reply(&self) -> Option<&str> {
        match &self.state {
            State::Done(value) => Some(value),
            State::New | State::Waiting { .. } => None,
        }
    }

    /// Sends the current operation to the target, and restarts the timer.
    fn send(&mut self, cx: &mut Context<'_, Message>) {
        if let State::Waiting { op, retry_at } = &mut self.state {
            let request = Request { id: self.id, op: op.clone() };
            cx.send(self.servers[self.target], Message::Request(request));
            *retry_at = cx.now + TIMEOUT;
        }
    }

    fn ask_next_server(&mut self, cx: &mut Context<'_, Message>) {
        self.target = (self.target + 1) % self.servers.len();
        self.send(cx);
    }

    fn on_reply(&mut self, cx: &mut Context<'_, Message>, from: NodeId, reply: Reply) {
        let State::Waiting { retry_at, .. } = &mut self.state else { return };
        match reply {
            // A result is valid whichever server sends it, because it comes from the committed log.
            Reply::Done { id, value } if id == self.id => {
                self.state = State::Done(value);
                self.refusals = 0;
            }
            // A late refusal from another server says nothing about the target, which may lead.
            Reply::NotLeader { id } if id == self.id && from == self.servers[self.target] => {
                self.refusals += 1;
                if self.refusals < self.servers.len() {
                    self.ask_next_server(cx);
                } else {
                    *retry_at = cx.now + PAUSE;
                }
            }
            Reply::Done { .. } | Reply::NotLeader { .. } => {}
        }
    }
}

impl Process for Clerk {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        if let Message::Reply(reply) = message {
            self.on_reply(cx, from, reply);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.refusals = 0;
        self.ask_next_server(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        match self.state {
            State::Waiting { retry_at, .. } => Some(retry_at),
            State::New | State::Done(_) => None,
        }
    }
}
