//! Integers of any width at any bit of a string. A single bit is an unsigned integer of width 1.
//!
//! The arithmetic uses `i128`. It holds the nine bytes that 64 bits can touch, and any sum of two
//! 64-bit integers.

use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer, is, one_of};
use crate::errors::{SYNTAX_ERROR, WRONG_TYPE};
use kvraft_host::resp::parse_integer;
use kvraft_store::calls::Effect;
use labgob::Bytes;
use std::ops::Range;

const INVALID_OFFSET: &str = "ERR bit offset is not an integer or out of range";
const INVALID_OVERFLOW: &str = "ERR Invalid OVERFLOW type specified";
const INVALID_TYPE: &str = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is \
    not supported but i64 is.";

/// The place and the type of an integer. Bits beyond the end of the string are 0.
#[derive(Clone, Copy)]
struct BitField {
    /// The number of its highest bit in the string.
    offset: usize,
    width: usize,
    is_signed: bool,
}

/// What happens to a number that doesn't fit into its field.
#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

const OVERFLOWS: &[(&str, Overflow)] =
    &[("wrap", Overflow::Wrap), ("sat", Overflow::Saturate), ("fail", Overflow::Fail)];

/// Parses an offset that counts in units of `unit` bits. As in Redis, it must be below 2^32 bits.
fn parse_offset(word: &[u8], unit: usize) -> Done<usize> {
    let units = parse_integer(word).ok_or(INVALID_OFFSET)?;
    let bits = units.checked_mul(unit as i64).ok_or(INVALID_OFFSET)?;
    ensure(u32::try_from(bits).is_ok(), INVALID_OFFSET)?;
    Ok(bits as usize)
}

impl BitField {
    fn single_bit(offset: &[u8]) -> Done<Self> {
        Ok(Self { offset: parse_offset(offset, 1)?, width: 1, is_signed: false })
    }

    /// Parses a type such as `u8`, and an offset. The offset `#3` means three times the width.
    fn parse(kind: &[u8], offset: &[u8]) -> Done<Self> {
        let (letter, digits) = kind.split_first().ok_or(INVALID_TYPE)?;
        let width = match (letter, parse_integer(digits)) {
            (b'i', Some(width @ 1..=64)) | (b'u', Some(width @ 1..=63)) => width as usize,
            _ => return Err(INVALID_TYPE.into()),
        };
        let offset = match offset {
            [b'#', index @ ..] => parse_offset(index, width)?,
            bits => parse_offset(bits, 1)?,
        };
        Ok(Self { offset, width, is_signed: *letter == b'i' })
    }

    /// Returns the places of the bytes that contain the field.
    fn bytes(self) -> Range<usize> {
        self.offset / 8..(self.offset + self.width).div_ceil(8)
    }

    /// Returns how many bits follow the field in its last byte.
    fn bits_after(self) -> usize {
        8 * self.bytes().end - self.offset - self.width
    }

    /// Returns [its bytes](Self::bytes) as one big-endian number.
    fn window(self, db: &Db<'_>, key: &[u8]) -> i128 {
        let bytes = self.bytes();
        let mut window = [0; size_of::<i128>()];
        db.draft.read_part(key, bytes.start, &mut window[size_of::<i128>() - bytes.len()..]);
        i128::from_be_bytes(window)
    }

    fn min(self) -> i128 {
        if self.is_signed { -1 << (self.width - 1) } else { 0 }
    }

    fn max(self) -> i128 {
        self.min() + (1 << self.width) - 1
    }

    /// Returns the number in the field's range that has the same lowest `width` bits.
    fn wrap(self, number: i128) -> i64 {
        let above_min = (number - self.min()).rem_euclid(1 << self.width);
        (self.min() + above_min) as i64
    }

    /// Returns the number to store, or `None` if it doesn't fit under `OVERFLOW FAIL`.
    fn fit(self, number: i128, overflow: Overflow) -> Option<i64> {
        let nearest = number.clamp(self.min(), self.max());
        match overflow {
            Overflow::Wrap => Some(self.wrap(number)),
            Overflow::Fail if nearest != number => None,
            Overflow::Fail | Overflow::Saturate => Some(nearest as i64),
        }
    }

