//! The keys and values of a store, and what each command does to them.

mod deadlines;
mod frozen;
mod index;
mod numbers;
mod room;
mod versions;

use super::{
    Command, Existing, Expires, Failure, MAX_COMMAND, MAX_KEY, MAX_PAGE, MAX_STATE, MAX_VALUE,
    OVERHEAD, OldDeadline, Response,
};
use crate::rsm::Stamp;
use deadlines::Deadlines;
use frozen::Frozen;
use index::Index;
use labgob::Bytes;
use room::SHORT_RESPONSE;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::iter::Peekable;
use std::ops::{Bound, RangeInclusive};
use std::time::Duration;
use std::{fmt, iter};
use versions::Versions;

pub(super) use frozen::Head;
pub use index::KEYS_AT_ONCE;
pub(super) use room::Room;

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
struct Value(Vec<u8>);

impl Values {
    pub(super) fn with_max_size(max_size: usize) -> Self {
        let (map, deadlines, versions) = Default::default();
        Self {
            map,
            deadlines,
            versions,
            size: 0,
            max_size,
            frozen: None,
            replaced: Vec::new(),
            missing_ticks: 0,
            index: None,
        }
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
        let sees = |command| self.sees_deadline(command, deadlines);
        match command {
            Command::Count | Command::Scan { .. } => true,
            Command::All(commands) => commands.iter().any(sees),
            Command::Group { op, .. } => op.command().is_some_and(sees),
            Command::When { expected, versions, then, .. } => {
                expected.iter().any(|(key, _)| is_meant(key))
                    || versions.iter().any(|(key, _)| is_meant(key))
                    || then.iter().any(sees)
            }
            command => command.key().is_some_and(is_meant),
        }
    }

    /// Removes everything.
    fn clear(&mut self) {
        let old = (std::mem::take(&mut self.map), self.deadlines.take());
        self.size = 0;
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
        self.keys_from(Bound::Unbounded)
    }

