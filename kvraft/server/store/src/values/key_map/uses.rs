//! The order in which the keys that may be evicted were last used.
//!
//! It isn't part of the state. Each replica sees the writes, but only a leader sees the reads.

use super::column::Minima;
use super::{Entry, KeyMap, Leaf, find_mut};
use labgob::Bytes;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// What a read can change. A draft reads through a shared reference, and the store must be `Sync`.
#[derive(Default)]
pub(crate) struct Locked<T>(Mutex<T>);

impl<T> Locked<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Clone> Clone for Locked<T> {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.lock().clone()))
    }
}

#[derive(Clone, Default)]
pub(crate) struct Uses {
    /// The number of the latest use. No two uses have the same one.
    latest: u64,
    pub minima: Minima,
}

impl<V> Entry<'_, V> {
    /// Returns the number of its last use, or `None` if it isn't in the order.
    pub(crate) fn last_use(self) -> Option<u64> {
        self.leaf.columns.as_ref()?.uses.lock().get(self.at)
    }
}

impl<V> KeyMap<V> {
    /// Makes a key the most recently used one, or takes it out of the order.
    pub(crate) fn set_evictable(&mut self, key: &Bytes, is_evictable: bool) {
        if let Some((Leaf { entries, columns }, at)) = find_mut(&mut self.leaves, key)
            && (is_evictable || columns.is_some())
        {
            let Uses { latest, minima } = self.uses.get_mut();
            *latest += 1;
            let column = columns.get_or_insert_default().uses.get_mut();
            column.set(at, is_evictable.then_some(*latest), entries, minima);
        }
    }

    /// Makes an entry of this map the most recently used one, if it is in the order.
    #[inline(never)]
    pub(crate) fn touch(&self, Entry { leaf, at }: Entry<'_, V>) {
        let Some(columns) = &leaf.columns else { return };
        let Uses { latest, minima } = &mut *self.uses.lock();
        let mut column = columns.uses.lock();
        if column.get(at).is_some_and(|it| it != *latest) {
            *latest += 1;
            column.set(at, Some(*latest), &leaf.entries, minima);
        }
    }

    pub(crate) fn least_recently_used(&self) -> LeastRecentlyUsed<'_, V> {
        LeastRecentlyUsed { map: self, next: 0, begun: BTreeMap::new() }
    }
}

/// Iterates over the keys in the order, by merging the leaves. Keys that it hasn't reached may be
/// touched meanwhile.
pub(crate) struct LeastRecentlyUsed<'a, V> {
    map: &'a KeyMap<V>,
    /// All lower uses are passed.
    next: u64,
    /// The leaves whose minima are passed, each after its next use.
    begun: BTreeMap<u64, &'a Leaf<V>>,
}

impl<'a, V> Iterator for LeastRecentlyUsed<'a, V> {
    type Item = Entry<'a, V>;

    fn next(&mut self) -> Option<Self::Item> {
        let uses = self.map.uses.lock();
        loop {
            if let Some((first, key)) = uses.minima.range((self.next, Bytes::default())..).next()
                && self.begun.first_key_value().is_none_or(|(begun, _)| first < begun)
            {
                self.begun.insert(*first, self.map.entry(key)?.leaf);
            }
            let (number, leaf) = self.begun.pop_first()?;
            self.next = number + 1;
            let column = leaf.columns.as_ref()?.uses.lock();
            if let Some((later, _)) = column.lowest_from(self.next) {
                self.begun.insert(later, leaf);
            }
            // The number is gone if its key has been touched.
            if let Some(at) = (0..leaf.entries.len()).find(|at| column.get(*at) == Some(number)) {
                return Some(Entry { leaf, at });
            }
        }
    }
}
