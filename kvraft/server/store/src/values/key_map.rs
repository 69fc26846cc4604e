//! An ordered map that needs little memory for each key.
//!
//! The nodes of a `BTreeMap` have 11 places, of which a third to a half stay empty. For a short key
//! and value, that is 120 bytes instead of 48. Here a `BTreeMap` only finds the *leaf* of a key: a
//! sorted vector that has hardly more places than entries.
//!
//! A key can also have a [deadline](deadlines) and a [last use](uses). A leaf has these in
//! [columns](Column), so they take about nine bytes each, and none in a leaf without them.

mod column;
mod deadlines;
mod draw;
mod uses;

use column::{Column, Minima};
use draw::Starts;
use labgob::Bytes;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::mem;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use uses::{Locked, Uses};

pub(super) use uses::LeastRecentlyUsed;

/// A leaf is split before it gets more entries than this.
const MAX_LEAF: usize = 64;

/// A full leaf gets this many more places.
const GROWTH: usize = 8;

/// Up to this length, [`Bytes`] need no allocation, and are compared faster than slices.
const SHORT_KEY: usize = 22;

/// A map whose methods do what those of a `BTreeMap<Bytes, V>` do. It has the same encoding.
#[derive(Clone)]
pub(super) struct KeyMap<V> {
    /// Each leaf has the keys from its own in this map up to that of the next leaf. None is empty.
    leaves: BTreeMap<Bytes, Leaf<V>>,
    starts: Starts,
    len: usize,
    by_deadline: Minima,
    uses: Locked<Uses>,
}

#[derive(Clone)]
struct Leaf<V> {
    entries: Vec<(Bytes, V)>,
    columns: Option<Box<Columns>>,
}

#[derive(Clone, Default)]
struct Columns {
    deadlines: Column,
    uses: Locked<Column>,
}

/// A key in its map.
pub(crate) struct Entry<'a, V> {
    leaf: &'a Leaf<V>,
    at: usize,
}

impl<V> Clone for Entry<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for Entry<'_, V> {}

impl<'a, V> Entry<'a, V> {
    pub(crate) fn key(self) -> &'a Bytes {
        &self.leaf.entries[self.at].0
    }

    #[inline]
    pub(crate) fn value(self) -> &'a V {
        &self.leaf.entries[self.at].1
    }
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

/// Returns the leaf and the place of a key.
#[inline]
fn find_mut<'a, V>(
    leaves: &'a mut BTreeMap<Bytes, Leaf<V>>,
    key: &Bytes,
) -> Option<(&'a mut Leaf<V>, usize)> {
    let (_, leaf) = leaves.range_mut::<Bytes, _>(..=key).next_back()?;
    let at = search(&leaf.entries, key).ok()?;
    Some((leaf, at))
}

impl<V> Leaf<V> {
    fn iter(&self) -> impl Iterator<Item = Entry<'_, V>> {
        (0..self.entries.len()).map(|at| Entry { leaf: self, at })
    }

    /// Returns the entries that are within the bounds.
    fn within(&self, (start, end): Bounds<'_>) -> &[(Bytes, V)] {
        let leaf = &self.entries;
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

    /// Removes the upper half, and returns it.
    fn split(&mut self, by_deadline: &mut Minima, by_use: &mut Minima) -> Self {
        let half = MAX_LEAF / 2;
        let mut columns = None;
        if let Some(lower) = &mut self.columns {
            let mut upper = Columns::default();
            *upper.uses.get_mut() = lower.uses.get_mut().split_off(half, &self.entries, by_use);
            upper.deadlines = lower.deadlines.split_off(half, &self.entries, by_deadline);
            columns = Some(Box::new(upper));
        }
        let entries = self.entries.split_off(half);
        self.entries.shrink_to_fit();
        Self { entries, columns }
    }
}

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

