//! Chooses the keys to evict, and deletes them in a draft.

use super::{Draft, LeastRecentlyUsed, Value, size_of};
use crate::calls::Effect;
use labgob::Bytes;
use std::collections::BTreeSet;
use std::mem;

/// Keys to evict.
pub struct Victims<'a> {
    keys: Vec<Bytes>,
    /// The size of those that haven't expired.
    pub bytes: usize,
    /// How many of them haven't expired.
    pub alive: u64,
    /// The store's keys that were used later.
    rest: LeastRecentlyUsed<'a, Value>,
}

impl Victims<'_> {
    fn add(&mut self, key: &Bytes, value_bytes: usize) {
        self.keys.push(key.clone());
        self.bytes += size_of(key, value_bytes);
        self.alive += 1;
    }
}

impl<'a> Draft<'a> {
    /// Returns the size of the keys that the effects from this one on have written.
    pub fn written_size(&self, first_effect: usize) -> usize {
        let size = |key| Some(size_of(key, self.changed.get(key)?.as_ref()?.value.size()));
        self.written(first_effect).into_iter().filter_map(|key| size(&**key)).sum()
    }

    /// Returns the least recently used keys that have `wanted` bytes together, or all that the
    /// policy allows. It spares the keys that the effects from this one on have written.
    pub fn victims(&mut self, wanted: usize, first_effect: usize) -> Victims<'a> {
        let rest = mem::replace(&mut self.evictable, self.base.map.least_recently_used());
        let mut victims = Victims { keys: Vec::new(), bytes: 0, alive: 0, rest };
        while victims.bytes < wanted
            && !self.is_cleared
            && let Some(entry) = victims.rest.next()
        {
            // A changed key may have lost its TTL, so only the overlay can tell about it.
            if self.changed.contains_key(entry.key()) {
                continue;
            }
            if entry.is_expired(self.now) {
                // That makes no room, but later writes needn't step over the key again.
                victims.keys.push(entry.key().clone());
            } else {
                victims.add(entry.key(), entry.value().size());
            }
        }
        if victims.bytes < wanted {
            self.add_changed_victims(&mut victims, wanted, first_effect);
        }
        victims
    }

    /// Adds keys that only the effects before `end` have written, by their last write.
    fn add_changed_victims(&self, victims: &mut Victims<'_>, wanted: usize, end: usize) {
        let mut seen = self.written(end);
        let keys = self.effects[..end].iter().rev().filter_map(Effect::key);
        let latest_first: Vec<&Bytes> = keys.filter(|key| seen.insert(key)).collect();
        for key in latest_first.into_iter().rev() {
            if victims.bytes < wanted
                && let Some(Some(entry)) = self.changed.get(key)
                && self.base.policy.may_evict(entry.deadline.is_some())
            {
                victims.add(key, entry.value.size());
            }
        }
    }

    /// Deletes the keys that were just chosen. Returns the size of these effects.
    pub fn evict(&mut self, victims: Victims<'a>) -> usize {
        let mut effect_bytes = 0;
        for key in victims.keys {
            let effect = Effect::Delete { key };
            effect_bytes += effect.size();
            self.add(effect).expect("a deletion exceeds no limit");
        }
        self.evictable = victims.rest;
        effect_bytes
    }

    fn written(&self, first_effect: usize) -> BTreeSet<&Bytes> {
        self.effects[first_effect..].iter().filter_map(Effect::key).collect()
    }
}
