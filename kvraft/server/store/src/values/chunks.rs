//! Cuts a part with a huge value into chunks, which are saved, sent and loaded like other parts.
//!
//! A message with a part should take a fraction of a second. Programs below
//! [level 4](crate::large) know no chunks, so a part is cut only if their states can't have
//! it.

use labgob::internal::NO_NUMBER;

/// A part is cut if it exceeds its usual length by this much. Below level 4, a row has at most
/// 32 MiB.
pub(crate) const MAX_EXCESS: usize = 40 << 20;

/// Begins each chunk. In other parts, a number follows the first of these bytes.
const MARK: [u8; 2] = [NO_NUMBER, NO_NUMBER];

/// The byte after the mark.
const MORE: u8 = 0;
const LAST: u8 = 1;

/// Begins a part of a database above 0. The number of that database follows.
pub(crate) const DATABASE_MARK: [u8; 3] = [NO_NUMBER, NO_NUMBER, 2];

/// The least length of a chunk's contents.
const MIN_BYTES: usize = 64 << 10;

/// A part that is being saved in chunks.
#[derive(Clone, Default)]
pub(crate) struct Chunks {
    part: Vec<u8>,
    saved: usize,
}

impl Chunks {
    pub(crate) fn of(part: Vec<u8>) -> Self {
        Self { part, saved: 0 }
    }

    /// Returns the next chunk, or `None` after the last one.
    pub(crate) fn next(&mut self, bytes: usize) -> Option<Vec<u8>> {
        let rest = &self.part[self.saved..];
        if rest.is_empty() {
            *self = Self::default();
            return None;
        }
        let contents = &rest[..rest.len().min(bytes.max(MIN_BYTES))];
        let place = if contents.len() < rest.len() { MORE } else { LAST };
        self.saved += contents.len();
        Some([&MARK[..], &[place], contents].concat())
    }
}

/// Returns the contents of a chunk, and whether it is the last one. Returns `None` for other parts.
pub(crate) fn open(part: &[u8]) -> Option<(&[u8], bool)> {
    match part.strip_prefix(&MARK)? {
        [MORE, contents @ ..] => Some((contents, false)),
        [LAST, contents @ ..] => Some((contents, true)),
        _ => None,
    }
}
