//! Passes an operator's requests for membership changes to the leader.

use super::{Cx, Gateway};
use crate::rsm::change::{ChangeOutcome, ChangeRequest};
use crate::rsm::{Control, Service};
use labrpc::NodeId;
use raft::Consensus;

/// How many outcomes of membership changes a gateway remembers.
const MAX_CHANGE_OUTCOMES: usize = 64;

#[doc(hidden)]
impl<S: Service, R: Consensus> Gateway<S, R> {
    /// Lets the leader take the next step of a membership change. Repeat the call, with the same
    /// random `token`, until the [outcome](Self::change_outcome) is done or refused.
    pub fn request_change(&mut self, cx: &mut Cx<'_, S, R>, token: u64, request: ChangeRequest) {
        if let Some(calls) = &mut self.calls {
            request.write_call(token, calls);
        }
        if let Some(leader) = self.leader {
            Control::Request(token, request).send(cx, leader);
        }
    }

    /// Returns the latest answer of a leader to the request with this token.
    pub fn change_outcome(&self, token: u64) -> Option<&ChangeOutcome> {
        let (_, outcome) = self.change_outcomes.iter().find(|(of, _)| *of == token)?;
        Some(outcome)
    }

    // TEMPORARY
    pub fn wish(&mut self, cx: &mut Cx<'_, S, R>, token: u64, request: ChangeRequest) {
        self.request_change(cx, token, request);
    }

    // TEMPORARY
    pub fn verdict(&self, token: u64) -> Option<&ChangeOutcome> {
        self.change_outcome(token)
    }

    pub(super) fn on_control(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, message: Control) {
        if let Some((token, outcome)) = self.server.on_control(cx, from, message) {
            self.change_outcomes.retain(|(of, _)| *of != token);
            self.change_outcomes.insert(0, (token, outcome));
            self.change_outcomes.truncate(MAX_CHANGE_OUTCOMES);
        }
    }
}
