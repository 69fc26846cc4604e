//! What `replicated::Replica` needs from a gateway. Recordings lack these calls.

use super::{Cx, Gateway};
use crate::rsm::Service;
use raft::Consensus;

#[doc(hidden)]
impl<S: Service, R: Consensus> Gateway<S, R> {
    /// Leaves timeouts to the caller, and proposes no ticks before operations: each of them has a stamp. The server stops
    /// at an entry that it can't decode, because another program has written that.
    pub fn embed(&mut self) {
        self.server.is_embedded = true;
    }

    /// Returns whether the operation of a session has never left this server.
    pub fn is_unsent(&self, session: usize) -> bool {
        self.sessions[session].pending.as_ref().is_some_and(|pending| pending.requests() == 0)
    }

    /// See [`Consensus::announce_commit`].
    pub fn announce_commit(&mut self, cx: &mut Cx<'_, S, R>) {
        self.server.announce_commit(cx);
    }
}
