//! When keys expire.
//!
//! A million keys can expire at the same moment, but a step must stay short. So the keys stay where
//! they are, commands [skip them](super::blocks), and later writes free a few each
//! ([`Values::free_expired`](super::Values)). Their number is known at once, because keys are
//! counted by deadline.

use super::blocks::NEVER;
use super::key_map::KeyMap;
use crate::Expires;
use kvraft_rsm::{ClusterClock, Stamp};
use labgob::Bytes;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A leader tells the time at least this often while any key has a deadline. A new leader continues
/// from the last time in the log, so a change of leaders delays deadlines by this time at most.
const MAX_SILENCE: Duration = Duration::from_secs(1);

/// The deadlines of keys, in milliseconds of cluster time.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Deadlines {
    /// The clock runs only while there are deadlines. So a state without them doesn't depend on the
    /// time.
    pub clock: ClusterClock,
    by_key: KeyMap<u64>,
    by_time: BTreeSet<(u64, Bytes)>,
    /// The number of keys for each deadline that the clock hasn't reached.
    ahead: BTreeMap<u64, usize>,
    /// The number of keys whose deadline the clock has reached.
    expired: usize,
}

impl Deadlines {
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Returns the number of keys with deadlines, those that have expired included.
    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Returns the number of keys that have expired and aren't freed yet.
    pub fn expired(&self) -> usize {
        self.expired
    }

    /// Returns the expired key that must be freed next.
    pub fn first_expired(&self) -> Option<Bytes> {
        let first = if self.expired > 0 { self.by_time.first() } else { None };
        first.map(|(_, key)| key.clone())
    }

    pub fn get(&self, key: &[u8]) -> Option<u64> {
        if self.is_empty() { None } else { self.by_key.get(key).copied() }
    }

    pub fn is_expired(&self, key: &[u8]) -> bool {
        self.expired > 0 && self.get(key).is_some_and(|deadline| deadline <= self.now())
    }

    /// Returns the latest deadline that has been reached. It is below [`NEVER`].
    pub fn expired_up_to(&self) -> u64 {
        self.now().min(NEVER - 1)
    }

    /// Returns the deadline of a key after a change. `None` means that it never expires.
    pub fn changed(&self, key: &[u8], expires: Expires) -> Option<u64> {
        changed_deadline(&self.clock, || self.get(key), expires)
    }

    /// Returns how many more keys will have expired at this time.
    pub fn expiring_by(&self, time: u64) -> usize {
        self.ahead.range(..=time).map(|(_, keys)| keys).sum()
    }

    /// Sets or removes the deadline of a key, and returns the old one.
    pub fn set(&mut self, key: &Bytes, deadline: Option<u64>) -> Option<u64> {
        let now = self.now();
        let old = match deadline {
            Some(deadline) => self.by_key.insert(key.clone(), deadline),
            None if self.is_empty() => return None,
            None => self.by_key.remove(key),
        };
        if let Some(old) = old {
            self.by_time.remove(&(old, key.clone()));
            match self.ahead.entry(old) {
                Entry::Vacant(_) => self.expired -= 1,
                Entry::Occupied(one) if *one.get() == 1 => drop(one.remove()),
                Entry::Occupied(mut keys) => *keys.get_mut() -= 1,
            }
        }
        if let Some(deadline) = deadline {
            self.by_time.insert((deadline, key.clone()));
            if deadline <= now {
                self.expired += 1;
            } else {
                *self.ahead.entry(deadline).or_default() += 1;
            }
        }
        old
    }

    /// Advances the clock, and returns how many keys expire by that.
    pub fn advance(&mut self, stamp: Stamp) -> usize {
        self.clock.advance(stamp);
        let (now, before) = (self.now(), self.expired);
        while let Some(first) = self.ahead.first_entry().filter(|first| *first.key() <= now) {
            self.expired += first.remove();
        }
        self.expired - before
    }

    /// Returns how long the leader can wait before it tells the time. Returns `None` if it needn't.
    pub fn wait(&self, now: Stamp) -> Option<Duration> {
        let (first, _) = self.by_time.first()?;
        let next = Duration::from_millis(*first).min(self.clock.now().saturating_add(MAX_SILENCE));
        Some(next.saturating_sub(self.clock.at(now)))
    }

    /// Returns how long a key remains at the time of a stamp. Returns `None` if it never expires.
    pub fn left(&self, key: &[u8], now: Stamp) -> Option<Duration> {
        Some(time_left(&self.clock, self.get(key)?, now))
    }

    /// Returns the deadlines that the clock hasn't reached but a stamp has. Returns `None` if no
    /// key has such a deadline.
    pub fn reached_by(&self, stamp: Stamp) -> Option<RangeInclusive<u64>> {
        let (first, _) = self.ahead.first_key_value()?;
        let now = rounded_down(self.clock.at(stamp));
        (*first <= now).then_some(*first..=now)
    }

    /// Removes all keys and returns them with their deadlines.
    pub fn take(&mut self) -> Self {
        let empty = Self { clock: self.clock.clone(), ..Self::default() };
        std::mem::replace(self, empty)
    }

    /// Frees a little memory of deadlines that were [taken](Self::take).
    pub fn free_some(&mut self) {
        self.by_key.pop_last();
        self.by_time.pop_first();
        self.ahead.pop_first();
    }

    /// Returns the time of the last stamp.
    fn now(&self) -> u64 {
        rounded_down(self.clock.now())
    }
}

/// Returns a deadline after a change. `None` means that the key never expires.
#[inline]
pub fn changed_deadline(
    clock: &ClusterClock,
    old: impl FnOnce() -> Option<u64>,
    expires: Expires,
) -> Option<u64> {
    match expires {
        Expires::In(Duration::ZERO) => Some(rounded_down(clock.now())),
        // Rounded up, so that no key expires too early.
        Expires::In(after) => Some(rounded_up(clock.now().saturating_add(after))),
        Expires::Later(after) => old().map(|old| old.saturating_add(rounded_up(after))),
        Expires::Keep => old(),
        Expires::Never => None,
    }
}

pub fn time_left(clock: &ClusterClock, deadline: u64, now: Stamp) -> Duration {
    Duration::from_millis(deadline).saturating_sub(clock.at(now))
}

pub fn rounded_down(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

fn rounded_up(time: Duration) -> u64 {
    time.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
}
