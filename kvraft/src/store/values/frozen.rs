//! Saving a large store in parts, while it changes.
//!
//! Copying a gigabyte takes a second, in which a server can do nothing else. So nothing is copied at
//! first. The parts are taken from the present values, in the order of the keys. If a value changes
//! before its part is made, [`Frozen`] keeps the old value until then.
//!
//! Keys that have expired are saved too, until they are freed. All replicas free them at the same entries of the
//! log, also those that have loaded a snapshot. So they agree on the size of the store, and refuse the same
//! writes.

use super::{Blocks, OVERHEAD, Replaced, Value, Values, Versions, resize};
use crate::rsm::ClusterClock;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Bound;

/// What is saved beside the keys, their values and their deadlines.
#[derive(Default, Serialize, Deserialize)]
pub(in crate::store) struct Head {
    pub clock: ClusterClock,
    versions: Versions,
    missing_ticks: usize,
}

/// What is needed to save the values as they were at the call of [`freeze`](Values::freeze).
#[derive(Clone, Default)]
pub(super) struct Frozen {
    /// The last key in the parts so far.
    last: Option<Bytes>,
    /// The old value and deadline of each key after `last` that has changed; `None` if the key was missing.
    old: BTreeMap<Bytes, Option<(Value, Option<u64>)>>,
    /// All other old values, if the store has been cleared.
    pub cleared: Option<Replaced>,
}

impl Frozen {
    /// Returns whether the value of a key must be kept before it changes.
    pub fn needs(&self, key: &Bytes) -> bool {
        self.cleared.is_none()
            && self.last.as_ref().is_none_or(|last| last < key)
            && !self.old.contains_key(key)
    }

    /// Keeps the value and deadline that a key had before it changed. Call this only if it [needs](Self::needs) them.
    pub fn keep(&mut self, key: &Bytes, old: Option<(Value, Option<u64>)>) {
        self.old.insert(key.clone(), old);
    }
}

impl Values {
    /// Begins to save the present values. [`next_part`](Self::next_part) returns them.
    pub fn freeze(&mut self) {
        self.thaw();
        self.frozen = Some(Frozen::default());
    }

    /// Stops saving.
    fn thaw(&mut self) {
        let cleared = self.frozen.take().and_then(|frozen| frozen.cleared);
        self.replaced.extend(cleared);
    }

    /// Returns the head, or `None` if it has nothing to say. The state then has the encoding of level 0.
    pub(in crate::store) fn head(&self) -> Option<Head> {
        let head = || Head {
            clock: self.deadlines.clock.clone(),
            versions: self.versions.clone(),
            missing_ticks: self.missing_ticks,
        };
        let is_used = !self.deadlines.is_empty() || !self.versions.is_unused();
        (is_used || self.missing_ticks > 0 || self.index.is_some()).then(head)
    }

    fn set_head(&mut self, head: Head) {
        (self.deadlines.clock, self.versions) = (head.clock, head.versions);
        self.missing_ticks = head.missing_ticks;
    }

    /// Removes everything, so that [`load_part`](Self::load_part) can add other values.
    pub(in crate::store) fn begin_to_load(&mut self, head: Head) {
        self.thaw();
        self.clear();
        self.set_head(head);
    }

    /// Returns what `Serialize` leaves out: the [head](Self::head), if there is one, and the deadlines of all keys.
    pub(in crate::store) fn save_rest(&self) -> Vec<u8> {
        let of = |key: &Bytes| self.deadlines.get(key);
        self.head().map_or(Vec::new(), |head| {
            labgob::encode(&(head, self.map.keys().map(of).collect::<Vec<_>>()))
        })
    }

