//! An ordered map that needs little memory for each key.
//!
//! The nodes of a `BTreeMap` have 11 places, of which a third to a half stay empty. For a short key
//! and value, that is 120 bytes instead of 48. Here a `BTreeMap` only finds the *leaf* of a key: a
//! sorted vector that has hardly more places than entries.

use labgob::Bytes;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::{fmt, mem};

/// A leaf is split before it gets more entries than this.
const MAX_LEAF: usize = 64;

/// A full leaf gets this many more places.
const GROWTH: usize = 8;

/// Up to this length, [`Bytes`] need no allocation, and are compared faster than slices.
const SHORT_KEY: usize = 22;

type Leaf<V> = Vec<(Bytes, V)>;

/// A map whose methods do what those of a `BTreeMap<Bytes, V>` do. It has the same encoding.
#[derive(Clone)]
pub(super) struct KeyMap<V> {
    /// Each leaf has the keys from its own in this map up to that of the next leaf. None is empty.
    leaves: BTreeMap<Bytes, Leaf<V>>,
    len: usize,
}

/// Returns the place of a key in a leaf, or where it would be inserted.
#[inline]
fn search<V, K: Ord + ?Sized>(leaf: &[(Bytes, V)], key: &K) -> Result<usize, usize>
where
    Bytes: Borrow<K>,
{
    // Most leaves aren't in the processor's cache. A binary search would wait for one entry after
    // the other. With fixed steps, the processor loads several at once.
    let mut start = 0;
    let mut end = leaf.len();
    for step in [16, 4, 1] {
        while start + step <= end {
            let at = start + step - 1;
            match leaf[at].0.borrow().cmp(key) {
                Ordering::Less => start = at + 1,
                Ordering::Equal => return Ok(at),
                Ordering::Greater => end = at,
            }
        }
    }
    Err(start)
}

/// Returns the entries of a leaf that are within the bounds.
fn within<'a, V>(leaf: &'a [(Bytes, V)], (start, end): Bounds<'_>) -> &'a [(Bytes, V)] {
    let start = match start {
        Included(start) => leaf.partition_point(|(key, _)| **key < *start),
        Excluded(start) => leaf.partition_point(|(key, _)| **key <= *start),
        Unbounded => 0,
    };
    let end = match end {
        Included(end) => leaf.partition_point(|(key, _)| **key <= *end),
        Excluded(end) => leaf.partition_point(|(key, _)| **key < *end),
        Unbounded => leaf.len(),
    };
    &leaf[start..end.max(start)]
}

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

