//! "Election safety: at most one leader can be elected in a given term" (figure 3, section 5.2).
//!
//! 1. Two leaders of a term each append a command at the next index.
//! 2. Each passes its consistency check at the other's followers, and commits its own command.
//! 3. Services apply different commands, so one client's write is missing at some servers.

use super::{Monitor, Step};
use crate::property::Unsafe;
use crate::{Outcome, ensure};
use labrpc::NodeId;
use litemap::LiteMap;
use raft::Term;

#[derive(Default)]
pub(crate) struct ElectionSafety {
    leaders: LiteMap<Term, NodeId>,
}

impl Monitor for ElectionSafety {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        if !step.became_leader() {
            return Ok(());
        }
        let term = step.status.term;
        let leader = *self.leaders.entry(term).or_insert(step.node);
        ensure!(
            leader == step.node,
            Unsafe::ElectionSafety,
            "{leader} and {} are both leaders of term {}",
            step.node,
            term.get()
        );
        Ok(())
    }
}
