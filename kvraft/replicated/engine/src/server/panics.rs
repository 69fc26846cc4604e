//! Calls the service, and logs the operation if it panics.

use super::{Cx, Host, Server};
use crate::{Hosted, Outcome};
use raft::beyond::Extensions;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The users of the library know only the name `replicated`.
const LOG: &str = "replicated::server";

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Applies a read that is not in the log. If the service panics, a server with a gateway goes
    /// on: the client gets no answer, and nothing has changed.
    pub(super) fn read(&mut self, cx: &mut Cx<'_, S, R>, op: &S::Op) -> Option<Outcome<S::Reply>> {
        if self.host == Host::Clerks {
            return Some(self.service.apply(op));
        }
        let outcome = catch_unwind(AssertUnwindSafe(|| self.service.apply(op))).ok();
        if outcome.is_none() {
            let op = format!("{op:?}");
            log::error!(
                target: LOG,
                "the service panics at a read, which gets no answer: {op:.1000}"
            );
            self.refused += 1;
            cx.note("refused", format_args!("the service panics at {op}"));
        }
        outcome
    }

    /// Applies an operation that is in the log. If the service panics, so will all other servers,
    /// and again after each start. So this logs which operation it was.
    pub(super) fn apply_to_service(&mut self, op: &S::Op) -> Outcome<S::Reply> {
        self.service.on_entry(self.applied);
        let outcome = catch_unwind(AssertUnwindSafe(|| self.service.apply(op)));
        outcome.unwrap_or_else(|panic| {
            let (entry, op) = (self.applied, format!("{op:?}"));
            log::error!(
                target: LOG,
                "the service panics at entry {entry} of the log: {op:.1000}. All servers have this entry, so each one \
                 ends here. Correct 'apply', so that it answers this operation, and start the new program on all \
                 servers. Nothing is lost"
            );
            resume_unwind(panic)
        })
    }
}
