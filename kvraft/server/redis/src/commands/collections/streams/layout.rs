//! The rows of a stream. They are sorted by their bytes. Each consists of a [`Path`], and of a
//! value in the encoding of `labgob`.
//!
//! | path | value |
//! |---|---|
//! | 0, id | the fields and values of an entry |
//! | 1 | the [`Header`] |
//! | 2, group | a [`Group`] |
//! | 3, group, consumer | a [`Consumer`] |
//! | 4, group, id | a [`Delivery`] that isn't acknowledged |
//! | 5, group, consumer, id | nothing: these rows are an index of each consumer's deliveries |
//!
//! The entries come first, so the place of an entry's row is its position in the stream. The header
//! follows the newest entry, so one effect adds an entry and updates the header. The header also
//! keeps an empty stream alive, because a key without rows doesn't exist.

use super::id::Id;
use crate::commands::collections::places::Place;
use crate::draft::db::{Db, Type};
use crate::draft::reply::Done;
use kvraft_store::calls::Rows;
use labgob::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::ops::Range;

pub(crate) const KIND: u8 = Type::Stream as u8;

// The first byte of each path.
const ENTRIES: u8 = 0;
const HEADER: u8 = 1;
const GROUPS: u8 = 2;
const CONSUMERS: u8 = 3;
const DELIVERIES: u8 = 4;
const OWNED: u8 = 5;

const END_OF_NAME: [u8; 2] = [0, 0];
const ZERO_IN_NAME: [u8; 2] = [0, 1];

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Header {
    /// New ids are higher than this one, even if the next leader's clock is behind.
    pub last: Id,
    /// The highest id that `XDEL` has removed. Trimming doesn't change it.
    pub max_deleted: Id,
    /// How many entries were ever added.
    pub added: i64,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Group {
    /// The group has delivered the entries up to this id.
    pub last: Id,
    /// How many entries were added up to `last`, if that is known.
    pub read: Option<i64>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Consumer {
    /// When it last asked for entries.
    pub seen_ms: i64,
    /// When it last got an entry.
    pub active_ms: Option<i64>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Delivery {
    /// The consumer that owns the entry.
    pub consumer: Bytes,
    /// When the entry was last delivered.
    pub time_ms: i64,
    /// How often the entry was delivered.
    pub count: i64,
}

impl Delivery {
    /// Returns the time since the delivery, or 0 if an earlier leader's clock was ahead.
    pub(crate) fn idle_ms(&self, now_ms: i64) -> i64 {
        (now_ms - self.time_ms).max(0)
    }
}

/// The beginning of one row, or of several.
pub(crate) struct Path(Vec<u8>);

impl Path {
    pub(crate) fn entry(id: Id) -> Self {
        Self(vec![ENTRIES]).with_id(id)
    }

    pub(crate) fn header() -> Self {
        Self(vec![HEADER])
    }

    pub(crate) fn groups() -> Self {
        Self(vec![GROUPS])
    }

    pub(crate) fn group(group: &[u8]) -> Self {
        Self::groups().with_name(group)
    }

    pub(crate) fn consumers(group: &[u8]) -> Self {
        Self(vec![CONSUMERS]).with_name(group)
    }

    pub(crate) fn consumer(group: &[u8], consumer: &[u8]) -> Self {
        Self::consumers(group).with_name(consumer)
    }

    pub(crate) fn deliveries(group: &[u8]) -> Self {
        Self(vec![DELIVERIES]).with_name(group)
    }

    /// Returns the path of the index for all consumers of a group.
    pub(crate) fn owners(group: &[u8]) -> Self {
        Self(vec![OWNED]).with_name(group)
    }

    pub(crate) fn owned(group: &[u8], consumer: &[u8]) -> Self {
        Self::owners(group).with_name(consumer)
    }

    /// Returns the common prefix of the pending ids of a group, or of one of its consumers.
    pub(crate) fn pending(group: &[u8], consumer: Option<&[u8]>) -> Self {
        match consumer {
            Some(consumer) => Self::owned(group, consumer),
            None => Self::deliveries(group),
        }
    }

    pub(crate) fn with_id(&self, id: Id) -> Self {
        Self([&self.0[..], &id.encode()].concat())
    }

    /// Appends a name. It has an end mark instead of a length, so that paths sort like their names,
    /// and the path of one name is never the beginning of the path of another.
    fn with_name(mut self, name: &[u8]) -> Self {
        for &byte in name {
            if byte == 0 {
                self.0.extend(ZERO_IN_NAME);
            } else {
                self.0.push(byte);
            }
        }
        self.0.extend(END_OF_NAME);
        self
    }

    /// Returns the row with this path and this value.
    pub(crate) fn row(mut self, value: &impl Serialize) -> Bytes {
        labgob::encode_into(value, &mut self.0);
        self.0.into()
    }

    /// Adds the row with this path, or replaces its value.
    pub(crate) fn put(self, db: &mut Db<'_>, key: &Bytes, value: &impl Serialize) -> Done {
        let old = Place::in_sorted(Stream::of(db, key)?.rows, &self.0);
        db.splice(key, KIND, old.range(), vec![self.row(value)])
    }

    /// Removes all rows that begin with this path, and returns their number.
    pub(crate) fn remove(&self, db: &mut Db<'_>, key: &Bytes) -> Done<usize> {
        db.work(self.0.len())?;
        let old = Stream::of(db, key)?.places(self);
        let count = old.len();
        db.splice(key, KIND, old, Vec::new())?;
        Ok(count)
    }
}

/// Returns the name at the beginning of these bytes, and the bytes after it.
fn split_name(mut bytes: &[u8]) -> (Vec<u8>, &[u8]) {
    let mut name = Vec::new();
    while !bytes.starts_with(&END_OF_NAME) {
        name.push(bytes[0]);
        let length = if bytes[0] == 0 { ZERO_IN_NAME.len() } else { 1 };
        bytes = &bytes[length..];
    }
    (name, &bytes[END_OF_NAME.len()..])
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    labgob::decode(bytes).expect("the row has the layout of a stream")
}

/// The row of an entry.
#[derive(Clone, Copy)]
pub(crate) struct EntryRow<'a>(&'a [u8]);

impl<'a> EntryRow<'a> {
    pub(crate) fn id(self) -> Id {
        Id::decode(&self.0[1..])
    }

    pub(crate) fn size(self) -> usize {
        self.0.len()
    }

    /// Returns the fields and their values, alternating.
    pub(crate) fn words(self) -> Vec<Bytes> {
        decode(self.value())
    }

    /// Returns the number of [words](Self::words), without decoding them.
    pub(crate) fn word_count(self) -> usize {
        labgob::decode_prefix::<usize>(self.value()).map_or(0, |(count, _)| count)
    }

    /// Returns about the length of all [words](Self::words), without decoding them.
    pub(crate) fn word_bytes(self) -> usize {
        let lengths = (1 + self.word_count()) * labgob::encoded_len(&0_usize);
        self.value().len().saturating_sub(lengths)
    }

    fn value(self) -> &'a [u8] {
        &self.0[1 + Id::SIZE..]
    }
}

/// The stream of a key. A missing key has no entries and no groups.
#[derive(Clone, Copy)]
pub(crate) struct Stream<'a> {
    rows: &'a Rows,
}

