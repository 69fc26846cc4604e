//! A removed server learns of its removal. No lab needs this.
//!
//! A leader sends nothing to a server once its log has the removal. So that server asks:
//!
//! 1. Its election timer fires, and it sends a `PreVote` to every server that it knows. A learner
//!    does so too, but ignores the replies.
//! 2. Any server that knows the removal to be committed replies with a *notice*: a snapshot that
//!    covers no entry, and has only the committed configuration. Version 0.7.0 refuses a notice.
//! 3. The removed server saves that configuration, and ignores all messages from then on.
//!
//! The cluster doesn't need its vote any more. A majority of the new configuration has the removal,
//! so each such majority has a server that can win without the removed one. An uncommitted removal
//! wouldn't do: a later leader can overwrite it.

use crate::configurations::PeerKind;
use crate::members::Members;
use crate::message::{InstallSnapshot, Message, PreVote};
use crate::node::{Cx, Node};
use crate::snapshot::put_configuration;
use crate::types::LogId;
use labgob::Bytes;
use labrpc::{Kind, NodeId, Wire};

impl Node {
    /// Sends a `PreVote` to the servers that an election timeout wouldn't ask anyway.
    pub fn ask_about_removal(&self, cx: &mut Cx<'_>) {
        if !self.uses_notices || !self.may_change() || self.removed_by.is_some() {
            return;
        }
        let request = PreVote { term: self.term(), last: self.log.last() };
        let asks_voters = self.may_vote() && self.is_voter();
        for (slot, peer) in self.peers.iter().enumerate() {
            let is_asked = asks_voters && self.configurations.votes(slot);
            if !is_asked && self.configurations.kind(slot) != PeerKind::Outside {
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
    pub fn maybe_send_notice(&self, cx: &mut Cx<'_>, from: NodeId, message: &Message) {
        if self.uses_notices
            && let Some(committed) = self.configurations.at(self.commit_index)
            && committed.has_removed(from)
            && message.kind() == Kind::Request
        {
            let (term, last, state) = (self.term(), LogId::BEFORE_FIRST, Bytes::default());
            let mut notice = Message::InstallSnapshot(InstallSnapshot { term, last, state });
            put_configuration(&mut notice, committed);
            cx.send(from, notice);
        }
    }

    /// Returns whether a message, which came with this configuration, is a valid notice.
    pub fn is_notice(&self, message: &Message, members: &Members) -> bool {
        let Message::InstallSnapshot(request) = message else { return false };
        let own_version = self.configurations.latest().map_or(0, |it| it.version);
        self.uses_notices
            && self.may_change()
            && request.last == LogId::BEFORE_FIRST
            && members.has_removed(self.me)
            && members.version >= own_version
    }
}
