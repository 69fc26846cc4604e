//! What a leader does when the cluster's configuration changes. `membership` has the rules.

use super::codec;
use super::members::Members;
use crate::node::{Cx, NEVER, Node};
use crate::replication::Leader;
use crate::replication::progress::{Progress, ProgressState};
use crate::storage;
use crate::types::{Index, LogId};

impl Leader {
    /// Appends an entry with a configuration, which counts at once (rule 1).
    pub(crate) fn on_change(
        &mut self,
        node: &mut Node,
        cx: &mut Cx<'_>,
        members: &Members,
        command: &[u8],
    ) -> LogId {
        let id = node.log.push(node.term());
        let mut record = Vec::new();
        codec::write_configuration(members, &mut record);
        storage::encode_entry(id.term, command, &mut record);
        cx.disk.append(id.index.get(), &record);
        node.on_record(id.index, &record);
        cx.note("changed the servers", format_args!("{id}, version {}", members.version));
        self.update_followers(node, cx);
        // After a removal, the replies that have already arrived may be a majority.
        self.maybe_commit(node, cx);
        self.reads.maybe_confirm(node);
        self.send_batch(node, cx);
        id
    }

    /// Probes the members that are new to this leader, and sends nothing more to removed servers.
    fn update_followers(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        self.followers.resize(node.peers.len(), Progress::UNKNOWN);
        self.reads.resize(node.peers.len());
        for slot in 0..node.peers.len() {
            if !node.configurations.is_member(slot) {
                self.followers[slot].state = ProgressState::Outside;
                node.timers.resend[slot] = NEVER;
            } else if self.followers[slot].state == ProgressState::Outside {
                self.probe(node, cx, slot, node.log.last().index);
            }
        }
    }

    /// Returns the commit index for appends (rule 4).
    ///
    /// Unless it takes steps during syncs, a single voter commits an entry when it appends it, and
    /// its appends may leave before its sync. If they announced that commit, a learner could apply
    /// an entry that the voter then loses in a crash. Such a voter handles an acknowledgement only
    /// after its own sync.
    #[inline]
    pub(crate) fn announced_commit(&self, node: &Node) -> Index {
        if node.configurations.latest().is_none() {
            return node.commit_index;
        }
        let acknowledged = self.followers.iter().map(|it| it.match_index).max();
        node.commit_index.min(acknowledged.unwrap_or_default())
    }
}

/// Returns the last entry that a follower may get. A learner gets only committed ones (rule 4).
#[inline]
pub(crate) fn last_for(node: &Node, slot: usize) -> Index {
    if node.configurations.votes(slot) { node.log.last().index } else { node.commit_index }
}
