//! The keys and values of a store, and the tables beside them.

mod apply;
mod backlog;
mod budget;
mod change;
mod chunks;
mod deadlines;
mod draft;
mod frozen;
mod index;
mod invariants;
mod key_map;
mod numbers;
mod pages;
mod single;
mod text;
mod traits;
mod value;
mod versions;

use super::calls::{Call, Mode};
use super::large::MAX_LARGE_VALUE;
use super::offer::CallOffer;
use super::policy::Policy;
use super::properties::Scope;
use super::rows::Garbage;
use super::{Command, Expires, Failure, MAX_KEY, MAX_VALUE, OVERHEAD, Response};
use crate::clock::Clock;
use deadlines::{Deadlines, changed_deadline};
use key_map::{Entry, KeyMap};
use kvraft::rsm::Stamp;
use labgob::Bytes;
use labrpc::Rng;
use serde::Deserialize;
use single::Table;
use std::collections::BTreeMap;
use std::mem;
use std::ops::RangeInclusive;
use std::time::Duration;
use text::Text;
use value::Edit;
use versions::Versions;
use {frozen::Frozen, index::Index};

pub(super) use budget::ResponseBudget;
pub(super) use change::Change;
pub(super) use chunks::DATABASE_MARK;
pub use single::Shape;
pub use value::{Collection, Value};
pub(super) use {backlog::Backlog, frozen::Head};
pub use {backlog::MAX_BACKLOG, draft::Draft, draft::Victims, index::SlotSize};

/// How many keys one entry in the log deletes or adds to the index, at most. The server does
/// nothing else meanwhile.
pub const KEYS_AT_ONCE: usize = 4_096;

/// Keys and their values, within the [limits](super#limits) of a store. A sharded store has
/// separate [`Values`] for each shard.
///
/// The encoding has the keys and values, but not when they expire: [`Store::save`](super::Store)
/// adds that.
///
/// ```
/// use kvraft_store::{Command, Response, Values};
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
    map: KeyMap<Value>,
    deadlines: Deadlines,
    versions: Versions,
    /// The sum of [`size_of`] for all keys.
    size: usize,
    max_size: usize,
    frozen: Option<Frozen>,
    /// Values that were replaced all at once. To free a million takes a tenth of a second, so each
    /// command frees a few.
    replaced: Vec<Replaced>,
    garbage: Garbage,
    /// How many values in `map` are collections.
    pub(super) collections: usize,
    /// How many values in `map` are strings of more than [`MAX_VALUE`] bytes.
    pub(super) long_strings: usize,
    /// The beginning of a long part that is being loaded.
    loaded_chunks: Vec<u8>,
    /// How many more ticks it takes to free the keys of a [`Command::Clear`]. Unlike `replaced`, it
    /// is the same on all replicas.
    missing_ticks: usize,
    index: Option<Box<Index>>,
    /// What this replica has to send of the values, while it copies them to another group.
    pub(super) backlog: Option<Box<Backlog>>,
    /// How many keys have expired at this replica. No snapshot has this number.
    pub(super) expiries: u64,
    /// Which keys this server may evict. Only they are in the map's order of use.
    policy: Policy,
    /// Whether [`Command::AddFloat`] is exact, as it is once the log has an entry of level 5.
    pub(super) adds_exactly: bool,
}

type Replaced = (KeyMap<Value>, Deadlines);

/// What the tables beside the map know of a key.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Footprint {
    /// See [`size_of`].
    size: usize,
    deadline: Option<u64>,
}

impl Footprint {
    #[inline]
    fn new(key: &[u8], value: &Value, deadline: Option<u64>) -> Self {
        Self { size: size_of(key, value.size()), deadline }
    }

    fn of(entry: Entry<'_, Value>) -> Self {
        Self::new(entry.key(), entry.value(), entry.deadline())
    }
}

impl Values {
    pub(super) fn with_max_size(max_size: usize) -> Self {
        Self {
            map: KeyMap::default(),
            deadlines: Deadlines::default(),
            versions: Versions::default(),
            size: 0,
            max_size,
            frozen: None,
            replaced: Vec::new(),
            garbage: Garbage::default(),
            collections: 0,
            long_strings: 0,
            loaded_chunks: Vec::new(),
            missing_ticks: 0,
            index: None,
            backlog: None,
            expiries: 0,
            policy: Policy::NoEviction,
            adds_exactly: false,
        }
    }

