//! Checks incoming messages. A server refuses a message that no correct server can have sent,
//! instead of panicking.
//!
//! [`Node::validate`] finds the errors that can be found without this server's log. The message
//! handlers find the other errors, such as an entry that conflicts with a committed entry.

use crate::message::{AppendEntries, AppendOutcome, MalformedEntries, Message};
use crate::node::Node;
use crate::types::{Index, LogId};
use labrpc::NodeId;

/// Why a message is refused: no correct server can have sent it.
///
/// The server counts refused messages and notes them in the trace. If [`Node::validate`] refuses a
/// message, the message has no other effect. If a message handler refuses it, the server may
/// already have adopted its term and recognised the sender as leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InvalidMessage {
    /// The sender is not one of the peers.
    UnknownSender,
    /// The term is 0, or so high that no cluster can have reached it.
    ImpossibleTerm,
    /// A log position that can't exist: an index without a term, a term without an index, or a huge
    /// index.
    ImpossibleLogId,
    /// The sender's log has an entry of a later term than the message, or a candidate's log has an
    /// entry of the term in which it asks for votes.
    EntryFromLaterTerm,
    /// The entries can't be decoded, or their terms decrease.
    MalformedEntries,
    /// No leader can have made this configuration, or it doesn't remove the receiver as its message
    /// says.
    ImpossibleMembers,
    /// The term already has another leader.
    SecondLeader,
    /// The leader's log has a different entry at an index that this server knows to be committed.
    ConflictWithCommitted,
    /// A reply that acknowledges entries that the leader doesn't have, reports a conflict after the
    /// index that the leader asked about, or echoes the number of a round that hasn't begun.
    ImpossibleReply,
}

impl From<MalformedEntries> for InvalidMessage {
    fn from(_: MalformedEntries) -> Self {
        Self::MalformedEntries
    }
}

/// The highest term and index that are accepted. They can still be incremented many times without
/// an overflow.
const HIGHEST: u64 = u64::MAX / 4;

impl Node {
    /// Checks everything about a message that doesn't depend on this server's log. Returns the
    /// sender's slot, which is its position in `peers`. If the servers can change, any server may
    /// send requests.
    pub(crate) fn validate(
        &self,
        from: NodeId,
        message: &Message,
    ) -> Result<Option<usize>, InvalidMessage> {
        let slot = self.peers.iter().position(|&peer| peer == from);
        if slot.is_none() && (from == self.me || !self.may_change()) {
            return Err(InvalidMessage::UnknownSender);
        }
        let term = message.term();
        // Before the first election, servers are in term 0. So is a server that has lost its disk.
        let may_be_first = matches!(
            message,
            Message::PreVote(_)
                | Message::PreVoteReply(_)
                | Message::Rejoin(_)
                | Message::RejoinReply(_)
        );
        if (term.get() == 0 && !may_be_first) || term.get() > HIGHEST {
            return Err(InvalidMessage::ImpossibleTerm);
        }
        let check_id = |id: LogId| {
            if (id.term.get() == 0) != (id.index.get() == 0) || id.index.get() > HIGHEST {
                Err(InvalidMessage::ImpossibleLogId)
            } else if id.term > term {
                Err(InvalidMessage::EntryFromLaterTerm)
            } else {
                Ok(())
            }
        };
        match message {
            Message::RequestVote(m) => {
                check_id(m.last)?;
                // A candidate that receives an entry of its own term becomes a follower, so no
                // candidate has such an entry.
                if m.last.term == m.term {
                    return Err(InvalidMessage::EntryFromLaterTerm);
                }
            }
            Message::PreVote(m) => check_id(m.last)?,
            Message::AppendEntries(m) => {
                check_id(m.prev)?;
                check_entries(m)?;
            }
            Message::InstallSnapshot(m) => {
                check_id(m.last)?;
                if m.last.index == Index::BEFORE_FIRST {
                    return Err(InvalidMessage::ImpossibleLogId);
                }
                if m.members.as_ref().is_some_and(|members| !members.is_valid()) {
                    return Err(InvalidMessage::ImpossibleMembers);
                }
            }
            Message::AppendEntriesReply(m) => {
                if let AppendOutcome::Conflict { first, .. } = m.outcome
                    && (first.get() == 0 || first > m.prev)
                {
                    return Err(InvalidMessage::ImpossibleReply);
                }
            }
            Message::RequestVoteReply(_)
            | Message::InstallSnapshotReply(_)
            | Message::PreVoteReply(_)
            | Message::Rejoin(_)
            | Message::RejoinReply(_)
            | Message::TimeoutNow { .. }
            | Message::CanLead { .. }
            | Message::ReadyToLead { .. }
            | Message::Removed { .. } => {}
        }
        Ok(slot)
    }
}

/// Checks that the terms of entries never fall, and that none is later than that of their leader.
fn check_entries(append: &AppendEntries) -> Result<(), InvalidMessage> {
    let mut last_term = append.prev.term;
    for entry in append.entries.iter() {
        let entry = entry?;
        if entry.term < last_term || entry.term.get() == 0 {
            return Err(InvalidMessage::MalformedEntries);
        }
        last_term = entry.term;
    }
    if last_term > append.term {
        return Err(InvalidMessage::EntryFromLaterTerm);
    }
    Ok(())
}
