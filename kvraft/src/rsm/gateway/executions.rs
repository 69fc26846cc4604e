//! What a driver needs to run operations [at the leader](Service::runs_at_leader).

use super::{Cx, Gateway};
use crate::rsm::Service;
use crate::rsm::executions::ExecutionResults;
use raft::Consensus;

#[doc(hidden)]
impl<S: Service, R: Consensus> Gateway<S, R> {
    /// Answers the reads of an [execution](crate::rsm::Server::next_execution), and proposes the effects of its writes. A recording has
    /// the results, so a replay needs no driver.
    pub fn finish_execution(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        results: ExecutionResults<S::Op, S::Reply>,
    ) {
        if let Some(calls) = &mut self.calls {
            results.write_call(calls);
        }
        self.server.finish_execution(cx, results);
    }

    // TEMPORARY
    pub fn finish_round(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        results: ExecutionResults<S::Op, S::Reply>,
    ) {
        self.finish_execution(cx, results);
    }

    /// Returns the service, for changes on which no step depends. Recordings lack them.
    #[inline]
    pub fn unrecorded_service(&mut self) -> &mut S {
        self.server.service_mut().service_mut()
    }
}