impl<V> KeyMap<V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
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
    pub(crate) fn get(&self, key: &[u8]) -> Option<&V> {
        self.entry(key).map(Entry::value)
    }

    #[inline]
    pub(crate) fn entry(&self, key: &[u8]) -> Option<Entry<'_, V>> {
        if key.len() <= SHORT_KEY { self.find(&Bytes::from(key)) } else { self.find(key) }
    }

    #[inline]
    fn find<K: Ord + ?Sized>(&self, key: &K) -> Option<Entry<'_, V>>
    where
        Bytes: Borrow<K>,
    {
        let (_, leaf) = self.leaf(key)?;
        Some(Entry { leaf, at: search(&leaf.entries, key).ok()? })
    }

    /// Returns the value and the deadline of a key.
    #[inline]
    pub(crate) fn get_mut(&mut self, key: &Bytes) -> Option<(&mut V, Option<u64>)> {
        let (leaf, at) = find_mut(&mut self.leaves, key)?;
        let deadline = Entry { leaf, at }.deadline();
        Some((&mut leaf.entries[at].1, deadline))
    }

    /// Sets the value of a key, which keeps its deadline and its last use.
    pub(crate) fn insert(&mut self, key: Bytes, value: V) -> Option<V> {
        let Some((_, leaf)) = self.leaves.range_mut::<Bytes, _>(..=&key).next_back() else {
            // The new leaf takes all lower keys too.
            let leaf = Leaf { entries: vec![(key, value)], columns: None };
            self.add_leaf(Bytes::default(), leaf);
            self.len += 1;
            return None;
        };
        let Leaf { entries, columns } = leaf;
        let at = match search(entries, &key) {
            Ok(at) => return Some(mem::replace(&mut entries[at].1, value)),
            Err(at) => at,
        };
        if entries.len() == MAX_LEAF {
            let upper = leaf.split(&mut self.by_deadline, &mut self.uses.get_mut().minima);
            self.add_leaf(upper.entries[0].0.clone(), upper);
            return self.insert(key, value);
        }
        if entries.len() == entries.capacity() {
            entries.reserve_exact(GROWTH.min(entries.len()));
        }
        entries.insert(at, (key, value));
        if let Some(columns) = columns {
            columns.deadlines.insert(at);
            columns.uses.get_mut().insert(at);
        }
        self.len += 1;
        None
    }

    pub(crate) fn remove(&mut self, key: &Bytes) -> Option<V> {
        let (start, leaf) = self.leaves.range_mut::<Bytes, _>(..=key).next_back()?;
        let Leaf { entries, columns } = leaf;
        let at = search(entries, key).ok()?;
        if let Some(columns) = columns {
            columns.deadlines.remove(at, entries, &mut self.by_deadline);
            columns.uses.get_mut().remove(at, entries, &mut self.uses.get_mut().minima);
        }
        let (_, value) = entries.remove(at);
        if entries.is_empty() {
            let start = start.clone();
            self.remove_leaf(start);
        } else if 2 * entries.len() < entries.capacity() {
            entries.shrink_to_fit();
        }
        self.len -= 1;
        Some(value)
    }

    /// Removes the last key, to free the map bit by bit. Deadlines, uses and random draws are
    /// invalid afterwards.
    pub(crate) fn pop_last(&mut self) -> Option<(Bytes, V)> {
        let mut leaf = self.leaves.last_entry()?;
        let entry = leaf.get_mut().entries.pop();
        if leaf.get().entries.is_empty() {
            leaf.remove();
            self.starts.free_one();
            self.by_deadline.pop_last();
            self.uses.get_mut().minima.pop_last();
        }
        self.len -= 1;
        entry
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&Bytes, &V)> {
        self.leaves.values().flat_map(|leaf| &leaf.entries).map(|(key, value)| (key, value))
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry<'_, V>> {
        self.leaves.values().flat_map(Leaf::iter)
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &Bytes> {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over the entries within the bounds. The start must not be after the end.
    pub(crate) fn range<'a, 'b>(
        &'a self,
        bounds: Bounds<'b>,
    ) -> impl DoubleEndedIterator<Item = (&'a Bytes, &'a V)> + use<'a, 'b, V> {
        let leaves = self.leaves_within(bounds);
        leaves.flat_map(move |leaf| leaf.within(bounds)).map(|(key, value)| (key, value))
    }

    fn leaves_within<'a>(
        &'a self,
        bounds: Bounds<'_>,
    ) -> impl DoubleEndedIterator<Item = &'a Leaf<V>> + use<'a, V> {
        let first = match bounds.0 {
            Included(start) | Excluded(start) => self.leaf(start),
            Unbounded => None,
        };
        let first = first.map_or(Unbounded, |(start, _)| Included(&**start));
        self.leaves.range::<[u8], _>((first, bounds.1)).map(|(_, leaf)| leaf)
    }

    /// Panics if the length, the starts or the minima don't match the leaves.
    pub(crate) fn check_invariants(&self) {
        let (mut len, mut by_deadline, mut by_use) = (0, Minima::new(), Minima::new());
        assert!(self.starts.sorted().into_iter().eq(self.leaves.keys()), "the starts of leaves");
        for Leaf { entries, columns } in self.leaves.values() {
            len += entries.len();
            if let Some(columns) = columns {
                columns.deadlines.check(entries, &mut by_deadline);
                columns.uses.lock().check(entries, &mut by_use);
            }
        }
        assert_eq!(self.len, len, "the number of keys");
        assert_eq!(self.by_deadline, by_deadline, "the order of the deadlines");
        assert_eq!(self.uses.lock().minima, by_use, "the order of use");
    }
}

