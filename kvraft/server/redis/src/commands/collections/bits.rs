//! Commands for the bits of strings. Bit 0 is the highest bit of the first byte.

mod integers;

use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer, lower, one_of, places};
use crate::entry::{Entry, read, write};
use crate::errors::SYNTAX_ERROR;
use kvraft_store::Expires;
use kvraft_store::calls::Effect;
use labgob::Bytes;
use std::ops::Range;

pub(crate) const COMMANDS: &[Entry] = &[
    write("setbit", 4, "key offset value", integers::set_bit),
    write("bitop", -4, "AND | OR | XOR | NOT destination key ...", combine).keys(2, -1),
    write(
        "bitfield",
        -2,
        "key [GET type offset | SET type offset value | INCRBY type offset increment | \
         OVERFLOW WRAP | SAT | FAIL] ...",
        integers::bit_field,
    ),
    read("bitfield_ro", -2, "key [GET type offset] ...", integers::bit_field),
    read("getbit", 3, "key offset", integers::get_bit),
    read("bitcount", -2, "key [start end [BYTE | BIT]]", count),
    read("bitpos", -3, "key bit [start [end [BYTE | BIT]]]", position),
];

/// Parses the option `BYTE` or `BIT`, and returns the number of bits in that unit.
fn parse_unit(word: Option<&Bytes>) -> Done<usize> {
    match word {
        Some(word) => one_of(word, &[("byte", 8), ("bit", 1)]),
        None => Ok(8),
    }
}

/// A range of bits in a string.
struct Bits {
    start: usize,
    end: usize,
}

impl Bits {
    /// Returns the bits from the index `first` to `last`, which count in units of `unit` bits.
    fn between(string: &[u8], first: i64, last: i64, unit: usize) -> Self {
        let units = 8 * string.len() / unit;
        // Unlike in lists, a last index before the string means its first unit.
        let last = last.max(-(units as i64));
        let range = places(first, last, units);
        if range.is_empty() {
            return Self { start: 0, end: 0 };
        }
        Self { start: range.start * unit, end: range.end * unit }
    }

    /// Returns the places of the bytes that contain the bits.
    fn bytes(&self) -> Range<usize> {
        self.start / 8..self.end.div_ceil(8)
    }

    /// Returns which bits of one of [these bytes](Self::bytes) are in the range.
    fn mask(&self, at: usize) -> u8 {
        let bits_before = self.start.saturating_sub(8 * at);
        let bits_after = (8 * at + 8).saturating_sub(self.end);
        (0xff >> bits_before) & (0xff << bits_after)
    }

    fn count_ones(&self, string: &[u8]) -> usize {
        let Range { start, end } = self.bytes();
        if start == end {
            return 0;
        }
        let (words, rest) = string[start..end].as_chunks();
        let in_words: u32 = words.iter().map(|it| u64::from_ne_bytes(*it).count_ones()).sum();
        let in_rest: u32 = rest.iter().map(|it| it.count_ones()).sum();
        let outside = |at: usize| (string[at] & !self.mask(at)).count_ones();
        let in_last = if end - 1 > start { outside(end - 1) } else { 0 };
        (in_words + in_rest - outside(start) - in_last) as usize
    }

    /// Returns the first of these bits that is set if `seeks_one`, or else the first clear one.
    fn find(&self, string: &[u8], seeks_one: bool) -> Option<usize> {
        let useless = if seeks_one { [0; 64] } else { [0xff; 64] };
        let (blocks, _) = string[self.bytes()].as_chunks();
        let skipped = useless.len() * blocks.iter().take_while(|it| **it == useless).count();
        for at in self.bytes().skip(skipped) {
            let byte = if seeks_one { string[at] } else { !string[at] };
            let matches = byte & self.mask(at);
            if matches != 0 {
                return Some(8 * at + matches.leading_zeros() as usize);
            }
        }
        None
    }
}

/// Does `BITCOUNT`.
fn count(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let Some(string) = db.string(&words[1])? else { return out.count(0) };
    ensure(words.len() <= 5, SYNTAX_ERROR)?;
    let (first, last) =
        if words.len() == 2 { (0, -1) } else { Options(&words[2..]).two_integers()? };
    // This range is empty, even if both indexes are before the string and so mean its first unit.
    if first < 0 && last < first {
        return out.count(0);
    }
    let bits = Bits::between(string, first, last, parse_unit(words.get(4))?);
    db.work(bits.bytes().len())?;
    out.count(bits.count_ones(string))
}

