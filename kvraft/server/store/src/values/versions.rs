//! Tells whether a key has changed since a client began to watch it.
//!
//! Comparing values isn't enough:
//!
//! 1. A client watches a balance of 1. Another one raises it to 2.
//! 2. The first client reads 2. The other one lowers the balance to 1.
//! 3. The first client stores 2 + 1, and the last write of the other one is lost.
//!
//! A version for every key would cost memory. So a key gets one when it is watched, and loses it
//! with its next change. No version is given twice. Old versions are dropped, which is safe: their
//! keys count as changed.

use super::{Values, size_of};
use crate::MIN_WATCHED;
use kvraft_engine::slots::{Slot, slot_of};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;

/// The versions of the keys that were watched lately, and haven't changed since.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Versions {
    /// The last version that a key has got.
    last: i64,
    newer: BTreeMap<Bytes, i64>,
    /// All of these are dropped together, so the table needs no order by time.
    older: BTreeMap<Bytes, i64>,
    /// The size of `newer`.
    size: usize,
}

impl Versions {
    /// Returns whether no key was ever watched.
    pub(crate) fn is_unused(&self) -> bool {
        self.last == 0
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<i64> {
        self.newer.get(key).or_else(|| self.older.get(key)).copied()
    }

    /// Returns the version of a key. Gives it a new one if it has none.
    pub(crate) fn watch(&mut self, key: &Bytes) -> i64 {
        let version = self.remove(key).unwrap_or_else(|| {
            self.last = self.last.wrapping_add(1);
            self.last
        });
        if self.size >= MIN_WATCHED {
            (self.older, self.size) = (mem::take(&mut self.newer), 0);
        }
        self.size += size_of(key, 0);
        self.newer.insert(key.clone(), version);
        version
    }

    /// Takes away the version of a key.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<i64> {
        let Some(version) = self.newer.remove(key) else { return self.older.remove(key) };
        self.size = self.size.saturating_sub(size_of(key, 0));
        Some(version)
    }

    /// Takes away all versions.
    pub(crate) fn clear(&mut self) {
        *self = Self { last: self.last, ..Self::default() };
    }
}

/// A client may watch a key at one group, and send its transaction to the next owner.
impl Values {
    /// Takes away the versions of the keys in some slots. If the slots return, the keys may have
    /// changed elsewhere.
    pub(crate) fn unwatch(&mut self, slots: &Range<Slot>) {
        let Versions { newer, older, .. } = &self.versions;
        let keys = newer.keys().chain(older.keys()).filter(|key| slots.contains(&slot_of(key)));
        for key in keys.cloned().collect::<Vec<_>>() {
            self.versions.remove(&key);
        }
    }

    pub(crate) fn unwatch_all(&mut self) {
        self.versions.clear();
    }

    pub(crate) fn last_version(&self) -> i64 {
        self.versions.last
    }

    /// Gives no key a version up to this one, because another group may have given it to the same
    /// key.
    pub(crate) fn skip_versions(&mut self, last: i64) {
        self.versions.last = self.versions.last.max(last);
    }
}
