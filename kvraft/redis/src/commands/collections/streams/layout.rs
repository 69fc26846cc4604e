//! The rows of a stream. They are sorted, and each has a [`Path`] and a value in the encoding of `labgob`.
//!
//! | path | value |
//! |---|---|
//! | 0, id | the fields and values of an entry |
//! | 1 | the [`Header`]. It follows the entries, so one effect adds an entry and changes it |
//! | 2, group | a [`Group`] |
//! | 3, group, consumer | a [`Consumer`] |
//! | 4, group, id | a [`Delivery`] that isn't acknowledged |
//! | 5, group, consumer, id | nothing: it finds the deliveries of a consumer |

use super::id::Id;
use crate::draft::db::{Db, Type, find_sorted, row_range};
use crate::draft::reply::{Done, Out};
use kvraft::store::MAX_COMMAND;
use kvraft::store::calls::Rows;
use labgob::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::ops::Range;

pub const KIND: u8 = Type::Stream as u8;

pub const ENTRIES: u8 = 0;
pub const HEADER: u8 = 1;
pub const GROUPS: u8 = 2;
pub const CONSUMERS: u8 = 3;
pub const DELIVERIES: u8 = 4;
pub const OWNED: u8 = 5;

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Header {
    /// New ids are higher than this one, also if the next leader's clock is behind.
    pub last: Id,
    pub max_deleted: Id,
    pub added: i64,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Group {
    pub last: Id,
    /// How many entries were added up to `last`, if that is known.
    pub read: Option<i64>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Consumer {
    pub seen_ms: i64,
    /// When it last got an entry.
    pub active_ms: Option<i64>,
}

#[derive(Serialize, Deserialize)]
pub struct Delivery {
    pub consumer: Bytes,
    pub time_ms: i64,
    pub count: i64,
}

/// The beginning of a row. In a name, 1 follows each 0, and two zeros end it. So paths have the order of their names.
pub struct Path(Vec<u8>);

pub fn path(section: u8, names: &[&[u8]]) -> Path {
    let mut bytes = vec![section];
    for name in names {
        for byte in *name {
            bytes.push(*byte);
            bytes.extend((*byte == 0).then_some(1));
        }
        bytes.extend([0, 0]);
    }
    Path(bytes)
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    labgob::decode(bytes).expect("the row has the layout of a stream")
}

impl Path {
    pub fn with(&self, id: Id) -> Self {
        Self([&self.0[..], &id.encode()].concat())
    }

    pub fn row(mut self, value: &impl Serialize) -> Bytes {
        labgob::encode_into(value, &mut self.0);
        self.0.into()
    }

    pub fn put(self, db: &mut Db<'_>, key: &Bytes, value: &impl Serialize) -> Done {
        let old = row_range(find_sorted(Stream::of(db, key)?.0, &self.0));
        db.splice(key, KIND, old, vec![self.row(value)])
    }

    /// Removes all rows that begin with it, and returns their number.
    pub fn remove(&self, db: &mut Db<'_>, key: &Bytes) -> Done<usize> {
        db.work(self.0.len())?;
        let old = Stream::of(db, key)?.places(self);
        db.splice(key, KIND, old.clone(), Vec::new()).map(|()| old.len())
    }
}

/// The stream of a key. A missing one has no entries and no groups.
#[derive(Clone, Copy)]
pub struct Stream<'a>(pub &'a Rows);

impl<'a> Stream<'a> {
    pub fn of(db: &'a Db<'_>, key: &[u8]) -> Done<Self> {
        db.rows(key, Type::Stream).map(Self)
    }

    pub fn exists(self) -> bool {
        !self.0.is_empty()
    }

    /// Returns the number of entries. They are the first rows.
    pub fn len(self) -> usize {
        self.0.count_below(&[HEADER])
    }

    pub fn header(self) -> Header {
        self.0.get(self.len()).map(|row| decode(&row[1..])).unwrap_or_default()
    }

    pub fn get<T: DeserializeOwned>(self, path: &Path) -> Option<T> {
        Some(decode(&self.0.get(find_sorted(self.0, &path.0).ok()?)?[path.0.len()..]))
    }

    pub fn group(self, name: &[u8]) -> Option<Group> {
        self.get(&path(GROUPS, &[name]))
    }

    pub fn delivery(self, group: &[u8], id: Id) -> Option<Delivery> {
        self.get(&path(DELIVERIES, &[group]).with(id))
    }

    /// Returns the row of an entry.
    pub fn entry(self, id: Id) -> Option<&'a [u8]> {
        self.0.get(find_sorted(self.0, &path(ENTRIES, &[]).with(id).0).ok()?)
    }

    /// Returns the id of the entry at a place.
    pub fn id_at(self, at: usize) -> Option<Id> {
        self.0.get(at)?.strip_prefix(&[ENTRIES]).map(Id::decode)
    }

    fn span(self, Path(first): &Path, Path(last): &Path) -> Range<usize> {
        let start = self.0.count_below(first);
        start..start.max(self.0.partition_point(|row| *row < **last || row.starts_with(last)))
    }

    /// Returns the places of the rows that begin with a path.
    pub fn places(self, path: &Path) -> Range<usize> {
        self.span(path, path)
    }

    /// Returns the places of the entries from one id to another.
    pub fn entries(self, first: Id, last: Id) -> Range<usize> {
        let path = path(ENTRIES, &[]);
        self.span(&path.with(first), &path.with(last))
    }

    /// Iterates over the ids that follow a path, from one to another.
    pub fn ids(
        self,
        path: &Path,
        first: Id,
        last: Id,
    ) -> impl DoubleEndedIterator<Item = Id> + ExactSizeIterator + use<'a> {
        let length = path.0.len();
        self.0
            .range(self.span(&path.with(first), &path.with(last)))
            .map(move |row| Id::decode(&row[length..]))
    }

    /// Iterates over the names that follow a path, with their values.
    pub fn named<T: DeserializeOwned>(
        self,
        path: &Path,
    ) -> impl ExactSizeIterator<Item = (Vec<u8>, T)> + use<'a, T> {
        let length = path.0.len();
        self.0.range(self.places(path)).map(move |row| {
            let (mut name, mut rest) = (Vec::new(), &row[length..]);
            while !rest.starts_with(&[0, 0]) {
                name.push(rest[0]);
                rest = &rest[if rest[0] == 0 { 2 } else { 1 }..];
            }
            (name, decode(&rest[2..]))
        })
    }

    /// Returns whether the stream still has all entries from this id on.
    pub fn is_whole_from(self, id: Id) -> bool {
        self.id_at(0).is_some_and(|first| first <= id && self.header().max_deleted < id)
    }

    /// Returns how many entries a group hasn't got yet. Like Redis, it gives up where entries were deleted.
    pub fn lag(self, Group { last, read }: Group) -> Option<i64> {
        if self.len() == 0 {
            return Some(0);
        }
        Some(
            self.header().added
                - read.filter(|_| self.is_whole_from(last)).or_else(|| self.added_up_to(last))?,
        )
    }

    /// Returns how many entries were added up to an id, if the ends of the stream tell that.
    pub fn added_up_to(self, id: Id) -> Option<i64> {
        let (Header { last, max_deleted, added }, first) = (self.header(), self.id_at(0));
        if added == 0 || id == last || first.is_none() && id < last {
            return Some(added);
        }
        let first = first.filter(|first| max_deleted < *first && id <= *first)?;
        Some(added - self.len() as i64 + i64::from(id == first))
    }
}

