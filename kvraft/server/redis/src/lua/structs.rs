//! The library `struct`. Its native sizes and byte order are those of x86-64 on every machine.

use mlua::{MultiValue, Table, Value};

use super::{
    call::{MAX_VALUES, NativeCall, NativeResult, bad_argument, fail, until_nul},
    numbers,
};

const MAX_INTEGER_SIZE: usize = 32;

pub(super) fn library(call: &NativeCall) -> mlua::Result<Table> {
    let library = call.lua.create_table()?;
    call.define(&library, "pack", pack)?;
    call.define(&library, "unpack", unpack)?;
    call.define(&library, "size", size)?;
    Ok(library)
}

struct Field {
    letter: u8,
    /// Bytes, or 0 if the value decides.
    size: usize,
    padding: usize,
}

struct Format<'a> {
    call: &'a NativeCall<'a>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(call: &'a NativeCall, text: &'a [u8]) -> Self {
        Self { call, rest: until_nul(text), is_big_endian: false, alignment: 1 }
    }

    fn number_or(&mut self, default: usize) -> NativeResult<usize> {
        let mut number = None;
        while let [digit @ b'0'..=b'9', rest @ ..] = self.rest {
            self.rest = rest;
            number = Some(number.unwrap_or(0) * 10 + u64::from(digit - b'0'));
            if number >= Some(1 << 31) {
                return fail("integral size overflow");
            }
        }
        Ok(number.map_or(default, |number| number as usize))
    }

    /// Returns the next field, which follows `offset` bytes of data.
    fn next(&mut self, offset: usize) -> NativeResult<Option<Field>> {
        while let Some(&letter) = self.rest.split_off_first() {
            self.call.spend(4)?;
            let size = match letter {
                b's' => 0,
                b'b' | b'B' | b'x' => 1,
                b'h' | b'H' => 2,
                b'f' => 4,
                b'l' | b'L' | b'T' | b'd' => 8,
                b'c' => self.number_or(1)?,
                b'i' | b'I' => self.number_or(4)?,
                _ => {
                    self.configure(letter)?;
                    continue;
                }
            };
            if letter != b'c' && size > MAX_INTEGER_SIZE {
                return fail(format!(
                    "integral size {size} is larger than limit of {MAX_INTEGER_SIZE}"
                ));
            }
            // A number is aligned to its size, but at most to the alignment. Text isn't aligned.
            let mask = if letter == b'c' { 0 } else { size.clamp(1, self.alignment) - 1 };
            let padding = (mask + 1 - (offset & mask)) & mask;
            return Ok(Some(Field { letter, size, padding }));
        }
        Ok(None)
    }

    fn configure(&mut self, letter: u8) -> NativeResult {
        match letter {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b'!' => match self.number_or(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                other => return fail(format!("alignment {other} is not a power of 2")),
            },
            _ => return bad_argument(1, format!("invalid format option '{}'", char::from(letter))),
        }
        Ok(())
    }

    #[expect(clippy::cast_sign_loss, reason = "negative numbers have their own case")]
    fn write_number(&self, field: &Field, number: f64, out: &mut Vec<u8>) -> NativeResult {
        let bits = match field.letter {
            b'f' => (number as f32).to_bits().into(),
            b'd' => number.to_bits(),
            _ if number >= 0.0 => number as u64,
            _ => numbers::truncate(number).cast_unsigned(),
        };
        let mut bytes = [0; MAX_INTEGER_SIZE];
        bytes[..8].copy_from_slice(&bits.to_le_bytes());
        if self.is_big_endian {
            bytes[..field.size].reverse();
        }
        self.call.append(out, &bytes[..field.size])
    }

    fn read_number(&self, letter: u8, bytes: &[u8]) -> f64 {
        let add = |bits: u64, byte: &u8| (bits << 8) | u64::from(*byte);
        let bits =
            if self.is_big_endian { bytes.iter().fold(0, add) } else { bytes.iter().rfold(0, add) };
        let unused = 64 - 8 * bytes.len().clamp(1, 8);
        match letter {
            b'f' => f32::from_bits(bits as u32).into(),
            b'd' => f64::from_bits(bits),
            b'A'..=b'Z' => bits as f64,
            // The two shifts extend the sign.
            _ => ((bits << unused).cast_signed() >> unused) as f64,
        }
    }
}

fn pack(call: &NativeCall) -> NativeResult<Value> {
    let text = call.bytes(1)?;
    // Redis reports a missing value as nil.
    let call = &NativeCall { arguments: &[call.arguments, &[Value::Nil]].concat(), ..*call };
    let mut format = Format::new(call, &text);
    let mut out = Vec::new();
    let mut argument = 1;
    while let Some(field) = format.next(out.len())? {
        out.resize(out.len() + field.padding, 0);
        if field.letter != b'x' {
            argument += 1;
        }
        match field.letter {
            b'x' => call.append(&mut out, &[0])?,
            b'c' | b's' => {
                let bytes = call.bytes(argument)?;
                if bytes.len() < field.size {
                    return bad_argument(argument + 1, "string too short");
                }
                call.append(&mut out, if field.size == 0 { &bytes } else { &bytes[..field.size] })?;
                if field.letter == b's' {
                    out.push(0);
                }
            }
            _ => format.write_number(&field, call.number(argument)?, &mut out)?,
        }
    }
    call.string(&out)
}

fn unpack(call: &NativeCall) -> NativeResult<MultiValue> {
    let (text, data) = (call.bytes(1)?, call.bytes(2)?);
    let Some(mut at) = (call.int_or(3, 1)?.cast_unsigned() as usize).checked_sub(1) else {
        return bad_argument(3, "offset must be 1 or greater");
    };
    let take = |at: usize, size| match data.get(at..).and_then(|rest| rest.get(..size)) {
        Some(bytes) => Ok(bytes),
        None => bad_argument(2, "data string too short"),
    };
    let mut format = Format::new(call, &text);
    let mut values = MultiValue::new();
    while let Some(Field { letter, mut size, padding }) = format.next(at)? {
        at = at.saturating_add(padding);
        let bytes = take(at, size)?;
        if values.len() == MAX_VALUES {
            return fail("stack overflow (too many results)");
        }
        match letter {
            b'x' => {}
            b'c' if size > 0 => values.push_back(call.string(bytes)?),
            b'c' => {
                let Some(previous) = call.to_number(&values.pop_back().unwrap_or_default())? else {
                    return fail("format 'c0' needs a previous size");
                };
                size = usize::try_from(numbers::truncate(previous)).unwrap_or(usize::MAX);
                values.push_back(call.string(take(at, size)?)?);
            }
            b's' => {
                let Some(length) = memchr::memchr(0, &data[at..]) else {
                    return fail("unfinished string in data");
                };
                values.push_back(call.string(take(at, length)?)?);
                size = length + 1;
            }
            _ => values.push_back(Value::Number(format.read_number(letter, bytes))),
        }
        at += size;
    }
    values.push_back(Value::Number((at + 1) as f64));
    Ok(values)
}

fn size(call: &NativeCall) -> NativeResult<f64> {
    let text = call.bytes(1)?;
    let mut format = Format::new(call, &text);
    let mut total = 0;
    while let Some(Field { letter, size, padding }) = format.next(total)? {
        match (letter, size) {
            (b's', _) => return bad_argument(1, "option 's' has no fixed size"),
            (b'c', 0) => return bad_argument(1, "option 'c0' has no fixed size"),
            _ => total = total.saturating_add(padding + size),
        }
    }
    Ok(total as f64)
}
