//! A copy of a server's term, vote and log, to compare them before and after a step.

use crate::simulation::Replica;
use labrpc::{Disk, NodeId};
use raft::{Index, LogId, Status, Term};

/// What a server shows of its persistent state.
pub(super) struct State {
    pub status: Status,
    pub voted_for: Option<NodeId>,
    /// The last entry of the snapshot.
    pub snapshot: LogId,
    /// The terms of the entries after the snapshot.
    terms: Vec<Term>,
}

impl State {
    /// Returns `None` if the Raft doesn't show its log.
    pub(crate) fn of(replica: &dyn Replica, disk: &Disk) -> Option<Self> {
        let (status, view) = (replica.status(), replica.view()?);
        let snapshot = view.last_included();
        let mut terms = Vec::new();
        for index in Index::span(snapshot.index.next(), status.last.index) {
            terms.push(view.entry(disk, index)?.0);
        }
        Some(Self { status, voted_for: view.voted_for(), snapshot, terms })
    }

    /// Returns the snapshot's last entry, and all entries after it.
    pub(crate) fn entries(&self) -> impl Iterator<Item = LogId> {
        let indexes = Index::span(self.snapshot.index.next(), self.status.last.index);
        let log = indexes.zip(&self.terms).map(|(index, &term)| LogId { term, index });
        std::iter::once(self.snapshot).chain(log)
    }

    pub(crate) fn has(&self, entry: LogId) -> bool {
        match entry.index.get().checked_sub(self.snapshot.index.next().get()) {
            Some(position) => self.terms.get(position as usize) == Some(&entry.term),
            None => entry == self.snapshot,
        }
    }

    /// Returns each entry after the snapshot, with the term of the entry before it.
    pub(crate) fn links(&self) -> impl Iterator<Item = (LogId, Term)> {
        self.entries().skip(1).zip(self.entries().map(|previous| previous.term))
    }
}
