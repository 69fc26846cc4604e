//! Servers that have applied the same log entries have the same state (section 2: "each state
//! machine processes the same sequence of commands and thus produces the same outputs").
//!
//! 1. Two servers have applied the same entries, but differ in a value or in a client's session.
//! 2. A client reads the value, or repeats its write, at one of them.
//! 3. The other server becomes the leader, and the value changes although no client has written.
//!
//! Only servers that show their state are compared. A server is checked after it has taken or loaded a snapshot, and at every sixteenth index. For a snapshot in parts, these
//! moments aren't those at which Raft sees it: see [`SnapshotsAgree`].

use super::{Digest, Monitor, Step, digest};
use crate::node::Node;
use crate::property::Unsafe;
use crate::{NOT_DETERMINISTIC, Outcome, ensure, fail};
use labrpc::NodeId;
use litemap::LiteMap;
use raft::Index;

/// The state is checked at the multiples of this index, because encoding it takes time.
const CHECKED_ONE_IN: u64 = 16;

/// How many bytes of states are kept, to show how they differ. Of the others, only the digests are.
const MAX_KEPT: usize = 4 << 20;

/// How many bytes a failure shows before the first difference, and from it on.
const SHOWN: (usize, usize) = (16, 32);

#[derive(Default)]
pub(crate) struct ReplicasAgree {
    /// The first server at each checked index, the digest of its state, and perhaps the state.
    states: LiteMap<Index, (NodeId, Digest, Option<Vec<u8>>)>,
    kept: usize,
}

impl ReplicasAgree {
    fn compare(&mut self, server: NodeId, index: Index, state: Vec<u8>) -> Outcome {
        let digest = digest(&state);
        let Some((first, expected, known)) = self.states.get(&index) else {
            self.kept += state.len();
            self.states.insert(index, (server, digest, (self.kept <= MAX_KEPT).then_some(state)));
            return Ok(());
        };
        if *expected == digest {
            return Ok(());
        }
        let mut facts = format!(
            "{server} has applied all entries up to {index}, but its state differs from the one \
             that {first} had at this index"
        );
        if let Some(known) = known {
            facts += &difference([(server, &state), (*first, known)]);
            ensure!(
                count_bytes(known) != count_bytes(&state),
                NOT_DETERMINISTIC,
                "{facts}\nOnly the order of the bytes differs. The usual cause is a `HashMap`: \
                 use a `BTreeMap`"
            );
        }
        fail!(Unsafe::ReplicasAgree, "{facts}")
    }
}

/// Returns how often each byte occurs.
fn count_bytes(state: &[u8]) -> [usize; 256] {
    let mut counts = [0; 256];
    for &byte in state {
        counts[usize::from(byte)] += 1;
    }
    counts
}

/// Shows where the states of two servers begin to differ.
fn difference(states: [(NodeId, &[u8]); 2]) -> String {
    let at = states[0].1.iter().zip(states[1].1).take_while(|(one, other)| one == other).count();
    let from = at.saturating_sub(SHOWN.0);
    let [one, other] = states.map(|(server, state)| {
        let shown = state[from..state.len().min(at + SHOWN.1)].escape_ascii();
        format!("\n{server} has {} bytes, and from byte {from} on: {shown}", state.len())
    });
    format!(", first in byte {at}{one}{other}")
}

impl Monitor for ReplicasAgree {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let Some(last) = step.applied.last() else { return Ok(()) };
        let index = last.id.index;
        let ends_snapshot = step.view.is_some_and(|view| view.last_included().index == index);
        if !ends_snapshot && !index.get().is_multiple_of(CHECKED_ONE_IN) {
            return Ok(());
        }
        (step.state)().map_or(Ok(()), |state| self.compare(step.node, index, state))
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
    pub(crate) fn after(&mut self, id: NodeId, life: u32, node: &Node) -> Outcome {
        let Some((replica, index)) = node.store_at_snapshot() else { return Ok(()) };
        if self.checked.insert(id, (life, index)) == Some((life, index)) {
            return Ok(());
        }
        self.states.compare(id, index, replica.state())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_both_servers_and_the_difference() {
        let (mut monitor, index) = (ReplicasAgree::default(), Index::new(16));
        let mut compare =
            |server, state: &str| monitor.compare(NodeId::new(server), index, state.into());
        assert_eq!([compare(2, "k=ab"), compare(0, "k=ab")], [Ok(()), Ok(())]);
        assert_eq!(
            compare(1, "k=a\0b").unwrap_err().facts,
            "n1 has applied all entries up to 16, but its state differs from the one that n2 had at this index, first in byte 3\n\
             n1 has 5 bytes, and from byte 0 on: k=a\\x00b\nn2 has 4 bytes, and from byte 0 on: k=ab"
        );
    }
}
