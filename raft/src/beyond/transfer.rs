//! Leadership transfer (section 3.10 of the dissertation).
//!
//! 1. The leader asks a follower whether it could lead: `CanLead`. It goes on taking commands, so a
//!    follower that is dead, far behind or busy with applying costs no outage.
//! 2. After `ReadyToLead`, the leader stops taking commands, so that the follower gets its whole
//!    log.
//! 3. It sends `TimeoutNow`. The follower starts an election, which it wins unless messages are
//!    lost.

use crate::message::Message;
use crate::node::{Cx, Node};
use crate::raft::{Raft, Role};
use crate::replication::Leader;
use crate::types::{Index, NotLeader};
use labrpc::{Context, Instant, NodeId};
use std::fmt;

/// After a pause in vain, the leader takes commands for this many election timeouts.
const TIMEOUTS_BETWEEN_PAUSES: u32 = 4;

impl Raft {
    /// Begins to hand this server's leadership to the voter `to`.
    ///
    /// The leader waits until `to` answers, and has applied the committed entries. It then pauses:
    /// [`propose`](crate::Consensus::propose) and [`change`](crate::Raft::change) fail as on a
    /// follower of `to`, except for the first command of a term. It sends `to` the last entries,
    /// and lets it start an election. Reads go on.
    ///
    /// The leader gives up if the wait or the pause takes the longest election timeout: see
    /// [`successor`](Self::successor). A further call never extends a pause. After a pause in vain,
    /// a new transfer first waits for four such timeouts. A call with this server's own id ends the
    /// transfer. An election that it has caused may still follow.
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
        leader.begin_transfer(&mut self.node, cx, to);
        Ok(())
    }

    /// Returns the server to which this leader is [transferring](Self::transfer_leadership) its
    /// leadership.
    pub fn successor(&self) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.transfer.map(|transfer| self.node.peers[transfer.slot])
    }

    /// Returns the error for a new entry during a pause. A leader's first command passes, so that a
    /// service can rely on its no-op.
    #[inline]
    pub(crate) fn check_no_transfer(&self) -> Result<(), NotLeader> {
        if let Role::Leader(leader) = &self.role
            && let Some(Transfer { slot, stage: Stage::Paused, .. }) = leader.transfer
            && self.node.log.last().term == self.node.term()
        {
            return Err(NotLeader { leader: Some(self.node.peers[slot]) });
        }
        Ok(())
    }

    /// Handles one of the three messages, if it is of the current term.
    pub(crate) fn on_transfer_message(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        slot: usize,
        message: &Message,
    ) {
        let node = &self.node;
        let may_lead = self.role == Role::Follower
            && node.leader == Some(from)
            && node.may_vote()
            && node.is_voter();
        match (message, &mut self.role) {
            (Message::CanLead { index, .. }, _) if may_lead && node.last_applied >= *index => {
                cx.send(from, Message::ReadyToLead { term: node.term() });
            }
            (Message::ReadyToLead { .. }, Role::Leader(leader)) => {
                leader.maybe_pause(node, cx, slot);
            }
            (Message::TimeoutNow { .. }, _) if may_lead => self.timeout_now(cx),
            _ => {}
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
    stage: Stage,
    give_up: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Stage {
    /// The leader asks whether the successor has applied what was committed a moment ago. Under
    /// load, it never has the very latest entry.
    Asking {
        index: Index,
        since: Instant,
    },
    Paused,
}

impl Leader {
    /// Begins a transfer to the voter `to`, in place of any other. If that is this server, there is
    /// no transfer afterwards.
    fn begin_transfer(&mut self, node: &mut Node, cx: &mut Cx<'_>, to: NodeId) {
        let Some(slot) = node.peers.iter().position(|peer| *peer == to) else {
            self.transfer = None;
            return;
        };
        let earliest_pause = cx.now.max(self.serves_until.unwrap_or(cx.now));
        let give_up = earliest_pause + node.config.election_timeout.end;
        match &mut self.transfer {
            Some(Transfer { slot: same, stage: Stage::Paused, .. }) if *same == slot => {}
            Some(transfer) if transfer.slot == slot => transfer.give_up = give_up,
            _ => {
                cx.note("began a transfer", format_args!("to {to}"));
                let stage = Stage::Asking { index: node.commit_index, since: cx.now };
                self.transfer = Some(Transfer { slot, stage, give_up });
                self.send_heartbeat(node, cx, slot);
            }
        }
    }

    /// Sends the successor its next message. Each of its replies leads here, so a lost message is
    /// repeated after the next heartbeat.
    #[inline]
    pub(crate) fn advance_transfer(&mut self, node: &Node, cx: &mut Cx<'_>, slot: usize) {
        let Some(transfer) = &mut self.transfer else { return };
        if transfer.slot != slot || cx.now >= transfer.give_up {
            return;
        }
        let (to, term, follower) = (node.peers[slot], node.term(), &self.followers[slot]);
        if let Stage::Asking { index, since } = &mut transfer.stage {
            if cx.now >= *since + 2 * node.config.heartbeat {
                (*index, *since) = (node.commit_index, cx.now);
            }
            cx.send(to, Message::CanLead { term, index: *index });
        } else if follower.is_idle() && follower.match_index == node.log.last().index {
            cx.send(to, Message::TimeoutNow { term });
        }
    }

    fn maybe_pause(&mut self, node: &Node, cx: &mut Cx<'_>, slot: usize) {
        let is_asked = self.transfer.is_some_and(|it| it.slot == slot && it.stage != Stage::Paused);
        if is_asked && self.serves_until.is_none_or(|until| cx.now >= until) {
            let timeout = node.config.election_timeout.end;
            let give_up = cx.now + timeout;
            self.transfer = Some(Transfer { slot, stage: Stage::Paused, give_up });
            self.serves_until = Some(give_up + TIMEOUTS_BETWEEN_PAUSES * timeout);
            self.advance_transfer(node, cx, slot);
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
