//! Finds the keys of a slot. Only a store with groups has this index.
//!
//! To sort a million keys into it takes longer than an election. So entries in the log add a few
//! each, before the slots are created.

use super::deadlines::time_left;
use super::{Footprint, KEYS_AT_ONCE, KeyMap, Table, Value, Values, integer, size_of};
use crate::Response;
use crate::properties::Walk;
use kvraft::rsm::Stamp;
use kvraft_engine::slots::{SLOTS, Slot, slot_of};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::time::Duration;

/// How many deadlines one count of keys looks at, before it stops at the end of a slot.
const DEADLINES_AT_ONCE: usize = 64 * KEYS_AT_ONCE;

/// How many bytes of a key a [`SlotSize`] has.
const SHOWN_BYTES: usize = 64;

/// The size of a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotSize {
    /// The slot.
    pub slot: Slot,
    /// The number of its keys.
    pub keys: u64,
    /// The [size](Values::size) of its keys and values.
    pub bytes: u64,
    /// The beginning of one of its keys.
    pub example: Bytes,
}

/// The keys of each slot that has some, also those that have expired and aren't freed yet.
#[derive(Clone, Default)]
pub(super) struct Index {
    slots: BTreeMap<Slot, Keys>,
    /// Keys that were removed all at once. Each new key frees a few.
    replaced: Vec<Keys>,
}

#[derive(Clone, Default)]
struct Keys {
    sizes: KeyMap<u32>,
    /// The sum of `sizes`.
    size: usize,
}

impl Index {
    pub(crate) fn set(&mut self, key: &Bytes, Footprint { size, deadline }: Footprint) {
        let keys = self.slots.entry(slot_of(key)).or_default();
        let old = keys.sizes.insert(key.clone(), size as u32);
        keys.sizes.set_deadline(key, deadline);
        keys.size = keys.size + size - old.unwrap_or(0) as usize;
        for _ in 0..2 {
            self.replaced.pop_if(|keys| keys.sizes.pop_last().is_none());
        }
    }

    pub(crate) fn remove(&mut self, key: &Bytes) {
        let slot = slot_of(key);
        let Some(keys) = self.slots.get_mut(&slot) else { return };
        let Some(size) = keys.sizes.remove(key) else { return };
        keys.size -= size as usize;
        if keys.sizes.is_empty() {
            self.slots.remove(&slot);
        }
    }

    pub(crate) fn clear(&mut self) {
        self.replaced.extend(std::mem::take(&mut self.slots).into_values());
    }

    /// Panics if one of its keys has another size or deadline in the map.
    pub(crate) fn check_invariants(&self, map: &KeyMap<Value>) {
        for Keys { sizes, size } in self.slots.values() {
            let mut sum = 0;
            for entry in sizes.entries() {
                let own = Footprint { size: *entry.value() as usize, deadline: entry.deadline() };
                let key = entry.key();
                assert_eq!(Some(own), map.entry(key).map(Footprint::of), "{key:?} in the index");
                sum += own.size;
            }
            assert_eq!(*size, sum, "the size of a slot");
        }
    }
}

impl Values {
    /// Makes an index of all keys, and keeps it from now on.
    pub(crate) fn begin_index(&mut self) {
        let index = self.index.get_or_insert_default();
        for entry in self.map.entries() {
            index.set(entry.key(), Footprint::of(entry));
        }
    }

    /// Stops keeping an index. A whole database needs none.
    pub(crate) fn end_index(&mut self) {
        self.index = None;
    }

    /// Adds some of the keys after this one to the index. Returns the last of them, unless no
    /// others follow.
    pub(crate) fn index_some(&mut self, after: Option<&Bytes>) -> Option<Bytes> {
        let index = self.index.get_or_insert_default();
        let start = after.map_or(Bound::Unbounded, |key| Bound::Excluded(&**key));
        let mut rest = self.map.range((start, Bound::Unbounded));
        let mut last = None;
        for (key, value) in rest.by_ref().take(KEYS_AT_ONCE) {
            index.set(key, Footprint::new(key, value, self.map.deadline(key)));
            last = Some(key);
        }
        rest.next().and(last).cloned()
    }

