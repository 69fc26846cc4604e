//! Places of rows, and the direction in which a command goes through them. The first row has the
//! place 0.

use kvraft_store::calls::Rows;
use std::ops::Range;

/// The result of a search for a row.
#[derive(Clone, Copy)]
pub(crate) enum Place {
    Found(usize),
    /// The row doesn't exist, and belongs before the row at this place.
    Missing(usize),
}

impl Place {
    /// Searches sorted rows for the one that begins with `prefix`.
    pub(crate) fn in_sorted(rows: &Rows, prefix: &[u8]) -> Self {
        let at = rows.count_below(prefix);
        match rows.get(at) {
            Some(row) if row.starts_with(prefix) => Self::Found(at),
            _ => Self::Missing(at),
        }
    }

    pub(crate) fn found(self) -> Option<usize> {
        match self {
            Self::Found(at) => Some(at),
            Self::Missing(_) => None,
        }
    }

    pub(crate) fn is_found(self) -> bool {
        self.found().is_some()
    }

    /// Returns the rows that a splice replaces: the one that was found, or none.
    pub(crate) fn range(self) -> Range<usize> {
        match self {
            Self::Found(at) => one_row(at),
            Self::Missing(at) => at..at,
        }
    }
}

/// Returns the range that has only this place.
pub(crate) fn one_row(at: usize) -> Range<usize> {
    Range { start: at, end: at + 1 }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Forward,
    Backward,
}

impl Direction {
    /// Iterates in this direction.
    pub(crate) fn walk<I>(self, mut items: I) -> impl ExactSizeIterator<Item = I::Item>
    where
        I: DoubleEndedIterator + ExactSizeIterator,
    {
        // `items` and `items.rev()` have different types. This has one, and needs no box.
        (0..items.len()).map(move |_| {
            let item = match self {
                Self::Forward => items.next(),
                Self::Backward => items.next_back(),
            };
            item.expect("the iterator has this length")
        })
    }

    /// Returns the first `count` places in this direction, or all if there are fewer.
    pub(crate) fn first(self, all: Range<usize>, count: usize) -> Range<usize> {
        self.part(all, 0, count)
    }

    /// Skips `skip` places in this direction, and returns up to `count` of the next ones.
    pub(crate) fn part(self, all: Range<usize>, skip: usize, count: usize) -> Range<usize> {
        let skip = skip.min(all.len());
        let count = count.min(all.len() - skip);
        let start = match self {
            Self::Forward => all.start + skip,
            Self::Backward => all.end - skip - count,
        };
        start..start + count
    }
}
