//! Neighbouring rows in one allocation.

use labgob::Bytes;
use std::ops::Range;
use std::sync::Arc;

/// Only a leaf with a single row has more bytes of rows and offsets than this.
pub const MAX_LEAF: usize = (1 << 10) - COUNTERS - OFFSET;

/// What an `Arc` adds to its allocation.
const COUNTERS: usize = 16;

/// The length of an offset.
pub const OFFSET: usize = 2;

/// One or more rows. All numbers have two bytes, and offsets count from the start of the leaf:
///
/// ```text
/// | number of spare bytes | offset of row 0 | … | offset of row n | row 0 | … | row n | spare |
/// ```
///
/// Row 0 begins where the offsets end, so its offset also tells the number of rows. The spare bytes
/// let most changes reuse the allocation.
#[derive(Clone)]
pub struct Leaf(Arc<[u8]>);

/// Rounds a length up, as allocators do: they have four sizes between two powers of two.
#[inline]
fn with_spare(length: usize) -> usize {
    let block = length + COUNTERS;
    block.next_multiple_of(block.next_power_of_two() / 8) - COUNTERS
}

impl Leaf {
    pub fn of(rows: &[&[u8]]) -> Self {
        let length: usize = rows.iter().map(|row| row.len() + OFFSET).sum();
        let mut bytes = Vec::with_capacity(OFFSET + length);
        bytes.resize(OFFSET * (1 + rows.len()), 0);
        for (at, row) in rows.iter().enumerate() {
            let start = bytes.len() as u16;
            bytes.as_chunks_mut().0[1 + at] = start.to_le_bytes();
            bytes.extend_from_slice(row);
        }
        Self(bytes.into())
    }

    /// Returns leaves of about the same size with these rows.
    pub fn pack<'a>(rows: impl Iterator<Item = &'a [u8]> + Clone) -> Vec<Self> {
        let total: usize = rows.clone().map(|row| row.len() + OFFSET).sum();
        let share = total / total.div_ceil(MAX_LEAF).max(1);
        let (mut leaves, mut next, mut bytes) = (Vec::new(), Vec::new(), 0);
        for row in rows {
            if !next.is_empty() && (bytes >= share || bytes + row.len() + OFFSET > MAX_LEAF) {
                leaves.push(Self::of(&next));
                next.clear();
                bytes = 0;
            }
            next.push(row);
            bytes += row.len() + OFFSET;
        }
        leaves.extend((!next.is_empty()).then(|| Self::of(&next)));
        leaves
    }

    #[inline]
    fn number(&self, at: usize) -> usize {
        u16::from_le_bytes([self.0[OFFSET * at], self.0[OFFSET * at + 1]]).into()
    }

    #[inline]
    fn offset(&self, at: usize) -> usize {
        self.number(1 + at)
    }

    #[inline]
    fn end(&self) -> usize {
        self.0.len() - self.number(0)
    }

    /// Returns where a row begins, or where the last one ends.
    #[inline]
    fn start(&self, at: usize) -> usize {
        if at < self.len() { self.offset(at) } else { self.end() }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.offset(0) / OFFSET - 1
    }

    #[inline]
    pub fn contents(&self) -> &[u8] {
        &self.0[self.offset(0)..self.end()]
    }

    #[inline]
    pub fn get(&self, at: usize) -> &[u8] {
        &self.0[self.offset(at)..self.start(at + 1)]
    }

    pub fn partition_point(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            if is_before(self.get(middle)) { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// Replaces some rows. Returns false, and changes nothing, if the leaf would be empty or too
    /// large.
    #[inline]
    pub fn splice(&mut self, old: Range<usize>, new: &[Bytes]) -> bool {
        let (before, after) =
            (self.start(0)..self.start(old.start), self.start(old.end)..self.end());
        let len = self.len() - old.len() + new.len();
        let added: usize = new.iter().map(|row| row.len()).sum();
        if len == 0 || OFFSET * len + before.len() + added + after.len() > MAX_LEAF {
            return false;
        }
        let (mut bytes, mut end, mut count) = ([0; OFFSET + MAX_LEAF], OFFSET * (1 + len), 1);
        // `offsets` count from `base` bytes before the rows.
        let mut append = |offsets: &[u8], base: usize, rows: &[u8]| {
            let shift = end.wrapping_sub(base) as u16;
            let targets = &mut bytes.as_chunks_mut().0[count..];
            for (target, offset) in targets.iter_mut().zip(offsets.as_chunks().0) {
                *target = u16::from_le_bytes(*offset).wrapping_add(shift).to_le_bytes();
            }
            bytes[end..end + rows.len()].copy_from_slice(rows);
            (end, count) = (end + rows.len(), count + offsets.len() / OFFSET);
        };
        append(&self.0[OFFSET..OFFSET * (1 + old.start)], before.start, &self.0[before]);
        for row in new {
            append(&[0; OFFSET], 0, row);
        }
        append(&self.0[OFFSET * (1 + old.end)..self.start(0)], after.start, &self.0[after]);
        let bytes = &mut bytes[..with_spare(end)];
        let spare = (bytes.len() - end) as u16;
        bytes[..OFFSET].copy_from_slice(&spare.to_le_bytes());
        match Arc::get_mut(&mut self.0) {
            Some(own) if own.len() == bytes.len() => own.copy_from_slice(bytes),
            _ => self.0 = bytes.into(),
        }
        true
    }

    /// Does what [`splice`](Self::splice) does, with any number of leaves. Rows at an end get new
    /// leaves, so that a list fills its leaves, and a long row isn't copied for its neighbours.
    pub fn split(&self, old: Range<usize>, new: &[Bytes]) -> Vec<Self> {
        let new = new.iter().map(|it| &**it);
        if old.end == 0 || old.start == self.len() {
            let mut leaves = Self::pack(new);
            leaves.insert(if old.end == 0 { leaves.len() } else { 0 }, self.clone());
            return leaves;
        }
        let kept = |places: Range<usize>| places.map(|at| self.get(at));
        Self::pack(kept(0..old.start).chain(new).chain(kept(old.end..self.len())))
    }
}
