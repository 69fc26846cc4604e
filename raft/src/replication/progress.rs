//! What a leader knows about each follower.

use crate::beyond::changes::last_for;
use crate::node::Node;
use crate::types::Index;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The leader sends a follower no further entries while more than this many bytes await a reply.
/// The driver can drop messages if too many wait for a slow link.
const IN_FLIGHT_LIMIT: usize = 4 << 20;

/// What a leader knows about a follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// `matchIndex`: the logs are known to agree up to this index.
    pub match_index: Index,
    pub state: ProgressState,
}

/// How a leader brings a follower up to date. The [module documentation](super) explains the
/// states.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum ProgressState {
    /// The leader has asked whether the logs agree at `prev`, which is `nextIndex` − 1.
    Probing {
        prev: Index,
    },
    /// `in_flight` has the appends that await a reply, oldest first. `resent` is set if they repeat
    /// earlier ones.
    Streaming {
        in_flight: VecDeque<Append>,
        resent: bool,
    },
    Installing,
    /// The server isn't in the latest configuration, and gets nothing.
    Outside,
}

/// An `AppendEntries` request with entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Append {
    /// The index of its last entry.
    pub last: Index,
    /// The size of its entries.
    pub bytes: usize,
}

pub(crate) fn total_bytes(appends: &VecDeque<Append>) -> usize {
    appends.iter().map(|append| append.bytes).sum()
}

impl Progress {
    /// A server that the leader hasn't probed.
    pub(crate) const UNKNOWN: Self =
        Self { match_index: Index::BEFORE_FIRST, state: ProgressState::Outside };

    /// Returns whether the leader streams to this follower and no append with entries awaits a
    /// reply.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(&self.state, ProgressState::Streaming { in_flight, .. } if in_flight.is_empty())
    }

    /// Returns whether there are entries that can be sent to this follower now.
    #[inline]
    pub(crate) fn has_unsent(&self, node: &Node, slot: usize) -> bool {
        let ProgressState::Streaming { in_flight, .. } = &self.state else { return false };
        let last_sent = in_flight.back().map_or(self.match_index, |append| append.last);
        last_sent < last_for(node, slot)
            && in_flight.len() < node.config.max_in_flight
            && total_bytes(in_flight) <= IN_FLIGHT_LIMIT
    }

    pub(crate) fn start_streaming(&mut self, match_index: Index) {
        self.match_index = self.match_index.max(match_index);
        self.state = ProgressState::Streaming { in_flight: VecDeque::new(), resent: false };
    }
}
