//! The deadlines of a map's keys.

use super::{Entry, KeyMap, Leaf, find_mut};
use labgob::Bytes;
use std::mem;
use std::ops::Bound::{Excluded, Unbounded};

impl<V> Entry<'_, V> {
    #[inline]
    pub(crate) fn deadline(self) -> Option<u64> {
        self.leaf.columns.as_ref()?.deadlines.get(self.at)
    }

    #[inline]
    pub(crate) fn is_expired(self, now: u64) -> bool {
        self.deadline().is_some_and(|it| it <= now)
    }
}

impl<V> Leaf<V> {
    fn is_expired(&self, now: u64) -> bool {
        self.columns.as_ref().is_some_and(|it| it.deadlines.are_all_up_to(self.entries.len(), now))
    }
}

impl<V> KeyMap<V> {
    pub(crate) fn deadline(&self, key: &[u8]) -> Option<u64> {
        if self.by_deadline.is_empty() { None } else { self.entry(key)?.deadline() }
    }

    /// Sets or removes the deadline of a key, unless the key is missing.
    pub(crate) fn set_deadline(&mut self, key: &Bytes, deadline: Option<u64>) {
        if deadline.is_none() && self.by_deadline.is_empty() {
            return;
        }
        if let Some((Leaf { entries, columns }, at)) = find_mut(&mut self.leaves, key)
            && (deadline.is_some() || columns.is_some())
        {
            let deadlines = &mut columns.get_or_insert_default().deadlines;
            deadlines.set(at, deadline, entries, &mut self.by_deadline);
        }
    }

    /// Returns the lowest of the keys with the earliest deadline.
    pub(crate) fn first_to_expire(&self) -> Option<&Bytes> {
        self.by_deadline.first().map(|(_, key)| key)
    }

    /// Iterates over the keys after this one, without most leaves whose keys have all expired by
    /// `now`. To step over a million keys, one by one, would take longer than an election.
    ///
    /// Where leaves begin differs between replicas, and no response may depend on it. So a key that
    /// hasn't expired is always followed by its neighbour.
    pub(crate) fn mostly_live_keys<'a>(
        &'a self,
        after: Option<&'a [u8]>,
        now: u64,
    ) -> impl Iterator<Item = &'a Bytes> {
        let bounds = (after.map_or(Unbounded, Excluded), Unbounded);
        let mut is_expired = true;
        let leaves = self.leaves_within(bounds).filter(move |leaf| {
            let follows_expired = mem::replace(&mut is_expired, leaf.is_expired(now));
            !(is_expired && follows_expired)
        });
        leaves.flat_map(move |leaf| leaf.within(bounds)).map(|(key, _)| key)
    }

    /// Returns how many keys haven't expired by `now`.
    pub(crate) fn count_live(&self, now: u64) -> usize {
        if self.by_deadline.first().is_none_or(|(first, _)| *first > now) {
            return self.len;
        }
        let leaves = self.leaves.values().filter(|leaf| !leaf.is_expired(now));
        leaves.flat_map(Leaf::iter).filter(|it| !it.is_expired(now)).count()
    }
}
