//! When keys expire.
//!
//! A million keys can expire at the same moment, but a step must stay short. So the keys stay where
//! they are, commands skip them, and later writes free a few each
//! ([`Values::free_expired`](super::Values)). Their number and size are known at once, because keys
//! are counted by deadline.

use super::{Footprint, Values};
use crate::Expires;
use crate::clock::Clock;
use kvraft::rsm::Stamp;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeInclusive;
use std::time::Duration;

/// A leader tells the time at least this often while any key has a deadline. A new leader continues
/// from the last time in the log, until it has logged the time of day.
const MAX_SILENCE: Duration = Duration::from_secs(1);

/// A number of keys, and their [size](super::Values::size).
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Tally {
    pub keys: usize,
    pub bytes: usize,
}

impl Tally {
    fn add(&mut self, other: Self) {
        self.keys += other.keys;
        self.bytes += other.bytes;
    }

    fn remove_key(&mut self, size: usize) {
        self.keys -= 1;
        self.bytes -= size;
    }
}

/// Counts keys by deadline, in milliseconds of cluster time. The map has the deadline of each key.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Deadlines {
    /// The clock runs only while there are deadlines. So a state without them doesn't depend on the
    /// time.
    pub clock: Clock,
    all: Tally,
    /// The keys of each deadline that the clock hasn't reached.
    ahead: BTreeMap<u64, Tally>,
    expired: Tally,
}

impl Deadlines {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.keys == 0
    }

    /// Returns the keys with deadlines, those that have expired included.
    pub(crate) fn all(&self) -> Tally {
        self.all
    }

    /// Returns the keys that have expired and aren't freed yet.
    #[inline]
    pub(crate) fn expired(&self) -> Tally {
        self.expired
    }

    /// Returns what [`expired`](Self::expired) will be at a later time, if no key is freed.
    pub(crate) fn expired_by(&self, time: u64) -> Tally {
        let mut expired = self.expired;
        for (_, tally) in self.ahead.range(..=time) {
            expired.add(*tally);
        }
        expired
    }

    /// Counts a key, if it has a deadline.
    #[inline]
    pub(crate) fn add(&mut self, Footprint { size, deadline }: Footprint) {
        let Some(deadline) = deadline else { return };
        let one = Tally { keys: 1, bytes: size };
        self.all.add(one);
        let is_ahead = deadline > self.now();
        let tally =
            if is_ahead { self.ahead.entry(deadline).or_default() } else { &mut self.expired };
        tally.add(one);
    }

    /// Undoes [`add`](Self::add).
    #[inline]
    pub(crate) fn remove(&mut self, Footprint { size, deadline }: Footprint) {
        let Some(deadline) = deadline else { return };
        self.all.remove_key(size);
        let tally = match self.ahead.entry(deadline) {
            Entry::Vacant(_) => &mut self.expired,
            Entry::Occupied(last) if last.get().keys == 1 => &mut last.remove(),
            Entry::Occupied(tally) => tally.into_mut(),
        };
        tally.remove_key(size);
    }

    /// Advances the clock, and returns how many keys expire by that.
    pub(crate) fn advance(&mut self, stamp: Stamp) -> usize {
        self.clock.advance(stamp);
        let (now, before) = (self.now(), self.expired.keys);
        while let Some(first) = self.ahead.first_entry().filter(|first| *first.key() <= now) {
            self.expired.add(first.remove());
        }
        self.expired.keys - before
    }

    /// Returns how long the leader can wait before it tells the time. Returns `None` if it needn't.
    pub(crate) fn wait(&self, now: Stamp) -> Option<Duration> {
        if self.expired.keys > 0 {
            return Some(Duration::ZERO);
        }
        let (first, _) = self.ahead.first_key_value()?;
        let next = Duration::from_millis(*first).min(self.clock.now().saturating_add(MAX_SILENCE));
        Some(next.saturating_sub(self.clock.at(now)))
    }

    /// Returns the deadlines that the clock hasn't reached but a stamp has. Returns `None` if no
    /// key has such a deadline.
    pub(crate) fn reached_by(&self, stamp: Stamp) -> Option<RangeInclusive<u64>> {
        let (first, _) = self.ahead.first_key_value()?;
        let now = rounded_down(self.clock.at(stamp));
        (*first <= now).then_some(*first..=now)
    }

    /// Returns the same clock without keys.
    pub(crate) fn emptied(&self) -> Self {
        Self { clock: self.clock.clone(), ..Self::default() }
    }

    /// Frees a little memory of deadlines that were replaced.
    pub(crate) fn free_some(&mut self) {
        self.ahead.pop_first();
    }

    /// Returns the time of the last stamp.
    pub(crate) fn now(&self) -> u64 {
        rounded_down(self.clock.now())
    }
}

impl Values {
    /// Returns the stamp that the clock has reached, or `None` if it doesn't run.
    pub(crate) fn last_stamp(&self) -> Option<Stamp> {
        (!self.deadlines.is_empty()).then(|| self.deadlines.clock.last_stamp())
    }

    /// Advances the clock to a stamp, and by `passed` at least.
    pub(crate) fn catch_up(&mut self, stamp: Stamp, passed: Duration) {
        self.deadlines.clock.catch_up(stamp, passed);
        self.expiries += self.deadlines.advance(stamp) as u64;
    }

    /// Returns the clock, for changes that leave its time as it is.
    pub(crate) fn clock_mut(&mut self) -> &mut Clock {
        &mut self.deadlines.clock
    }
}

/// Returns a deadline after a change. `None` means that the key never expires.
#[inline]
pub(crate) fn changed_deadline(
    clock: &Clock,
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

pub(crate) fn time_left(clock: &Clock, deadline: u64, now: Stamp) -> Duration {
    Duration::from_millis(deadline).saturating_sub(clock.at(now))
}

pub(crate) fn rounded_down(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

fn rounded_up(time: Duration) -> u64 {
    time.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
}
