//! Chooses the keys to evict, and deletes them in a draft.
//!
//! The caller names the policy, because a database that this draft creates doesn't have it yet.

use super::{Draft, LeastRecentlyUsed, Value, size_of};
use crate::calls::Effect;
use crate::policy::Policy;
use crate::values::KEYS_AT_ONCE;
use labgob::Bytes;
use std::collections::BTreeSet;
use std::mem;

/// Keys to evict.
pub struct Victims<'a> {
    keys: Vec<Bytes>,
    /// The room that they make, or that later writes must make: see `add_expired`.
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

    /// Deleting an expired key makes no room, but later writes needn't step over it again. A step
    /// must stay short, so after thousands they count, and later writes evict what is too much.
    fn add_expired(&mut self, key: &Bytes, value_bytes: usize) {
        self.keys.push(key.clone());
        if self.keys.len() - self.alive as usize > KEYS_AT_ONCE {
            self.bytes += size_of(key, value_bytes);
        }
    }
}

impl<'a> Draft<'a> {
    /// Returns the size of the keys that the effects from this one on have written.
    pub fn written_size(&self, first_effect: usize) -> usize {
        let size = |key| Some(size_of(key, self.changed.get(key)?.as_ref()?.value.size()));
        self.written(first_effect).into_iter().filter_map(|key| size(&**key)).sum()
    }

    /// Estimates the size after evicting all keys that the policy allows, except this one. With
    /// `volatile-lru`, it also spares the keys that this draft has changed.
    pub fn size_after_evictions(&self, policy: Policy, spared: &[u8]) -> usize {
        let evictable = match policy {
            Policy::NoEviction => 0,
            Policy::AllKeysLru => self.size,
            Policy::VolatileLru => self.unchanged_volatile_size(),
        };
        let spared = self.inspect(spared).map_or(0, |it| size_of(spared, it.size()));
        self.size.saturating_sub(evictable.saturating_sub(spared))
    }

    /// Returns the size of the keys that have a TTL, and that this draft hasn't changed.
    fn unchanged_volatile_size(&self) -> usize {
        if self.is_cleared {
            return 0;
        }
        let changed = self.changed.keys().filter_map(|key| self.in_base(key));
        let volatile = changed.filter(|it| it.deadline().is_some());
        let changed: usize = volatile.map(|it| size_of(it.key(), it.value().size())).sum();
        let deadlines = &self.base.deadlines;
        deadlines.all().bytes - deadlines.expired_by(self.now).bytes - changed
    }

    /// Returns the least recently used keys that have `wanted` bytes together, or all that the
    /// policy allows. It spares the keys that the effects from this one on have written.
    pub fn victims(&mut self, policy: Policy, wanted: usize, first_effect: usize) -> Victims<'a> {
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
                victims.add_expired(entry.key(), entry.value().size());
            } else {
                victims.add(entry.key(), entry.value().size());
            }
        }
        if victims.bytes < wanted && policy != Policy::NoEviction {
            self.add_changed_victims(&mut victims, policy, wanted, first_effect);
        }
        victims
    }

    /// Adds keys that only the effects before `end` have written, by their last write.
    fn add_changed_victims(
        &self,
        victims: &mut Victims<'_>,
        policy: Policy,
        wanted: usize,
        end: usize,
    ) {
        let mut seen = self.written(end);
        let keys = self.effects[..end].iter().rev().filter_map(Effect::key);
        let latest_first: Vec<&Bytes> = keys.filter(|key| seen.insert(key)).collect();
        for key in latest_first.into_iter().rev() {
            if victims.bytes < wanted
                && let Some(Some(entry)) = self.changed.get(key)
                && policy.may_evict(entry.deadline.is_some())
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Values;
    use crate::values::{Edit, Table};
    use kvraft::rsm::Stamp;

    #[test]
    fn a_small_write_deletes_only_some_of_many_expired_keys() {
        let mut values = Values::default();
        values.set_policy(Policy::AllKeysLru);
        for number in 0..2 * KEYS_AT_ONCE {
            let key = Bytes::from(&number.to_be_bytes());
            values.change(&key, Edit::Put(&Bytes::default()), crate::Expires::Never).unwrap();
            values.set_deadline(&key, Some(0));
        }
        values.check_invariants();
        let victims = Draft::for_writes(&values, Stamp::default()).victims(values.policy, 1, 0);
        assert_eq!((victims.keys.len(), victims.alive), (KEYS_AT_ONCE + 1, 0));
    }
}
