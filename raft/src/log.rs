//! The log in memory: only the terms of its entries. The entries themselves are on disk.
//!
//! Neighbouring entries mostly have the same term, so the terms are stored as runs. That saves
//! memory, and makes it easy to find the first and the last entry of a term. This is how servers
//! skip a whole term after a conflict (end of section 5.3).

use crate::types::{Index, LogId, Term};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Consecutive entries of one term. A run ends where the next run begins, or at the end of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Run {
    from: Index,
    term: Term,
}

/// The terms of the log's entries, and the last entry that the snapshot covers.
///
/// Three invariants, asserted by [`Log::check`]: there is no gap between the snapshot and the log;
/// the log does not end before the snapshot; terms never decrease along the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Log {
    /// The index of the first entry in the log.
    first: Index,
    /// One past the index of the last entry in the log.
    end: Index,
    runs: Vec<Run>,
    /// The paper's `lastIncludedIndex` and `lastIncludedTerm`.
    last_included: LogId,
    /// The last entry of an earlier snapshot, if all entries after it are kept for a follower that
    /// gets this snapshot. Always `None` in the labs. `beyond/recording.rs` doesn't save it, so no
    /// write to the disk may depend on it.
    #[serde(skip)]
    earlier_snapshot: Option<LogId>,
}

impl Log {
    /// Creates an empty log whose next entry has the index `first`.
    pub(crate) fn new(first: Index, last_included: LogId) -> Self {
        Self { first, end: first, runs: Vec::new(), last_included, earlier_snapshot: None }
    }

    /// Returns the indexes of the entries in the log.
    pub(crate) fn range(&self) -> Range<Index> {
        self.first..self.end
    }

    /// Returns the last entry that the snapshot covers.
    pub(crate) fn last_included(&self) -> LogId {
        self.last_included
    }

    /// Returns the last entry. If the log is empty, that is the last entry that the snapshot
    /// covers.
    pub(crate) fn last(&self) -> LogId {
        match self.runs.last() {
            Some(run) => LogId { term: run.term, index: self.end.prev() },
            None => self.last_included,
        }
    }

    /// Returns the earliest entry whose term is known. Earlier entries can't be sent, or compared
    /// with another server's log.
    pub(crate) fn earliest(&self) -> LogId {
        match self.runs.first() {
            Some(run) if self.last_included.index >= self.first => {
                LogId { term: run.term, index: self.first }
            }
            _ => self.last_included,
        }
    }

    #[inline]
    fn run_at(&self, index: Index) -> Option<usize> {
        if !self.range().contains(&index) {
            return None;
        }
        // Most look-ups are near the end of the log.
        let last = self.runs.len() - 1;
        if self.runs[last].from <= index {
            return Some(last);
        }
        Some(self.runs.partition_point(|run| run.from <= index) - 1)
    }