    /// Returns no keys, under the same limit and rules as `self` has.
    pub(super) fn emptied(&self) -> Self {
        let Self { policy, adds_exactly, max_size, .. } = *self;
        Self { policy, adds_exactly, ..Self::with_max_size(max_size) }
    }

    /// Returns a key that may have expired, or `None` if there is none. All are equally likely.
    pub fn random_key(&self, rng: &mut Rng) -> Option<&Bytes> {
        self.map.random_key(rng)
    }

    /// Begins a new order of use, for the keys that a policy may evict.
    pub(super) fn set_policy(&mut self, policy: Policy) {
        self.policy = policy;
        for key in self.map.keys().cloned().collect::<Vec<_>>() {
            self.map.set_evictable(&key, policy.may_evict(self.map.deadline(&key).is_some()));
        }
    }

    /// Returns these keys and values, under the same limit as `self` has. Fails if they exceed a
    /// limit.
    pub(super) fn with_map(&self, map: BTreeMap<Bytes, Value>) -> Result<Self, String> {
        let mut values = self.emptied();
        for (key, value) in &map {
            resize(&mut values.size, values.max_size, key, None, value.size())
                .map_err(|failure| format!("the store exceeds a limit at {key:?}: {failure:?}"))?;
        }
        values.long_strings = map.values().filter(|it| it.is_long_string()).count();
        values.collections = map.values().filter(|it| it.is_collection()).count();
        for (key, value) in map {
            values.map.insert(key, value);
        }
        if self.policy != Policy::NoEviction {
            values.set_policy(self.policy);
        }
        Ok(values)
    }

    /// Returns how long the leader can wait before it tells the time. Returns `None` if it needn't.
    pub(super) fn wait(&self, now: Stamp) -> Option<Duration> {
        if self.missing_ticks > 0 { Some(Duration::ZERO) } else { self.deadlines.wait(now) }
    }

    /// Returns whether a command would see a key whose deadline has been reached by `now`, but not
    /// by the last stamp in the log.
    pub(super) fn sees_expired(&self, command: &Command, now: Stamp) -> bool {
        let reached = self.deadlines.reached_by(now);
        reached.is_some_and(|reached| self.sees_deadline(command, &reached))
    }

    /// Returns whether a command would see a key with one of these deadlines.
    fn sees_deadline(&self, command: &Command, deadlines: &RangeInclusive<u64>) -> bool {
        let is_meant =
            |key: &Bytes| self.map.deadline(key).is_some_and(|it| deadlines.contains(&it));
        if let Command::Call(Call { words, mode, .. }) = command {
            return *mode == Mode::ReadAnyKey || words.iter().any(is_meant);
        }
        if let Some(offer) = CallOffer::from_command(command) {
            return self.sees_deadline(&Command::Call(offer.call), deadlines);
        }
        let scope = command.scope();
        matches!(scope, Scope::AllKeys(_)) && command.is_read()
            || scope.keys().any(is_meant)
            || scope.commands().iter().any(|it| self.sees_deadline(it, deadlines))
    }

    /// Removes everything.
    fn clear(&mut self) {
        let no_deadlines = self.deadlines.emptied();
        let old = (mem::take(&mut self.map), mem::replace(&mut self.deadlines, no_deadlines));
        (self.size, self.collections, self.long_strings) = (0, 0, 0);
        self.versions.clear();
        self.index.as_deref_mut().map(Index::clear);
        if let Some(backlog) = &mut self.backlog {
            backlog.on_clear();
        }
        match &mut self.frozen {
            Some(frozen) if frozen.cleared.is_none() => frozen.cleared = Some(old),
            _ => self.replaced.push(old),
        }
    }

    /// Frees some of the replaced values, if there are any.
    #[inline]
    fn free_replaced(&mut self, count: usize) {
        self.garbage.free(count);
        for _ in 0..count {
            let Some((map, deadlines)) = self.replaced.last_mut() else { return };
            deadlines.free_some();
            match map.pop_last() {
                Some((_, value)) => value.discard(&mut self.garbage),
                None => drop(self.replaced.pop()),
            }
        }
    }

