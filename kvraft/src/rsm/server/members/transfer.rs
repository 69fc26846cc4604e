//! A leader lets another server lead (the dissertation, section 3.10).
//!
//! It proposes nothing, and tells clients to retry. The receiver stands for election as soon as it has the leader's last entry. A
//! late message does no harm: at worst, it causes one election.

use super::{Control, Cx, Server};
use crate::rsm::Service;
use crate::rsm::change::WaitReason;
use labrpc::{Instant, NodeId, times};
use raft::{Consensus, LogId, Term};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The pause between two messages to the receiver.
const INTERVAL: Duration = Duration::from_millis(5);

/// After an attempt that has failed, the leader serves for this many election timeouts.
const PAUSE: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct HandOver {
    to: NodeId,
    term: Term,
    #[serde(with = "times")]
    until: Instant,
}

impl<S: Service, R: Consensus> Server<S, R> {
    fn last_hand_over(&self) -> Option<HandOver> {
        self.changes.hand_over.filter(|it| Some(it.term) == self.leading_term)
    }

    pub(in crate::rsm::server) fn hands_over(&self, now: Instant) -> bool {
        self.last_hand_over().is_some_and(|it| now < it.until)
    }

    /// Begins to hand over to a voter, or to any, if that is possible. Returns what this leader waits for.
    pub(super) fn hand_over(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        wanted: Option<NodeId>,
    ) -> WaitReason {
        let timeout = self.config.raft.election_timeout.start;
        if let Some(last) = self.last_hand_over().filter(|it| cx.now < it.until + PAUSE * timeout) {
            return WaitReason::TransferPending(last.to);
        }
        let mut why = WaitReason::NoOtherVoter;
        // The latest servers are the least likely to be replaced next.
        for to in self
            .room
            .others()
            .to_vec()
            .into_iter()
            .rev()
            .filter(|it| wanted.is_none_or(|to| to == *it))
        {
            match (self.fit_report(cx, to).map(|it| it.lacks), self.leading_term) {
                (Ok(0), Some(term)) => {
                    cx.note("hands over", format_args!("to {to}"));
                    self.changes.hand_over = Some(HandOver { to, term, until: cx.now + timeout });
                    self.changes.next_at = Some(cx.now);
                    return WaitReason::TransferBegun(to);
                }
                (Ok(lacks), _) => why = WaitReason::SuccessorBehind { server: to, lacks },
                (Err(unfit), _) => why = unfit,
            }
        }
        why
    }

    /// Tells the receiver again. Returns whether there is one.
    pub(super) fn continue_hand_over(&mut self, cx: &mut Cx<'_, S, R>) -> bool {
        let Some(HandOver { to, term, .. }) = self.last_hand_over().filter(|it| cx.now < it.until)
        else {
            return false;
        };
        Self::tell(cx, to, &Control::HandOver(term, self.raft.status().last));
        self.changes.next_at = Some(cx.now + INTERVAL);
        true
    }

    pub(super) fn on_hand_over(&mut self, cx: &mut Cx<'_, S, R>, term: Term, last: LogId) {
        let (status, report) = (self.raft.status(), self.own_report(cx, last.index));
        if (status.term, status.last) == (term, last) && report.has_state && report.has_room {
            self.raft.stand(&mut cx.nested(&mut self.outbox));
            self.after_raft(cx);
        }
    }
}