    /// Returns the term of the entry at `index`, if known.
    #[inline]
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.last_included.index {
            return Some(self.last_included.term);
        }
        self.run_at(index).map(|run| self.runs[run].term)
    }

    /// Returns the id of the entry at `index`, if its term is known.
    pub(crate) fn id_at(&self, index: Index) -> Option<LogId> {
        match self.term_at(index) {
            Some(term) => Some(LogId { term, index }),
            None => self.earlier_snapshot.filter(|last| last.index == index),
        }
    }

    /// Returns the index of the first entry in the log that has the same term as the entry at
    /// `index`.
    pub(crate) fn first_of_term_at(&self, index: Index) -> Index {
        self.run_at(index).map_or(index, |run| self.runs[run].from.max(self.first))
    }

    /// Returns the index of the last entry of `term`, if the log has one or the snapshot ends with
    /// one.
    pub(crate) fn last_of_term(&self, term: Term) -> Option<Index> {
        match self.runs.partition_point(|run| run.term <= term).checked_sub(1) {
            Some(run) if self.runs[run].term == term => {
                Some(self.runs.get(run + 1).map_or(self.end, |next| next.from).prev())
            }
            _ => (self.last_included.term == term).then_some(self.last_included.index),
        }
    }

    /// Appends an entry and returns its id.
    #[inline]
    pub(crate) fn push(&mut self, term: Term) -> LogId {
        if self.runs.last().is_none_or(|run| run.term != term) {
            self.begin_run(term);
        }
        let index = self.end;
        self.end = self.end.next();
        LogId { term, index }
    }

    #[cold]
    fn begin_run(&mut self, term: Term) {
        let last = self.last();
        assert!(term >= last.term, "an entry of {term} can't follow {last}");
        self.runs.push(Run { from: self.end, term });
    }

    /// Removes all entries at or after `from`.
    pub(crate) fn truncate(&mut self, from: Index) {
        self.end = self.end.min(from).max(self.first);
        while self.runs.last().is_some_and(|run| run.from >= self.end) {
            self.runs.pop();
        }
    }

    /// Records a snapshot up to `last` and removes the entries before `keep_from`. The entry `last`
    /// must be in the log, or directly before the log's first entry.
    ///
    /// If `keep_from` is before the log, the id of the previous snapshot's last entry stays known.
    /// A leader needs it to send the first entry.
    pub(crate) fn compact(&mut self, last: LogId, keep_from: Index) {
        if keep_from >= self.first {
            self.earlier_snapshot = None;
        } else if self.last_included.index.next() == self.first {
            self.earlier_snapshot = Some(self.last_included);
        }
        self.last_included = last;
        self.first = self.first.max(keep_from.min(last.index.next()));
        let begun = self.runs.partition_point(|run| run.from <= self.first);
        self.runs.drain(..begun.saturating_sub(1));
        if self.first >= self.end {
            self.runs.clear();
        }
    }

    /// Asserts those invariants of [`Log`] that can be checked in constant time.
    pub(crate) fn check(&self) {
        let Self { first, end, last_included, .. } = self;
        assert!(*first <= last_included.index.next(), "gap between {last_included} and {first}");
        assert!(end > &last_included.index, "log ends at {end}, before snapshot {last_included}");
        assert!(self.runs.is_empty() == (first == end), "wrong runs for {first}..{end}: {self:?}");
        if let Some(run) = self.runs.last() {
            assert!(run.from < *end && run.term >= last_included.term, "wrong last run: {self:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[u64]) -> Log {
        let mut log = Log::new(Index::new(1), LogId::BEFORE_FIRST);
        for &term in terms {
            log.push(Term::new(term));
            log.check();
        }
        log
    }

    #[test]
    fn finds_terms_through_runs() {
        let log = log(&[1, 1, 1, 4, 4, 5, 5, 6, 6]);
        assert_eq!(log.last(), LogId::new(6, 9));
        assert_eq!(log.term_at(Index::new(5)), Some(Term::new(4)));
        assert_eq!(log.term_at(Index::BEFORE_FIRST), Some(Term::default()));
        assert_eq!(log.term_at(Index::new(10)), None);
        assert_eq!(log.first_of_term_at(Index::new(5)), Index::new(4));
        assert_eq!(log.last_of_term(Term::new(1)), Some(Index::new(3)));
        assert_eq!(log.last_of_term(Term::new(2)), None);
        assert_eq!(log.last_of_term(Term::new(6)), Some(Index::new(9)));
        assert_eq!(log.last_of_term(Term::new(7)), None);
    }

    #[test]
    fn matches_a_plain_list_after_every_truncation_and_compaction() {
        let terms = [1, 1, 2, 2, 2, 5, 7, 7];
        for cut in 1..=9 {
            let mut log = log(&terms);
            log.truncate(Index::new(cut));
            log.check();
            for index in 1..=9_u64 {
                let expected =
                    (index < cut).then(|| terms.get(index as usize - 1)).flatten().copied();
                assert_eq!(log.term_at(Index::new(index)).map(Term::get), expected);
            }
        }
        for covered in 1..=8_u64 {
            for keep in 1..=covered + 1 {
                let mut log = log(&terms);
                let last = log.id_at(Index::new(covered)).unwrap();
                log.compact(last, Index::new(keep));
                log.check();
                assert_eq!(log.range(), Index::new(keep)..Index::new(9));
                assert_eq!(log.last(), LogId::new(7, 8));
                for index in keep..=8 {
                    let term = log.term_at(Index::new(index)).unwrap();
                    assert_eq!(term.get(), terms[index as usize - 1]);
                    assert!(log.first_of_term_at(Index::new(index)) >= Index::new(keep));
                }
                let earliest = if keep <= covered { keep } else { covered };
                assert_eq!(log.earliest().index.get(), earliest);
            }
        }
    }
}
