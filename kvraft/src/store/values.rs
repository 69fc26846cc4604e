//! The keys and values of a store, and the tables beside them.

mod apply;
mod blocks;
mod deadlines;
mod draw;
mod frozen;
mod index;
mod numbers;
mod room;
mod versions;

use super::properties::Scope;
use super::{
    Command, Expires, Failure, MAX_KEY, MAX_PAGE, MAX_STATE, MAX_VALUE, OVERHEAD, Response,
};
use crate::rsm::Stamp;
use blocks::{Blocks, NEVER};
use deadlines::Deadlines;
use frozen::Frozen;
use index::Index;
use labgob::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;
use versions::Versions;

pub(super) use frozen::Head;
pub use index::{KEYS_AT_ONCE, SlotSize};
pub(super) use room::Room;

/// How many runs of expired keys one page steps over. Each can take three [blocks](Blocks).
const MAX_GAPS: usize = 16;

/// Keys and their values, within the [limits](super#limits) of a store. A sharded store has
/// separate [`Values`] for each shard.
///
/// The encoding has the keys and values, but not when they expire: [`Store::save`](super::Store) adds that.
///
/// ```
/// use kvraft::store::{Command, Response, Values};
///
/// let mut values = Values::default();
/// let put = |key: &str| Command::Put { key: key.into(), value: "1".into() };
/// values.apply(&Command::All(["b", "c", "a"].map(put).into()));
/// let scan = Command::Scan { after: Some("a".into()), limit: 1 };
/// let page = Response::Keys { keys: vec!["b".into()], is_last: false };
/// assert_eq!(values.apply(&scan), page);
/// assert_eq!(values.get(b"c"), Some(b"1".as_slice()));
/// ```
#[derive(Clone, Deserialize)]
#[serde(try_from = "BTreeMap<Bytes, Value>")]
pub struct Values {
    /// Includes keys that have expired, until they are freed.
    map: BTreeMap<Bytes, Value>,
    deadlines: Deadlines,
    blocks: Blocks,
    versions: Versions,
    /// The sum of [`size_of`] for all keys.
    size: usize,
    max_size: usize,
    frozen: Option<Frozen>,
    /// Values that were replaced all at once. To free a million takes a tenth of a second, so each command
    /// frees a few.
    replaced: Vec<Replaced>,
    /// How many more ticks it takes to free the keys of a [`Command::Clear`]. Unlike `replaced`, it is the same on all replicas.
    missing_ticks: usize,
    index: Option<Box<Index>>,
}

type Replaced = (BTreeMap<Bytes, Value>, Deadlines);

/// A value that can grow in place. Its encoding is that of [`Bytes`].
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Bytes")]
pub(super) struct Value(Vec<u8>);

impl Values {
    pub(super) fn with_max_size(max_size: usize) -> Self {
        let (map, deadlines, blocks, versions) = Default::default();
        Self {
            map,
            deadlines,
            blocks,
            versions,
            size: 0,
            max_size,
            frozen: None,
            replaced: Vec::new(),
            missing_ticks: 0,
            index: None,
        }
    }

    /// Returns these keys and values, under the same limit as `self` has. Fails if they exceed a limit.
    pub(super) fn with_map(&self, map: BTreeMap<Bytes, Value>) -> Result<Self, String> {
        let mut values = Self::with_max_size(self.max_size);
        for (key, value) in &map {
            resize(&mut values.size, values.max_size, key, None, value.0.len())
                .map_err(|failure| format!("the store exceeds a limit at {key:?}: {failure:?}"))?;
        }
        Ok(Self { blocks: Blocks::of(&map, &values.deadlines), map, ..values })
    }

    /// Returns how long the leader can wait before it tells the time. Returns `None` if it needn't.
    pub(super) fn wait(&self, now: Stamp) -> Option<Duration> {
        if self.missing_ticks > 0 { Some(Duration::ZERO) } else { self.deadlines.wait(now) }
    }

    /// Returns whether a command would see a key whose deadline has been reached by `now`, but not by the
    /// last stamp in the log.
    pub(super) fn sees_expired(&self, command: &Command, now: Stamp) -> bool {
        let reached = self.deadlines.reached_by(now);
        reached.is_some_and(|reached| self.sees_deadline(command, &reached))
    }

    /// Returns whether a command would see a key with one of these deadlines.
    fn sees_deadline(&self, command: &Command, deadlines: &RangeInclusive<u64>) -> bool {
        let is_meant =
            |key: &Bytes| self.deadlines.get(key).is_some_and(|it| deadlines.contains(&it));
        let scope = command.scope();
        matches!(scope, Scope::AllKeys(_)) && command.is_read()
            || scope.keys().any(is_meant)
            || scope.commands().iter().any(|it| self.sees_deadline(it, deadlines))
    }

