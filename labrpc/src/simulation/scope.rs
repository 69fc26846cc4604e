//! Which deviations a simulation allows.

use crate::id::NodeId;
use std::fmt::{self, Write};
use std::ops::Range;
use std::time::Duration;

/// A kind of fault in a [`Simulation`](crate::Simulation). Most have a
/// [duration](crate::Simulation::durations). A
/// [window](crate::simulation#which-runs-are-made) counts as one `Lose`, `Delay` or `Repeat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "fault")]
pub enum Deviation {
    /// A message is lost. On an [ordered](crate::World::keep_order) link, the connection breaks.
    Lose,
    /// A message arrives later. On an ordered link, so do the messages behind it.
    Delay,
    /// A message arrives, and later once more. Ordered links never do that.
    Repeat,
    /// A node [pauses](crate::World::pause) after a step.
    Pause,
    /// A node is [cut off](crate::World::isolate) after a step.
    Isolate,
    /// A node crashes, and restarts later. It crashes after a step, or within one: before its first
    /// write, after any of its writes, or between two sends. In random runs, others may crash too.
    /// It can [lose its disk](crate::Simulation::max_lost_disks), if the test allows that.
    Crash,
    /// The nodes are [split](crate::World::partition) into two random groups. The search leaves
    /// this out.
    Partition,
    /// One or all links of a node are [cut](crate::World::cut), mostly in only one direction.
    Cut,
    /// A connection [breaks](crate::World::disconnect), and both nodes are told.
    Disconnect,
    /// The disk of a node that takes [steps during syncs](crate::Process::steps_during_sync) is
    /// slow. To other nodes, a slow disk is a pause.
    SlowSync,
    /// A clock is fast or slow for the whole run, within [a bound](crate::Simulation::max_drift).
    Drift,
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
        Self::Cut,
        Self::Disconnect,
        Self::SlowSync,
        Self::Drift,
    ];
}

/// A set of kinds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Kinds(u16);

impl Kinds {
    /// The kinds that a test had by default until version 0.8.0.
    const BASIC: Self = Self((1 << Deviation::Cut as u16) - 1);
    pub(crate) const OF_MESSAGES: Self = Self((1 << Deviation::Pause as u16) - 1);

    #[inline]
    pub(crate) fn of(kinds: &[Deviation]) -> Self {
        Self(kinds.iter().fold(0, |bits, kind| bits | 1 << *kind as u16))
    }

    #[inline]
    pub(crate) fn set(&mut self, kind: Deviation, is_in: bool) {
        self.0 = self.0 & !(1 << kind as u16) | u16::from(is_in) << kind as u16;
    }

    #[inline]
    pub(crate) fn has(self, kind: Deviation) -> bool {
        self.0 >> kind as u16 & 1 == 1
    }

    #[inline]
    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    #[inline]
    pub(crate) fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    #[inline]
    pub(crate) fn iter(self) -> impl Iterator<Item = Deviation> {
        Deviation::ALL.iter().copied().filter(move |it| self.has(*it))
    }
}

#[derive(Clone)]
pub(super) struct Scope {
    /// What the test asks for. Only [some](Self::kinds) may be allowed.
    pub wanted: Kinds,
    pub max_drift_ppm: i32,
    pub during: Range<Duration>,
    /// In ascending order, and not empty.
    pub durations: Vec<Duration>,
    /// `None` stands for all nodes.
    pub nodes: Option<Vec<NodeId>>,
    pub max_faulty: Option<usize>,
    pub max_lost_disks: usize,
}

impl Default for Scope {
    fn default() -> Self {
        Self {
            wanted: Kinds::of(Deviation::ALL),
            max_drift_ppm: 50_000,
            during: Duration::ZERO..Duration::from_secs(2),
            durations: vec![Duration::from_millis(20), Duration::from_millis(500)],
            nodes: None,
            max_faulty: None,
            max_lost_disks: 0,
        }
    }
}

#[expect(
    clippy::missing_fields_in_debug,
    reason = "saved replay commands have a hash of this text"
)]
impl fmt::Debug for Scope {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope")
            .field("kinds", &self.kinds().iter().collect::<Vec<_>>())
            .field("during", &self.during)
            .field("durations", &self.durations)
            .field("nodes", &self.nodes)
            .field("max_faulty", &self.max_faulty)
            .field("max_drift_ppm", &self.max_drift_ppm)
            .finish()
    }
}

impl Scope {
    pub(crate) fn kinds(&self) -> Kinds {
        let mut kinds = self.wanted;
        if self.max_drift_ppm == 0 {
            kinds.set(Deviation::Drift, false);
        }
        kinds
    }

    /// Returns what `Debug` wrote until version 0.8.0, in a test with only basic faults.
    #[inline]
    pub(crate) fn basic_text(&self) -> String {
        let Self { during, durations, nodes, max_faulty, .. } = self;
        let kinds: Vec<_> = self.wanted.and(Kinds::BASIC).iter().collect();
        format!(
            "Scope {{ kinds: {kinds:?}, during: {during:?}, durations: {durations:?}, \
             nodes: {nodes:?}, max_faulty: {max_faulty:?} }}"
        )
    }

    pub(crate) fn longest(&self) -> Duration {
        self.durations[self.durations.len() - 1]
    }

    pub(crate) fn includes(&self, node: NodeId) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(&node))
    }

    /// Says when and where deviations begin.
    #[inline]
    pub(crate) fn describe(&self, has_filter: bool) -> String {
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
        if self.max_lost_disks > 0 {
            let _ = write!(text, "; lost disks up to {}", self.max_lost_disks);
        }
        if self.kinds().has(Deviation::Drift) {
            let _ = write!(text, "; drift up to {}%", f64::from(self.max_drift_ppm) / 1e4);
        }
        if has_filter {
            text += "; only the messages that the filter accepts";
        }
        text
    }
}
