//! Commands for the bits of strings. Bit 0 is the highest one of the first byte.

use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, SYNTAX_ERROR, integer, is, is_second, lower, places};
use crate::entry::{Entry, read, write};
use kvraft::store::Expires;
use kvraft::store::calls::Effect;
use labgob::Bytes;
use replicated::resp::parse_integer;
use std::ops::Range;

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("setbit", 4, "key offset value", set_bit),
    write("bitop", -4, "AND | OR | XOR | NOT destination key ...", combine).keys(2, -1),
    write("bitfield", -2, "key [GET type offset | SET type offset value | INCRBY type offset increment | OVERFLOW WRAP | SAT | FAIL] ...", |d, w, o| bit_field(d, w, o, true)),
    read("bitfield_ro", -2, "key [GET type offset] ...", |d, w, o| bit_field(d, w, o, false)),
    read("getbit", 3, "key offset", |d, w, o| o.integer(Field::bit(&w[2])?.get(d, &w[1])?)),
    read("bitcount", -2, "key [start end [BYTE | BIT]]", count),
    read("bitpos", -3, "key bit [start [end [BYTE | BIT]]]", position),
];

/// An integer inside a string.
#[derive(Clone, Copy)]
struct Field {
    offset: usize,
    width: usize,
    is_signed: bool,
}

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

fn offset(word: &[u8], unit: usize) -> Done<usize> {
    let offset =
        parse_integer(word).and_then(|it| u32::try_from(it.checked_mul(unit as i64)?).ok());
    Ok(offset.ok_or("ERR bit offset is not an integer or out of range")? as usize)
}

impl Field {
    fn bit(word: &[u8]) -> Done<Self> {
        Ok(Self { offset: offset(word, 1)?, width: 1, is_signed: false })
    }

    fn parse(kind: &[u8], place: &[u8]) -> Done<Self> {
        let (is_signed, width) = match (kind.first(), kind.get(1..).and_then(parse_integer)) {
            (Some(b'i'), Some(width @ 1..=64)) => (true, width as usize),
            (Some(b'u'), Some(width @ 1..=63)) => (false, width as usize),
            _ => return Err("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.".into()),
        };
        let offset =
            if let [b'#', number @ ..] = place { offset(number, width) } else { offset(place, 1) }?;
        Ok(Self { offset, width, is_signed })
    }

    fn bytes(self) -> Range<usize> {
        self.offset / 8..(self.offset + self.width).div_ceil(8)
    }

    /// Returns its bytes as a number, and how many of their bits follow it.
    fn window(self, string: &[u8]) -> (i128, usize) {
        let window =
            self.bytes().fold(0, |sum, at| sum << 8 | i128::from(*string.get(at).unwrap_or(&0)));
        (window, 8 * self.bytes().end - self.offset - self.width)
    }

    fn min(self) -> i128 {
        if self.is_signed { -1 << (self.width - 1) } else { 0 }
    }

    fn wrap(self, number: i128) -> i64 {
        ((number - self.min()).rem_euclid(1 << self.width) + self.min()) as i64
    }

    fn fit(self, number: i128, overflow: Overflow) -> Option<i64> {
        let nearest = number.clamp(self.min(), self.min() + (1 << self.width) - 1);
        match overflow {
            Overflow::Wrap => Some(self.wrap(number)),
            Overflow::Saturate => Some(nearest as i64),
            Overflow::Fail => (nearest == number).then_some(number as i64),
        }
    }

    fn get(self, db: &Db<'_>, key: &[u8]) -> Done<i64> {
        let (window, shift) = self.window(db.string(key)?.unwrap_or_default());
        Ok(self.wrap(window >> shift))
    }

    fn set(self, db: &mut Db<'_>, key: &Bytes, number: i64) -> Done {
        let string = db.string(key)?.unwrap_or_default();
        let (old, shift) = self.window(string);
        let mask = ((1 << self.width) - 1) << shift;
        let new = old & !mask | i128::from(number) << shift & mask;
        if new == old && self.bytes().end <= string.len() {
            return Ok(());
        }
        let part = new.to_be_bytes()[16 - self.bytes().len()..].into();
        db.add(Effect::Write { key: key.clone(), offset: self.bytes().start, part })
    }
}

fn set_bit(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let field = Field::bit(&words[2])?;
    let is_set = is_second(&words[3], ["0", "1"])
        .map_err(|_| "ERR bit is not an integer or out of range")?;
    out.integer(field.get(db, &words[1])?)?;
    field.set(db, &words[1], is_set.into())
}

