//! A leader's cache of its latest proposals.

use crate::message::Entries;
use crate::types::{Index, LogId};

/// The most memory that the cache keeps between steps.
const MAX_BYTES: usize = 1 << 20;

/// A copy of some consecutive entries of the log, already encoded for an append. A follower that is
/// up to date lacks exactly these, so the leader needn't read them from its disk one by one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Proposals {
    /// The index of the last entry.
    last: Index,
    pub entries: Entries,
}

impl Proposals {
    /// Adds an entry, and returns its record for the disk.
    #[inline]
    pub(super) fn push(&mut self, id: LogId, command: &[u8]) -> &[u8] {
        if id.index != self.last.next() {
            self.clear();
        }
        self.last = id.index;
        self.entries.push_entry(id.term, command)
    }

    /// Returns whether these are the entries after `prev`, up to `last`.
    pub(super) fn are_exactly(&self, prev: Index, last: Index) -> bool {
        last == self.last && last.get() == prev.get() + self.entries.len() as u64
    }

    pub(super) fn clear_if_large(&mut self) {
        if self.entries.size_with(&[]) > MAX_BYTES {
            self.clear();
        }
    }

    pub(super) fn clear(&mut self) {
        self.last = Index::BEFORE_FIRST;
        self.entries.clear(MAX_BYTES);
    }
}
