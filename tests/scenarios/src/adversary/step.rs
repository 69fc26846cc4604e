//! The small steps of the adversary. Any sequence of them is a run that the chapters allow, so
//! shrinking can leave out any step.

use super::load::{Dimension, Kind};
use super::tap::MessageId;
use harness::internal::names;
use labrpc::NodeId;

/// A step with its position in the run as it was drawn.
pub(crate) type Numbered = (u64, Step);

#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// A caller begins an operation unless it has one. The step ends with the reply, or after
    /// `wait_ms`.
    Call {
        caller: usize,
        kind: Kind,
        key: usize,
        wait_ms: u64,
    },
    /// Makes a dimension `scale` times as large as in other runs.
    Stretch {
        dimension: Dimension,
        scale: u64,
    },
    Wait {
        ms: u64,
    },
    /// Waits until a caller has its reply.
    AwaitReply {
        caller: usize,
        most_ms: u64,
    },
    /// Waits until a server has written to its log.
    AwaitEntry {
        server: NodeId,
        most_ms: u64,
    },
    /// Lets `passing` messages pass on these links, and holds the next one back. Messages that a
    /// node sends at once count as one. Gives up if the links are quiet for `quiet_ms`.
    Catch {
        links: Links,
        passing: u64,
        quiet_ms: u64,
    },
    Set {
        links: Links,
        state: LinkState,
    },
    /// Delivers the messages that these links have held back.
    Release(Links),
    /// Delivers about half of them, and loses the others.
    Trickle(Links),
    Repeat(MessageId),
    Clock {
        node: NodeId,
        speed: Speed,
    },
    /// Moves a node's clock ahead by about two minutes.
    Jump(NodeId),
    /// Makes a server's election timer fire early.
    Elect(NodeId),
    /// Lets a server crash in its next step that writes, after this many writes.
    Tear {
        server: NodeId,
        writes: u32,
    },
    Restart(Vec<NodeId>),
    /// Ends a controller for good.
    Kill(NodeId),
}

#[derive(Clone, Debug)]
pub(crate) struct Links {
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
    pub both_ways: bool,
}

impl Links {
    pub(crate) fn one_way(from: &[NodeId], to: &[NodeId]) -> Self {
        Self { from: from.to_vec(), to: to.to_vec(), both_ways: false }
    }

    pub(crate) fn between(from: &[NodeId], to: &[NodeId]) -> Self {
        Self { both_ways: true, ..Self::one_way(from, to) }
    }

    pub(crate) fn pairs(&self) -> Vec<(NodeId, NodeId)> {
        let mut pairs = Vec::new();
        for &from in &self.from {
            for &to in &self.to {
                pairs.push((from, to));
                if self.both_ways {
                    pairs.push((to, from));
                }
            }
        }
        pairs
    }

    /// Returns the links on which one node sends.
    pub(crate) fn of_sender(&self, node: NodeId) -> Self {
        Self::one_way(&[node], if self.from.contains(&node) { &self.to } else { &self.from })
    }

    pub(crate) fn contains(&self, from: NodeId, to: NodeId) -> bool {
        let has = |from, to| self.from.contains(&from) && self.to.contains(&to);
        has(from, to) || self.both_ways && has(to, from)
    }

    pub(crate) fn text(&self) -> String {
        let (from, to) = (names(&self.from), names(&self.to));
        if self.both_ways {
            format!("between {from} and {to}")
        } else {
            format!("from {from} to {to}")
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    /// New messages arrive. Those that were held back stay so.
    Open,
    Cut,
    /// Also holds the messages in flight.
    Holding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Speed {
    Stopped,
    Normal,
    Times(i32),
}
