//! A server's term never decreases, not even in a crash. Its vote never changes within a term. Its
//! commit index never decreases until it restarts (figure 2). A server that has
//! [lost its disk](raft::prepare_to_rejoin) begins anew. If a server takes steps during syncs, a
//! crash can take it back to the last term and vote that were durable.

use super::{Monitor, Step};
use crate::property::{Rule, Unsafe};
use crate::{Outcome, ensure};
use labrpc::NodeId;
use raft::{Index, Term};

#[derive(Clone, Copy, Default)]
struct Last {
    life: u32,
    term: Term,
    voted_for: Option<NodeId>,
    commit: Index,
    /// The last term and vote that were known to be durable.
    durable: (Term, Option<NodeId>),
}

pub struct Monotone {
    last: Vec<Last>,
}

impl Monotone {
    pub fn new(servers: usize) -> Self {
        Self { last: vec![Last::default(); servers] }
    }
}

impl Monitor for Monotone {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let (node, status) = (step.node, step.status);
        let last = &mut self.last[step.server];
        if status.term == Term::default() && step.view.is_some_and(|view| !view.may_vote()) {
            // The server has lost its disk.
            *last = Last::default();
        }
        if last.life != step.life {
            (last.term, last.voted_for) = last.durable;
        }
        let (old, new) = (last.term, status.term);
        ensure!(new >= old, Unsafe::MonotoneTerm, "{node}'s term went from {old} back to {new}");
        let voted_for = step.view.and_then(raft::View::voted_for);
        if step.view.is_some()
            && new == old
            && let Some(before) = last.voted_for
        {
            ensure!(
                voted_for == Some(before),
                Unsafe::OneVotePerTerm,
                "{node} voted for {before} in {new}, but now its vote in that term is {}",
                voted_for.map_or("none".to_string(), |id| id.to_string())
            );
        }
        if last.life == step.life {
            let (old, new) = (last.commit, status.commit);
            ensure!(
                new >= old,
                Rule::MonotoneCommitIndex,
                "{node}'s commit index went from {old} back to {new}"
            );
        }
        let durable = if step.has_unsynced_state() { last.durable } else { (new, voted_for) };
        *last = Last { life: step.life, term: new, voted_for, commit: status.commit, durable };
        Ok(())
    }
}
