//! After each start, a server applies every entry once, in the order of the log. It begins with its
//! snapshot or, without one, with index 1. If it receives a snapshot later, the snapshot may skip
//! entries, but must not go back to earlier ones.
//!
//! The Go tests are less strict: they accept an entry that is applied twice, and gaps after a
//! restart.

use super::{Monitor, Step};
use crate::property::Unsafe;
use crate::{Outcome, ensure};

#[derive(Clone, Copy, Default)]
struct Last {
    life: u32,
    index: u64,
}

pub struct InOrder {
    last: Vec<Last>,
}

impl InOrder {
    pub fn new(servers: usize) -> Self {
        Self { last: vec![Last::default(); servers] }
    }
}

impl Monitor for InOrder {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let node = step.node;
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
                    index > last.index,
                    Unsafe::InOrderApply,
                    "{node} applied a snapshot up to entry {index} after {}",
                    previous()
                );
            } else {
                ensure!(
                    index == last.index + 1,
                    Unsafe::InOrderApply,
                    "{node} applied entry {index} after {}, instead of entry {}",
                    previous(),
                    last.index + 1
                );
            }
            last.index = index;
        }
        let commit = step.status.commit.get();
        ensure!(
            last.index <= commit,
            Unsafe::ApplyOnlyWhatIsCommitted,
            "{node} applied entry {}, but its commit index is {commit}",
            last.index
        );
        Ok(())
    }
}