    /// Removes everything.
    fn clear(&mut self) {
        let old = (std::mem::take(&mut self.map), self.deadlines.take());
        (self.size, self.blocks) = Default::default();
        self.versions.clear();
        self.index.as_deref_mut().map(Index::clear);
        match &mut self.frozen {
            Some(frozen) if frozen.cleared.is_none() => frozen.cleared = Some(old),
            _ => self.replaced.push(old),
        }
    }

    /// Frees some of the replaced values, if there are any.
    #[inline]
    fn free_replaced(&mut self, count: usize) {
        for _ in 0..count {
            let Some((map, deadlines)) = self.replaced.last_mut() else { return };
            deadlines.free_some();
            if map.pop_first().is_none() {
                self.replaced.pop();
            }
        }
    }

    /// Frees some of the expired keys, if there are any.
    fn free_expired(&mut self, count: usize) {
        for _ in 0..count {
            let Some(key) = self.deadlines.first_expired() else { return };
            self.remove(&key);
        }
    }

    /// Returns the sum of the lengths of all keys and values, where each key counts as [`OVERHEAD`]
    /// bytes more.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let value = self.map.get(key).map(|value| value.0.as_slice());
        value.filter(|_| !self.deadlines.is_expired(key))
    }

    /// Iterates over the keys in the order of their bytes.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let keys = self.blocks.keys(&self.map, None, self.deadlines.expired_up_to());
        keys.filter(|key| !self.deadlines.is_expired(key))
    }

    /// Passes those of some keys that haven't expired to `take`, until that refuses one. Returns the key at which it has
    /// stopped. With `may_pause`, it also stops after [some gaps](MAX_GAPS) while many keys have expired.
    fn take_keys<'a>(
        &self,
        mut keys: impl Iterator<Item = &'a Bytes>,
        may_pause: bool,
        mut take: impl FnMut(&Bytes) -> bool,
    ) -> Option<&'a Bytes> {
        let may_pause = may_pause && self.deadlines.expired() > KEYS_AT_ONCE;
        let (mut gaps, mut is_in_gap) = (0, true);
        keys.find(|key| {
            let was_in_gap = std::mem::replace(&mut is_in_gap, self.deadlines.is_expired(key));
            gaps += usize::from(is_in_gap && !was_in_gap);
            if is_in_gap { may_pause && gaps > MAX_GAPS } else { !take(key) }
        })
    }

    /// [Takes](Self::take_keys) keys until there are `limit` of them, or until they fill a [page](MAX_PAGE).
    fn page<'a>(
        &self,
        keys: impl Iterator<Item = &'a Bytes>,
        may_pause: bool,
        limit: u32,
    ) -> (Vec<Bytes>, Option<&'a Bytes>) {
        let (mut page, mut size) = (Vec::new(), 0);
        let next = self.take_keys(keys, may_pause, |key| {
            size += size_of(key, 0);
            let fits = size <= MAX_PAGE && page.len() < limit as usize;
            page.extend(fits.then(|| key.clone()));
            fits
        });
        (page, next)
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.map.len() - self.deadlines.expired()
    }

    /// Returns how many of the keys will expire.
    pub fn expiring(&self) -> usize {
        self.deadlines.len() - self.deadlines.expired()
    }

    /// Stops the clock if no key has a deadline. A snapshot then doesn't have it either.
    fn reset_idle_clock(&mut self) {
        if self.deadlines.is_empty() {
            self.deadlines = Deadlines::default();
        }
    }

    /// Changes a key, and returns the new length of its value. Fails, and changes nothing, if that would exceed a limit.
    ///
    /// Commands change single keys only through this function. It keeps size, frozen values, versions, deadlines, blocks
    /// and index in step with them.
    fn change(&mut self, key: &Bytes, edit: Edit<'_>, expires: Expires) -> Result<usize, Failure> {
        let entry = self.map.entry(key.clone());
        let before = if let Entry::Occupied(it) = &entry { Some(it.get().0.len()) } else { None };
        let after = match edit {
            Edit::Put(value) => Some(value.len()),
            Edit::Write { offset, part } => {
                Some(before.unwrap_or(0).max(offset.saturating_add(part.len())))
            }
            Edit::Keep => before,
            Edit::Delete => None,
        };
        match (edit, after) {
            (Edit::Keep, _) => {}
            (_, Some(length)) => resize(&mut self.size, self.max_size, key, before, length)?,
            (_, None) => self.size -= before.map_or(0, |length| size_of(key, length)),
        }
        let frozen = self.frozen.as_mut().filter(|frozen| frozen.needs(key));
        let old = edit.apply(entry, frozen.is_some());
        if let Some(frozen) = frozen {
            frozen.keep(key, old.map(|old| (old, self.deadlines.get(key))));
        }
        if before.is_none() && after.is_none() {
            return Ok(0);
        }
        self.versions.remove(key);
        let (mut old, mut new) = (None, None);
        if expires != Expires::Keep {
            new = self.deadlines.changed(key, expires);
            old = self.deadlines.set(key, new);
        }
        self.update_tables(key, [before, after], [old, new]);
        if new.is_some() && self.deadlines.is_expired(key) {
            self.remove(key);
        }
        Ok(after.unwrap_or(0))
    }

    /// Tells blocks and index the old and the new length of a value, and its deadlines if these differ.
    fn update_tables(
        &mut self,
        key: &Bytes,
        lengths: [Option<usize>; 2],
        deadlines: [Option<u64>; 2],
    ) {
        let change = [0, 1].map(|at| lengths[at].map(|_| deadlines[at].unwrap_or(NEVER)));
        self.blocks.update(key, change, &self.map, &self.deadlines);
        match (&mut self.index, lengths[1]) {
            (None, _) => {}
            (Some(index), Some(length)) => index.set(key, length, change, &self.deadlines),
            (Some(index), None) => index.remove(key, change, &self.deadlines),
        }
    }

    /// Deletes a key. Returns whether it was there.
    fn remove(&mut self, key: &Bytes) -> bool {
        let keys = self.map.len();
        self.change(key, Edit::Delete, Expires::Never).expect("a deletion exceeds no limit");
        self.map.len() < keys
    }
}