    /// Frees some removed keys and rows. Returns false if there were none.
    #[inline]
    pub(super) fn free_garbage(&mut self) -> bool {
        const AT_ONCE: usize = 100;
        let has_some = !self.garbage.is_empty() || !self.replaced.is_empty();
        if has_some {
            self.free_replaced(AT_ONCE);
        }
        has_some
    }

    /// Frees some of the expired keys, if there are any.
    fn free_expired(&mut self, count: usize) {
        for _ in 0..count.min(self.deadlines.expired().keys) {
            let key = self.map.first_to_expire().expect("a key has expired").clone();
            self.remove(&key);
        }
    }

    /// Returns the sum of the lengths of all keys and values, where each key counts as [`OVERHEAD`]
    /// bytes more.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the [size](Self::size) without the keys that have expired, but aren't freed yet.
    #[inline]
    pub fn live_size(&self) -> usize {
        self.size - self.deadlines.expired().bytes
    }

    #[inline]
    fn is_expired(&self, key: &[u8]) -> bool {
        self.deadlines.expired().keys > 0
            && self.map.deadline(key).is_some_and(|it| it <= self.deadlines.now())
    }

    /// Finds a key that hasn't expired.
    #[inline]
    fn live_entry(&self, key: &[u8]) -> Option<Entry<'_, Value>> {
        let entry = self.map.entry(key)?;
        let is_expired =
            self.deadlines.expired().keys > 0 && entry.is_expired(self.deadlines.now());
        if is_expired { None } else { Some(entry) }
    }

    /// Returns the value of a key. That counts as a use, which defers its eviction.
    #[inline]
    fn read<'a>(&self, entry: Entry<'a, Value>) -> &'a Value {
        if self.policy != Policy::NoEviction {
            self.map.touch(entry);
        }
        entry.value()
    }

    /// Returns the value of a key, unless that is a hash, a list or another collection.
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        self.live_entry(key)?.value().string()
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how many keys have hashes, lists or other collections, also if they have just
    /// expired.
    pub fn collections(&self) -> usize {
        self.collections
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.map.len() - self.deadlines.expired().keys
    }

    /// Returns how many of the keys will expire.
    pub fn expiring(&self) -> usize {
        self.deadlines.all().keys - self.deadlines.expired().keys
    }

    /// Stops the clock if no key has a deadline. A snapshot then doesn't have it either.
    fn reset_idle_clock(&mut self) {
        if self.deadlines.is_empty() {
            self.deadlines = Deadlines::default();
        }
    }

    /// Sets the deadline of a key that has just been changed.
    fn set_deadline(&mut self, key: &Bytes, deadline: Option<u64>) {
        if let Some(old) = self.map.entry(key).map(Footprint::of) {
            self.update_tables(key, Some(old), Some(Footprint { deadline, ..old }));
        }
    }

    /// Commands and effects change single keys only through this function. It keeps size, frozen
    /// values, versions, deadlines, uses, index and backlog in step with them.
    fn change_within(
        &mut self,
        key: &Bytes,
        edit: Edit<'_>,
        expires: Expires,
        max_string: usize,
    ) -> Result<usize, Failure> {
        let (mut place, old_deadline) = match self.map.get_mut(key) {
            Some((value, deadline)) => (Some(value), deadline),
            None => (None, None),
        };
        let before = place.as_deref().map(|value| Footprint::new(key, value, old_deadline));
        let others = self.size - before.map_or(0, |it| it.size);
        if edit
            .check(key, place.as_deref(), max_string)?
            .is_some_and(|it| others + size_of(key, it) > self.max_size)
        {
            return Err(Failure::Full);
        }
        let mut old =
            place.as_deref_mut().map(|it| mem::replace(it, Value::String(Text::default())));
        let had_rows = old.as_ref().is_some_and(Value::is_collection);
        self.long_strings -= usize::from(old.as_ref().is_some_and(Value::is_long_string));
        if let Some(frozen) = self.frozen.as_mut().filter(|frozen| frozen.needs(key)) {
            let kept = if edit.needs_old() { old.clone() } else { old.take() };
            frozen.keep(key, kept.map(|it| (it, old_deadline)));
        }
        if let Some(old) = old.take_if(|_| !edit.needs_old()) {
            old.discard(&mut self.garbage);
        }
        let new = edit.apply(old, &mut self.garbage);
        let after = new.as_ref().map(Value::size);
        self.size = others + after.map_or(0, |length| size_of(key, length));
        self.collections += usize::from(new.as_ref().is_some_and(Value::is_collection));
        self.collections -= usize::from(had_rows);
        self.long_strings += usize::from(new.as_ref().is_some_and(Value::is_long_string));
        match (place, new) {
            (Some(place), Some(new)) => *place = new,
            (Some(_), None) => drop(self.map.remove(key)),
            (None, Some(new)) => drop(self.map.insert(key.clone(), new)),
            (None, None) => return Ok(0),
        }
        self.versions.remove(key);
        let deadline = after.and(changed_deadline(&self.deadlines.clock, || old_deadline, expires));
        let footprint = after.map(|length| Footprint { size: size_of(key, length), deadline });
        self.update_tables(key, before, footprint);
        if let Some(backlog) = &mut self.backlog {
            backlog.on_change(key, edit, deadline);
        }
        if deadline.is_some() && expires != Expires::Keep && self.is_expired(key) {
            self.remove(key);
        }
        Ok(after.unwrap_or(0))
    }

    /// Updates deadlines, uses and index, after the map has got the new value of a key. `None`
    /// stands for a missing key.
    fn update_tables(&mut self, key: &Bytes, old: Option<Footprint>, new: Option<Footprint>) {
        if self.policy != Policy::NoEviction
            && let Some(new) = new
        {
            self.map.set_evictable(key, self.policy.may_evict(new.deadline.is_some()));
        }
        // If the index lacks this key, it gets to it later.
        if old == new {
            return;
        }
        if let Some(old) = old {
            self.deadlines.remove(old);
        }
        if let Some(new) = new {
            self.deadlines.add(new);
            if new.deadline != old.and_then(|it| it.deadline) {
                self.map.set_deadline(key, new.deadline);
            }
        }
        match (&mut self.index, new) {
            (None, _) => {}
            (Some(index), Some(new)) => index.set(key, new),
            (Some(index), None) => index.remove(key),
        }
    }
}

