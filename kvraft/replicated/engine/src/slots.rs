//! The slots of keys, as in Redis Cluster. Groups own whole slots, so keys of the same slot are
//! always together.
//!
//! ```
//! use kvraft_engine::slots::slot_of;
//!
//! assert_eq!(slot_of(b"foo"), 12182);
//! // Only the text between the first braces counts: the hash tag.
//! assert_eq!(slot_of(b"{user-7}:name"), slot_of(b"cart:{user-7}"));
//! ```

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// The number of a slot, below [`SLOTS`].
pub type Slot = u16;

/// The number of slots.
pub const SLOTS: Slot = 16_384;

/// The remainder of each byte in CRC-16/XMODEM.
const CRC: [u16; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let (mut crc, mut bit) = ((byte as u16) << 8, 0);
        while bit < 8 {
            crc = (crc << 1) ^ if crc >> 15 == 1 { 0x1021 } else { 0 };
            bit += 1;
        }
        table[byte] = crc;
        byte += 1;
    }
    table
};

/// Returns the slot of a key.
#[inline]
pub fn slot_of(key: &[u8]) -> Slot {
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        Some(&rest[..rest.iter().position(|byte| *byte == b'}').filter(|length| *length > 0)?])
    });
    let add = |crc: u16, byte: &u8| (crc << 8) ^ CRC[usize::from((crc >> 8) as u8 ^ byte)];
    tag.unwrap_or(key).iter().fold(0, add) % SLOTS
}

/// Returns the slot in which a whole database lives.
///
/// The slot has the bits of the number in reverse order. So the first databases spread evenly over
/// any number of groups.
///
/// ```
/// assert_eq!([0, 1, 2, 3].map(kvraft_engine::slots::slot_of_database), [0, 8192, 4096, 12288]);
/// ```
#[inline]
pub fn slot_of_database(number: u8) -> Slot {
    Slot::from(number).reverse_bits() >> (Slot::BITS - SLOTS.ilog2())
}

/// A value for each slot. Neighbours with equal values are stored together, as a *run*.
///
/// ```
/// use kvraft_engine::slots::BySlot;
///
/// let mut owners = BySlot::all('a');
/// owners.set(10..20, 'b');
/// owners.set(20..30, 'b');
/// assert_eq!(owners.run(15), (10..30, &'b'));
/// assert_eq!(owners.within(5..12).collect::<Vec<_>>(), [(5..10, &'a'), (10..12, &'b')]);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<Slot, T>")]
pub struct BySlot<T>(BTreeMap<Slot, T>);

impl<T: Clone + PartialEq> BySlot<T> {
    /// Gives all slots the same value.
    pub fn all(value: T) -> Self {
        // To collect a map would compile a sort for each type of values.
        let mut runs = BTreeMap::new();
        runs.insert(0, value);
        Self(runs)
    }

    /// Returns the value of a slot.
    pub fn get(&self, slot: Slot) -> &T {
        self.0.range(..=slot).next_back().expect("a run begins at slot 0").1
    }

    /// Returns the run that contains a slot, and its value.
    pub fn run(&self, slot: Slot) -> (Range<Slot>, &T) {
        let (&start, value) = self.0.range(..=slot).next_back().expect("a run begins at slot 0");
        (start..self.0.range(start + 1..).next().map_or(SLOTS, |(end, _)| *end), value)
    }

    /// Iterates over all runs.
    pub fn runs(&self) -> impl Iterator<Item = (Range<Slot>, &T)> {
        self.within(0..SLOTS)
    }

    /// Iterates over the parts of runs that are within some slots.
    pub fn within(&self, slots: Range<Slot>) -> impl Iterator<Item = (Range<Slot>, &T)> {
        let (mut next, end) = (slots.start, slots.end.min(SLOTS));
        std::iter::from_fn(move || {
            let (run, value) = (next < end).then(|| self.run(next))?;
            let start = std::mem::replace(&mut next, run.end.min(end));
            Some((start..next, value))
        })
    }

    /// Sets the value of some slots.
    pub fn set(&mut self, slots: Range<Slot>, value: T) {
        let (start, end) = (slots.start, slots.end.min(SLOTS));
        if start >= end {
            return;
        }
        let after = Some(self.get(end).clone()).filter(|after| end < SLOTS && *after != value);
        while let Some((&inside, _)) = self.0.range(start..=end).next() {
            self.0.remove(&inside);
        }
        if start == 0 || *self.get(start) != value {
            self.0.insert(start, value);
        }
        self.0.extend(after.map(|after| (end, after)));
    }

    /// Changes the values of some slots. `change` returns `None` for values that stay.
    pub fn update(&mut self, slots: Range<Slot>, change: impl Fn(&T) -> Option<T>) {
        let changed = self.within(slots).filter_map(|(run, old)| Some((run, change(old)?)));
        for (run, new) in changed.collect::<Vec<_>>() {
            self.set(run, new);
        }
    }

    /// Converts all values.
    pub fn map<U: Clone + PartialEq>(&self, convert: impl Fn(&T) -> U) -> BySlot<U> {
        let mut runs = BTreeMap::new();
        for (start, value) in self.0.iter().map(|(start, it)| (*start, convert(it))) {
            if runs.last_key_value().is_none_or(|(_, last)| *last != value) {
                runs.insert(start, value);
            }
        }
        BySlot(runs)
    }
}

impl<T: Clone + PartialEq + Default> Default for BySlot<T> {
    fn default() -> Self {
        Self::all(T::default())
    }
}

impl<T> TryFrom<BTreeMap<Slot, T>> for BySlot<T> {
    type Error = &'static str;

    fn try_from(runs: BTreeMap<Slot, T>) -> Result<Self, &'static str> {
        let is_valid = runs.contains_key(&0) && runs.range(SLOTS..).next().is_none();
        if is_valid { Ok(Self(runs)) } else { Err("the runs don't cover exactly all slots") }
    }
}
