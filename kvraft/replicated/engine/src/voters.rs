//! The other voters, and which of them may be alive.

use labrpc::{Instant, NodeId};
use litemap::LiteMap;
use std::time::Duration;

/// How long a server believes what it has last heard from another one.
const RECENT: Duration = Duration::from_millis(3500);

/// A running server answers its leader several times in this time.
const PROMPT: Duration = Duration::from_secs(1);

/// Returns whether there is such a time, and it is [recent](RECENT).
pub(crate) fn is_recent(at: Option<&Instant>, now: Instant) -> bool {
    at.is_some_and(|at| now < *at + RECENT)
}

/// What a leader knows of the other voters at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Voters<'a> {
    /// All voters but this server.
    pub others: &'a [NodeId],
    /// When each server last answered a message of Raft. Learners are in here, too.
    pub heard: &'a LiteMap<NodeId, Instant>,
    /// Only from this time on have the others got requests from this server.
    pub leading_since: Instant,
    pub now: Instant,
}

impl Voters<'_> {
    /// Returns whether a server has answered lately.
    pub(crate) fn is_heard(&self, server: NodeId) -> bool {
        is_recent(self.heard.get(&server), self.now)
    }

    /// Returns whether a server has had the time to answer, and hasn't.
    pub(crate) fn is_silent(&self, server: NodeId) -> bool {
        !is_recent(Some(&self.leading_since), self.now) && !self.is_heard(server)
    }

    /// Returns whether a voter has stopped answering, but doesn't count as silent yet.
    pub(crate) fn has_recent_failure(&self) -> bool {
        let mut last_answers = self.others.iter().filter_map(|server| self.heard.get(server));
        last_answers.any(|at| *at + PROMPT <= self.now && self.now < *at + RECENT)
    }

    /// Returns whether a majority passes a test, and each voter that may be alive. This server
    /// counts as passing.
    pub(crate) fn are_enough(&self, test: impl Fn(NodeId) -> bool) -> bool {
        let passing = self.others.iter().filter(|id| test(**id)).count();
        let is_majority = 2 * passing >= self.others.len();
        is_majority && self.others.iter().all(|id| test(*id) || self.is_silent(*id))
    }

    /// Returns the other voters that fail a test.
    pub(crate) fn failing(&self, test: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        self.others.iter().copied().filter(|id| !test(*id)).collect()
    }
}
