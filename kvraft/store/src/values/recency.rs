//! The order in which the keys of a database that evicts were last used.
//!
//! It isn't part of the state. Each replica sees the writes, but only a leader sees the reads.

use super::Values;
use super::key_map::KeyMap;
use crate::policy::Policy;
use labgob::Bytes;
use std::collections::BTreeMap;
use std::mem;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Has exactly the keys that its policy may evict.
pub(super) struct Recency {
    policy: Policy,
    /// A draft reads through a shared reference, and [`Values`] must stay `Sync`.
    order: Mutex<Order>,
    /// The orders of cleared keys. They are freed bit by bit, with those keys.
    cleared: Vec<Order>,
}

/// Keys, each with the number of its last use.
#[derive(Clone, Default)]
pub(super) struct Order {
    uses: u64,
    by_key: KeyMap<u64>,
    by_use: BTreeMap<u64, Bytes>,
}

impl Order {
    pub fn oldest_first(&self) -> impl Iterator<Item = &Bytes> {
        self.by_use.values()
    }

    /// Makes a key the most recent one. Returns false if it isn't in the order.
    fn touch(&mut self, key: &Bytes) -> bool {
        let Some(last) = self.by_key.get_mut(key) else { return false };
        if *last != self.uses {
            self.uses += 1;
            let key = self.by_use.remove(&mem::replace(last, self.uses));
            self.by_use.insert(self.uses, key.expect("both maps have the same keys"));
        }
        true
    }

    fn add(&mut self, key: &Bytes) {
        if !self.touch(key) {
            self.uses += 1;
            self.by_key.insert(key.clone(), self.uses);
            self.by_use.insert(self.uses, key.clone());
        }
    }

    fn remove(&mut self, key: &Bytes) {
        if let Some(last) = self.by_key.remove(key) {
            self.by_use.remove(&last);
        }
    }
}

impl Recency {
    fn new(policy: Policy, order: Order) -> Self {
        Self { policy, order: Mutex::new(order), cleared: Vec::new() }
    }

    pub fn order(&self) -> MutexGuard<'_, Order> {
        self.order.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline(never)]
    fn on_read(&self, key: &[u8]) {
        self.order().touch(&key.into());
    }

    #[inline(never)]
    pub fn on_change(&self, key: &Bytes, exists: bool, has_ttl: bool) {
        if exists && self.policy.may_evict(has_ttl) {
            self.order().add(key);
        } else {
            self.order().remove(key);
        }
    }

    pub fn on_clear(&mut self) {
        let order = mem::take(&mut *self.order());
        self.cleared.push(order);
    }

    /// Frees one cleared key, if there is any.
    #[inline(never)]
    pub fn free_some(&mut self) {
        let Some(order) = self.cleared.last_mut() else { return };
        order.by_key.pop_last();
        if order.by_use.pop_last().is_none() {
            self.cleared.pop();
        }
    }
}

impl Clone for Recency {
    fn clone(&self) -> Self {
        Self::new(self.policy, self.order().clone())
    }
}

impl Values {
    #[inline]
    pub(super) fn on_read(&self, key: &[u8]) {
        if let Some(recency) = &self.recency {
            recency.on_read(key);
        }
    }

    pub(super) fn policy(&self) -> Policy {
        self.recency.as_ref().map_or(Policy::NoEviction, |it| it.policy)
    }

    /// Begins a new order for the keys that a policy may evict.
    pub(crate) fn set_policy(&mut self, policy: Policy) {
        self.recency = None;
        if policy != Policy::NoEviction {
            let recency = Recency::new(policy, Order::default());
            for key in self.map.keys() {
                recency.on_change(key, true, self.deadlines.get(key).is_some());
            }
            self.recency = Some(Box::new(recency));
        }
    }
}