fn bit_field(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, may_write: bool) -> Done {
    let (mut options, mut overflow, mut steps) = (Options(&words[2..]), Overflow::Wrap, Vec::new());
    while let Some(name) = options.name() {
        let values = options.values(match &*name {
            b"overflow" => 1,
            b"get" => 2,
            b"set" | b"incrby" => 3,
            _ => return Err(SYNTAX_ERROR.into()),
        })?;
        if let [kind, place, number @ ..] = values {
            let (field, number) =
                (Field::parse(kind, place)?, number.first().map(|it| integer(it)).transpose()?);
            steps.push((field, number.map(|it| (it, is(&name, "incrby"), overflow))));
            continue;
        }
        overflow = match &*lower(&values[0]) {
            b"wrap" => Overflow::Wrap,
            b"sat" => Overflow::Saturate,
            b"fail" => Overflow::Fail,
            _ => return Err("ERR Invalid OVERFLOW type specified".into()),
        };
    }
    ensure(
        may_write || steps.iter().all(|it| it.1.is_none()),
        "ERR BITFIELD_RO only supports the GET subcommand",
    )?;
    db.string(&words[1])?;
    out.array(steps.len());
    steps.into_iter().try_for_each(|(field, change)| {
        let old = field.get(db, &words[1])?;
        let Some((number, adds, overflow)) = change else { return out.integer(old) };
        let wanted = match (adds, field.is_signed) {
            (true, _) => i128::from(old) + i128::from(number),
            (false, true) => number.into(),
            (false, false) => (number as u64).into(),
        };
        let new = field.fit(wanted, overflow);
        // The string grows even if the change fails.
        field.set(db, &words[1], new.unwrap_or(old))?;
        out.maybe(new.map(|new| if adds { new } else { old }), Out::integer)
    })
}

/// Returns how many bits the option `BYTE` or `BIT` means.
fn unit(word: Option<&Bytes>) -> Done<usize> {
    Ok(if word.map_or(Ok(false), |it| is_second(it, ["byte", "bit"]))? { 1 } else { 8 })
}

/// Iterates over the bytes with the bits between two ends: the place of each, and the mask of these bits.
fn masks(
    len: usize,
    (start, end): (i64, i64),
    unit: usize,
) -> impl ExactSizeIterator<Item = (usize, u8)> {
    let units = 8 * len / unit;
    // Unlike in lists, an end before the string means its first unit.
    let range = places((start, end.max(-(units as i64))), units);
    let (start, end) = (range.start * unit, if range.is_empty() { 0 } else { range.end * unit });
    let mask = move |at: usize| {
        0xff >> start.saturating_sub(8 * at) & 0xff << (8 * at + 8).saturating_sub(end)
    };
    (start / 8..end.div_ceil(8)).map(move |at| (at, mask(at)))
}

fn count(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let Some(string) = db.string(&words[1])? else { return out.count(0) };
    ensure(words.len() < 6, SYNTAX_ERROR)?;
    let (start, end) =
        if words.len() == 2 { (0, -1) } else { Options(&words[2..]).two_integers()? };
    if start < 0 && end < start {
        return out.count(0);
    }
    let masks = masks(string.len(), (start, end), unit(words.get(4))?);
    db.work(masks.len())?;
    out.integer(masks.map(|(at, mask)| (string[at] & mask).count_ones()).sum::<u32>())
}

fn position(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let bit = integer(&words[2])?;
    ensure(bit == 0 || bit == 1, "ERR The bit argument must be 1 or 0.")?;
    let Some(string) = db.string(&words[1])? else { return out.integer(-bit) };
    ensure(words.len() < 7, SYNTAX_ERROR)?;
    let number = |at: usize, default| words.get(at).map_or(Ok(default), |it| integer(it));
    let (start, unit, end) = (number(3, 0)?, unit(words.get(5))?, number(4, -1)?);
    let mut masks = masks(string.len(), (start, end), unit);
    db.work(masks.len())?;
    // Without an end, zeros follow the string.
    let beyond = (bit == 0 && words.len() < 5 && masks.len() > 0).then_some(8 * string.len());
    let found = masks.find_map(|(at, mask)| {
        let wanted = mask & if bit == 1 { string[at] } else { !string[at] };
        (wanted != 0).then(|| 8 * at + wanted.leading_zeros() as usize)
    });
    out.integer(found.or(beyond).map_or(-1, |at| at as i64))
}

fn combine(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (first, operation): (u8, fn(u8, u8) -> u8) = match &*lower(&words[1]) {
        b"and" => (0xff, |a, b| a & b),
        b"or" => (0, |a, b| a | b),
        b"xor" => (0, |a, b| a ^ b),
        b"not" if words.len() == 4 => (0, |_, b| !b),
        b"not" => return Err("ERR BITOP NOT must be called with a single source key.".into()),
        _ => return Err(SYNTAX_ERROR.into()),
    };
    let sources: Vec<_> = words[3..]
        .iter()
        .map(|key| Ok(db.string(key)?.unwrap_or_default()))
        .collect::<Done<_>>()?;
    let mut result = vec![first; sources.iter().map(|it| it.len()).max().unwrap_or(0)];
    for source in sources {
        db.work(result.len())?;
        for (at, byte) in result.iter_mut().enumerate() {
            *byte = operation(*byte, *source.get(at).unwrap_or(&0));
        }
    }
    out.count(result.len())?;
    if result.is_empty() {
        return db.delete(&words[2]);
    }
    db.add(Effect::Put { key: words[2].clone(), value: result.into(), expires: Expires::Never })
}