    fn slots(&self, slots: &Range<Slot>) -> impl Iterator<Item = (&Slot, &Keys)> + use<'_> {
        let slots = slots.start.min(slots.end)..slots.end;
        self.index.iter().flat_map(move |index| index.slots.range(slots.clone()))
    }

    /// Iterates over those of some slots that have keys, and returns the [size](Self::size) of
    /// each. Returns nothing unless the store has groups.
    pub fn slot_sizes(&self, slots: &Range<Slot>) -> impl Iterator<Item = (Slot, usize)> {
        self.slots(slots).map(|(slot, keys)| (*slot, keys.size))
    }

    /// Iterates over the slots that have keys. Returns nothing unless the store has groups.
    pub(crate) fn slots_with_keys(&self) -> impl Iterator<Item = SlotSize> {
        self.slots(&(0..SLOTS)).map(|(&slot, Keys { sizes, size, .. })| {
            let key = sizes.keys().next().map_or(&[][..], |key| &key[..key.len().min(SHOWN_BYTES)]);
            SlotSize { slot, keys: sizes.len() as u64, bytes: *size as u64, example: key.into() }
        })
    }

    /// Iterates over the keys of some slots that come after a key. Leaves out most that have
    /// expired.
    fn keys_in<'a>(
        &'a self,
        slots: &Range<Slot>,
        after: Option<&'a [u8]>,
    ) -> impl Iterator<Item = &'a Bytes> + use<'a> {
        let first = after.map(slot_of);
        let slots = self.slots(&(slots.start.max(first.unwrap_or(0))..slots.end));
        let now = self.deadlines.now();
        slots.flat_map(move |(slot, keys)| {
            let after = if first == Some(*slot) { after } else { None };
            keys.sizes.mostly_live_keys(after, now)
        })
    }

    /// Returns up to about `bytes` of the keys in some slots, with their values and the time that
    /// they have left, and whether they are the last ones.
    pub(crate) fn entries(
        &self,
        slots: &Range<Slot>,
        after: Option<&[u8]>,
        bytes: usize,
        now: Stamp,
    ) -> (Vec<(Bytes, Bytes, Option<Duration>)>, bool) {
        let (mut entries, mut size) = (Vec::new(), 0);
        let next = self.take_keys(self.keys_in(slots, after), true, |key| {
            let has_room = size < bytes.max(1);
            if has_room {
                let value = self.map.get(key).and_then(Value::string).unwrap_or_default();
                let left = self.deadline(key).map(|it| time_left(self.clock(), it, now));
                entries.push((key.clone(), value.into(), left));
                size += size_of(key, value.len());
            }
            has_room
        });
        (entries, next.is_none())
    }

    /// Deletes up to `limit` keys of some slots. Returns the first of these slots that still has
    /// keys, or their end.
    pub(crate) fn delete_slots(&mut self, slots: &Range<Slot>, limit: usize) -> Slot {
        let keys = self.slots(slots).flat_map(|(_, keys)| keys.sizes.keys());
        for key in keys.take(limit).cloned().collect::<Vec<_>>() {
            self.remove(&key);
        }
        self.reset_idle_clock();
        self.slots(slots).next().map_or(slots.end, |(slot, _)| *slot)
    }

    /// Does a command for all keys in some slots. Also returns the first slot that it hasn't
    /// finished.
    pub(crate) fn walk(&mut self, slots: Range<Slot>, walk: Walk<'_>) -> (Response, Slot) {
        match walk {
            Walk::Clear => (Response::Stored, self.delete_slots(&slots, KEYS_AT_ONCE)),
            Walk::Scan { after, limit } => {
                let (keys, next) = self.page(self.keys_in(&slots, after), true, limit);
                let next = next.map_or(slots.end, |key| slot_of(key));
                (Response::Keys { keys, is_last: next == SLOTS }, next)
            }
            Walk::Count => self.count(&slots),
        }
    }

    fn count(&self, slots: &Range<Slot>) -> (Response, Slot) {
        let (mut count, mut deadlines) = (0, 0);
        for (slot, keys) in self.slots(slots) {
            if deadlines >= DEADLINES_AT_ONCE {
                return (integer(count), *slot);
            }
            let live = keys.sizes.count_live(self.deadlines.now());
            count += live;
            if live < keys.sizes.len() {
                deadlines += keys.sizes.len();
            }
        }
        (integer(count), slots.end)
    }
}
