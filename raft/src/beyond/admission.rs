//! Looks at each message before the rules of figure 2 do.

use crate::message::Message;
use crate::node::Cx;
use crate::raft::Raft;
use crate::validation::InvalidMessage;
use labrpc::{Kind, NodeId, Wire};

/// Stands for a server that this one doesn't know yet. Its requests need no slot.
const NO_SLOT: usize = usize::MAX;

impl Raft {
    /// Validates a message, and returns the slot of its sender. Returns `None` if nothing is left
    /// to do, because one of the two servers has been removed or has lost its disk.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        message: &Message,
    ) -> Result<Option<usize>, InvalidMessage> {
        if self.is_removed() {
            return Ok(None);
        }
        if let Message::Removed { members, .. } = message {
            self.on_removed(cx, from, members)?;
            return Ok(None);
        }
        self.node.maybe_send_notice(cx, from, message);
        let slot = match self.node.validate(from, message)? {
            Some(slot) => slot,
            // Before a restart, this server may have asked one that is in none of its
            // configurations.
            None if message.kind() == Kind::Reply || matches!(message, Message::Rejoin(_)) => {
                return Ok(None);
            }
            None => NO_SLOT,
        };
        if self.handle_rejoin(cx, from, slot, message) {
            return Ok(None);
        }
        Ok(Some(slot))
    }
}
