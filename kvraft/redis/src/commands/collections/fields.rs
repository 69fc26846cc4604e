//! Rows that map names to values: the fields of hashes, and the members of sets and of sorted sets.
//!
//! | bytes of a row | contents |
//! |---|---|
//! | 4 | 31 bits of the name's CRC-32, big-endian |
//! | 3 | the length of the name |
//! | the rest | the name and the value |
//!
//! The rows are sorted. So a checksum is a cursor that holds on every server, whatever changes. Small collections keep the order in which
//! their names were added, because programs have come to rely on that in Redis.

use crate::draft::db::{Db, Type, UNSORTED, find_sorted, row_range};
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::words::{Options, SYNTAX_ERROR, has_flag, integer, pattern, symmetric};
use kvraft::store::MAX_COMMAND;
use kvraft::store::calls::Rows;
use labgob::Bytes;
use replicated::resp::parse_integer;
use std::collections::BTreeMap;
use std::mem;

const HEAD: usize = 7;

/// Up to this many rows, and this size, a collection is small.
pub const SMALL_ROWS: usize = 128;
const SMALL_SIZE: usize = 64 << 10;

pub fn row(name: &[u8], value: &[u8]) -> Vec<u8> {
    let (checksum, length) = (crc32fast::hash(name) >> 1, name.len() as u32);
    [&checksum.to_be_bytes(), &length.to_be_bytes()[1..], name, value].concat()
}

/// Returns the name and the value.
pub fn split(row: &[u8]) -> (&[u8], &[u8]) {
    row[HEAD..].split_at(u32::from_be_bytes([0, row[4], row[5], row[6]]) as usize)
}

pub fn name(row: &[u8]) -> &[u8] {
    split(row).0
}

fn checksum(row: &[u8]) -> u64 {
    u32::from_be_bytes([row[0], row[1], row[2], row[3]]).into()
}

/// The names and values of a key.
#[derive(Clone, Copy)]
pub struct Fields<'a> {
    pub rows: &'a Rows,
    /// A sorted set has more rows after these.
    pub len: usize,
    pub is_sorted: bool,
    pub of: Type,
}

impl<'a> Fields<'a> {
    pub fn of(db: &'a Db<'_>, key: &[u8], of: Type) -> Done<Self> {
        let (rows, is_sorted) = db.collection(key, of)?;
        Ok(Self {
            rows,
            len: if of == Type::SortedSet { rows.len() / 2 } else { rows.len() },
            is_sorted,
            of,
        })
    }

    fn kind(self) -> u8 {
        self.of as u8 | if self.is_sorted { 0 } else { UNSORTED }
    }

    /// Returns the place of the row with the same name as this one, or where it belongs.
    pub fn find(self, like: &[u8]) -> Result<usize, usize> {
        let prefix = &like[..HEAD + name(like).len()];
        if self.is_sorted {
            return find_sorted(self.rows, prefix);
        }
        self.rows
            .iter()
            .position(|row| row[3] == prefix[3] && row.starts_with(prefix))
            .ok_or(self.len)
    }

    pub fn at(self, at: usize) -> (&'a [u8], &'a [u8]) {
        split(self.rows.get(at).expect("the place has a row"))
    }

    pub fn get(self, name: &[u8]) -> Option<&'a [u8]> {
        Some(self.at(self.find(&row(name, b"")).ok()?).1)
    }

    pub fn iter(self) -> impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])> {
        self.rows.range(0..self.len).map(split)
    }

    /// Returns the place of a new member if the set is small and has only integers. Redis keeps these in order.
    fn place_among_integers(self, name: &[u8]) -> Option<usize> {
        let new = parse_integer(name).filter(|_| self.of == Type::Set && !self.is_sorted)?;
        self.iter().map(|it| Some(usize::from(parse_integer(it.0)? < new))).sum()
    }
}

/// Sets fields of a hash, or adds members to a set. Returns how many are new.
pub fn put<'a>(
    db: &mut Db<'_>,
    key: &Bytes,
    of: Type,
    pairs: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> Done<usize> {
    // The new fields of a small hash share one effect.
    let (before, mut tail) = (db.rows(key, of)?.len(), Vec::<Bytes>::new());
    for (new, value) in pairs {
        let (row, fields) = (Bytes::from(row(new, value)), Fields::of(db, key, of)?);
        db.work(row.len())?;
        let mut found = fields.find(&row);
        if found.is_ok() && of == Type::Set {
            continue;
        }
        let size = fields.rows.size() + row.len() + tail.iter().map(|it| it.len()).sum::<usize>();
        let mut kind = fields.kind();
        if !fields.is_sorted
            && (size > SMALL_SIZE || found.is_err() && fields.len + tail.len() >= SMALL_ROWS)
        {
            let mut all: Vec<_> =
                fields.rows.iter().map(Bytes::from).chain(mem::take(&mut tail)).collect();
            all.sort_unstable();
            kind = of as u8;
            db.splice(key, kind, 0..fields.len, all)?;
            found = Fields::of(db, key, of)?.find(&row);
        } else if !fields.is_sorted && found.is_err() && of == Type::Hash {
            let at = tail.iter().position(|it| name(it) == new).ok_or(tail.len());
            tail.splice(row_range(at), [row]);
            continue;
        } else if let Some(at) = fields.place_among_integers(new) {
            found = Err(at);
        }
        db.splice(key, kind, row_range(found), vec![row])?;
    }
    let len = db.rows(key, of)?.len();
    let added = len + tail.len() - before;
    db.splice(key, of as u8 | UNSORTED, len..len, tail).map(|()| added)
}

