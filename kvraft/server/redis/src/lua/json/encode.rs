//! `cjson.encode`.

use mlua::{Table, Value};

use super::{Settings, Switch};
use crate::lua::{
    call::{NativeCall, NativeResult, fail, type_name},
    numbers,
    tables::{ArrayShape, array_shape},
};

pub(super) fn encode(call: &NativeCall, settings: Settings) -> NativeResult<Value> {
    let mut encoder = Encoder { call, settings, out: Vec::with_capacity(128) };
    encoder.value(call.value(1), 0)?;
    call.string(&encoder.out)
}

fn refuse<T>(kind: &str, reason: &str) -> NativeResult<T> {
    fail(format!("Cannot serialise {kind}: {reason}"))
}

/// Its recursive methods are short, because 1,000 levels of them must fit on the stack.
struct Encoder<'a> {
    call: &'a NativeCall<'a>,
    settings: Settings,
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn put(&mut self, bytes: &[u8]) -> NativeResult {
        self.call.append(&mut self.out, bytes)
    }

    fn value(&mut self, value: &Value, depth: i64) -> NativeResult {
        let Value::Table(table) = value else { return self.scalar(value) };
        match self.array_length(table, depth + 1)? {
            0 => self.object(table, depth + 1),
            length => self.array(table, length, depth + 1),
        }
    }

    /// Returns 0 for a table that becomes an object.
    fn array_length(&self, table: &Table, depth: i64) -> NativeResult<i64> {
        let Settings { sparse_convert, sparse_ratio, sparse_safe, encode_depth, .. } =
            self.settings;
        if depth > encode_depth {
            return fail(format!("Cannot serialise, excessive nesting ({depth})"));
        }
        let ArrayShape { count, highest } = array_shape(self.call, table)?.unwrap_or_default();
        if highest > super::MAX_INT {
            Ok(0)
        } else if sparse_ratio == 0 || highest <= sparse_safe.max(count * sparse_ratio) {
            Ok(highest)
        } else if sparse_convert == Switch::On {
            Ok(0)
        } else {
            refuse("table", "excessively sparse array")
        }
    }

    fn array(&mut self, list: &Table, length: i64, depth: i64) -> NativeResult {
        for at in 1..=length {
            self.out.push(if at == 1 { b'[' } else { b',' });
            self.value(&list.raw_get(at)?, depth)?;
        }
        self.put(b"]")
    }

    fn object(&mut self, table: &Table, depth: i64) -> NativeResult {
        self.out.push(b'{');
        for pair in &mut table.pairs::<Value, Value>() {
            let (key, value) = &pair?;
            self.key(key)?;
            self.value(value, depth)?;
            self.out.push(b',');
        }
        self.out.pop_if(|last| *last == b',');
        self.put(b"}")
    }

    fn key(&mut self, key: &Value) -> NativeResult {
        self.out.push(b'"');
        match (key, numbers::of(key)) {
            (Value::String(text), _) => self.escape(&text.as_bytes())?,
            (_, Some(number)) => self.number(number)?,
            _ => return refuse(type_name(key), "table key must be a number or string"),
        }
        self.put(b"\":")
    }

    fn scalar(&mut self, value: &Value) -> NativeResult {
        match (value, numbers::of(value)) {
            (_, Some(number)) => self.number(number),
            (Value::Nil | Value::LightUserData(_), _) => self.put(b"null"),
            (Value::Boolean(is_true), _) => self.put(if *is_true { b"true" } else { b"false" }),
            (Value::String(text), _) => {
                self.out.push(b'"');
                self.escape(&text.as_bytes())?;
                self.put(b"\"")
            }
            _ => refuse(type_name(value), "type not supported"),
        }
    }

    fn number(&mut self, number: f64) -> NativeResult {
        let digits = self.settings.precision.cast_unsigned() as usize;
        match self.settings.encode_invalid {
            Switch::Off if !number.is_finite() => refuse("number", "must not be NaN or Inf"),
            Switch::Null if !number.is_finite() => self.put(b"null"),
            _ if number.is_nan() => self.put(b"nan"),
            _ => self.put(numbers::rounded(number, digits).as_bytes()),
        }
    }

    fn escape(&mut self, mut text: &[u8]) -> NativeResult {
        let is_special = |byte: &u8| matches!(byte, ..32 | 127 | b'"' | b'/' | b'\\');
        while let Some(at) = text.iter().position(is_special) {
            self.put(&text[..at])?;
            match text[at] {
                8 => self.put(b"\\b"),
                12 => self.put(b"\\f"),
                b'\t' => self.put(b"\\t"),
                b'\n' => self.put(b"\\n"),
                b'\r' => self.put(b"\\r"),
                byte @ (..32 | 127) => self.put(format!("\\u{byte:04x}").as_bytes()),
                byte => self.put(&[b'\\', byte]),
            }?;
            text = &text[at + 1..];
        }
        self.put(text)
    }
}
