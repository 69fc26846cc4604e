//! Leadership transfer (section 3.10 of the dissertation).
//!
//! The leader stops taking commands, so that a follower can get its whole log. It then sends that
//! follower `TimeoutNow`. The follower starts an election, which it wins unless messages are lost.

use crate::message::Message;
use crate::node::{Cx, Node};
use crate::raft::{Raft, Role};
use crate::replication::Leader;
use crate::types::NotLeader;
use labrpc::{Context, Instant, NodeId};
use std::fmt;

impl Raft {
    /// Begins to hand this server's leadership to the voter `to`.
    ///
    /// The leader sends `to` the entries that it lacks, and then lets it start an election. Until
    /// then, [`propose`](crate::Consensus::propose) and [`change`](crate::Raft::change) fail
    /// as on a follower of `to`, except for the first command of a term. Reads go on.
    ///
    /// If this server still leads after the longest election timeout, it gives up and takes
    /// commands again: see [`successor`](Self::successor). A further call replaces the transfer,
    /// and one with this server's own id ends it. An election that it has caused may still follow.
    pub fn transfer_leadership(
        &mut self,
        cx: &mut Context<'_, Message>,
        to: NodeId,
    ) -> Result<(), TransferError> {
        let Role::Leader(leader) = &mut self.role else {
            return Err(TransferError::NotLeader(self.not_leader()));
        };
        if !self.node.current_configuration().is_voter(to) {
            return Err(TransferError::NotVoter(to));
        }
        leader.begin_transfer(&self.node, cx, to);
        Ok(())
    }

    /// Returns the server to which this leader is [transferring](Self::transfer_leadership) its
    /// leadership.
    #[inline]
    pub fn successor(&self) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.successor(&self.node)
    }

    /// Returns the error for a new entry during a transfer. A leader's first command passes, so
    /// that a service can rely on its no-op.
    #[inline]
    pub(crate) fn check_no_transfer(&self) -> Result<(), NotLeader> {
        match self.successor() {
            Some(to) if self.node.log.last().term == self.node.term() => {
                Err(NotLeader { leader: Some(to) })
            }
            _ => Ok(()),
        }
    }

    /// Starts an election without a pre-vote, if this server is a follower that votes.
    pub(crate) fn timeout_now(&mut self, cx: &mut Cx<'_>) {
        if self.role == Role::Follower && self.node.may_vote() && self.node.is_voter() {
            self.become_candidate(cx);
        }
    }
}

/// Why a [transfer of leadership](Raft::transfer_leadership) can't begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransferError {
    /// Only the leader can transfer its leadership.
    NotLeader(NotLeader),
    /// This server is a learner, or not a member.
    NotVoter(NodeId),
}

impl fmt::Display for TransferError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLeader(error) => error.fmt(f),
            Self::NotVoter(id) => write!(f, "{id} can't lead: choose a voter, or promote it first"),
        }
    }
}

impl std::error::Error for TransferError {}

/// A transfer that a leader has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Transfer {
    slot: usize,
    give_up: Instant,
}

impl Leader {
    /// Begins a transfer to the voter `to`, in place of any other. If that is this server, there is
    /// no transfer afterwards.
    pub(crate) fn begin_transfer(&mut self, node: &Node, cx: &mut Cx<'_>, to: NodeId) {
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
    pub(crate) fn successor(&self, node: &Node) -> Option<NodeId> {
        self.transfer.map(|transfer| node.peers[transfer.slot])
    }

    /// Tells a follower to start an election, if it is the successor and has the whole log. Each of
    /// its replies leads here, so a lost message is repeated after the next heartbeat.
    #[inline]
    pub(crate) fn maybe_hand_over(&self, node: &Node, cx: &mut Cx<'_>, slot: usize) {
        if self.transfer.is_some_and(|it| it.slot == slot && cx.now < it.give_up)
            && self.followers[slot].is_idle()
            && self.followers[slot].match_index == node.log.last().index
        {
            cx.send(node.peers[slot], Message::TimeoutNow { term: node.term() });
        }
    }

    /// Ends a transfer that takes too long. The successor's heartbeats keep the wake-ups coming.
    #[inline]
    pub(crate) fn maybe_give_up_transfer(&mut self, node: &Node, cx: &mut Cx<'_>) {
        if let Some(transfer) = self.transfer.take_if(|it| it.give_up <= cx.now) {
            cx.note("gave up the transfer", format_args!("to {}", node.peers[transfer.slot]));
        }
    }
}
