//! "Leader completeness: if a log entry is committed in a given term, then that entry will be
//! present in the logs of the leaders for all higher-numbered terms" (figure 3, section 5.4.3).
//!
//! 1. A server commits an entry, and its client gets a reply.
//! 2. The leader of a later term lacks the entry, and replaces it on all servers.
//!
//! Because of log matching, a leader that has the last committed entry has all committed entries,
//! so only the last one is checked. There are two checks:
//!
//! - When a server becomes leader, it must have the last entry that was committed in an earlier
//!   term.
//! - When a server commits an entry, there may already be leaders of later terms. At their
//!   elections, their logs must have been at least as up-to-date as this entry (section 5.4.1).
//!   Whether their logs contain the entry is not checked. If a log lacks it, a later check fails:
//!   that of the next leader, or that of state machine safety.

use super::{Monitor, Step};
use crate::property::Unsafe;
use crate::{Outcome, ensure, fail};
use labrpc::{Disk, NodeId};
use litemap::LiteMap;
use raft::{Index, LogId, Term, View};

#[derive(Default)]
pub(crate) struct LeaderCompleteness {
    /// The last committed entry, and the first term in which a server knew that it was committed.
    committed: Option<(LogId, Term)>,
    /// The leader of each term, and the last entry of its log when it was elected.
    leaders: LiteMap<Term, (NodeId, LogId)>,
}

/// Returns the term of an entry that is in a server's log, or is the last one in its snapshot.
fn term_at(view: &dyn View, disk: &Disk, index: Index) -> Option<Term> {
    let in_snapshot = || Some(view.last_included()).filter(|last| last.index == index);
    view.entry(disk, index).map(|(term, _)| term).or_else(|| Some(in_snapshot()?.term))
}

impl Monitor for LeaderCompleteness {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let Some(view) = step.view else { return Ok(()) };
        if step.before.is_none_or(|before| before.commit < step.status.commit) {
            self.on_commit(step, view)?;
        }
        if step.became_leader() {
            self.on_leader(step, view)?;
        }
        Ok(())
    }
}

impl LeaderCompleteness {
    fn on_leader(&mut self, step: &Step<'_>, view: &dyn View) -> Outcome {
        let status = step.status;
        if let Some((id, committed_in)) = self.committed
            && committed_in < status.term
        {
            let instead = match term_at(view, step.disk, id.index) {
                Some(term) if term == id.term => None,
                Some(term) => Some(format!("it has an entry of {term} there")),
                // The snapshot covers the entry, so its term is unknown.
                None if id.index < view.last_included().index => None,
                None => Some(format!("its log ends at {}", status.last)),
            };
            if let Some(instead) = instead {
                fail!(
                    Unsafe::LeaderCompleteness,
                    "{} became leader of {} without entry {id}, which was committed in \
                     {committed_in}: {instead}",
                    step.node,
                    status.term
                );
            }
        }
        if !step.is_tentative_leader() {
            self.leaders.insert(status.term, (step.node, status.last));
        }
        Ok(())
    }

    fn on_commit(&mut self, step: &Step<'_>, view: &dyn View) -> Outcome {
        let commit = step.status.commit;
        if self.committed.is_some_and(|(id, _)| commit <= id.index) {
            return Ok(());
        }
        let Some(term) = term_at(view, step.disk, commit) else { return Ok(()) };
        let (id, now) = (LogId { term, index: commit }, step.status.term);
        self.committed = Some((id, now));
        let (Ok(first) | Err(first)) = self.leaders.find_index(&now.next());
        for (&term, &(leader, last)) in self.leaders.iter().skip(first) {
            ensure!(
                last >= id,
                Unsafe::LeaderCompleteness,
                "{} committed {id} in {now}, but {leader} was elected leader of {term} without it: \
                 its log ended at {last}",
                step.node
            );
        }
        Ok(())
    }
}
