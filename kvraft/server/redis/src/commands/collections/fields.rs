//! Rows that map names to values: the fields of hashes, and the members of sets and sorted sets.
//!
//! | bytes of a row | contents |
//! |---|---|
//! | 4 | the upper 31 bits of the name's CRC-32, big-endian |
//! | 3 | the length of the name, big-endian |
//! | the rest | the name, then the value |
//!
//! The first byte is below 128, so a sorted set can keep other rows after these. The length comes
//! before the name, so the beginning of a row up to its value matches no other name.
//!
//! The rows have one of two orders, and the key's stored kind says which:
//!
//! - **Sorted** by their bytes, and so by checksum. A lookup is a binary search. A checksum is also
//!   a cursor for `HSCAN` that is valid on every server, whatever is added or removed.
//! - **Unsorted**: in the order in which the names were added, because programs rely on that order
//!   in Redis's small collections. For the same reason, a set of only integers is in numeric order.
//!   A lookup reads all rows.
//!
//! A hash or a set begins unsorted. It is sorted once, when it outgrows [`SMALL_ROWS`] or
//! [`SMALL_SIZE`], and stays sorted if it shrinks. The rows of a sorted set are always sorted.

pub(crate) mod random;
pub(crate) mod scanning;

use super::places::Place;
use crate::draft::db::{Db, Type, UNSORTED};
use crate::draft::reply::Done;
use kvraft_host::resp::parse_integer;
use kvraft_store::calls::Rows;
use labgob::Bytes;

/// The bytes of a row before its name.
const HEAD: usize = 7;

/// The most rows of a small collection.
pub(crate) const SMALL_ROWS: usize = 128;
/// The most bytes of a small collection.
const SMALL_SIZE: usize = 64 << 10;

/// What a row contains.
#[derive(Clone, Copy)]
pub(crate) struct Field<'a> {
    pub name: &'a [u8],
    pub value: &'a [u8],
}

impl<'a> Field<'a> {
    pub(crate) fn without_value(name: &'a [u8]) -> Self {
        Self { name, value: b"" }
    }

    pub(crate) fn from_row(row: &'a [u8]) -> Self {
        let length = u32::from_be_bytes([0, row[4], row[5], row[6]]);
        let (name, value) = row[HEAD..].split_at(length as usize);
        Self { name, value }
    }

    pub(crate) fn to_row(self) -> Vec<u8> {
        let checksum = (crc32fast::hash(self.name) >> 1).to_be_bytes();
        let length = (self.name.len() as u32).to_be_bytes();
        [&checksum, &length[1..], self.name, self.value].concat()
    }
}

fn checksum(row: &[u8]) -> u64 {
    u32::from_be_bytes([row[0], row[1], row[2], row[3]]).into()
}

fn sorted_kind(of: Type) -> u8 {
    of as u8
}

fn unsorted_kind(of: Type) -> u8 {
    of as u8 | UNSORTED
}

/// The names and values of a key. A missing key has none, and counts as unsorted.
#[derive(Clone, Copy)]
pub(crate) struct Fields<'a> {
    pub rows: &'a Rows,
    /// The number of fields. A sorted set has as many other rows after them.
    pub len: usize,
    is_sorted: bool,
}

impl<'a> Fields<'a> {
    /// Fails if the key has another type.
    pub(crate) fn of(db: &'a Db<'_>, key: &[u8], of: Type) -> Done<Self> {
        let (rows, is_sorted) = db.collection(key, of)?;
        let len = if of == Type::SortedSet { rows.len() / 2 } else { rows.len() };
        Ok(Self { rows, len, is_sorted })
    }

    /// Searches for the row with this name.
    pub(crate) fn find(self, name: &[u8]) -> Place {
        self.find_prefix(&Field::without_value(name).to_row())
    }

    /// Searches for a row, given its head and its name.
    fn find_prefix(self, prefix: &[u8]) -> Place {
        if self.is_sorted {
            return Place::in_sorted(self.rows, prefix);
        }
        // One byte of the checksum rules out most rows, and is cheaper to compare than the prefix.
        match self.rows.iter().position(|row| row[3] == prefix[3] && row.starts_with(prefix)) {
            Some(at) => Place::Found(at),
            None => Place::Missing(self.len),
        }
    }

