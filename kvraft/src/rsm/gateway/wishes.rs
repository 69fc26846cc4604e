//! Passes an operator's wishes to the leader.

use super::{Cx, Gateway};
use crate::rsm::{Control, Once, Server, Service, Verdict, Wish};
use labrpc::NodeId;
use raft::Consensus;

/// How many verdicts a gateway remembers.
const MAX_VERDICTS: usize = 64;

#[doc(hidden)]
impl<S: Service, R: Consensus> Gateway<S, R> {
    /// Lets the leader take a step towards a wish. Repeat it, with the same random `token`, while its [verdict](Self::verdict) waits.
    pub fn wish(&mut self, cx: &mut Cx<'_, S, R>, token: u64, wish: Wish) {
        if let Some(calls) = &mut self.calls {
            wish.write_call(token, calls);
        }
        if let Some(leader) = self.leader {
            Server::<Once<S>, R>::tell(cx, leader, &Control::Wish(token, wish));
        }
    }

    /// Returns what a leader has last said of a wish.
    pub fn verdict(&self, token: u64) -> Option<&Verdict> {
        self.verdicts.iter().find(|it| it.0 == token).map(|it| &it.1)
    }

    pub(super) fn on_control(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, message: Control) {
        if let Some(verdict) = self.server.on_control(cx, from, message) {
            self.verdicts.retain(|it| it.0 != verdict.0);
            self.verdicts.insert(0, verdict);
            self.verdicts.truncate(MAX_VERDICTS);
        }
    }
}
