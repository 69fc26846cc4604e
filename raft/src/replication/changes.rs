//! What a leader does for a list of servers that changes. `lists` has the rules.

use super::{Leader, Progress, ProgressState};
use crate::lists::Standing;
use crate::members::Members;
use crate::node::{Cx, NEVER, Node};
use crate::types::{Index, LogId};
use crate::{encodings, storage};

impl Leader {
    /// Appends an entry with a list, which counts at once.
    pub fn on_change(
        &mut self,
        node: &mut Node,
        cx: &mut Cx<'_>,
        list: &Members,
        command: &[u8],
    ) -> LogId {
        let (id, mut record) = (node.log.push(node.term()), Vec::new());
        encodings::write_list(list, &mut record);
        storage::encode_entry(id.term, command, &mut record);
        cx.disk.append(id.index.get(), &record);
        node.on_record(id.index, &record);
        cx.note("changed the servers", format_args!("{id}, version {}", list.version));
        self.follow_list(node, cx);
        // Fewer replies may be a majority now.
        self.maybe_commit(node, cx);
        self.reads.maybe_confirm(node);
        self.send_batch(node, cx);
        id
    }

    /// Probes the servers that are new to this leader, and sends nothing more to those that are gone.
    pub(super) fn follow_list(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        let unknown = Progress { match_index: Index::BEFORE_FIRST, state: ProgressState::Outside };
        self.followers.resize(node.peers.len(), unknown);
        self.reads.resize(node.peers.len());
        for slot in 0..node.peers.len() {
            if node.lists.standing(slot) == Standing::Outside {
                self.followers[slot].state = ProgressState::Outside;
                node.timers.resend[slot] = NEVER;
            } else if self.followers[slot].state == ProgressState::Outside {
                self.probe(node, cx, slot, node.log.last().index);
            }
        }
    }

    /// Returns the commit index for appends. An entry that a follower has acknowledged is durable at the leader too.
    #[inline]
    pub(super) fn announced_commit(&self, node: &Node) -> Index {
        if node.lists.latest().is_none() {
            return node.commit_index;
        }
        let acknowledged = self.followers.iter().map(|it| it.match_index).max();
        node.commit_index.min(acknowledged.unwrap_or_default())
    }
}

/// Returns the last entry that a follower may get.
#[inline]
pub(super) fn last_for(node: &Node, slot: usize) -> Index {
    if node.lists.votes(slot) { node.log.last().index } else { node.commit_index }
}