/// Decides how many entries a reader gets. If their reply were too long, it would never get past them.
pub struct Portion {
    size: usize,
    limit: usize,
}

impl Portion {
    /// Returns the portion of one of this many streams in a reply.
    pub fn among(streams: usize) -> Self {
        Self { size: 0, limit: (MAX_COMMAND - MAX_COMMAND / 8) / streams }
    }

    /// Returns whether another entry fits. The first one always does.
    pub fn takes(&mut self, row: Option<&[u8]>) -> bool {
        // In RESP, each word is longer by its frame, and an id counts as four.
        const FRAME: usize = 12;
        let words = |row: &[u8]| labgob::decode_prefix::<usize>(&row[17..]).map_or(0, |it| it.0);
        let is_first = self.size == 0;
        self.size += 4 * FRAME + row.map_or(0, |row| row.len() + FRAME * words(row));
        is_first || self.size < self.limit
    }
}

impl Out {
    pub fn entry(&mut self, row: &[u8]) -> Done {
        self.array(2).id(Id::decode(&row[1..]))?;
        self.bulks(decode::<Vec<Bytes>>(&row[17..]).iter())
    }

    pub fn entries<'a>(&mut self, mut rows: impl ExactSizeIterator<Item = &'a [u8]>) -> Done {
        self.array(rows.len());
        rows.try_for_each(|row| self.entry(row))
    }
}
