//! How a driver provides the time of day. `server/time_of_day.rs` has the rules.

use super::{Cx, Gateway};
use crate::encodings::TIME_CALL;
use crate::envelope::Envelope;
use crate::{Hosted, OnceOp, Seq, SessionId};
use labrpc::NodeId;
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};

/// A call in a recording. Add new variants at the end.
#[derive(Serialize, Deserialize)]
pub(super) enum TimeCall<O> {
    Provide,
    Doubt,
    Tell(O),
}

impl<S: Hosted, R: Extensions> Gateway<S, R> {
    /// Promises that the driver calls [`tell_time_of_day`](Self::tell_time_of_day) when the server
    /// [waits](crate::Server::waits_for_time_of_day) for that.
    #[inline]
    pub fn provide_time_of_day(&mut self) {
        if self.server.on_time_driver() {
            self.record_time_call(&TimeCall::Provide);
        }
    }

    /// Lets a leader wait for the time of day again, because its host may have been suspended.
    pub fn doubt_time_of_day(&mut self) {
        self.record_time_call(&TimeCall::Doubt);
        self.server.doubt_time_of_day();
    }

    /// Proposes the operation with the time of day. Returns false if that isn't possible yet.
    pub fn tell_time_of_day(&mut self, cx: &mut Cx<'_, S, R>, op: S::Op) -> bool {
        self.record_time_call(&TimeCall::Tell(&op));
        let op = OnceOp { session: SessionId::OWN, seq: Seq::default(), op };
        let is_proposed = self.server.propose_time_of_day(cx, op);
        self.after_step(cx);
        is_proposed
    }

    /// Returns the next message about [clocks](Envelope::CLOCK), with its sender.
    #[inline]
    pub fn next_clock_message(&mut self) -> Option<(NodeId, Envelope)> {
        let reports = &mut self.server.reports;
        let place = reports.iter().position(|(_, it)| it.kind == Envelope::CLOCK)?;
        Some(reports.remove(place))
    }

    fn record_time_call(&mut self, call: &TimeCall<&S::Op>) {
        if let Some(calls) = &mut self.calls {
            labgob::encode_into(&(TIME_CALL, call), calls);
        }
    }

    pub(super) fn repeat_time_call(&mut self, cx: &mut Cx<'_, S, R>, call: TimeCall<S::Op>) {
        match call {
            TimeCall::Provide => self.provide_time_of_day(),
            TimeCall::Doubt => self.doubt_time_of_day(),
            TimeCall::Tell(op) => drop(self.tell_time_of_day(cx, op)),
        }
    }
}
