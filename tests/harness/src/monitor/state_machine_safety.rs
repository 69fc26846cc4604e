//! "State machine safety: if a server has applied a log entry at a given index to its state
//! machine, no other server will ever apply a different log entry for the same index" (figure 3,
//! 5.4.3).
//!
//! [`ClusterMonitor`](crate::simulation::ClusterMonitor) compares the applied commands in every
//! run. This monitor also compares their terms:
//!
//! 1. A leader's service remembers the index and the term of a client's command.
//! 2. The command is applied there with another term, so the service takes it for another's.
//! 3. It tells the client that the command is lost, and the client's retry is applied too.

use super::{Monitor, Step};
use crate::property::Unsafe;
use crate::{Outcome, ensure};

pub(crate) struct StateMachineSafety;

impl Monitor for StateMachineSafety {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        for record in step.applied.iter().filter(|record| !record.is_snapshot) {
            let index = record.id.index.get();
            let first =
                step.committed.get(index).expect("applied entries are in the committed log");
            let Some(first) = first.id else { continue };
            let command = step.committed.command(index).unwrap_or_default();
            ensure!(
                first == record.id,
                Unsafe::StateMachineSafety,
                "{} applied entry {}, but entry {first} was applied at this index before; both \
                 have the command {}",
                step.node,
                record.id,
                command.escape_ascii()
            );
        }
        Ok(())
    }
}
