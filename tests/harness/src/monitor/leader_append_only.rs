//! "Leader append-only: a leader never overwrites or deletes entries in its log; it only appends
//! new entries" (figure 3, section 5.3).

use super::{Monitor, Step};
use crate::property::Unsafe;
use crate::{Outcome, ensure};
use labrpc::Persister;
use raft::Index;

pub struct LeaderAppendOnly;

impl Monitor for LeaderAppendOnly {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let Some(before) = step.before else { return Ok(()) };
        let (node, term) = (step.node, step.status.term);
        if !before.is_leader || !step.status.is_leader || before.term != term {
            return Ok(());
        }
        let (old, new) = (before.last, step.status.last);
        ensure!(
            new >= old,
            Unsafe::LeaderAppendOnly,
            "{node} leads {term}, and the last entry of its log went from {old} back to {new}"
        );
        let on_disk = step.disk.log();
        let on_disk = Index::new(on_disk.start)..Index::new(on_disk.end);
        if step.view.is_some_and(|view| view.log() == on_disk)
            && let Some(from) = step.disk.writes().log_from
        {
            ensure!(
                from > old.index.get(),
                Unsafe::LeaderAppendOnly,
                "{node} leads {term} and overwrote entry {from} of its log, whose last entry was \
                 {old}"
            );
        }
        Ok(())
    }
}