    /// Loads what [`save_rest`](Self::save_rest) has returned, and returns the bytes that follow.
    ///
    /// # Errors
    /// If the bytes don't belong to these keys.
    pub(in crate::store) fn load_rest<'a>(
        &mut self,
        bytes: &'a [u8],
    ) -> Result<&'a [u8], labgob::Error> {
        if bytes.is_empty() {
            return Ok(bytes);
        }
        let ((head, deadlines), rest) = labgob::decode_prefix::<(Head, Vec<Option<u64>>)>(bytes)?;
        check_number(&deadlines, self.map.len())?;
        self.set_head(head);
        for (key, deadline) in self.map.keys().zip(deadlines) {
            self.deadlines.set(key, deadline);
        }
        self.blocks = Blocks::of(&self.map, &self.deadlines);
        Ok(rest)
    }

    /// Returns some of the frozen values, encoded for [`load_part`](Self::load_part). A part ends after
    /// `min_bytes`, and new keys count too. Returns `None` after the last part.
    pub fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        let Frozen { last, old, cleared } = self.frozen.as_mut()?;
        let (map, deadlines) = cleared
            .as_ref()
            .map_or((&self.map, &self.deadlines), |(map, deadlines)| (map, deadlines));
        let start = last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut present = map.range::<Bytes, _>((start, Bound::Unbounded)).peekable();
        let mut changed = old.iter().peekable();
        let (mut part, mut part_deadlines, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut end = None;
        while bytes < min_bytes.max(1) {
            let is_changed = match (present.peek(), changed.peek()) {
                (None, None) => break,
                (present, Some((changed, _))) => present.is_none_or(|(key, _)| key >= changed),
                (Some(_), None) => false,
            };
            let (key, value) = if is_changed {
                let (key, value) = changed.next().expect("it was there");
                present.next_if(|(present, _)| *present == key);
                (key, value.as_ref().map(|(value, deadline)| (value, *deadline)))
            } else {
                let (key, value) = present.next().expect("it was there");
                (key, Some((value, deadlines.get(key))))
            };
            end = Some(key);
            // Keys without an old value count too. Otherwise one call might go through a million of
            // them.
            bytes += key.len() + OVERHEAD;
            if let Some((value, deadline)) = value {
                bytes += value.0.len();
                part.push((key, value));
                part_deadlines.push(deadline);
            }
        }
        let Some(end) = end.cloned() else {
            self.thaw();
            return None;
        };
        let mut part = labgob::encode(&part);
        if part_deadlines.iter().any(Option::is_some) {
            labgob::encode_into(&part_deadlines, &mut part);
        }
        *old = old.split_off(&end);
        old.remove(&end);
        *last = Some(end);
        Some(part)
    }

    /// Adds the values of a part.
    ///
    /// # Errors
    /// If the bytes are not a part, or the values exceed a limit. Some of them may have been added.
    pub fn load_part(&mut self, part: &[u8]) -> Result<(), labgob::Error> {
        let (values, rest) = labgob::decode_prefix::<Vec<(Bytes, Value)>>(part)?;
        let mut deadlines = vec![None; values.len()];
        if !rest.is_empty() {
            deadlines = labgob::decode(rest)?;
            check_number(&deadlines, values.len())?;
        }
        for ((key, value), deadline) in values.into_iter().zip(deadlines) {
            let old = self.map.get(&key).map(|old| old.0.len());
            resize(&mut self.size, self.max_size, &key, old, value.0.len()).map_err(|failure| {
                labgob::Error::Invalid(format!("the store exceeds a limit at {key:?}: {failure:?}"))
            })?;
            self.free_replaced(2);
            let lengths = [old, Some(value.0.len())];
            let deadlines = [self.deadlines.set(&key, deadline), deadline];
            self.map.insert(key.clone(), value);
            self.update_tables(&key, lengths, deadlines);
        }
        Ok(())
    }
}

fn check_number(deadlines: &[Option<u64>], keys: usize) -> Result<(), labgob::Error> {
    let message = || format!("{} deadlines for {keys} keys", deadlines.len());
    if deadlines.len() == keys { Ok(()) } else { Err(labgob::Error::Invalid(message())) }
}
