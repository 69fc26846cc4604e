//! A leader that is told to stop first transfers its leadership, so that clients wait for no
//! election timeout.

use super::dispatch::Cx;
use super::protocol::Server;
use kvraft_engine::{ChangeRequest, Hosted};
use labrpc::Instant;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// How long the server tries. The others may stop too, or have a program that can't take over.
const LIMIT: Duration = Duration::from_millis(300);

#[derive(Default)]
pub(crate) struct LeadershipTransfer {
    /// When to try again. `None` unless the server stops, and waits for its successor.
    next_attempt: Option<Instant>,
    /// When to give up. The first attempt sets it.
    deadline: Option<Instant>,
}

impl LeadershipTransfer {
    /// Lets the next step try the transfer.
    pub(crate) fn begin(&mut self) {
        self.next_attempt = Some(Instant::ZERO);
    }

    /// Returns `None` if the server needn't wait for a transfer.
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.next_attempt
    }

    /// Asks for the transfer again if that is due. `has_others` says whether any other server is
    /// connected.
    pub(crate) fn advance<S: Hosted>(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        has_others: bool,
    ) {
        if self.next_attempt.is_none_or(|at| cx.now < at) {
            return;
        }
        self.next_attempt = None;
        if !has_others || server.server().leading_term().is_none() {
            return;
        }
        let deadline = *self.deadline.get_or_insert(cx.now + LIMIT);
        if cx.now < deadline {
            // No client asks for the outcome, so any token will do.
            server.request_change(cx, 0, ChangeRequest::StepDown(cx.me));
            self.next_attempt = Some(cx.now + RETRY_INTERVAL);
        }
    }
}