    fn keys_from(&self, start: Bound<&[u8]>) -> impl Iterator<Item = &Bytes> {
        let keys = self.map.range::<[u8], _>((start, Bound::Unbounded)).map(|(key, _)| key);
        let mut expired = self.deadlines.expired_from(start).peekable();
        keys.filter(move |key| {
            expired.next_if(|(it, _)| it == key).is_none_or(|(_, expired)| !expired)
        })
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

    /// Does a command and returns the response to it.
    pub fn apply(&mut self, command: &Command) -> Response {
        self.apply_within(command, &mut Room::new(None))
    }

    /// Does a command whose response must fit into `room`.
    pub(super) fn apply_within(&mut self, command: &Command, room: &mut Room<'_>) -> Response {
        let freed = if matches!(command, Command::Tick(_)) { FREED_BY_TICK } else { 2 };
        // A read has no log entry, so it must not even free anything that counts.
        if command.is_read() {
            return self.apply_at_once(command, room, 0);
        }
        if let Some(stamp) = command.stamped() {
            self.deadlines.advance(stamp);
        }
        self.free_expired(freed);
        let response = self.apply_at_once(command, room, 0);
        self.reset_idle_clock();
        response
    }

    /// Stops the clock if no key has a deadline. A snapshot then doesn't have it either.
    fn reset_idle_clock(&mut self) {
        if self.deadlines.is_empty() {
            self.deadlines = Deadlines::default();
        }
    }

    /// Tells the index that a key has a value of this length.
    #[inline]
    fn note_length(&mut self, key: &Bytes, length: usize) {
        if let Some(index) = &mut self.index {
            index.set(key, length);
        }
    }

    /// Does a command. `depth` is the number of commands that contain it.
    fn apply_at_once(&mut self, command: &Command, room: &mut Room<'_>, depth: u8) -> Response {
        let commands = match command {
            Command::All(commands) if depth == 0 => commands,
            Command::When { then, .. } if depth < 2 => then,
            _ => return self.apply_one(command, room).unwrap_or_else(Response::Failed),
        };
        let size = command.size() - OVERHEAD;
        if size > MAX_COMMAND || room.take(commands.len() * SHORT_RESPONSE).is_err() {
            return Response::Failed(Failure::TooLarge);
        }
        let has_changed = |(key, version): &(Bytes, i64)| {
            self.versions.get(key) != Some(*version) || self.deadlines.is_expired(key)
        };
        if let Command::When { expected, versions, .. } = command
            && (versions.iter().any(has_changed)
                || expected.iter().any(|(key, value)| self.get(key) != value.as_deref()))
        {
            return Response::Value(None);
        }
        let apply = |command| self.apply_at_once(command, room, depth + 1);
        Response::All(commands.iter().map(apply).collect())
    }

    fn apply_one(&mut self, command: &Command, room: &mut Room<'_>) -> Result<Response, Failure> {
        self.free_replaced(2);
        if let Some(key) = command.key()
            && self.deadlines.is_expired(key)
            && !command.is_read()
        {
            self.remove(key);
        }
        Ok(match command {
            Command::Get { key } => Response::Value(self.read(key, room)?),
            Command::Put { key, value } => {
                self.put(key, value)?;
                self.deadlines.set(key, None);
                Response::Stored
            }
            Command::Append { key, value } => {
                let length = self.map.get(key).map_or(0, |value| value.0.len());
                integer(self.write(key, length, value)?)
            }
            Command::Set { key, value, only_if, returns_old } => {
                self.set(key, value, *only_if, *returns_old, Expires::Never, room)?
            }
            Command::SetFor { key, value, only_if, returns_old, expires, .. } => {
                self.set(key, value, *only_if, *returns_old, *expires, room)?
            }
            Command::Delete { key } => integer(usize::from(self.remove(key))),
            Command::Add { key, amount } => {
                let number =
                    self.get(key).map_or(Some(0), numbers::parse).ok_or(Failure::NotAnInteger)?;
                let sum = number.checked_add(*amount).ok_or(Failure::Overflow)?;
                self.put(key, sum.to_string().as_bytes())?;
                Response::Integer(sum)
            }
            Command::AddFloat { key, amount } => {
                let sum = numbers::add_floats(self.get(key).unwrap_or(b"0"), amount)?;
                room.take(sum.len())?;
                self.put(key, sum.as_bytes())?;
                Response::Value(Some(sum.as_str().into()))
            }
            Command::Write { key, value, .. } if value.is_empty() => {
                integer(self.get(key).map_or(0, <[u8]>::len))
            }
            Command::Write { key, offset, value } => {
                integer(self.write(key, *offset as usize, value)?)
            }
            Command::Exists { key } => integer(usize::from(self.get(key).is_some())),
            Command::Length { key } => integer(self.get(key).map_or(0, <[u8]>::len)),
            Command::Expire { key, expires, only_if, .. } => {
                integer(usize::from(self.expire(key, *expires, *only_if)))
            }
            Command::TimeLeft { key, stamp } => self.time_left(key, *stamp),
            Command::Watch { key } if key.len() > MAX_KEY => return Err(Failure::TooLarge),
            Command::Watch { key } => Response::Integer(self.versions.watch(key)),
            Command::Count => integer(self.len()),
            Command::Scan { after, limit } => self.scan(after.as_deref(), *limit, room)?,
            Command::Tick(_) => {
                self.missing_ticks = self.missing_ticks.saturating_sub(1);
                self.free_replaced(FREED_BY_TICK);
                Response::Stored
            }
            Command::Clear => {
                self.missing_ticks =
                    self.missing_ticks.saturating_add(self.map.len() / FREED_BY_TICK);
                self.clear();
                self.free_replaced(FREED_BY_TICK);
                Response::Stored
            }
            Command::All(_) | Command::When { .. } | Command::Group { .. } => {
                return Err(Failure::Nested);
            }
        })
    }

    /// Does a [`Command::SetFor`].
    fn set(
        &mut self,
        key: &Bytes,
        value: &[u8],
        only_if: Option<Existing>,
        returns_old: bool,
        expires: Expires,
        room: &mut Room<'_>,
    ) -> Result<Response, Failure> {
        let old = if returns_old { self.read(key, room)? } else { None };
        let is_present = self.map.contains_key(key);
        let is_met = only_if.is_none_or(|it| (it == Existing::Present) == is_present);
        if is_met {
            self.put(key, value)?;
            self.set_deadline(key, self.deadlines.changed(key, expires));
        }
        Ok(if is_met && !returns_old { Response::Stored } else { Response::Value(old) })
    }

    /// Does a [`Command::Expire`]. Returns whether it has changed anything.
    fn expire(&mut self, key: &Bytes, expires: Expires, only_if: Option<OldDeadline>) -> bool {
        let Some(value) = self.map.get(key) else { return false };
        let (old, new) = (self.deadlines.get(key), self.deadlines.changed(key, expires));
        // A key without a deadline expires later than all others.
        let [old_time, new_time] = [old, new].map(|deadline| (deadline.is_none(), deadline));
        let is_met = match only_if {
            None => true,
            Some(OldDeadline::Missing) => old.is_none(),
            Some(OldDeadline::Present) => old.is_some(),
            Some(OldDeadline::Sooner) => old_time < new_time,
            Some(OldDeadline::Later) => old.is_some() && old_time > new_time,
            Some(OldDeadline::MissingOrLater) => old_time > new_time,
        };
        if !is_met || (old == new && !matches!(expires, Expires::In(_))) {
            return false;
        }
        if let Some(frozen) = &mut self.frozen
            && frozen.needs(key)
        {
            frozen.keep(key, Some((value.clone(), old)));
        }
        self.versions.remove(key);
        self.set_deadline(key, new);
        true
    }

    /// Sets or removes the deadline of a key. If the deadline has been reached, deletes the key.
    fn set_deadline(&mut self, key: &Bytes, deadline: Option<u64>) {
        self.deadlines.set(key, deadline);
        if self.deadlines.is_expired(key) {
            self.remove(key);
        }
    }

    fn time_left(&self, key: &[u8], now: Stamp) -> Response {
        Response::Integer(match self.get(key) {
            None => -2,
            Some(_) => self
                .deadlines
                .left(key, now)
                .map_or(-1, |left| i64::try_from(left.as_millis()).unwrap_or(i64::MAX)),
        })
    }

    /// Deletes a key. Returns whether it was there.
    fn remove(&mut self, key: &Bytes) -> bool {
        let value = self.map.remove(key);
        self.size -= value.as_ref().map_or(0, |value| size_of(key, value.0.len()));
        let is_deleted = value.is_some();
        if is_deleted {
            self.versions.remove(key);
            self.index.iter_mut().for_each(|index| index.remove(key));
        }
        if let Some(frozen) = &mut self.frozen {
            frozen.keep(key, value.map(|value| (value, self.deadlines.get(key))));
        }
        self.deadlines.set(key, None);
        is_deleted
    }

    fn read(&self, key: &[u8], room: &mut Room<'_>) -> Result<Option<Bytes>, Failure> {
        let Some(value) = self.get(key) else { return Ok(None) };
        room.take(value.len())?;
        Ok(Some(value.into()))
    }

    /// Sets the value of a key, but not its deadline.
    fn put(&mut self, key: &Bytes, value: &[u8]) -> Result<(), Failure> {
        let mut resize = |old| resize(&mut self.size, self.max_size, key, old, value.len());
        let old = match self.map.entry(key.clone()) {
            Entry::Occupied(mut entry) => {
                resize(Some(entry.get().0.len()))?;
                Some(entry.insert(Value(value.to_vec())))
            }
            Entry::Vacant(entry) => {
                resize(None)?;
                entry.insert(Value(value.to_vec()));
                None
            }
        };
        self.versions.remove(key);
        if let Some(frozen) = &mut self.frozen {
            frozen.keep(key, old.map(|old| (old, self.deadlines.get(key))));
        }
        self.note_length(key, value.len());
        Ok(())
    }

    /// Replaces a part of a value, and returns its new length. Zeros fill a gap before the part.
    fn write(&mut self, key: &Bytes, offset: usize, part: &[u8]) -> Result<usize, Failure> {
        let end = offset.saturating_add(part.len());
        let Some(value) = self.map.get_mut(key) else {
            if end > MAX_VALUE {
                return Err(Failure::TooLarge);
            }
            return self.put(key, &[&vec![0; offset][..], part].concat()).map(|()| end);
        };
        let (old, length) = (value.0.len(), value.0.len().max(end));
        resize(&mut self.size, self.max_size, key, Some(old), length)?;
        if let Some(frozen) = &mut self.frozen
            && frozen.needs(key)
        {
            frozen.keep(key, Some((value.clone(), self.deadlines.get(key))));
        }
        self.versions.remove(key);
        value.0.resize(old.max(offset), 0);
        let (inside, beyond) = part.split_at(part.len().min(value.0.len() - offset));
        value.0[offset..offset + inside.len()].copy_from_slice(inside);
        value.0.extend_from_slice(beyond);
        self.note_length(key, length);
        Ok(length)
    }

    fn scan(
        &self,
        after: Option<&[u8]>,
        limit: u32,
        room: &mut Room<'_>,
    ) -> Result<Response, Failure> {
        let after = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.keys_from(after).peekable();
        let keys = page(&mut rest, limit);
        room.take(keys.iter().map(|key| size_of(key, 0)).sum())?;
        Ok(Response::Keys { keys, is_last: rest.peek().is_none() })
    }
}

/// Takes keys until there are `limit` of them, or until they fill a [page](MAX_PAGE).
fn page<'a>(rest: &mut Peekable<impl Iterator<Item = &'a Bytes>>, limit: u32) -> Vec<Bytes> {
    let mut size = 0;
    let next = || {
        size += rest.peek().map_or(0, |key| size_of(key, 0));
        rest.next_if(|_| size <= MAX_PAGE).cloned()
    };
    iter::from_fn(next).take(limit as usize).collect()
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
        let mut values = Self::default();
        for (key, value) in &map {
            resize(&mut values.size, values.max_size, key, None, value.0.len())
                .map_err(|failure| format!("the store exceeds a limit at {key:?}: {failure:?}"))?;
        }
        Ok(Self { map, ..values })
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

/// How many expired or replaced values a [`Command::Tick`] frees. Other writes free two.
const FREED_BY_TICK: usize = 1_000;
