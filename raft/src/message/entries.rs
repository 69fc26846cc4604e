//! The entries in an `AppendEntries` request.

use crate::storage::{Entry, encode_entry};
use crate::types::Term;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Consecutive log entries, encoded in one buffer. They have the same bytes there as on a disk, so
/// servers copy them without encoding them again.
///
/// ```
/// use raft::{Entries, Term};
/// let mut entries = Entries::default();
/// entries.push(Term::new(2), b"x = 1");
/// entries.push(Term::new(3), b"x = 2");
/// let terms: Vec<Term> = entries.iter().map(|entry| entry.unwrap().term).collect();
/// assert_eq!(terms, [Term::new(2), Term::new(3)]);
/// ```
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entries {
    count: u32,
    #[serde(with = "byte_string")]
    bytes: Vec<u8>,
}

/// Serializes a `Vec<u8>` as one byte string instead of a sequence of numbers.
mod byte_string {
    use labgob::Bytes;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        Bytes::deserialize(from).map(|bytes| bytes.to_vec())
    }
}

/// The error for [`Entries`] whose bytes can't be decoded.
///
/// ```
/// use raft::Entries;
/// use raft::beyond::MalformedEntries;
/// // The message says that there is one entry, but has no bytes for it.
/// let entries: Entries = labgob::decode(&[1, 0]).unwrap();
/// assert_eq!(entries.len(), 1);
/// assert_eq!(entries.iter().next(), Some(Err(MalformedEntries)));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MalformedEntries;

impl Entries {
    /// Returns the number of entries. In a malformed message it may be wrong.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Appends an entry.
    pub fn push(&mut self, term: Term, command: &[u8]) {
        self.push_entry(term, command);
    }

    /// Appends an entry, and returns it as it is on disk.
    #[inline]
    pub(crate) fn push_entry(&mut self, term: Term, command: &[u8]) -> &[u8] {
        self.count += 1;
        let length = labgob::internal::number_len(term.get()) + command.len();
        labgob::internal::encode_number(length as u64, &mut self.bytes);
        let start = self.bytes.len();
        encode_entry(term, command, &mut self.bytes);
        &self.bytes[start..]
    }

    /// Removes all entries, and keeps up to this many bytes of memory.
    pub(crate) fn clear(&mut self, capacity: usize) {
        self.count = 0;
        self.bytes.clear();
        self.bytes.shrink_to(capacity);
    }

    /// Appends an encoded entry, as it is on disk.
    #[inline]
    pub(crate) fn push_record(&mut self, record: &[u8]) {
        self.count += 1;
        labgob::internal::encode_number(record.len() as u64, &mut self.bytes);
        self.bytes.extend_from_slice(record);
    }

    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Returns the maximum size of the entries in bytes after `record` is pushed.
    pub(crate) fn size_with(&self, record: &[u8]) -> usize {
        self.bytes.len() + 9 + record.len() // The encoded length takes up to nine bytes.
    }

    /// Iterates over the entries in order. If the bytes are malformed, the last item is an error.
    pub fn iter(&self) -> impl Iterator<Item = Result<Entry<'_>, MalformedEntries>> {
        let (mut rest, mut left) = (&self.bytes[..], self.count);
        std::iter::from_fn(move || {
            if left == 0 {
                // Bytes after the last entry are an error too.
                return (!std::mem::take(&mut rest).is_empty()).then_some(Err(MalformedEntries));
            }
            left -= 1;
            let entry = split_entry(&mut rest);
            if entry.is_err() {
                (rest, left) = (&[], 0);
            }
            Some(entry)
        })
    }
}

#[inline]
fn split_entry<'a>(rest: &mut &'a [u8]) -> Result<Entry<'a>, MalformedEntries> {
    let (len, after) = labgob::internal::decode_number(rest).ok_or(MalformedEntries)?;
    let len = usize::try_from(len).map_err(|_| MalformedEntries)?;
    let (record, after) = after.split_at_checked(len).ok_or(MalformedEntries)?;
    *rest = after;
    Entry::decode(record).ok_or(MalformedEntries)
}

/// Shows at most four entries.
impl fmt::Debug for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut list = f.debug_list();
        for entry in self.iter().take(4) {
            match entry {
                Ok(entry) => list.entry(&entry),
                Err(malformed) => list.entry(&malformed),
            };
        }
        if self.count > 4 {
            list.entry(&format_args!("… {} in all", self.count));
        }
        list.finish()
    }
}
