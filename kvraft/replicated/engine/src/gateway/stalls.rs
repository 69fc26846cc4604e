//! What a gateway does about stalls, slow services, lost messages, and clients that give up.

use super::{Cx, Gateway, Session};
use crate::encodings::STALL_CALL;
use crate::envelope::Envelope;
use crate::server::Wanted;
use crate::{ClientId, Hosted, Message, PartMessage, Seq};
use labrpc::{Instant, NodeId, Process};
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// A server has *stalled* if its next step is overdue by this time, as after a long step.
const STALL: Duration = Duration::from_secs(1);

/// A call in a recording. Add new variants at the end.
///
/// The driver makes these calls. If the gateway acted by itself, the recordings of earlier versions
/// wouldn't replay.
#[derive(Serialize, Deserialize)]
pub(super) enum StallCall {
    Withdraw(usize),
    Recover(Duration),
    CallRoll,
    Reconnected(NodeId),
    Pace,
    /// With the number of entries.
    Apply(u64),
    Erase,
    Forget(ClientId, Seq),
}

impl<S: Hosted, R: Extensions> Gateway<S, R> {
    pub(super) fn record_stall_call(&mut self, call: &StallCall) {
        if let Some(calls) = &mut self.calls {
            labgob::encode_into(&(STALL_CALL, call), calls);
        }
    }

    pub(super) fn repeat_stall_call(&mut self, cx: &mut Cx<'_, S, R>, call: &StallCall) {
        match *call {
            StallCall::Withdraw(session) => self.withdraw(session),
            StallCall::Recover(delay) => self.recover(cx.now, delay),
            StallCall::CallRoll => self.server.call_roll(cx),
            StallCall::Reconnected(peer) => self.on_reconnected(cx.now, peer),
            StallCall::Erase => self.erase(cx),
            StallCall::Forget(client, seq) => self.forget_result(cx, client, seq),
            StallCall::Pace => self.pace(),
            StallCall::Apply(mut left) => self.apply_while(cx, &mut || {
                left = left.saturating_sub(1);
                left > 0
            }),
        }
    }

    /// Tells a leader which requests have a client. Returns false for any other message.
    pub(super) fn answer_roll_call(
        &self,
        cx: &mut Cx<'_, S, R>,
        leader: NodeId,
        message: &PartMessage,
    ) -> bool {
        let question = Envelope::from_message(message).filter(|it| it.kind == Envelope::ROLL_CALL);
        let Some(Ok(asked_at)) = question.map(|it| it.open()) else { return false };
        let mut requests = BTreeSet::new();
        for (session, Session { seq, pending }) in self.sessions.iter().enumerate() {
            let is_wanted = pending.as_ref().is_some_and(|it| !it.is_withdrawn);
            requests.insert((self.client(session), if is_wanted { *seq } else { seq.next() }));
        }
        let answer = Envelope::new(Envelope::WANTED, &Wanted { asked_at, requests });
        cx.send(leader, Message::Part(answer.into_message()));
        true
    }

    /// Tells the server if it has stalled. `has_worked` says that the driver has run an execution.
    #[inline]
    pub(super) fn before_step(&mut self, now: Instant, has_worked: bool) {
        self.server.forget_past_work(now);
        if let Some(last) = self.stepped_at.replace(now)
            && now >= last + STALL
        {
            // A server that is alone and idle has no reason to take steps.
            if has_worked || self.next_wakeup().is_some_and(|at| at.max(last) + STALL <= now) {
                self.server.on_stall(last, now);
            }
        }
        self.server.forget_answered(now);
    }
}