/// Does `BITPOS`.
fn position(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let seeks_one = match integer(&words[2])? {
        0 => false,
        1 => true,
        _ => return Err("ERR The bit argument must be 1 or 0.".into()),
    };
    // A missing key counts as endless zeros.
    let Some(string) = db.string(&words[1])? else {
        return out.integer(if seeks_one { -1 } else { 0 });
    };
    ensure(words.len() <= 6, SYNTAX_ERROR)?;
    let first = words.get(3).map_or(Ok(0), |word| integer(word))?;
    let unit = parse_unit(words.get(5))?;
    let last = words.get(4).map(|word| integer(word)).transpose()?;

    let bits = Bits::between(string, first, last.unwrap_or(-1), unit);
    db.work(bits.bytes().len())?;
    if let Some(found) = bits.find(string, seeks_one) {
        return out.count(found);
    }
    // Without a last index, zeros follow the string.
    if !seeks_one && last.is_none() && !bits.bytes().is_empty() {
        return out.count(8 * string.len());
    }
    out.integer(-1)
}

/// Changes the result of `BITOP` for one source.
type Operation = fn(&mut [u8], &[u8]);

/// Does `BITOP`. A shorter source counts as padded with zeros.
fn combine(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (destination, keys) = (&words[2], &words[3..]);
    // Each byte of the result begins as `initial`, and then meets the byte of each source.
    let (initial, operation): (u8, Operation) = match &*lower(&words[1]) {
        b"and" => (0xff, |result, source| meet(result, source, |a, b| a & b)),
        b"or" => (0, |result, source| meet(result, source, |a, b| a | b)),
        b"xor" => (0, |result, source| meet(result, source, |a, b| a ^ b)),
        b"not" if keys.len() == 1 => (0, |result, source| meet(result, source, |_, b| !b)),
        b"not" => return Err("ERR BITOP NOT must be called with a single source key.".into()),
        _ => return Err(SYNTAX_ERROR.into()),
    };
    let mut sources = Vec::with_capacity(keys.len());
    for key in keys {
        sources.push(db.string(key)?.unwrap_or_default());
    }
    let longest = sources.iter().map(|source| source.len()).max().unwrap_or(0);
    let mut result = vec![initial; longest];
    for source in sources {
        db.work(result.len())?;
        operation(&mut result, source);
    }
    out.count(result.len())?;
    if result.is_empty() {
        return db.delete(destination);
    }
    db.add(Effect::Put { key: destination.clone(), value: result.into(), expires: Expires::Never })
}

/// Combines each byte of `result` with that of a source, or with zero after the source's end.
fn meet(result: &mut [u8], source: &[u8], operation: impl Fn(u8, u8) -> u8) {
    let (beside, after) = result.split_at_mut(source.len());
    for (byte, other) in beside.iter_mut().zip(source) {
        *byte = operation(*byte, *other);
    }
    for byte in after {
        *byte = operation(*byte, 0);
    }
}

#[test]
fn long_ranges_give_the_same_as_bit_by_bit() {
    let mut rng = labrpc::Rng::new(1);
    for _ in 0..2_000 {
        let mut string = [if rng.chance(1, 2) { 0 } else { 0xff }; 200];
        for _ in 0..rng.below(4) {
            string[rng.below(200) as usize] = rng.next_u64() as u8;
        }
        let first = rng.below(1_600);
        let last = first + rng.below(1_600) / (1 + 100 * rng.below(2));
        let bits = Bits::between(&string, first.cast_signed(), last.cast_signed(), 1);
        let is_one = |bit: &usize| string[bit / 8] & (0x80 >> (bit % 8)) != 0;
        let all = || bits.start..bits.end;
        assert_eq!(bits.count_ones(&string), all().filter(is_one).count());
        assert_eq!(bits.find(&string, true), all().find(is_one));
        assert_eq!(bits.find(&string, false), all().find(|it| !is_one(it)));
    }
}
