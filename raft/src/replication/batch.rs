//! The entries that a leader has proposed since it last sent any.

use crate::message::Entries;
use crate::types::{Index, LogId};

/// How much memory is kept for the next batch. A larger batch begins anew.
const KEPT_BYTES: usize = 1 << 20;

/// A copy of the log's last entries, already encoded for an append. A follower that is up to date
/// lacks exactly these, so the leader needn't read them from its disk, one by one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Batch {
    /// The index of the last entry.
    last: Index,
    pub entries: Entries,
}

impl Batch {
    /// Adds an entry, and returns its record for the disk.
    #[inline]
    pub(super) fn push(&mut self, id: LogId, command: &[u8]) -> &[u8] {
        if id.index != self.last.next() || self.entries.size_with(&[]) > KEPT_BYTES {
            self.clear();
        }
        self.last = id.index;
        self.entries.push_entry(id.term, command)
    }

    /// Returns whether these are the entries after `prev`, up to `last`.
    pub(super) fn is(&self, prev: Index, last: Index) -> bool {
        last == self.last && last.get() == prev.get() + self.entries.len() as u64
    }

    pub(super) fn clear(&mut self) {
        self.last = Index::BEFORE_FIRST;
        self.entries.clear(KEPT_BYTES);
    }
}
