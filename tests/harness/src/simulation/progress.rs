//! Finds calls that never return. For this, another thread can see how far a run has got, and a
//! second run is stopped at the point where the first one hung.
//!
//! The simulation calls the [`World`] again and again, and in each call, at most one node makes a
//! step. A [`ProgressCounter`] counts when these calls begin and end. If the count stays the same
//! for a long time, the code under test hangs. A run is deterministic, so a second run reaches the
//! same count. The second run is stopped there, before the step that hangs. The last event in its
//! trace is the one that would cause this step.
//!
//! The caller decides how long to wait: see the watchdog of the program `lab`.

use crate::node::Node;
use crate::{ENDLESS, Failure};
use labrpc::{Event, Record, World};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The largest number of characters of a message to show in a failure.
const MAX_SHOWN: usize = 160;

/// A position in a run: the number of times that the run or a call to the world has begun or ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position(u64);

impl Position {
    /// The position before the run begins.
    pub const START: Self = Self(0);
    /// The position after the script has ended, when calls are no longer counted.
    pub const END: Self = Self(u64::MAX);
}

/// This bit of the counter is set after the script has ended.
const ENDED: u64 = 1 << 63;

/// Tells other threads the position of a run. Clones share the position. If the run is repeated
/// with the same counter, the count continues, so that each position occurs only once.
///
/// ```
/// use harness::raft_cluster::{RaftCluster, RaftImpl, RaftLab, Setup};
/// use harness::run::Testbed;
/// use harness::simulation::progress::{Position, ProgressCounter};
/// use labrpc::Trace;
///
/// let progress = ProgressCounter::default();
/// let lab = RaftLab::new(RaftImpl::reference(), Setup::new(3), 1, Trace::off());
/// lab.cluster_mut().simulation_mut().set_progress_counter(progress.clone());
/// assert_eq!(progress.position(), Position::START);
/// lab.run(|lab| async move { lab.check_one_leader().await.map(drop) }).unwrap();
/// assert_ne!(progress.position(), Position::START);
/// ```
#[derive(Clone, Debug, Default)]
pub struct ProgressCounter {
    calls: Arc<AtomicU64>,
    pub(crate) stop: Option<Position>,
}

impl ProgressCounter {
    /// Creates the counter of a run that stops at a position, and fails there with [`ENDLESS`].
    pub fn stopping_at(position: Position) -> Self {
        Self { stop: Some(position), ..Self::default() }
    }

    /// Returns the position of the run.
    pub fn position(&self) -> Position {
        let calls = self.calls.load(Ordering::Relaxed);
        if calls & ENDED == 0 { Position(calls) } else { Position::END }
    }

    /// Counts the beginning or the end of a call, or the beginning of a run. Returns whether the run
    /// has to stop here.
    pub(crate) fn count(&self) -> bool {
        // Only the thread of the run writes.
        let calls = (self.calls.load(Ordering::Relaxed) & !ENDED) + 1;
        self.calls.store(calls, Ordering::Relaxed);
        self.stop == Some(Position(calls))
    }

    /// Returns whether the run is stopped where an earlier run has hung.
    pub fn will_stop(&self) -> bool {
        self.stop.is_some()
    }

    /// Returns whether the run has reached the position at which it has to stop.
    pub fn has_stopped(&self) -> bool {
        self.stop.is_some_and(|Position(stop)| self.calls.load(Ordering::Relaxed) & !ENDED >= stop)
    }

    /// Marks the end of the script.
    pub(crate) fn end(&self) {
        self.calls.fetch_or(ENDED, Ordering::Relaxed);
    }
}

/// Returns the failure for a call that never returned before the first counted call.
pub(crate) fn endless_start() -> Failure {
    Failure::new(ENDLESS, "a server hangs while it starts, or in the first call after that")
}

/// Returns the failure for a call that never returned. If the world has halted, this call is the
/// step that would come next. If not, it is a call between two steps.
pub(super) fn endless_call(world: &World<Node>) -> Failure {
    let facts = match (world.halted(), world.trace().records().next_back()) {
        (None, _) => {
            "a call between two steps never returned, such as `status` or `view`".to_string()
        }
        (Some(_), Some(record)) => describe(record),
        (Some(why), None) => format!("a step never returned; the simulation was {why}"),
    };
    Failure::new(ENDLESS, facts).or_at(world)
}

fn describe(record: &Record) -> String {
    let call = match &record.event {
        Event::Boot { life } => format!("its start (life {life})"),
        Event::Wake => "`on_wakeup`".to_string(),
        Event::Lost { .. } => "`on_lost`".to_string(),
        Event::Poke => "a call by the script, such as `propose`".to_string(),
        Event::Deliver { from, message, .. } => {
            let shown: String = message.chars().take(MAX_SHOWN).collect();
            let rest = if shown.len() < message.len() { " ..." } else { "" };
            format!("`on_message` with a message from {from}: {shown}{rest}")
        }
        other => other.to_string(),
    };
    let node = record.node.map_or_else(|| "a node".to_string(), |node| node.to_string());
    format!("{node} never returned from {call}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use labrpc::{NodeId, SimTime};

    #[test]
    fn a_second_run_stops_at_the_position_of_the_first() {
        let progress = ProgressCounter::default();
        assert_eq!([progress.count(), progress.count(), progress.count()], [false; 3]);
        let again = ProgressCounter::stopping_at(progress.position());
        let stops = [again.count(), again.count(), again.count(), again.count()];
        assert_eq!(stops, [false, false, true, false]);
        again.clone().end();
        assert_eq!(again.position(), Position::END);
        again.count();
        assert_eq!(again.position(), Position(5), "another run continues the count");
    }

    #[test]
    fn a_long_message_is_cut() {
        let (from, sent) = (NodeId::new(1), SimTime::ZERO);
        let event = Event::Deliver { from, sent, message: "é".repeat(MAX_SHOWN + 1) };
        let text = describe(&Record { number: 7, at: sent, node: Some(NodeId::new(0)), event });
        let shown = "é".repeat(MAX_SHOWN);
        let expected =
            format!("n0 never returned from `on_message` with a message from n1: {shown} ...");
        assert_eq!(text, expected);
    }
}
