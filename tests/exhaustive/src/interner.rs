//! Stores each distinct value once and gives it a number.
//!
//! A state of the whole system consists of a few such numbers. The model checker SPIN calls this
//! "collapse" compression.

use labrpc::Fingerprint;
use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};

/// The stored results of a function, by its arguments.
#[expect(clippy::disallowed_types, reason = "never iterated, and the hasher has no random seed")]
pub(crate) type Memo<K, V> = std::collections::HashMap<K, V, Hashing>;

type Hashing = BuildHasherDefault<StableHasher>;

/// A hasher that gives the same hashes with every version of the standard library.
#[derive(Default)]
pub(crate) struct StableHasher(Fingerprint);

impl Hasher for StableHasher {
    fn write(&mut self, bytes: &[u8]) {
        if bytes.len() > 8 {
            self.0.bytes(bytes);
        } else {
            let mut word = [0; 8];
            word[..bytes.len()].copy_from_slice(bytes);
            self.0.word(u64::from_le_bytes(word));
        }
    }

    fn finish(&self) -> u64 {
        let hash = self.0.value();
        hash ^ (hash >> 32)
    }
}

/// Distinct values, numbered from 0 in the order in which they were added.
///
/// Values are compared in full, so different values with the same hash get different numbers.
#[derive(Clone, Debug)]
pub(crate) struct Interner<T> {
    items: Vec<T>,
    /// A hash table with open addressing. Each slot has the number of an item, or [`FREE`]. The length
    /// is a power of two.
    slots: Vec<u32>,
}

const FREE: u32 = u32::MAX;

impl<T> Default for Interner<T> {
    fn default() -> Self {
        Self { items: Vec::new(), slots: vec![FREE; 16] }
    }
}

impl<T: Hash + Eq> Interner<T> {
    /// Adds a value, unless it is stored already. Returns its number, and whether it is new.
    ///
    /// # Panics
    /// If there are already 2³² − 1 values.
    pub(crate) fn add(&mut self, item: T) -> (u32, bool) {
        let slot = self.slot(&item);
        if self.slots[slot] != FREE {
            return (self.slots[slot], false);
        }
        let number = u32::try_from(self.items.len()).ok().filter(|&number| number != FREE);
        let number = number.expect("at most 2³² − 1 values can be numbered");
        self.items.push(item);
        self.slots[slot] = number;
        if self.items.len() > self.slots.len() / 4 * 3 {
            self.grow();
        }
        (number, true)
    }

    /// Returns the slot that has a value's number, or the free slot for it.
    fn slot(&self, item: &T) -> usize {
        let mask = self.slots.len() - 1;
        let mut slot = Hashing::default().hash_one(item) as usize & mask;
        while self.slots[slot] != FREE && self.items[self.slots[slot] as usize] != *item {
            slot = (slot + 1) & mask;
        }
        slot
    }

    fn grow(&mut self) {
        self.slots = vec![FREE; self.slots.len() * 2];
        let mask = self.slots.len() - 1;
        for (number, item) in (0..).zip(&self.items) {
            let mut slot = Hashing::default().hash_one(item) as usize & mask;
            while self.slots[slot] != FREE {
                slot = (slot + 1) & mask;
            }
            self.slots[slot] = number;
        }
    }

    /// Returns the value with this number.
    pub(crate) fn get(&self, number: u32) -> &T {
        &self.items[number as usize]
    }

    /// Returns the number of values.
    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn distinct_values_are_numbered_in_order() {
        let (mut interner, mut model) = (Interner::default(), BTreeMap::new());
        let mut rng = labrpc::Rng::new(1);
        for _ in 0..10_000 {
            let item = [rng.below(50), rng.below(50)];
            let next = model.len() as u32;
            let number = *model.entry(item).or_insert(next);
            assert_eq!(interner.add(item), (number, number == next));
            assert_eq!(interner.get(number), &item);
        }
        assert_eq!(interner.len(), model.len());
    }
}