impl<V> Default for KeyMap<V> {
    fn default() -> Self {
        Self {
            leaves: BTreeMap::new(),
            starts: Starts::default(),
            len: 0,
            by_deadline: Minima::new(),
            uses: Locked::default(),
        }
    }
}

/// Where leaves begin depends on the order of the changes, so it doesn't count. Nor do uses.
impl<V: PartialEq> PartialEq for KeyMap<V> {
    fn eq(&self, other: &Self) -> bool {
        let deadlines = self.entries().map(Entry::deadline);
        self.iter().eq(other.iter()) && deadlines.eq(other.entries().map(Entry::deadline))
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
    use std::iter;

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
                map.check_invariants();
            }
            if step % 1_000 == 0 {
                let mut freed = map.clone();
                assert!(iter::from_fn(|| freed.pop_last()).eq(expected.clone().into_iter().rev()));
                assert!(freed.is_empty());
            }
        }
    }

    #[test]
    fn it_sorts_keys_by_deadline_and_by_use() {
        let mut rng = Rng::new(2);
        let mut map = KeyMap::default();
        let mut deadlines = BTreeMap::<Bytes, Option<u64>>::new();
        let mut by_use = Vec::new();
        for step in 0..20_000 {
            let one = key(rng.below(500));
            by_use.retain(|it| *it != one);
            if rng.chance(if step / 2_500 % 2 == 0 { 1 } else { 19 }, 20) {
                assert_eq!(map.remove(&one).is_some(), deadlines.remove(&one).is_some());
            } else {
                let rare = [None, Some(u64::MAX)].get(rng.below(100) as usize).copied();
                let deadline = rare.unwrap_or(Some(rng.below(30)));
                let is_evictable = rng.chance(3, 4);
                map.insert(one.clone(), ());
                map.set_deadline(&one, deadline);
                map.set_evictable(&one, is_evictable);
                deadlines.insert(one.clone(), deadline);
                by_use.extend(is_evictable.then_some(one));
            }
            if step % 50 != 0 {
                continue;
            }
            map.check_invariants();
            assert!(map.entries().map(Entry::deadline).eq(deadlines.values().copied()));
            let first = deadlines.iter().filter_map(|(key, it)| Some(((*it)?, key))).min();
            assert_eq!(map.first_to_expire(), first.map(|(_, key)| key));

            let now = rng.below(60);
            let shown: Vec<_> = map.mostly_live_keys(None, now).collect();
            let (mut live, mut follows_live) = (0, false);
            for (key, deadline) in &deadlines {
                let is_live = deadline.is_none_or(|it| it > now);
                assert!(shown.binary_search(&key).is_ok() || !(is_live || follows_live), "{key:?}");
                (live, follows_live) = (live + usize::from(is_live), is_live);
            }
            assert_eq!(map.count_live(now), live);

            let mut oldest_first = map.least_recently_used();
            for passed in 0..by_use.len() {
                let read = rng.between(passed as u64..by_use.len() as u64) as usize;
                map.touch(map.entry(&by_use[read]).unwrap());
                by_use[read..].rotate_left(1);
                assert_eq!(oldest_first.next().map(Entry::key), Some(&by_use[passed]));
            }
            assert!(oldest_first.next().is_none());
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
            let places: usize = map.leaves.values().map(|leaf| leaf.entries.capacity()).sum();
            assert!(places < 60_000 && map.leaves.len() < 1_600, "{places} places");
        }
    }
}
