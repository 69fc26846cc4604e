//! Which deviations a simulation allows.

use crate::{NodeId, Process, World};
use std::fmt::Write;
use std::ops::Range;
use std::time::Duration;

/// A kind of fault in a [`Simulation`](crate::Simulation). All but `Lose` have a
/// [duration](crate::Simulation::durations).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "fault")]
pub enum Deviation {
    /// A message is lost. On an [ordered](World::keep_order) link, the connection breaks.
    Lose,
    /// A message arrives later. On an ordered link, so do the messages behind it.
    Delay,
    /// A message arrives, and later once more. Ordered links never do that.
    Repeat,
    /// A node [pauses](World::pause) after a step.
    Pause,
    /// A node is [cut off](World::isolate) after a step.
    Isolate,
    /// A node crashes, and restarts later. It crashes after a step, or within one: before its first
    /// write, or after any of its writes.
    Crash,
    /// The nodes are [split](World::partition) into two random groups. The search leaves this out.
    Partition,
}

impl Deviation {
    /// All kinds.
    pub const ALL: &[Self] = &[
        Self::Lose,
        Self::Delay,
        Self::Repeat,
        Self::Pause,
        Self::Isolate,
        Self::Crash,
        Self::Partition,
    ];
}

#[derive(Clone, Debug)]
pub(super) struct Scope {
    pub kinds: Vec<Deviation>,
    pub during: Range<Duration>,
    /// In ascending order, and not empty.
    pub durations: Vec<Duration>,
    /// `None` stands for all nodes.
    pub nodes: Option<Vec<NodeId>>,
    pub max_faulty: Option<usize>,
}

impl Default for Scope {
    fn default() -> Self {
        Self {
            kinds: Deviation::ALL.to_vec(),
            during: Duration::ZERO..Duration::from_secs(2),
            durations: vec![Duration::from_millis(20), Duration::from_millis(500)],
            nodes: None,
            max_faulty: None,
        }
    }
}

impl Scope {
    pub fn longest(&self) -> Duration {
        self.durations[self.durations.len() - 1]
    }

    pub fn includes(&self, node: NodeId) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(&node))
    }

    /// Returns whether this node may fail beside those that have failed already.
    pub fn may_fail<P: Process>(&self, world: &World<P>, node: NodeId) -> bool {
        let is_faulty =
            |id| world.node(id).is_none() || world.is_paused(id) || world.links().is_isolated(id);
        let others = world.ids().filter(|id| *id != node && is_faulty(*id));
        self.includes(node) && self.max_faulty.is_none_or(|most| others.count() < most)
    }

    /// Says when and where deviations begin.
    pub fn describe(&self, has_filter: bool) -> String {
        let Range { start, end } = self.during;
        let mut text = if start.is_zero() {
            format!("in the first {end:?}")
        } else {
            format!("from {start:?} to {end:?}")
        };
        if let Some(nodes) = &self.nodes {
            let _ = write!(text, "; only the nodes {nodes:?}");
        }
        if let Some(most) = self.max_faulty {
            let _ = write!(text, "; at most {most} faulty at a time");
        }
        if has_filter {
            text += "; only the messages that the filter accepts";
        }
        text
    }
}
