//! Decides when a request is sent again, and to which server.

use crate::harmless::WAITS_LONG;
use lab::labrpc::{Instant, NodeId};
use std::time::Duration;

fn timeout() -> Duration {
    Duration::from_millis(if WAITS_LONG.is_active() { 500 } else { 300 })
}

fn pause() -> Duration {
    Duration::from_millis(if WAITS_LONG.is_active() { 100 } else { 50 })
}

/// Tries the servers of a cluster in turn.
pub(crate) struct Retry {
    servers: Vec<NodeId>,
    current: usize,
    /// How often the request has been sent.
    attempts: usize,
    awaits_reply: bool,
    /// When to send next. `None` while there is no request.
    pub due: Option<Instant>,
}

impl Retry {
    pub(crate) fn new(servers: &[NodeId]) -> Self {
        Self { servers: servers.to_vec(), current: 0, attempts: 0, awaits_reply: false, due: None }
    }

    /// Starts a request, at the server that answered the previous one.
    pub(crate) fn start(&mut self, now: Instant) {
        self.attempts = 0;
        self.awaits_reply = false;
        self.due = Some(now);
    }

    /// Returns the server to send the request to, if an attempt is due.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<NodeId> {
        if self.due? > now {
            return None;
        }
        if self.awaits_reply {
            self.current = (self.current + 1) % self.servers.len();
        }
        self.attempts += 1;
        self.awaits_reply = true;
        self.due = Some(now + timeout());
        Some(self.servers[self.current])
    }

    /// Returns whether the latest attempt completes a round of all servers.
    pub(crate) fn ends_round(&self) -> bool {
        self.attempts.is_multiple_of(self.servers.len())
    }

    /// Goes on to the next server, after a pause if all have been tried.
    pub(crate) fn on_refusal(&mut self, now: Instant, from: NodeId) {
        if self.awaits_reply && from == self.servers[self.current] {
            self.awaits_reply = false;
            self.current = (self.current + 1) % self.servers.len();
            self.due = Some(if self.ends_round() { now + pause() } else { now });
        }
    }

    /// Ends the request.
    pub(crate) fn on_answer(&mut self, from: NodeId) {
        if let Some(position) = self.servers.iter().position(|server| *server == from) {
            self.current = position;
        }
        self.awaits_reply = false;
        self.due = None;
    }
}
