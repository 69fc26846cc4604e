//! Finds written values at the start of a text.

use super::{Entry, Kind};
use std::cmp::Ordering;

/// The writes to one key, sorted by value.
///
/// No value is a prefix of another, so a text starts with at most one of the values. In the sorted
/// list, it is the last value that isn't greater than the text.
pub(crate) struct Tokens {
    /// The first sixteen bytes of each value; see [`pack`]. Most comparisons need no more than
    /// these.
    packed: Vec<u128>,
    /// The entries of the writes, in the same order.
    writes: Vec<u32>,
}

/// Returns the first sixteen bytes of a text as a number, filled up with zeros. If the numbers of
/// two texts differ, they are in the same order as the texts.
fn pack(text: &[u8]) -> u128 {
    let mut bytes = [0; 16];
    match text.first_chunk() {
        Some(first) => bytes = *first,
        None => bytes[..text.len()].copy_from_slice(text),
    }
    u128::from_be_bytes(bytes)
}

impl Tokens {
    /// Returns `None` if a value is empty or a prefix of another.
    pub(crate) fn new(entries: &[Entry<'_>]) -> Option<Self> {
        let text = |write: u32| entries[write as usize].text.as_bytes();
        let mut sorted: Vec<(u128, u32)> = (0..)
            .zip(entries)
            .filter(|(_, entry)| entry.kind != Kind::Get)
            .map(|(number, entry)| (pack(entry.text.as_bytes()), number))
            .collect();
        sorted.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| text(a.1).cmp(text(b.1))));
        let is_empty = |it: &(u128, u32)| text(it.1).is_empty();
        // Comparing neighbours is enough: if a value is a prefix of a later one, it is also a
        // prefix of all values between them.
        let is_prefix = |two: &[(u128, u32)]| text(two[1].1).starts_with(text(two[0].1));
        if sorted.first().is_some_and(is_empty) || sorted.windows(2).any(is_prefix) {
            return None;
        }
        let (packed, writes) = sorted.into_iter().unzip();
        Some(Self { packed, writes })
    }

    /// Returns the number of values that are not greater than `text`.
    fn rank(&self, text: &[u8], entries: &[Entry<'_>]) -> usize {
        let key = pack(text);
        let mut at = self.packed.partition_point(|packed| *packed < key);
        while self.packed.get(at) == Some(&key)
            && self.text(at, entries).cmp(text) != Ordering::Greater
        {
            at += 1;
        }
        at
    }

    fn text<'a>(&self, at: usize, entries: &[Entry<'a>]) -> &'a [u8] {
        entries[self.writes[at] as usize].text.as_bytes()
    }

    /// Returns the write whose value is at the start of `text`.
    pub(crate) fn first_of(&self, text: &[u8], entries: &[Entry<'_>]) -> Option<u32> {
        let at = self.rank(text, entries).checked_sub(1)?;
        text.starts_with(self.text(at, entries)).then(|| self.writes[at])
    }

    /// Returns a write whose value starts with `text`.
    pub(crate) fn that_starts_with(&self, text: &[u8], entries: &[Entry<'_>]) -> Option<u32> {
        let at = self.rank(text, entries);
        (at < self.writes.len() && self.text(at, entries).starts_with(text))
            .then(|| self.writes[at])
    }
}
