//! A leader that is told to stop hands over first, so that clients wait for no election timeout.

use crate::host::dispatch::Cx;
use crate::host::protocol::Server;
use kvraft::rsm::{Service, Wish};
use labrpc::Instant;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(2);

/// The others may stop too, or have a program that can't take over.
const LIMIT: Duration = Duration::from_millis(300);

#[derive(Default)]
pub struct Farewell {
    /// When to try again. `None` unless the server stops, and waits for its successor.
    pub due: Option<Instant>,
    until: Option<Instant>,
}

impl Farewell {
    pub fn advance<S: Service>(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
        has_others: bool,
    ) {
        if self.due.take_if(|at| *at <= cx.now).is_some()
            && has_others
            && server.server().leading_term().is_some()
            && cx.now < *self.until.get_or_insert(cx.now + LIMIT)
        {
            server.wish(cx, 0, Wish::StepDown(cx.me));
            self.due = Some(cx.now + INTERVAL);
        }
    }
}