    fn get(self, db: &Db<'_>, key: &[u8]) -> Done<i64> {
        length(db, key)?;
        Ok(self.wrap(self.window(db, key) >> self.bits_after()))
    }

    /// Stores a number, and extends the string if it ends before the field does.
    fn set(self, db: &mut Db<'_>, key: &Bytes, number: i64) -> Done {
        let length = length(db, key)?;
        let mask = ((1 << self.width) - 1) << self.bits_after();
        let old = self.window(db, key);
        let new = (old & !mask) | ((i128::from(number) << self.bits_after()) & mask);
        let bytes = self.bytes();
        if new == old && bytes.end <= length {
            return Ok(());
        }
        let part = new.to_be_bytes()[size_of::<i128>() - bytes.len()..].into();
        db.add(Effect::Write { key: key.clone(), offset: bytes.start, part })
    }
}

/// Returns the length of a string, which is 0 for a missing key. Fails for a collection.
fn length(db: &Db<'_>, key: &[u8]) -> Done<usize> {
    Ok(db.draft.shape(key).length().ok_or(WRONG_TYPE)?)
}

/// Does `GETBIT`.
pub(crate) fn get_bit(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let field = BitField::single_bit(&words[2])?;
    out.integer(field.get(db, &words[1])?)
}

/// Does `SETBIT`.
pub(crate) fn set_bit(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let field = BitField::single_bit(&words[2])?;
    let bit = match &*words[3] {
        b"0" => 0,
        b"1" => 1,
        _ => return Err("ERR bit is not an integer or out of range".into()),
    };
    out.integer(field.get(db, &words[1])?)?;
    field.set(db, &words[1], bit)
}

/// One operation of `BITFIELD`.
struct Step {
    field: BitField,
    action: Action,
    overflow: Overflow,
}

enum Action {
    Get,
    Set(i64),
    Increment(i64),
}

impl Step {
    fn parse_all(mut options: Options<'_>) -> Done<Vec<Self>> {
        let mut steps = Vec::new();
        let mut overflow = Overflow::Wrap;
        while let Some(name) = options.name() {
            let values = match &*name {
                b"get" => options.values(2)?,
                b"set" | b"incrby" => options.values(3)?,
                b"overflow" => {
                    overflow = one_of(options.value()?, OVERFLOWS).map_err(|_| INVALID_OVERFLOW)?;
                    continue;
                }
                _ => return Err(SYNTAX_ERROR.into()),
            };
            let field = BitField::parse(&values[0], &values[1])?;
            let action = match &*name {
                b"set" => Action::Set(integer(&values[2])?),
                b"incrby" => Action::Increment(integer(&values[2])?),
                _ => Action::Get,
            };
            steps.push(Self { field, action, overflow });
        }
        Ok(steps)
    }

    /// Returns the old number, or for an increment the new one. `None` if an overflow fails.
    fn run(&self, db: &mut Db<'_>, key: &Bytes) -> Done<Option<i64>> {
        let old = self.field.get(db, key)?;
        let wanted = match self.action {
            Action::Get => return Ok(Some(old)),
            Action::Set(number) if self.field.is_signed => i128::from(number),
            // For an unsigned field, Redis reads a negative number as a huge one.
            Action::Set(number) => i128::from(number as u64),
            Action::Increment(amount) => i128::from(old) + i128::from(amount),
        };
        let Some(new) = self.field.fit(wanted, self.overflow) else {
            // The string grows even if the change fails.
            self.field.set(db, key, old)?;
            return Ok(None);
        };
        self.field.set(db, key, new)?;
        Ok(Some(if matches!(self.action, Action::Increment(_)) { new } else { old }))
    }
}

/// Does `BITFIELD` and `BITFIELD_RO`.
pub(crate) fn bit_field(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (key, steps) = (&words[1], Step::parse_all(Options(&words[2..]))?);
    let only_gets = steps.iter().all(|step| matches!(step.action, Action::Get));
    let may_write = is(&words[0], "bitfield");
    ensure(only_gets || may_write, "ERR BITFIELD_RO only supports the GET subcommand")?;
    // A key of another type is an error even if there are no steps.
    length(db, key)?;
    out.array(steps.len());
    for step in steps {
        out.maybe(step.run(db, key)?, Out::integer)?;
    }
    Ok(())
}
