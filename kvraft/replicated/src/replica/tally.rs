//! Notices the rows that a feed has skipped.
//!
//! Each row that a table has ever got is either after the cursor, or *passed*. While the cursor
//! stands still, the number of passed rows grows only if a row is inserted behind the cursor, or is
//! removed before it is delivered. So each move of a cursor stores that number, in a *tally*.

use super::cursors::{Cursor, CursorMove, Cursors, name_of_tallies};
use crate::Table;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The rows of a table at a cursor. The format is frozen.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// A digest of the cursor. Version 0.8.0 moves a cursor without a new tally.
    cursor: u64,
    /// The origin of the table's count of inserts.
    origin: u64,
    passed: u64,
    /// The passed rows that are still there. Counts of different origins can only use these.
    behind: u64,
}

impl Tally {
    /// Counts the rows of a table. `key` is that of the cursor.
    pub(crate) fn new<K: Ord, V>(table: &Table<K, V>, key: Option<&K>, cursor: &Cursor) -> Self {
        let waiting = table.count_after(key);
        Self {
            cursor: digest(cursor),
            origin: table.inserts.origin,
            passed: table.inserts.count.saturating_sub(waiting as u64),
            behind: (table.len() - waiting) as u64,
        }
    }

    /// Returns how many rows were certainly skipped since an earlier tally at the same cursor.
    pub(crate) fn skipped_since(&self, earlier: &Self) -> u64 {
        let behind = self.behind.saturating_sub(earlier.behind);
        if self.origin != earlier.origin {
            return behind;
        }
        behind.max(self.passed.saturating_sub(earlier.passed))
    }
}

fn digest(cursor: &Cursor) -> u64 {
    xxh3_64(&cursor.key).wrapping_add(cursor.moves)
}

/// What the servers have stored of a feed's tallies.
#[derive(Clone, Copy, Default)]
pub(crate) struct StoredTally {
    /// That of the present cursor.
    pub present: Option<Tally>,
    moves: u64,
}

impl StoredTally {
    pub(crate) fn of(cursors: &Cursors, feed: &str) -> Self {
        let Some(stored) = cursors.of(&name_of_tallies(feed)) else { return Self::default() };
        let tallies: Vec<Tally> = labgob::decode(&stored.key).unwrap_or_default();
        let cursor = cursors.of(feed).map(digest);
        let present = tallies.into_iter().find(|it| Some(it.cursor) == cursor);
        Self { present, moves: stored.moves }
    }

    /// Returns the entry that goes before a move of the cursor. It keeps the present tally, because
    /// that move may fail.
    pub(crate) fn entry_before(self, change: &CursorMove, next: Tally) -> CursorMove {
        let tallies: Vec<_> = self.present.into_iter().chain([next]).collect();
        let to = Cursor { key: labgob::encode(&tallies).into(), moves: self.moves + 1 };
        CursorMove { feed: name_of_tallies(&change.feed), term: change.term, to }
    }
}
