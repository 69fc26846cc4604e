//! An ordered map for the parts of a state that grow: [`Table`], its entries and its iterators.

mod entry;
mod iter;
mod stored;
#[cfg(test)]
mod tests;
mod tree;
mod walk;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use iter::{IntoIter, Iter, IterMut, Range, RangeMut};

use crate::state::handover::Inserts;
use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::{Index, RangeBounds};
use std::sync::Arc;
use std::{fmt, mem};
use tree::{Entries, Node};
use walk::Walk;

/// An ordered map that a server saves, sends and loads in parts, while operations go on. Use it in
/// a [`Machine`](crate::Machine) in place of a [`BTreeMap`]. It has the same methods, and loads
/// what a `BTreeMap` or a `HashMap` has stored.
///
/// A clone takes constant time, and shares its rows with the original until one of them changes a
/// row. So keys and values need `Clone`, `Send` and `Sync`, and must not change behind a shared
/// reference, as a `Mutex` does. Each row takes about 32 bytes more than its key and its value.
///
/// ```
/// use replicated::Table;
///
/// let mut balances = Table::new();
/// balances.insert("ada", 70);
/// let before = balances.clone();
/// *balances.entry("ada").or_default() += 5;
/// balances.insert("bob", 30);
///
/// assert_eq!(balances.range("a".."b").collect::<Vec<_>>(), [(&"ada", &75)]);
/// assert_eq!((before.len(), before["ada"]), (1, 70));
/// ```
pub struct Table<K, V> {
    root: Arc<Node<K, V>>,
    len: usize,
    /// With these, a feed notices the rows that it has skipped.
    pub(crate) inserts: Inserts,
}

impl<K, V> Table<K, V> {
    /// Creates an empty table.
    pub fn new() -> Self {
        Self { root: Node::new(Entries::Rows(Vec::new())), len: 0, inserts: Inserts::default() }
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes all rows.
    pub fn clear(&mut self) {
        *self = Self { inserts: self.inserts, ..Self::new() };
    }

    /// Returns the value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(self.get_key_value(key)?.1)
    }

    /// Returns the row of a key.
    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.root.get(key).map(iter::shared)
    }

    /// Returns whether a key has a row.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.root.get(key).is_some()
    }

    /// Returns the row with the lowest key.
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.root.first().map(iter::shared)
    }

    /// Returns the row with the highest key.
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.root.last().map(iter::shared)
    }

    /// Returns the rows, in the order of their keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        self.into_iter()
    }

    /// Returns the keys, in order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + Clone {
        self.iter().map(|(key, _)| key)
    }

    /// Returns the values, in the order of their keys.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// Returns the rows whose keys are in a range, in order. A range that ends before its start is
    /// empty. A `BTreeMap` would panic.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Range<'_, K, V>
    where
        K: Borrow<Q>,
    {
        Range(Walk::shared(&self.root).within(&range))
    }

    /// Returns the number of rows with a higher key, or of all rows for `None`.
    pub(crate) fn count_after(&self, key: Option<&K>) -> usize
    where
        K: Ord,
    {
        key.map_or(self.len, |key| self.root.count_after(key))
    }

    /// Returns the rows of a range without copies of their values.
    pub(crate) fn shared_rows(
        &self,
        range: &impl RangeBounds<K>,
    ) -> impl Iterator<Item = &(K, Arc<V>)>
    where
        K: Ord,
    {
        Walk::shared(&self.root).within::<K, V, K>(range)
    }
}