/// What happens to the value of a key.
#[derive(Clone, Copy)]
enum Edit<'a> {
    Put(&'a [u8]),
    /// Replaces a part of the value. Zeros fill a gap before the part.
    Write {
        offset: usize,
        part: &'a [u8],
    },
    /// The value stays, and only the deadline changes.
    Keep,
    Delete,
}

impl Edit<'_> {
    /// Changes a value, and returns the old one. Copies that only if `needs_old` is set.
    fn apply(self, entry: Entry<'_, Bytes, Value>, needs_old: bool) -> Option<Value> {
        match (self, entry) {
            (Self::Put(value), Entry::Occupied(mut it)) => Some(it.insert(Value(value.to_vec()))),
            (Self::Delete, Entry::Occupied(it)) => Some(it.remove()),
            (Self::Keep, Entry::Occupied(it)) => needs_old.then(|| it.get().clone()),
            (Self::Write { offset, part }, Entry::Occupied(it)) => {
                let old = needs_old.then(|| it.get().clone());
                let Value(value) = it.into_mut();
                value.resize(value.len().max(offset), 0);
                let (inside, beyond) = part.split_at(part.len().min(value.len() - offset));
                value[offset..offset + inside.len()].copy_from_slice(inside);
                value.extend_from_slice(beyond);
                old
            }
            (Self::Put(value), Entry::Vacant(it)) => {
                it.insert(Value(value.to_vec()));
                None
            }
            (Self::Write { offset, part }, Entry::Vacant(it)) => {
                it.insert(Value([&vec![0; offset][..], part].concat()));
                None
            }
            (Self::Keep | Self::Delete, Entry::Vacant(_)) => None,
        }
    }
}

/// Changes the size of a store when the length of a value changes. Fails if that would exceed a limit.
/// `old` is `None` if the key is new.
fn resize(
    size: &mut usize,
    max_size: usize,
    key: &[u8],
    old: Option<usize>,
    new: usize,
) -> Result<(), Failure> {
    if key.len() > MAX_KEY || new > MAX_VALUE {
        return Err(Failure::TooLarge);
    }
    let changed = *size - old.map_or(0, |old| size_of(key, old)) + size_of(key, new);
    if changed > max_size {
        return Err(Failure::Full);
    }
    *size = changed;
    Ok(())
}

fn integer(number: usize) -> Response {
    // The limits keep all lengths and counts far below 2^63.
    Response::Integer(i64::try_from(number).expect("the store's limits are far below"))
}

/// Returns how much a key with a value counts towards [`MAX_STATE`].
fn size_of(key: &[u8], value: usize) -> usize {
    key.len() + value + OVERHEAD
}

impl Default for Values {
    fn default() -> Self {
        Self::with_max_size(MAX_STATE)
    }
}

impl PartialEq for Values {
    fn eq(&self, other: &Self) -> bool {
        (&self.map, &self.deadlines, &self.versions, self.size)
            == (&other.map, &other.deadlines, &other.versions, other.size)
    }
}

impl Eq for Values {}

impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Bytes` shows text as text, and only the beginning of a long value.
        f.debug_map()
            .entries(self.map.iter().map(|(key, Value(it))| (key, Bytes::from(&it[..]))))
            .finish()
    }
}

impl Serialize for Values {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.map.serialize(serializer)
    }
}

impl TryFrom<BTreeMap<Bytes, Value>> for Values {
    type Error = String;

    fn try_from(map: BTreeMap<Bytes, Value>) -> Result<Self, String> {
        Self::default().with_map(map)
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl From<Bytes> for Value {
    fn from(bytes: Bytes) -> Self {
        Self(bytes.to_vec())
    }
}