impl<V> KeyMap<V> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[inline]
    fn leaf<K: Ord + ?Sized>(&self, key: &K) -> Option<(&Bytes, &Leaf<V>)>
    where
        Bytes: Borrow<K>,
    {
        self.leaves.range((Unbounded, Included(key))).next_back()
    }

    #[inline]
    fn leaf_mut(&mut self, key: &Bytes) -> Option<(&Bytes, &mut Leaf<V>)> {
        self.leaves.range_mut::<Bytes, _>(..=key).next_back()
    }

    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<&V> {
        if key.len() <= SHORT_KEY { self.find(&Bytes::from(key)) } else { self.find(key) }
    }

    #[inline]
    fn find<K: Ord + ?Sized>(&self, key: &K) -> Option<&V>
    where
        Bytes: Borrow<K>,
    {
        let (_, leaf) = self.leaf(key)?;
        Some(&leaf[search(leaf, key).ok()?].1)
    }

    #[inline]
    pub fn get_mut(&mut self, key: &Bytes) -> Option<&mut V> {
        let (_, leaf) = self.leaf_mut(key)?;
        let at = search(leaf, key).ok()?;
        Some(&mut leaf[at].1)
    }

    pub fn insert(&mut self, key: Bytes, value: V) -> Option<V> {
        let Some((_, leaf)) = self.leaf_mut(&key) else {
            // The new leaf takes all lower keys too.
            self.leaves.insert(Bytes::default(), vec![(key, value)]);
            self.len += 1;
            return None;
        };
        let at = match search(leaf, &key) {
            Ok(at) => return Some(mem::replace(&mut leaf[at].1, value)),
            Err(at) => at,
        };
        if leaf.len() == MAX_LEAF {
            let upper = leaf.split_off(MAX_LEAF / 2);
            leaf.shrink_to_fit();
            self.leaves.insert(upper[0].0.clone(), upper);
            return self.insert(key, value);
        }
        if leaf.len() == leaf.capacity() {
            leaf.reserve_exact(GROWTH.min(leaf.len()));
        }
        leaf.insert(at, (key, value));
        self.len += 1;
        None
    }

    pub fn remove(&mut self, key: &Bytes) -> Option<V> {
        let (start, leaf) = self.leaf_mut(key)?;
        let (_, value) = leaf.remove(search(leaf, key).ok()?);
        if leaf.is_empty() {
            let start = start.clone();
            self.leaves.remove(&start);
        } else if 2 * leaf.len() < leaf.capacity() {
            leaf.shrink_to_fit();
        }
        self.len -= 1;
        Some(value)
    }

    pub fn pop_last(&mut self) -> Option<(Bytes, V)> {
        let mut leaf = self.leaves.last_entry()?;
        let entry = leaf.get_mut().pop();
        if leaf.get().is_empty() {
            leaf.remove();
        }
        self.len -= 1;
        entry
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&Bytes, &V)> {
        self.leaves.values().flatten().map(|(key, value)| (key, value))
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &Bytes> {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over the entries within the bounds. The start must not be after the end.
    pub fn range<'a, 'b>(
        &'a self,
        bounds: Bounds<'b>,
    ) -> impl DoubleEndedIterator<Item = (&'a Bytes, &'a V)> + use<'a, 'b, V> {
        let first = match bounds.0 {
            Included(start) | Excluded(start) => self.leaf(start),
            Unbounded => None,
        };
        let first = first.map_or(Unbounded, |(start, _)| Included(&**start));
        let leaves = self.leaves.range::<[u8], _>((first, bounds.1));
        leaves.flat_map(move |(_, leaf)| within(leaf, bounds)).map(|(key, value)| (key, value))
    }
}

impl<V> Default for KeyMap<V> {
    fn default() -> Self {
        Self { leaves: BTreeMap::new(), len: 0 }
    }
}

impl<V> From<BTreeMap<Bytes, V>> for KeyMap<V> {
    fn from(entries: BTreeMap<Bytes, V>) -> Self {
        let mut map = Self::default();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

/// Where leaves begin depends on the order of the changes, so it doesn't count.
impl<V: PartialEq> PartialEq for KeyMap<V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<V: fmt::Debug> fmt::Debug for KeyMap<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<V: Serialize> Serialize for KeyMap<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len))?;
        for (key, value) in self.iter() {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use labrpc::Rng;

    fn key(number: u64) -> Bytes {
        if number == 0 { Bytes::default() } else { number.to_be_bytes()[6..].into() }
    }

    #[test]
    fn it_does_what_a_btree_map_does() {
        let mut rng = Rng::new(1);
        let (mut map, mut expected) = (KeyMap::default(), BTreeMap::new());
        for step in 0..40_000 {
            // The map grows and empties in turns.
            let (one, inserts) = (key(rng.below(1_000)), step / 10_000 % 2 == 0);
            if rng.chance(if inserts { 9 } else { 0 }, 10) {
                assert_eq!(map.insert(one.clone(), step), expected.insert(one.clone(), step));
            } else if rng.chance(1, 20) {
                assert_eq!(map.pop_last(), expected.pop_last());
            } else {
                assert_eq!(map.remove(&one), expected.remove(&one));
            }
            assert_eq!((map.get(&one), map.len()), (expected.get(&one), expected.len()));
            if step % 20 == 0 {
                let start = rng.below(1_000);
                let ends = [key(start), key(start + 1 + rng.below(200))];
                let [start, end] = ends
                    .each_ref()
                    .map(|it| [Included(&**it), Excluded(&**it), Unbounded][rng.below(3) as usize]);
                let wanted = expected.range::<[u8], _>((start, end));
                assert!(map.range((start, end)).eq(wanted.clone()), "{start:?} to {end:?}");
                assert!(map.range((start, end)).rev().eq(wanted.rev()), "{start:?} to {end:?}");
                assert_eq!(labgob::encode(&map), labgob::encode(&expected));
            }
        }
    }

    #[test]
    fn few_places_are_empty_in_any_order_of_insertion() {
        let orders: [fn(u64) -> u64; 3] = [|it| it, |it| 50_000 - it, |it| it * 7_919 % 50_000];
        for order in orders {
            let mut map = KeyMap::default();
            for number in 0..50_000 {
                map.insert(key(order(number)), ());
            }
            let places: usize = map.leaves.values().map(Vec::capacity).sum();
            assert!(places < 60_000 && map.leaves.len() < 1_600, "{places} places");
        }
    }
}