    /// Returns the field at a place. Panics if there is none.
    pub(crate) fn at(self, at: usize) -> Field<'a> {
        Field::from_row(self.rows.get(at).expect("the place has a row"))
    }

    /// Returns the value of a name.
    pub(crate) fn get(self, name: &[u8]) -> Option<&'a [u8]> {
        let at = self.find(name).found()?;
        Some(self.at(at).value)
    }

    pub(crate) fn contains(self, name: &[u8]) -> bool {
        self.find(name).is_found()
    }

    pub(crate) fn iter(self) -> impl ExactSizeIterator<Item = Field<'a>> {
        self.rows.range(0..self.len).map(Field::from_row)
    }

    pub(crate) fn names(self) -> impl ExactSizeIterator<Item = &'a [u8]> {
        self.iter().map(|field| field.name)
    }

    /// Returns where a new member belongs in numeric order. `None` unless all are integers.
    fn place_among_integers(self, member: &[u8]) -> Option<Place> {
        let new = parse_integer(member)?;
        let mut smaller = 0;
        for name in self.names() {
            if parse_integer(name)? < new {
                smaller += 1;
            }
        }
        Some(Place::Missing(smaller))
    }
}

/// Sets fields of a hash, or adds members to a set. Returns how many are new.
pub(crate) fn put<'a>(
    db: &mut Db<'_>,
    key: &Bytes,
    of: Type,
    fields: impl Iterator<Item = Field<'a>>,
) -> Done<usize> {
    let old_len = db.rows(key, of)?.len();
    let mut writer = FieldWriter { key, of, appended: Vec::new() };
    for field in fields {
        writer.put(db, field)?;
    }
    Ok(writer.finish(db)? - old_len)
}

/// Writes the fields of one command.
struct FieldWriter<'a> {
    key: &'a Bytes,
    of: Type,
    /// New rows for the end of an unsorted hash. They wait here so that they share one effect.
    appended: Vec<Bytes>,
}

impl FieldWriter<'_> {
    fn put(&mut self, db: &mut Db<'_>, field: Field<'_>) -> Done {
        let row = Bytes::from(field.to_row());
        let prefix = &row[..HEAD + field.name.len()];
        let fields = Fields::of(db, self.key, self.of)?;
        db.work(row.len())?;
        let mut place = fields.find_prefix(prefix);
        if self.of == Type::Set && place.is_found() {
            return Ok(());
        }

        if fields.is_sorted {
            return db.splice(self.key, sorted_kind(self.of), place.range(), vec![row]);
        }
        if self.outgrows_small(fields, &row, place) {
            self.sort_rows(db)?;
            place = Fields::of(db, self.key, self.of)?.find_prefix(prefix);
            return db.splice(self.key, sorted_kind(self.of), place.range(), vec![row]);
        }
        if self.of == Type::Set {
            place = fields.place_among_integers(field.name).unwrap_or(place);
        } else if !place.is_found() {
            self.append(field.name, row);
            return Ok(());
        }
        db.splice(self.key, unsorted_kind(self.of), place.range(), vec![row])
    }

    /// Returns whether an unsorted collection is too large with this row.
    fn outgrows_small(&self, fields: Fields<'_>, row: &[u8], place: Place) -> bool {
        let appended_size: usize = self.appended.iter().map(|row| row.len()).sum();
        let is_too_large = fields.rows.size() + appended_size + row.len() > SMALL_SIZE;
        let is_full = fields.len + self.appended.len() >= SMALL_ROWS;
        is_too_large || (is_full && !place.is_found())
    }

    /// Replaces the unsorted rows, including the appended ones, with sorted rows.
    fn sort_rows(&mut self, db: &mut Db<'_>) -> Done {
        let old = db.rows(self.key, self.of)?;
        let mut rows: Vec<Bytes> = old.iter().map(Bytes::from).collect();
        rows.append(&mut self.appended);
        rows.sort_unstable();
        db.splice(self.key, sorted_kind(self.of), 0..old.len(), rows)
    }

    fn append(&mut self, name: &[u8], row: Bytes) {
        // A command can name a field twice. The last value counts.
        match self.appended.iter_mut().find(|earlier| Field::from_row(earlier).name == name) {
            Some(earlier) => *earlier = row,
            None => self.appended.push(row),
        }
    }

    /// Writes the appended rows, and returns the number of all rows.
    fn finish(self, db: &mut Db<'_>) -> Done<usize> {
        let end = db.rows(self.key, self.of)?.len();
        let new_len = end + self.appended.len();
        // A sorted collection has no appended rows, and an empty splice changes no kind.
        db.splice(self.key, unsorted_kind(self.of), end..end, self.appended)?;
        Ok(new_len)
    }
}

/// Removes fields of a hash, or members of a set. Returns how many there were.
pub(crate) fn remove(db: &mut Db<'_>, key: &Bytes, of: Type, names: &[Bytes]) -> Done<usize> {
    let mut removed = 0;
    for name in names {
        let fields = Fields::of(db, key, of)?;
        db.work(name.len())?;
        let old = fields.find(name).range();
        removed += old.len();
        let kind = if fields.is_sorted { sorted_kind(of) } else { unsorted_kind(of) };
        db.consume(key, kind, old)?;
    }
    Ok(removed)
}
