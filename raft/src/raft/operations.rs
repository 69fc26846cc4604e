//! What a [`Raft`] offers beyond `Consensus`: leadership transfer, and news of its removal.

use super::{Raft, Role};
use crate::members::Members;
use crate::message::Message;
use crate::node::Cx;
use crate::storage;
use crate::types::NotLeader;
use labrpc::{Context, NodeId};
use std::fmt;

impl Raft {
    /// Begins to hand this server's leadership to the voter `to`. Added in version 0.8.0.
    ///
    /// The leader sends `to` the entries that it lacks, and then lets it start an election. Until
    /// then, [`propose`](crate::Consensus::propose) and [`change`](crate::Consensus::change) fail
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
    /// leadership. Added in version 0.8.0.
    #[inline]
    pub fn successor(&self) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.successor(&self.node)
    }

    /// Returns whether this server knows that a committed change has removed it. It then ignores
    /// all messages, also after a restart, and you can stop it. Added in version 0.8.0.
    ///
    /// A removed server asks the servers that it knows after each election timeout. It learns of
    /// its removal from the first one that knows of the commit.
    pub fn is_removed(&self) -> bool {
        self.node.removed_by.is_some()
    }

    /// Returns the error for a new entry during a transfer. A leader's first command passes, so
    /// that a service can rely on its no-op.
    #[inline]
    pub(super) fn check_no_transfer(&self) -> Result<(), NotLeader> {
        match self.successor() {
            Some(to) if self.node.log.last().term == self.node.term() => {
                Err(NotLeader { leader: Some(to) })
            }
            _ => Ok(()),
        }
    }

    /// Handles a message if this server has been removed, or the message says so. Returns whether
    /// it has. Also tells a removed sender: see `removal`.
    #[inline]
    pub(super) fn handle_removal(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        message: &Message,
        configuration: Option<&Members>,
    ) -> bool {
        if self.is_removed() {
            return true;
        }
        if let Some(members) = configuration.filter(|it| self.node.is_notice(message, it)) {
            self.become_follower(cx, self.node.term());
            storage::save_removal(cx.disk, members);
            self.node.removed_by = Some(members.clone());
            self.node.leader = None;
            cx.note("was removed", format_args!("by version {}, says {from}", members.version));
            return true;
        }
        self.node.maybe_send_notice(cx, from, message);
        false
    }
}

/// Why a [transfer of leadership](Raft::transfer_leadership) can't begin. Added in version 0.8.0.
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
