//! Servers that have applied the same log entries have the same state (section 2: "each state
//! machine processes the same sequence of commands and thus produces the same outputs").
//!
//! A server is checked after it has taken or loaded a snapshot, and at every sixteenth index. For a snapshot in parts, these
//! moments aren't those at which Raft sees it: see [`SnapshotsAgree`].

use super::{Digest, Monitor, Step, digest};
use crate::node::Node;
use crate::{Outcome, ensure};
use labrpc::NodeId;
use litemap::LiteMap;
use raft::Index;

/// The state is checked at the multiples of this index, because encoding it takes time.
const CHECKED_ONE_IN: u64 = 16;

#[derive(Default)]
pub struct ReplicasAgree {
    /// The digest of the first server's state at each checked index.
    states: LiteMap<Index, Digest>,
}

impl ReplicasAgree {
    fn compare(&mut self, server: NodeId, index: Index, state: &[u8]) -> Outcome {
        let digest = digest(state);
        ensure!(
            *self.states.entry(index).or_insert(digest) == digest,
            "replicas agree",
            "{server} has applied all entries up to {index}, but its state differs from that of another \
             server at this index"
        );
        Ok(())
    }
}

impl Monitor for ReplicasAgree {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let Some(last) = step.applied.last() else { return Ok(()) };
        let index = last.id.index;
        let ends_snapshot = step.view.is_some_and(|view| view.last_included().index == index);
        if !ends_snapshot && !index.get().is_multiple_of(CHECKED_ONE_IN) {
            return Ok(());
        }
        (step.state)().map_or(Ok(()), |state| self.compare(step.node, index, &state))
    }
}

/// Compares a state that a server of the store has loaded from parts with the one from which these were made. It may have
/// booted, got the snapshot from its leader, or replaced a damaged one, of which its Raft knows nothing yet.
#[derive(Default)]
pub(crate) struct SnapshotsAgree {
    states: ReplicasAgree,
    /// The life of each server, and the snapshot, at its latest check.
    checked: LiteMap<NodeId, (u32, Index)>,
}

impl SnapshotsAgree {
    pub fn after(&mut self, id: NodeId, life: u32, node: &Node) -> Outcome {
        let Some((replica, index)) = node.store_at_snapshot() else { return Ok(()) };
        if self.checked.insert(id, (life, index)) == Some((life, index)) {
            return Ok(());
        }
        self.states.compare(id, index, &replica.state())
    }
}
