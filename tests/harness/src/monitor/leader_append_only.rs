//! "Leader append-only: a leader never overwrites or deletes entries in its log; it only appends
//! new entries" (figure 3, section 5.3).
//!
//! 1. A leader drops an entry. It can't know that no follower has it, or that it isn't committed.
//! 2. It appends another command at that index, and commits it.
//! 3. A server with the first entry applies the first command, or has applied it already.

use super::{Monitor, Step};
use crate::property::Unsafe;
use crate::{Outcome, ensure};

pub(crate) struct LeaderAppendOnly;

impl Monitor for LeaderAppendOnly {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let Some(before) = step.before else { return Ok(()) };
        let (node, term) = (step.node, step.status.term);
        let (old, new) = (before.last, step.status.last);
        if !before.is_leader || !step.status.is_leader || before.term != term || old == new {
            return Ok(());
        }
        ensure!(
            new > old && new.index > old.index,
            Unsafe::LeaderAppendOnly,
            "{node} leads {term}, and the last entry of its log went from {old} back to {new}"
        );
        ensure!(
            step.view.is_none() || step.has(old),
            Unsafe::LeaderAppendOnly,
            "{node} leads {term} and overwrote entry {old} of its log"
        );
        Ok(())
    }
}
