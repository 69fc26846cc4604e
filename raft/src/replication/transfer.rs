//! Leadership transfer (section 3.10 of the dissertation). No lab needs it.
//!
//! The leader stops taking commands, so that a follower can get its whole log. It then tells that
//! follower to start an election, which the follower wins unless messages are lost.
//!
//! The dissertation's `TimeoutNow` is here a granted vote in the leader's own term. That can't be a
//! real vote, because a leader has voted for itself. No server can count it as one either:
//!
//! 1. The leader sends it only to a server that has replied to an append of this term.
//! 2. That server was then a follower in this term, so it can be a candidate only in a later one.

use super::Leader;
use crate::message::{Message, RequestVoteReply};
use crate::node::{Cx, Node};
use labrpc::{Instant, NodeId};

/// A transfer that a leader has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    slot: usize,
    give_up: Instant,
}

impl Leader {
    /// Begins a transfer to the voter `to`, in place of any other. If that is this server, there is
    /// no transfer afterwards.
    pub fn begin_transfer(&mut self, node: &Node, cx: &mut Cx<'_>, to: NodeId) {
        let give_up = cx.now + node.config.election_timeout.end;
        let slot = node.peers.iter().position(|peer| *peer == to);
        self.transfer = slot.map(|slot| Transfer { slot, give_up });
        let Some(slot) = slot else { return };
        cx.note("began a transfer", format_args!("to {to}"));
        // A new leader may be about to propose its no-op. A candidate without it would lose.
        if node.log.last().term == node.term() {
            self.maybe_hand_over(node, cx, slot);
        }
    }

    /// Returns the server to which a transfer is under way.
    #[inline]
    pub fn successor(&self, node: &Node) -> Option<NodeId> {
        self.transfer.map(|transfer| node.peers[transfer.slot])
    }

    /// Tells a follower to start an election, if it is the successor and has the whole log. Each of
    /// its replies leads here, so a lost message is repeated after the next heartbeat.
    #[inline]
    pub(super) fn maybe_hand_over(&self, node: &Node, cx: &mut Cx<'_>, slot: usize) {
        if self.transfer.is_some_and(|it| it.slot == slot && cx.now < it.give_up)
            && self.followers[slot].is_idle()
            && self.followers[slot].match_index == node.log.last().index
        {
            let vote = RequestVoteReply { term: node.term(), granted: true };
            cx.send(node.peers[slot], Message::RequestVoteReply(vote));
        }
    }

    /// Ends a transfer that takes too long. The successor's heartbeats keep the wake-ups coming.
    #[inline]
    pub(super) fn maybe_give_up_transfer(&mut self, node: &Node, cx: &mut Cx<'_>) {
        if let Some(transfer) = self.transfer.take_if(|it| it.give_up <= cx.now) {
            cx.note("gave up the transfer", format_args!("to {}", node.peers[transfer.slot]));
        }
    }
}
