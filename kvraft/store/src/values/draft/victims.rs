//! Chooses the keys to evict, and deletes them in a draft.

use super::{Draft, Entry, is_alive, size_of};
use crate::calls::Effect;
use crate::policy::Policy;
use labgob::Bytes;
use std::collections::BTreeSet;

/// Keys to evict.
#[derive(Default)]
pub struct Victims {
    keys: BTreeSet<Bytes>,
    /// Their size.
    pub bytes: usize,
    /// How many of them haven't expired.
    pub alive: u64,
}

impl Victims {
    fn add(&mut self, key: &Bytes, value_bytes: usize, is_alive: bool) {
        if self.keys.insert(key.clone()) {
            self.bytes += size_of(key, value_bytes);
            self.alive += u64::from(is_alive);
        }
    }
}

impl Draft<'_> {
    /// Returns the size of the largest key that the effects from this one on have written.
    pub fn largest_written(&self, first_effect: usize) -> usize {
        let sizes = self.written(first_effect).map(|(key, it)| size_of(key, it.value.size()));
        sizes.max().unwrap_or(0)
    }

    /// Returns the least recently used keys that have `wanted` bytes together, or all that the
    /// policy allows. It spares the last key that the effects from this one on have written.
    pub fn victims(&self, policy: Policy, wanted: usize, first_effect: usize) -> Victims {
        let mut victims = Victims::default();
        if policy == Policy::NoEviction {
            return victims;
        }
        if !self.is_cleared
            && let Some(recency) = &self.base.recency
        {
            // A changed key may have lost its TTL, so only the overlay can tell about it.
            for key in recency.order().oldest_first().filter(|it| !self.changed.contains_key(*it)) {
                if victims.bytes >= wanted {
                    return victims;
                }
                let value = self.base.map.get(key).expect("the order has only keys of the map");
                victims.add(key, value.size(), is_alive(self.base.deadlines.get(key), self.now));
            }
        }
        // A pipeline can write more than the whole limit.
        let spared = self.written(first_effect).next_back().map(|(key, _)| key);
        for (key, entry) in self.written(0) {
            if victims.bytes >= wanted {
                break;
            }
            if Some(key) != spared && policy.may_evict(entry.deadline.is_some()) {
                victims.add(key, entry.value.size(), true);
            }
        }
        victims
    }

    /// Deletes the keys that were just chosen. Returns the size of these effects.
    pub fn evict(&mut self, victims: Victims) -> usize {
        let (size, mut effect_bytes) = (self.size - victims.bytes, 0);
        for key in victims.keys {
            let effect = Effect::Delete { key };
            effect_bytes += effect.size();
            self.add(effect).expect("a deletion exceeds no limit");
        }
        // To `add`, an expired key is missing. But it takes room until this effect frees it.
        self.size = size;
        effect_bytes
    }

    /// Iterates over the keys of the effects from this one on, unless they are deleted.
    fn written(&self, first: usize) -> impl DoubleEndedIterator<Item = (&Bytes, &Entry<'_>)> {
        let keys = self.effects[first..].iter().filter_map(Effect::key);
        keys.filter_map(|key| Some((key, self.changed.get(key)?.as_ref()?)))
    }
}