impl<'a> Stream<'a> {
    /// Fails if the key has another type.
    pub(crate) fn of(db: &'a Db<'_>, key: &[u8]) -> Done<Self> {
        Ok(Self { rows: db.rows(key, Type::Stream)? })
    }

    pub(crate) fn exists(self) -> bool {
        !self.rows.is_empty()
    }

    /// Returns the number of entries.
    pub(crate) fn len(self) -> usize {
        self.rows.count_below(&[HEADER])
    }

    pub(crate) fn header(self) -> Header {
        match self.rows.get(self.len()) {
            Some(row) => decode(&row[1..]),
            None => Header::default(),
        }
    }

    fn row(self, path: &Path) -> Option<&'a [u8]> {
        let at = Place::in_sorted(self.rows, &path.0).found()?;
        self.rows.get(at)
    }

    fn value<T: DeserializeOwned>(self, path: &Path) -> Option<T> {
        Some(decode(&self.row(path)?[path.0.len()..]))
    }

    pub(crate) fn entry(self, id: Id) -> Option<EntryRow<'a>> {
        self.row(&Path::entry(id)).map(EntryRow)
    }

    pub(crate) fn group(self, name: &[u8]) -> Option<Group> {
        self.value(&Path::group(name))
    }

    pub(crate) fn consumer(self, group: &[u8], name: &[u8]) -> Option<Consumer> {
        self.value(&Path::consumer(group, name))
    }

    pub(crate) fn delivery(self, group: &[u8], id: Id) -> Option<Delivery> {
        self.value(&Path::deliveries(group).with_id(id))
    }

    pub(crate) fn first_entry(self) -> Option<EntryRow<'a>> {
        self.rows.get(0).filter(|row| row[0] == ENTRIES).map(EntryRow)
    }

    pub(crate) fn last_entry(self) -> Option<EntryRow<'a>> {
        self.rows.get(self.len().checked_sub(1)?).map(EntryRow)
    }

    pub(crate) fn has_entries_after(self, id: Id) -> bool {
        self.last_entry().is_some_and(|last| last.id() > id)
    }

    /// Returns the places of the rows from `first` to `last`, and of those that begin with `last`.
    fn span(self, Path(first): &Path, Path(last): &Path) -> Range<usize> {
        let start = self.rows.count_below(first);
        let end = self.rows.partition_point(|row| row < last.as_slice() || row.starts_with(last));
        start..end.max(start)
    }

    /// Returns the places of the rows that begin with a path.
    pub(crate) fn places(self, path: &Path) -> Range<usize> {
        self.span(path, path)
    }

    /// Returns the places of the entries from one id to another.
    pub(crate) fn places_between(self, first: Id, last: Id) -> Range<usize> {
        self.span(&Path::entry(first), &Path::entry(last))
    }

    /// Iterates over the entries at these places.
    pub(crate) fn entries(
        self,
        places: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = EntryRow<'a>> + ExactSizeIterator {
        self.rows.range(places).map(EntryRow)
    }

    /// Iterates over the ids that follow a path, from one id to another.
    pub(crate) fn ids(
        self,
        path: &Path,
        first: Id,
        last: Id,
    ) -> impl DoubleEndedIterator<Item = Id> + ExactSizeIterator + use<'a> {
        let length = path.0.len();
        let places = self.span(&path.with_id(first), &path.with_id(last));
        self.rows.range(places).map(move |row| Id::decode(&row[length..]))
    }

    /// Iterates over the groups with their names.
    pub(crate) fn groups(self) -> impl ExactSizeIterator<Item = (Vec<u8>, Group)> + use<'a> {
        self.named(&Path::groups())
    }

    /// Iterates over the consumers of a group with their names.
    pub(crate) fn consumers(
        self,
        group: &[u8],
    ) -> impl ExactSizeIterator<Item = (Vec<u8>, Consumer)> + use<'a> {
        self.named(&Path::consumers(group))
    }

    fn named<T: DeserializeOwned>(
        self,
        path: &Path,
    ) -> impl ExactSizeIterator<Item = (Vec<u8>, T)> + use<'a, T> {
        let length = path.0.len();
        self.rows.range(self.places(path)).map(move |row| {
            let (name, value) = split_name(&row[length..]);
            (name, decode(value))
        })
    }
}

