//! The library `cmsgpack`. As in Redis, it knows neither binary nor extension types.

use mlua::{MultiValue, Table, Value};
use rmp::{
    Marker,
    encode::{self, ByteBuf},
};

use super::{
    call::{MAX_VALUES, NativeCall, NativeResult, bad_argument, fail, throw},
    limits::VALUE,
    tables::array_shape,
};

/// Deeper tables are packed as nil, as in Redis.
const MAX_PACK_DEPTH: usize = 16;
const MAX_UNPACK_DEPTH: usize = 250;

pub(super) fn library(call: &NativeCall) -> mlua::Result<Table> {
    let about = [("_NAME", "cmsgpack"), ("_VERSION", "lua-cmsgpack 0.4.0")];
    let library = call.lua.create_table_from(about)?;
    call.define(&library, "pack", |call| {
        if call.arguments.is_empty() {
            return bad_argument(0, "MessagePack pack needs input.");
        }
        let mut out = ByteBuf::new();
        for value in call.arguments {
            pack(call, value, 0, &mut out)?;
        }
        call.string(out.as_slice())
    })?;
    call.define(&library, "unpack", |call| unpack(call, 0, 0))?;
    call.define(&library, "unpack_one", |call| unpack(call, 1, call.int_or(2, 0)?))?;
    call.define(&library, "unpack_limit", |call| unpack(call, call.int(2)?, call.int_or(3, 0)?))?;
    Ok(library)
}

fn pack(call: &NativeCall, value: &Value, depth: usize, out: &mut ByteBuf) -> NativeResult {
    call.spend(VALUE)?;
    call.allow(out.as_slice().len())?;
    // Writing to a `ByteBuf` can't fail.
    match *value {
        Value::Boolean(is_true) => _ = encode::write_bool(out, is_true),
        Value::Integer(number) => _ = encode::write_sint(out, number),
        Value::Number(0.0) => _ = encode::write_sint(out, 0),
        #[expect(clippy::float_cmp, reason = "the short form must be exact")]
        Value::Number(number) if f64::from(number as f32) == number => {
            _ = encode::write_f32(out, number as f32);
        }
        Value::Number(number) => _ = encode::write_f64(out, number),
        Value::String(ref text) => {
            let text = text.as_bytes();
            _ = encode::write_str_len(out, text.len() as u32);
            call.append(out.as_mut_vec(), &text)?;
        }
        Value::Table(ref table) if depth < MAX_PACK_DEPTH => {
            pack_table(call, table, depth + 1, out)?;
        }
        _ => _ = encode::write_nil(out),
    }
    Ok(())
}

fn pack_table(call: &NativeCall, table: &Table, depth: usize, out: &mut ByteBuf) -> NativeResult {
    if let Some(shape) = array_shape(call, table)?
        && shape.count == shape.highest
    {
        _ = encode::write_array_len(out, shape.count.cast_unsigned() as u32);
        for at in 1..=shape.count {
            pack(call, &table.raw_get(at)?, depth, out)?;
        }
        return Ok(());
    }
    let start = out.as_slice().len();
    let mut count = 0;
    for pair in table.pairs() {
        let (key, value) = pair?;
        pack(call, &key, depth, out)?;
        pack(call, &value, depth, out)?;
        count += 1;
    }
    // The header comes first, but its count is known last.
    let length = out.as_slice().len() - start;
    _ = encode::write_map_len(out, count);
    out.as_mut_vec()[start..].rotate_left(length);
    call.spend(length)
}

