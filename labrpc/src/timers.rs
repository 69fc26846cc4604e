//! Several timers on top of a process's single one.

use crate::time::Instant;
use std::collections::BTreeMap;

/// Timers that each have a key, such as the event that a library wants back.
///
/// Return [`next_wakeup`](Self::next_wakeup) from your process, and [`pop`](Self::pop) the timers
/// that are due when it wakes up. Timers for the same time fire in the order of their creation.
///
/// ```
/// use labrpc::{Instant, Timers};
/// let at = Instant::from_nanos;
/// let mut timers = Timers::default();
/// timers.set(at(300), "election");
/// timers.set(at(100), "heartbeat");
/// timers.add(at(100), "probe");
/// timers.set(at(500), "election"); // replaces the first one
/// assert_eq!(timers.next_wakeup(), Some(at(100)));
/// assert_eq!([(); 3].map(|()| timers.pop(at(400))), [Some("heartbeat"), Some("probe"), None]);
/// timers.cancel(&"election");
/// assert_eq!(timers.next_wakeup(), None);
/// ```
#[derive(Clone, Debug)]
pub struct Timers<K> {
    /// By their time and their number.
    keys: BTreeMap<(Instant, u64), K>,
    added: u64,
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Self { keys: BTreeMap::new(), added: 0 }
    }
}

impl<K> Timers<K> {
    /// Adds a timer, beside any others with this key.
    pub fn add(&mut self, at: Instant, key: K) {
        self.keys.insert((at, self.added), key);
        self.added += 1;
    }

    /// Returns when the first timer is due.
    pub fn next_wakeup(&self) -> Option<Instant> {
        self.keys.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes the first timer and returns its key, if it is due.
    pub fn pop(&mut self, now: Instant) -> Option<K> {
        let first = self.keys.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }
}

impl<K: PartialEq> Timers<K> {
    /// [Cancels](Self::cancel) the timers with this key, and adds a new one.
    pub fn set(&mut self, at: Instant, key: K) {
        self.cancel(&key);
        self.add(at, key);
    }

    /// Removes the timers with this key. It compares the keys of all timers.
    pub fn cancel(&mut self, key: &K) {
        self.keys.retain(|_, it| it != key);
    }
}
