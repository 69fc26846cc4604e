//! What other packages of this workspace need of a [`Raft`]. It may change in any version.

use super::Raft;
use crate::configurations::Lag;
use labrpc::{Instant, NodeId};

#[doc(hidden)]
impl Raft {
    /// Returns the [leader](crate::Consensus::leader), unless this server believes that it is gone.
    /// `replicated` shows it in the status of a replica.
    pub fn live_leader(&self) -> Option<NodeId> {
        let node = &self.node;
        node.leader.filter(|leader| *leader == node.me || !node.leader_lost)
    }

    /// Marks all followers as keeping up. `exhaustive` needs this, because its search has no clock.
    pub fn assume_all_keep_up(&mut self, now: Instant) {
        self.node.timers.lags = vec![Lag::caught_up(now); self.node.peers.len()];
    }
}