/// Returns the next offset and up to `limit` values. If both numbers are 0, returns all values
/// without an offset.
fn unpack(call: &NativeCall, limit: i64, offset: i64) -> NativeResult<MultiValue> {
    let bytes = call.bytes(1)?;
    let length = bytes.len();
    let (Ok(limit), Ok(offset)) = (usize::try_from(limit), usize::try_from(offset)) else {
        // Redis gives the length where its message says limit.
        return fail(format!(
            "Invalid request to unpack with offset of {offset} and limit of {length}."
        ));
    };
    let Some(rest) = bytes.get(offset..) else {
        return fail(format!("Start offset {offset} greater than input length {length}."));
    };
    let wants_all = limit == 0 && offset == 0;
    let mut reader = Reader { call, rest };
    let mut values = MultiValue::new();
    while !reader.rest.is_empty() && (wants_all || values.len() < limit) {
        if values.len() == MAX_VALUES {
            return too_many();
        }
        values.push_back(call.in_bulk(|| reader.value(0))?);
    }
    if !wants_all {
        let left = reader.rest.len();
        values.push_front(Value::Number(if left == 0 { -1.0 } else { (length - left) as f64 }));
    }
    Ok(values)
}

fn too_many<T>() -> NativeResult<T> {
    fail("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
}

#[derive(Clone, Copy)]
enum Container {
    Array,
    Map,
}

struct Reader<'a> {
    call: &'a NativeCall<'a>,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, length: u64) -> NativeResult<&'a [u8]> {
        match self.rest.split_off(..length as usize) {
            Some(bytes) => Ok(bytes),
            None => fail("Missing bytes in input."),
        }
    }

    /// Reads a marker, and the number or length that belongs to it.
    fn header(&mut self) -> NativeResult<(Marker, u64)> {
        use Marker as M;
        let marker = M::from_u8(self.take(1)?[0]);
        let width = match marker {
            M::FixPos(small) | M::FixStr(small) | M::FixArray(small) | M::FixMap(small) => {
                return Ok((marker, small.into()));
            }
            M::U8 | M::I8 | M::Str8 => 1,
            M::U16 | M::I16 | M::Str16 | M::Array16 | M::Map16 => 2,
            M::U32 | M::I32 | M::F32 | M::Str32 | M::Array32 | M::Map32 => 4,
            M::U64 | M::I64 | M::F64 => 8,
            _ => 0,
        };
        Ok((marker, self.take(width)?.iter().fold(0, |bits, &byte| (bits << 8) | u64::from(byte))))
    }

    fn value(&mut self, depth: usize) -> NativeResult<Value> {
        use Marker as M;
        self.call.spend(VALUE)?;
        let (marker, bits) = self.header()?;
        Ok(match marker {
            M::Null => Value::Nil,
            M::True | M::False => Value::Boolean(marker == M::True),
            M::FixPos(_) | M::U8 | M::U16 | M::U32 | M::U64 | M::I64 => {
                Value::Integer(bits.cast_signed())
            }
            M::FixNeg(small) => Value::Integer(small.into()),
            M::I8 => Value::Integer((bits as i8).into()),
            M::I16 => Value::Integer((bits as i16).into()),
            M::I32 => Value::Integer((bits as i32).into()),
            M::F32 => Value::Number(f32::from_bits(bits as u32).into()),
            M::F64 => Value::Number(f64::from_bits(bits)),
            M::FixStr(_) | M::Str8 | M::Str16 | M::Str32 => {
                return self.call.string(self.take(bits)?);
            }
            M::FixArray(_) | M::Array16 | M::Array32 => {
                return self.table(bits, Container::Array, depth + 1);
            }
            M::FixMap(_) | M::Map16 | M::Map32 => {
                return self.table(bits, Container::Map, depth + 1);
            }
            _ => return fail("Bad data format in input."),
        })
    }

    fn table(&mut self, count: u64, container: Container, depth: usize) -> NativeResult<Value> {
        if depth > MAX_UNPACK_DEPTH {
            return too_many();
        }
        self.call.spend(4 * VALUE)?;
        // Reserving room would give another order of keys than in Redis.
        let table = self.call.lua.create_table()?;
        for at in 1..=count {
            let key = match container {
                Container::Array => Value::Number(at as f64),
                Container::Map => self.value(depth)?,
            };
            let value = self.value(depth)?;
            if key.is_nil() || key.as_number().is_some_and(f64::is_nan) {
                let problem =
                    if key.is_nil() { b"table index is nil" } else { b"table index is NaN" };
                return throw(self.call.string(problem)?);
            }
            table.raw_set(key, value)?;
        }
        Ok(Value::Table(table))
    }
}
