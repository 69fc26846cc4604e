//! After each start, a server applies every entry once, in the order of the log. It begins with its
//! snapshot or, without one, with index 1. If it receives a snapshot later, the snapshot may skip
//! entries, but must not go back to earlier ones.
//!
//! 1. A service misses a command, or gets one twice.
//! 2. Its server leads, and answers a client from the wrong state.
//!
//! A snapshot of the last applied entry changes nothing, so it may come again. A server's own commit
//! index may be behind what it applies, as it is after a start from a snapshot.
//!
//! The Go tests are less strict: they accept an entry that is applied twice, and gaps after a
//! restart.

use super::{Monitor, Step};
use crate::property::{Rule, Unsafe};
use crate::{Outcome, ensure};
use raft::Index;

#[derive(Clone, Copy, Default)]
struct Last {
    life: u32,
    index: u64,
}

pub(crate) struct InOrder {
    last: Vec<Last>,
    /// The indexes of the entries that leaders have appended in the step of their election.
    no_ops: Vec<u64>,
    highest_commit: u64,
}

impl InOrder {
    pub(crate) fn new(servers: usize) -> Self {
        Self { last: vec![Last::default(); servers], no_ops: Vec::new(), highest_commit: 0 }
    }
}

impl Monitor for InOrder {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let node = step.node;
        if step.became_leader() && step.status.last.term == step.status.term {
            self.no_ops.push(step.status.last.index.get());
        }
        let commit = step.status.commit.get();
        self.highest_commit = self.highest_commit.max(commit);
        let is_no_op = |index| {
            let entry = step.view.and_then(|view| view.entry(step.disk, Index::new(index)));
            entry.is_some_and(|(_, command)| command.is_empty()) || self.no_ops.contains(&index)
        };
        let last = &mut self.last[step.server];
        if last.life != step.life {
            *last = Last { life: step.life, index: 0 };
        }
        for record in step.applied {
            let index = record.id.index.get();
            let previous = || match last.index {
                0 => "its start".to_string(),
                index => format!("entry {index}"),
            };
            if record.is_snapshot {
                ensure!(
                    index >= last.index,
                    Unsafe::InOrderApply,
                    "{node} applied a snapshot up to entry {index} after {}",
                    previous()
                );
            } else {
                let mut skipped = last.index + 1..index;
                ensure!(
                    skipped.is_empty() || !skipped.all(is_no_op),
                    Rule::NoEntriesOfItsOwn,
                    "{node} skipped entry {}, a no-op. `next_applied` must return every entry",
                    last.index + 1
                );
                ensure!(
                    index == last.index + 1,
                    Unsafe::InOrderApply,
                    "{node} applied entry {index} after {}, instead of entry {}",
                    previous(),
                    last.index + 1
                );
                ensure!(
                    index <= self.highest_commit,
                    Unsafe::ApplyOnlyWhatIsCommitted,
                    "{node} applied entry {index}, but its commit index is {commit}"
                );
            }
            last.index = index;
        }
        Ok(())
    }
}