impl<K: Ord + Clone, V: Clone> Table<K, V> {
    /// Sets the value of a key. Returns the old value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let replaced = self.root.insert((key, Arc::new(value)));
        if replaced.is_none() {
            self.len += 1;
            self.inserts.count = self.inserts.count.wrapping_add(1);
        }
        replaced.map(Arc::unwrap_or_clone)
    }

    /// Returns the value of a key, to change it.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.root.get_mut(key).map(Arc::make_mut)
    }

    /// Returns the place of a key, to insert or change its value.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        if self.contains_key(&key) {
            Entry::Occupied(OccupiedEntry { table: self, key })
        } else {
            Entry::Vacant(VacantEntry { table: self, key })
        }
    }

    /// Returns the row with the lowest key, to change or remove it.
    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let key = self.first_key_value()?.0.clone();
        Some(OccupiedEntry { table: self, key })
    }

    /// Returns the row with the highest key, to change or remove it.
    pub fn last_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let key = self.last_key_value()?.0.clone();
        Some(OccupiedEntry { table: self, key })
    }

    /// Removes the row of a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_entry(key)?.1)
    }

    /// Removes the row of a key, and returns it.
    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let row = self.root.remove(key)?;
        self.len -= 1;
        Some(iter::owned(row))
    }

    /// Removes the row with the lowest key, and returns it.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        Some(self.first_entry()?.remove_entry())
    }

    /// Removes the row with the highest key, and returns it.
    pub fn pop_last(&mut self) -> Option<(K, V)> {
        Some(self.last_entry()?.remove_entry())
    }

    /// Removes the rows for which `keep` returns false. It visits all rows, in order.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        let mut removed = Vec::new();
        for (key, value) in &mut *self {
            if !keep(key, value) {
                removed.push(key.clone());
            }
        }
        for key in &removed {
            self.remove(key);
        }
    }

    /// Moves all rows of another table into this one. They replace the rows with the same keys.
    pub fn append(&mut self, other: &mut Self) {
        let empty = Self { inserts: other.inserts, ..Self::new() };
        self.extend(mem::replace(other, empty));
    }

    /// Removes the rows from a key on, and returns them. It takes time for the smaller part.
    #[expect(clippy::return_self_not_must_use, reason = "it may be used to remove the rows")]
    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let is_low = |(it, _): &(&K, &V)| (*it).borrow() < key;
        let mut from_both_ends = self.iter().zip(self.iter().rev());
        let first_beyond = from_both_ends.find(|(low, high)| !is_low(low) || is_low(high));
        let has_fewer_low = first_beyond.is_some_and(|(low, _)| !is_low(&low));
        let mut moved = Self::new();
        if has_fewer_low {
            while self.first_key_value().as_ref().is_some_and(is_low) {
                moved.extend(self.pop_first());
            }
        } else {
            while self.last_key_value().is_some_and(|last| !is_low(&last)) {
                moved.extend(self.pop_last());
            }
        }
        moved.inserts = self.inserts;
        if has_fewer_low { mem::replace(self, moved) } else { moved }
    }

    /// Returns the rows, in the order of their keys, to change their values.
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        self.into_iter()
    }

    /// Returns the values, in the order of their keys, to change them.
    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> + ExactSizeIterator {
        self.iter_mut().map(|(_, value)| value)
    }

    /// Returns the rows of a [range](Table::range), to change their values.
    pub fn range_mut<Q: Ord + ?Sized, R: RangeBounds<Q>>(&mut self, range: R) -> RangeMut<'_, K, V>
    where
        K: Borrow<Q>,
    {
        RangeMut(Walk::editing(&mut self.root).within(&range))
    }

    /// Gives the table up, and returns its keys in order.
    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.into_iter().map(|(key, _)| key)
    }

    /// Gives the table up, and returns its values in the order of their keys.
    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.into_iter().map(|(_, value)| value)
    }
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K, V> Clone for Table<K, V> {
    fn clone(&self) -> Self {
        Self { root: Arc::clone(&self.root), ..*self }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for Table<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for Table<K, V> {}

/// Returns the value of a key, and panics if there is none.
impl<K: Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for Table<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the table has the key")
    }
}

impl<K: Ord + Clone, V: Clone> Extend<(K, V)> for Table<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, rows: I) {
        for (key, value) in rows {
            self.insert(key, value);
        }
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for Table<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(rows: I) -> Self {
        let mut table = Self::new();
        table.extend(rows);
        table
    }
}

impl<K: Ord + Clone, V: Clone, const N: usize> From<[(K, V); N]> for Table<K, V> {
    fn from(rows: [(K, V); N]) -> Self {
        rows.into_iter().collect()
    }
}

impl<K: Ord + Clone, V: Clone> From<BTreeMap<K, V>> for Table<K, V> {
    fn from(map: BTreeMap<K, V>) -> Self {
        map.into_iter().collect()
    }
}