/// Removes fields of a hash, or members of a set. Returns how many there were.
pub fn remove(db: &mut Db<'_>, key: &Bytes, of: Type, names: &[Bytes]) -> Done<usize> {
    let mut removed = 0;
    for name in names {
        let fields = Fields::of(db, key, of)?;
        db.work(name.len())?;
        let old = row_range(fields.find(&row(name, b"")));
        removed += old.len();
        db.consume(key, fields.kind(), old)?;
    }
    Ok(removed)
}

/// A name and its value.
type Pair<'a> = (&'a [u8], &'a [u8]);

/// Does `HSCAN` and its relatives: writes the next cursor, and returns what matches.
pub fn scan<'a>(db: &'a Db<'_>, words: &[Bytes], out: &mut Out, of: Type) -> Done<Vec<Pair<'a>>> {
    let cursor = str::from_utf8(&words[2])
        .ok()
        .and_then(|it| it.parse::<u64>().ok())
        .ok_or("ERR invalid cursor")?;
    let fields = Fields::of(db, &words[1], of)?;
    let (mut options, mut filter, mut count) = (Options(&words[3..]), None, 10);
    while let Some(option) = options.name().filter(|_| fields.len > 0) {
        match (&*option, options.value()?) {
            (b"match", value) => filter = Some(pattern(value)?),
            (b"count", value) => {
                count = Some(integer(value)?).filter(|it| *it > 0).ok_or(SYNTAX_ERROR)?;
            }
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    let is_small =
        !fields.is_sorted || fields.len <= SMALL_ROWS && fields.rows.size() <= SMALL_SIZE;
    let start =
        if is_small { 0 } else { fields.rows.partition_point(|row| checksum(row) < cursor) };
    let (mut found, mut next, mut previous, mut bytes) = (Vec::new(), 0, None, 0);
    for (row, number) in fields.rows.range(start..fields.len).zip(0..) {
        bytes += row.len();
        let is_full = !is_small && (number >= count || bytes > MAX_COMMAND / 4);
        if previous.replace(checksum(row)).is_some_and(|it| is_full && it != checksum(row)) {
            next = checksum(row);
            break;
        }
        db.work(filter.as_ref().map_or(0, |it| it.cost(name(row))))?;
        found.extend(filter.as_ref().is_none_or(|it| it.matches(name(row))).then(|| split(row)));
    }
    out.array(2).bulk(next.to_string()).map(|()| found)
}

/// Returns random places: different ones, unless the count is negative.
pub fn draw(db: &Db<'_>, len: usize, count: i64) -> Done<Vec<usize>> {
    let wanted =
        if count < 0 && len > 0 { count.unsigned_abs() as usize } else { len.min(count as usize) };
    ensure(wanted < MAX_COMMAND / "$0\r\n\r\n".len(), Limit::REPLY)?;
    if count >= len as i64 {
        return Ok((0..len).collect());
    }
    // It shuffles all places, but stores only those that have moved.
    let (mut rng, mut moved) = (db.host.rng(), BTreeMap::new());
    let next = |first: usize| {
        db.work(0)?;
        if count < 0 {
            return Ok(rng.below(len as u64) as usize);
        }
        let other = rng.between(first as u64..len as u64) as usize;
        Ok(moved.insert(other, *moved.get(&first).unwrap_or(&first)).unwrap_or(other))
    };
    (0..wanted).map(next).collect()
}

/// Does `HRANDFIELD` and its relatives. With the option `flag`, `write` adds each value.
pub fn random(
    db: &Db<'_>,
    words: &[Bytes],
    out: &mut Out,
    of: Type,
    flag: &str,
    write: fn(&mut Out, &[u8]) -> Done,
) -> Done {
    let Some(count) = words.get(2) else {
        let fields = Fields::of(db, &words[1], of)?;
        return out.maybe(draw(db, fields.len, 1)?.first().map(|at| fields.at(*at).0), Out::bulk);
    };
    let (count, has_values) = (symmetric(count)?, has_flag(&words[3..], flag)?);
    ensure(!has_values || count.abs() <= i64::MAX / 2, "ERR value is out of range")?;
    let fields = Fields::of(db, &words[1], of)?;
    let places = draw(db, fields.len, count)?;
    _ = if has_values { out.pairs(places.len()) } else { out.array(places.len()) };
    places.into_iter().map(|at| fields.at(at)).try_for_each(|(name, value)| {
        db.work(0)?;
        if has_values {
            out.pair().bulk(name).and_then(|()| write(out, value))
        } else {
            out.bulk(name)
        }
    })
}
