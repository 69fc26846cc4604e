//! A removed server learns of its removal.
//!
//! A leader sends nothing to a server once its log has the removal. So that server asks:
//!
//! 1. Its election timer fires, and it sends a `PreVote` to every server that it knows. A learner
//!    does so too, but ignores the replies.
//! 2. Any server that knows the removal to be committed replies with a *notice*: the message
//!    `Removed`, which has the committed configuration.
//! 3. The removed server saves that configuration, and ignores all messages from then on.
//!
//! The cluster doesn't need its vote any more. A majority of the new configuration has the removal,
//! so each such majority has a server that can win without the removed one. An uncommitted removal
//! wouldn't do: a later leader can overwrite it.

use super::members::Members;
use crate::message::{Message, PreVote};
use crate::node::{Cx, Node};
use crate::raft::Raft;
use crate::storage;
use crate::validation::InvalidMessage;
use labrpc::{Kind, NodeId, Wire};

impl Raft {
    /// Returns whether this server knows that a committed change has removed it. It then ignores
    /// all messages, also after a restart, and you can stop it.
    ///
    /// A removed server asks the servers that it knows after each election timeout. It learns of
    /// its removal from the first one that knows of the commit.
    pub fn is_removed(&self) -> bool {
        self.node.removed_by.is_some()
    }

    /// Handles a notice.
    pub(super) fn on_removed(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        members: &Members,
    ) -> Result<(), InvalidMessage> {
        let node = &self.node;
        let own_version = node.configurations.latest().map_or(0, |it| it.version);
        let is_expected = node.uses_notices && node.may_change() && members.is_valid();
        if !is_expected || !members.has_removed(node.me) || members.version < own_version {
            return Err(InvalidMessage::ImpossibleMembers);
        }
        self.become_follower(cx, self.node.term());
        storage::save_removal(cx.disk, members);
        self.node.removed_by = Some(members.clone());
        self.node.leader = None;
        cx.note("was removed", format_args!("by version {}, says {from}", members.version));
        Ok(())
    }
}

impl Node {
    /// Sends a `PreVote` to the servers that an election timeout wouldn't ask anyway.
    pub(crate) fn ask_about_removal(&self, cx: &mut Cx<'_>) {
        if !self.uses_notices || !self.may_change() || self.removed_by.is_some() {
            return;
        }
        let request = PreVote { term: self.term(), last: self.log.last() };
        let asks_voters = self.may_vote() && self.is_voter();
        for (slot, peer) in self.peers.iter().enumerate() {
            let is_asked = asks_voters && self.configurations.votes(slot);
            if !is_asked && self.configurations.is_member(slot) {
                cx.send(*peer, Message::PreVote(request.clone()));
            }
        }
        // A new learner has no peers until it gets a configuration.
        if let Some(leader) = self.leader.filter(|it| !self.peers.contains(it)) {
            cx.send(leader, Message::PreVote(request));
        }
    }

    /// Sends a notice if a message is a request of a removed server.
    #[inline]
    pub(crate) fn maybe_send_notice(&self, cx: &mut Cx<'_>, from: NodeId, message: &Message) {
        if self.uses_notices
            && let Some(committed) = self.configurations.at(self.commit_index)
            && committed.has_removed(from)
            && message.kind() == Kind::Request
        {
            cx.send(from, Message::Removed { term: self.term(), members: committed.clone() });
        }
    }
}
