//! Persist before sending: "persistent state is updated on stable storage before responding to
//! RPCs" (figure 2).
//!
//! After a step that sent a message, a second instance of the server is booted from a copy of the
//! disk, and compared with the running server. This costs more than the step itself, so only a
//! random sample of steps is checked, unless a scenario asks for all of them.
//!
//! For a server of the store, any difference is a bug. In the labs, it is only a suspicion, because
//! the message may not depend on it. From then on, the cluster must survive a crash of all servers
//! at each step. A run fails if it wouldn't, in one of two ways:
//!
//! 1. An entry is applied, and its client gets a reply. After the crash, a majority lacks the entry,
//!    or is in an earlier term, in which a deposed leader replaces it. That majority elects a leader.
//! 2. A server leads. After the crash, a majority is free to vote for another one in the same term.
//!    That is harmless if each term belongs to one server.

use crate::property::Unsafe;
use crate::{Outcome, ensure};
use labrpc::{NodeId, Rng};
use raft::{Index, LogId, Term};
use std::ops::Range;

/// Which of the steps that sent a message are checked.
#[derive(Clone, Debug)]
pub enum CheckedSteps {
    /// All steps that sent a message.
    All,
    /// A random sample: each step is checked with a probability of 1 / (`one_in` + 8 × the number
    /// of log entries), because a check takes longer for a longer log.
    Sampled {
        /// The random number generator that draws the sample.
        rng: Rng,
        /// While the log is empty, one in this many steps is checked.
        one_in: u32,
    },
    /// No steps.
    None,
}

/// The state that a server must still have after a crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PersistentState {
    /// Its current term.
    pub term: Term,
    /// Its vote in that term, if the Raft shows it.
    pub voted_for: Option<NodeId>,
    /// The last entry of its log.
    pub last: LogId,
    /// The indexes of the entries in its log.
    pub log: Range<Index>,
    /// The last entry that its snapshot covers.
    pub last_included: LogId,
    /// A digest of all entries in its log.
    pub entries: u64,
}

/// Checks that servers persist their state before they send a message that depends on it. For this,
/// the cluster monitor boots a copy of the server, and [`compare`](Self::compare) compares the
/// states of both.
pub struct Durability {
    steps: CheckedSteps,
}

impl Durability {
    /// The name of the property.
    pub const PROPERTY: &str = Unsafe::PersistBeforeSending.name();

    /// Creates the check for these steps.
    pub fn new(steps: CheckedSteps) -> Self {
        Self { steps }
    }

    /// Decides whether to check the current step of a server that has this many log entries.
    pub fn is_due(&mut self, entries: u64) -> bool {
        match &mut self.steps {
            CheckedSteps::All => true,
            CheckedSteps::None => false,
            CheckedSteps::Sampled { rng, one_in } => {
                rng.below(u64::from(*one_in) + 8 * entries) == 0
            }
        }
    }

    /// Returns whether all steps are checked.
    pub(crate) fn checks_all(&self) -> bool {
        matches!(self.steps, CheckedSteps::All)
    }

    /// Compares the state of a server with the state that it would have after a crash.
    pub fn compare(node: NodeId, live: &PersistentState, rebooted: &PersistentState) -> Outcome {
        ensure!(
            live == rebooted,
            Unsafe::PersistBeforeSending,
            "{node} sent a message before it saved its state. A crash now would change {}",
            live.differences(rebooted)
        );
        Ok(())
    }
}

impl PersistentState {
    pub(crate) fn differences(&self, rebooted: &Self) -> String {
        let vote = |it: Option<NodeId>| it.map_or("none".to_string(), |node| node.to_string());
        let range = |it: &Range<Index>| format!("{}..{}", it.start, it.end);
        let parts = [
            ("term", self.term.to_string(), rebooted.term.to_string()),
            ("vote", vote(self.voted_for), vote(rebooted.voted_for)),
            ("last entry", self.last.to_string(), rebooted.last.to_string()),
            ("range of log indexes", range(&self.log), range(&rebooted.log)),
            (
                "last entry in the snapshot",
                self.last_included.to_string(),
                rebooted.last_included.to_string(),
            ),
        ];
        let changed = parts.into_iter().filter(|(_, live, rebooted)| live != rebooted);
        let changes: Vec<String> = changed
            .map(|(what, live, rebooted)| format!("its {what} from {live} to {rebooted}"))
            .collect();
        match changes.as_slice() {
            [] => "commands or terms in its log".to_string(),
            changes => changes.join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_lists_what_a_crash_would_change() {
        let live = PersistentState {
            term: Term::new(2),
            voted_for: Some(NodeId::new(1)),
            last: LogId::new(2, 3),
            log: Index::new(1)..Index::new(4),
            last_included: LogId::BEFORE_FIRST,
            entries: 7,
        };
        let facts = |rebooted: &PersistentState| {
            Durability::compare(NodeId::new(0), &live, rebooted).map_err(|it| it.facts)
        };
        assert_eq!(facts(&live), Ok(()));
        let older = PersistentState { term: Term::new(1), voted_for: None, ..live.clone() };
        assert_eq!(
            facts(&older).unwrap_err(),
            "n0 sent a message before it saved its state. A crash now would change its term from \
             t2 to t1, its vote from n1 to none"
        );
        let other = PersistentState { entries: 8, ..live.clone() };
        assert!(facts(&other).unwrap_err().ends_with("would change commands or terms in its log"));
    }
}
