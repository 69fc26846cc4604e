//! Tests the invariants of [`Requests`].

use super::{Kept, Requests};
use crate::Hosted;
use raft::{Index, Term};

impl<S: Hosted> Requests<S> {
    /// Panics if an invariant is violated. It looks at every request, so it is for simulations.
    pub(crate) fn check(&self, leading_term: Option<Term>, applied: Index, may_hold: bool) {
        assert!(
            leading_term.is_some() || self.copies.is_empty() && self.turns.is_idle(),
            "a follower keeps {self:?}"
        );
        for entry in self.at_raft.entries() {
            assert_eq!(Some(entry.term), leading_term, "a client waits for the entry {entry}");
            assert!(entry.index > applied, "a client waits for {entry}, and {applied} is applied");
        }

        let reads = self.reads.iter().map(|(_, read)| read);
        let queued = self.turns.requests().chain(&self.held).chain(&self.writes).chain(reads);
        let mut kept: Vec<_> = queued.map(Kept::id).collect();
        kept.extend(self.proposal.as_ref().map(|it| it.kept.id()));
        kept.sort_unstable();
        assert!(kept.iter().eq(self.copies.keys()), "{kept:?} are kept, of {:?}", self.copies);

        assert!(may_hold || !self.has_held(), "nothing holds back {:?}", self.held);

        let is_ordered = self.confirmed.iter().is_sorted_by_key(|(index, _)| *index);
        assert!(is_ordered, "the confirmed reads are out of order: {:?}", self.confirmed);
    }
}
