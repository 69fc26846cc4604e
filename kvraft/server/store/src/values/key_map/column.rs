//! An optional number for each entry of a leaf, by which the keys of all leaves can be sorted.

use super::{GROWTH, MAX_LEAF};
use labgob::Bytes;
use std::collections::BTreeSet;

const _: () = assert!(MAX_LEAF <= u64::BITS as usize, "each entry needs a bit");

/// The lowest number of each leaf, with its key. So the first one is the lowest of the whole map,
/// although only one of about 45 keys is here.
pub(crate) type Minima = BTreeSet<(u64, Bytes)>;

/// The numbers of one leaf, at the places of their entries.
#[derive(Clone, Default)]
pub(crate) struct Column {
    /// Ends at or after the last entry that has a number.
    numbers: Vec<u64>,
    /// A bit for each entry that has a number.
    present: u64,
    /// The place of the first entry with the lowest number.
    lowest: usize,
    highest: u64,
}

impl Column {
    #[inline]
    pub(crate) fn get(&self, at: usize) -> Option<u64> {
        if self.present >> at & 1 == 1 { Some(self.numbers[at]) } else { None }
    }

    /// Returns the lowest number from `least` on, and the first place that has it.
    pub(crate) fn lowest_from(&self, least: u64) -> Option<(u64, usize)> {
        let mut lowest = None;
        for at in 0..self.numbers.len() {
            if let Some(number) = self.get(at)
                && number >= least
                && lowest.is_none_or(|(lowest, _)| number < lowest)
            {
                lowest = Some((number, at));
            }
        }
        lowest
    }

    /// Returns whether all `entries` of the leaf have numbers up to `most`.
    pub(crate) fn are_all_up_to(&self, entries: usize, most: u64) -> bool {
        self.present.count_ones() as usize == entries && self.highest <= most
    }

    pub(crate) fn set<V>(
        &mut self,
        at: usize,
        number: Option<u64>,
        entries: &[(Bytes, V)],
        minima: &mut Minima,
    ) {
        let (old, old_lowest) = (self.get(at), self.lowest());
        if old == number {
            return;
        }
        self.present &= !(1 << at);
        if let Some(number) = number {
            if at >= self.numbers.len() {
                self.numbers.reserve_exact((at + 1).next_multiple_of(GROWTH) - self.numbers.len());
                self.numbers.resize(at + 1, 0);
            }
            self.numbers[at] = number;
            self.present |= 1 << at;
            self.highest = self.highest.max(number);
        }
        let is_new_lowest = number.is_some_and(|it| old_lowest.is_none_or(|low| (it, at) < low));
        if is_new_lowest || at == self.lowest || old == Some(self.highest) {
            if let Some((lowest, place)) = old_lowest {
                minima.remove(&(lowest, entries[place].0.clone()));
            }
            self.find_extremes(entries, minima);
        }
    }

    /// Makes a place for a new entry, which has no number.
    pub(crate) fn insert(&mut self, at: usize) {
        if at < self.numbers.len() {
            if self.numbers.len() == self.numbers.capacity() {
                self.numbers.reserve_exact(GROWTH);
            }
            self.numbers.insert(at, 0);
            self.present = self.present_before(at) | (self.present >> at << at) << 1;
            self.lowest += usize::from(at <= self.lowest);
        }
    }

    /// Removes the place of an entry, which must still be among the `entries`.
    pub(crate) fn remove<V>(&mut self, at: usize, entries: &[(Bytes, V)], minima: &mut Minima) {
        self.set(at, None, entries, minima);
        if at < self.numbers.len() {
            self.numbers.remove(at);
            if 2 * self.numbers.len() < self.numbers.capacity() {
                self.numbers.shrink_to_fit();
            }
            self.present = self.present_before(at) | (self.present >> at << at) >> 1;
            self.lowest -= usize::from(at < self.lowest);
        }
    }

    /// Returns the column of the `entries` from `at` on, which will be a leaf of their own.
    pub(crate) fn split_off<V>(
        &mut self,
        at: usize,
        entries: &[(Bytes, V)],
        minima: &mut Minima,
    ) -> Self {
        let numbers = self.numbers.split_off(at.min(self.numbers.len()));
        let mut upper = Self { numbers, present: self.present >> at, ..Self::default() };
        self.numbers.shrink_to_fit();
        self.present = self.present_before(at);
        // The old minimum stays that of one half.
        self.find_extremes(entries, minima);
        upper.find_extremes(&entries[at..], minima);
        upper
    }

    /// Panics if the column doesn't know its extremes. Adds its minimum to `minima`.
    pub(crate) fn check<V>(&self, entries: &[(Bytes, V)], minima: &mut Minima) {
        let mut right = self.clone();
        right.find_extremes(entries, minima);
        assert_eq!((self.lowest(), self.highest), (right.lowest(), right.highest));
    }

    fn lowest(&self) -> Option<(u64, usize)> {
        Some((self.get(self.lowest)?, self.lowest))
    }

    fn present_before(&self, at: usize) -> u64 {
        self.present & ((1 << at) - 1)
    }

    fn find_extremes<V>(&mut self, entries: &[(Bytes, V)], minima: &mut Minima) {
        let Some((lowest, at)) = self.lowest_from(0) else {
            *self = Self::default();
            return;
        };
        self.lowest = at;
        self.highest = (0..self.numbers.len()).filter_map(|at| self.get(at)).fold(0, u64::max);
        minima.insert((lowest, entries[at].0.clone()));
    }
}