impl Table for Values {
    #[inline]
    fn value(&self, key: &[u8]) -> Option<&Value> {
        Some(self.read(self.live_entry(key)?))
    }

    fn exists(&self, key: &[u8]) -> bool {
        self.live_entry(key).is_some()
    }

    fn deadline(&self, key: &[u8]) -> Option<u64> {
        self.map.deadline(key)
    }

    fn clock(&self) -> &Clock {
        &self.deadlines.clock
    }

    fn add_floats(&self, a: &[u8], b: &[u8]) -> Result<String, Failure> {
        if self.adds_exactly { numbers::add_decimals(a, b) } else { numbers::add_floats(a, b) }
    }

    #[inline]
    fn change(&mut self, key: &Bytes, edit: Edit<'_>, expires: Expires) -> Result<usize, Failure> {
        self.change_within(key, edit, expires, MAX_VALUE)
    }

    fn remove(&mut self, key: &Bytes) -> bool {
        let keys = self.map.len();
        self.change(key, Edit::Delete, Expires::Never).expect("a deletion exceeds no limit");
        self.map.len() < keys
    }
}

/// Changes the size of a store when the length of a value changes. Fails if that would exceed a
/// limit. `old` is `None` if the key is new.
fn resize(
    size: &mut usize,
    max_size: usize,
    key: &[u8],
    old: Option<usize>,
    new: usize,
) -> Result<(), Failure> {
    // Only a store without a fixed size has an executor, which makes longer strings.
    let max_string = if max_size == usize::MAX { MAX_LARGE_VALUE } else { MAX_VALUE };
    if key.len() > MAX_KEY || new > max_string {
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

/// Returns how much a key with a value counts towards [`MAX_STATE`](crate::MAX_STATE).
fn size_of(key: &[u8], value: usize) -> usize {
    key.len() + value + OVERHEAD
}
