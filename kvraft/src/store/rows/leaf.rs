//! Neighbouring rows in one allocation.

use labgob::Bytes;
use std::ops::Range;
use std::sync::Arc;

/// Only a leaf with a single row takes more bytes than this. Each change copies its leaf.
pub const MAX_LEAF: usize = 1 << 10;

/// The length of an offset.
const OFFSET: usize = 2;

/// The offset of each row from the start of the leaf, and then the rows. There is at least one.
#[derive(Clone)]
pub struct Leaf(Arc<[u8]>);

impl Leaf {
    pub fn of(rows: &[&[u8]]) -> Self {
        let mut bytes = Vec::with_capacity(rows.iter().map(|row| row.len() + OFFSET).sum());
        bytes.resize(OFFSET * rows.len(), 0);
        for (at, row) in rows.iter().enumerate() {
            let start = bytes.len() as u16;
            bytes.as_chunks_mut().0[at] = start.to_le_bytes();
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
    fn offset(&self, at: usize) -> usize {
        u16::from_le_bytes([self.0[OFFSET * at], self.0[OFFSET * at + 1]]).into()
    }

    /// Returns where a row begins, or where the last one ends.
    #[inline]
    fn start(&self, at: usize) -> usize {
        if at < self.len() { self.offset(at) } else { self.0.len() }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.offset(0) / OFFSET
    }

    pub fn memory(&self) -> usize {
        self.0.len()
    }

    pub fn contents(&self) -> &[u8] {
        &self.0[self.offset(0)..]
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

    /// Returns a copy in which some rows are replaced, or `None` if it would be empty or too large.
    pub fn splice(&self, old: Range<usize>, new: &[Bytes]) -> Option<Self> {
        let (before, after) =
            (self.start(0)..self.start(old.start), self.start(old.end)..self.0.len());
        let len = self.len() - old.len() + new.len();
        let added: usize = new.iter().map(|row| row.len()).sum();
        if len == 0 || OFFSET * len + before.len() + added + after.len() > MAX_LEAF {
            return None;
        }
        let (mut bytes, mut end, mut count) = ([0; MAX_LEAF], OFFSET * len, 0);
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
        append(&self.0[..OFFSET * old.start], before.start, &self.0[before]);
        for row in new {
            append(&[0; OFFSET], 0, row);
        }
        append(&self.0[OFFSET * old.end..self.start(0)], after.start, &self.0[after]);
        Some(Self(bytes[..end].into()))
    }

    /// Does what [`splice`](Self::splice) does, with any number of leaves. Rows at an end get new leaves, so that a list
    /// fills its leaves, and a long row isn't copied for its neighbours.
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
