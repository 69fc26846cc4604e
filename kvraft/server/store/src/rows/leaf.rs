//! Neighbouring rows in one allocation.

use labgob::Bytes;
use std::hint::black_box;
use std::mem;
use std::ops::Range;
use std::sync::Arc;

/// Only a leaf with a single row has more bytes of rows and offsets than this.
pub(crate) const MAX_LEAF: usize = (1 << 10) - COUNTERS - OFFSET;

/// What an `Arc` adds to its allocation.
const COUNTERS: usize = 16;

const CACHE_LINE: usize = 64;

/// The length of an offset.
pub(crate) const OFFSET: usize = 2;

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

/// Adds a number to offsets. It wraps around if their rows have moved towards the start.
#[inline]
fn shift(offsets: &mut [[u8; OFFSET]], by: u16) {
    if by != 0 {
        for offset in offsets {
            *offset = u16::from_le_bytes(*offset).wrapping_add(by).to_le_bytes();
        }
    }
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

    /// Reads a byte of each cache line, so that the processor loads them all at once. A search
    /// would wait for one after the other.
    #[inline]
    fn prefetch(&self) {
        let bytes = &self.0[..self.0.len().min(MAX_LEAF)];
        black_box(bytes.iter().step_by(CACHE_LINE).fold(0, |all, byte| all | byte));
    }

    pub fn partition_point(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.prefetch();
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
        // Three parts stay: the offsets of the earlier rows, the later offsets together with the
        // earlier rows, and the later rows.
        let front = 0..OFFSET * (1 + old.start);
        let middle = OFFSET * (1 + old.end)..self.start(old.start);
        let back = self.start(old.end)..self.end();
        let added: usize = new.iter().map(|row| row.len()).sum();
        let middle_to = front.end + OFFSET * new.len();
        let back_to = middle_to + middle.len() + added;
        let end = back_to + back.len();
        let len = self.len() - old.len() + new.len();
        if len == 0 || end > OFFSET + MAX_LEAF {
            return false;
        }
        let earlier_shift = middle_to.wrapping_sub(middle.start) as u16;
        let later_shift = back_to.wrapping_sub(back.start) as u16;
        // A part must not be overwritten before it has moved.
        let moves = if middle_to > middle.start {
            [(front, 0), (back, back_to), (middle, middle_to)]
        } else {
            [(front, 0), (middle, middle_to), (back, back_to)]
        };
        let bytes = self.rearrange(&moves, end);

        let spare = (bytes.len() - end) as u16;
        let numbers = bytes.as_chunks_mut().0;
        numbers[0] = spare.to_le_bytes();
        let offsets = &mut numbers[1..=len];
        shift(&mut offsets[..old.start], earlier_shift);
        shift(&mut offsets[old.start + new.len()..], later_shift);
        let mut start = back_to - added;
        for (at, row) in new.iter().enumerate() {
            bytes.as_chunks_mut().0[1 + old.start + at] = (start as u16).to_le_bytes();
            bytes[start..start + row.len()].copy_from_slice(row);
            start += row.len();
        }
        true
    }

    /// Moves ranges of bytes to new places, in an unshared allocation with room for `length` bytes.
    #[inline]
    fn rearrange(&mut self, moves: &[(Range<usize>, usize)], length: usize) -> &mut [u8] {
        const ZEROS: &[u8] = &[0; OFFSET + MAX_LEAF];
        if (length..=with_spare(length)).contains(&self.0.len()) {
            let bytes = Arc::make_mut(&mut self.0);
            for (from, to) in moves {
                if from.start != *to {
                    bytes.copy_within(from.clone(), *to);
                }
            }
            return bytes;
        }
        let old = mem::replace(&mut self.0, ZEROS[..with_spare(length)].into());
        let bytes = Arc::make_mut(&mut self.0);
        for (from, to) in moves {
            bytes[*to..to + from.len()].copy_from_slice(&old[from.clone()]);
        }
        bytes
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