/// The counts behind `entries-read` and `lag`. The rows could always give a count, but these follow
/// the rules of Redis, which gives up where entries were deleted.
impl Stream<'_> {
    /// Returns whether the stream still has all entries from this id on.
    fn is_whole_from(self, id: Id) -> bool {
        self.first_entry().is_some_and(|first| first.id() <= id && self.header().max_deleted < id)
    }

    /// Returns how many entries were added up to an id, if the ends of the stream tell that.
    fn added_up_to(self, id: Id) -> Option<i64> {
        let Header { last, max_deleted, added } = self.header();
        if added == 0 || id == last {
            return Some(added);
        }
        let Some(first) = self.first_entry().map(EntryRow::id) else {
            return if id < last { Some(added) } else { None };
        };
        let has_gaps = max_deleted >= first;
        if has_gaps || id > first {
            return None;
        }
        let before_first = added - self.len() as i64;
        Some(if id == first { before_first + 1 } else { before_first })
    }

    /// Returns how many entries a group hasn't got yet, if that is known.
    pub(crate) fn lag(self, group: Group) -> Option<i64> {
        if self.len() == 0 {
            return Some(0);
        }
        let read = match group.read {
            Some(read) if self.is_whole_from(group.last) => read,
            _ => self.added_up_to(group.last)?,
        };
        Some(self.header().added - read)
    }

    /// Returns a group after it has delivered its next entry, which has this id.
    pub(crate) fn advance(self, group: Group, id: Id) -> Group {
        let read = match group.read {
            Some(read) if self.is_whole_from(group.last) => Some(read.saturating_add(1)),
            _ => self.added_up_to(id),
        };
        Group { last: id, read }
    }
}
