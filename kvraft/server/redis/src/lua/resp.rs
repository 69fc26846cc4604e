//! Converts between RESP and Lua's values.

use std::str::FromStr;

use mlua::{Table, Value};

use super::{
    call::{NativeCall, NativeResult, fail, until_nul},
    interface::Stop,
    limits::VALUE,
    numbers,
};

/// The most tables around a value in a reply.
const MAX_DEPTH: usize = 250;

/// Returns a table with one field.
pub(super) fn tagged(call: &NativeCall, tag: &str, value: Value) -> NativeResult<Value> {
    Ok(Value::Table(call.lua.create_table_from([(tag, value)])?))
}

/// Returns the table for an error. A single word gets the code `ERR`.
pub(super) fn error_table(call: &NativeCall, text: &[u8]) -> NativeResult<Value> {
    let (code, message) = match memchr::memchr(b' ', text) {
        Some(space) => text.split_at(space + 1),
        None => (&b"ERR "[..], text),
    };
    let start = message.iter().take_while(|&&byte| is_line_break(byte)).count();
    tagged(call, "err", call.string(&[code, trim_end(&message[start..])].concat())?)
}

fn is_line_break(byte: u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

fn trim_end(text: &[u8]) -> &[u8] {
    &text[..text.iter().rposition(|&byte| !is_line_break(byte)).map_or(0, |last| last + 1)]
}

fn valid<T>(part: Option<T>) -> NativeResult<T> {
    match part {
        Some(part) => Ok(part),
        None => fail("the reply of a command is invalid; please report this bug"),
    }
}

fn parse<T: FromStr>(line: &[u8]) -> NativeResult<T> {
    valid(str::from_utf8(line).ok().and_then(|line| line.parse().ok()))
}

/// Takes `length` bytes and a line break.
fn take<'a>(input: &mut &'a [u8], length: usize) -> NativeResult<&'a [u8]> {
    Ok(&valid(input.split_off(..length.saturating_add(2)))?[..length])
}

/// Takes the reply of a command from `input`.
pub(super) fn read(call: &NativeCall, input: &mut &[u8]) -> NativeResult<Value> {
    call.spend(VALUE)?;
    let length = valid(input.iter().position(|&byte| byte == b'\r'))?;
    let (&kind, line) = valid(take(input, length)?.split_first())?;
    match kind {
        b'$' | b'*' if line == b"-1" => Ok(Value::Boolean(false)),
        b'$' => call.string(take(input, parse(line)?)?),
        b':' => Ok(Value::Integer(parse(line)?)),
        b'_' => Ok(Value::Nil),
        b'#' => Ok(Value::Boolean(line == b"t")),
        b'+' => tagged(call, "ok", call.string(line)?),
        b',' => tagged(call, "double", Value::Number(parse(line)?)),
        b'(' => tagged(call, "big_number", call.string(line)?),
        b'-' => {
            let error = error_table(call, line)?;
            valid(error.as_table())?.raw_set("ignore_error_stats_update", true)?;
            Ok(error)
        }
        b'=' => {
            let (format, text) = valid(take(input, parse(line)?)?.split_at_checked(4))?;
            let fields = [("string", call.string(text)?), ("format", call.string(&format[..3])?)];
            tagged(call, "verbatim_string", Value::Table(call.lua.create_table_from(fields)?))
        }
        b'*' => {
            let count: usize = parse(line)?;
            let list = call.lua.create_table_with_capacity(count.min(input.len()), 0)?;
            for at in 1..=count {
                list.raw_seti(at, read(call, input)?)?;
            }
            Ok(Value::Table(list))
        }
        b'%' | b'~' => {
            let table = call.lua.create_table()?;
            for _ in 0..parse::<usize>(line)? {
                let key = read(call, input)?;
                let value = if kind == b'%' { read(call, input)? } else { Value::Boolean(true) };
                table.raw_set(key, value)?;
            }
            tagged(call, if kind == b'%' { "map" } else { "set" }, Value::Table(table))
        }
        _ => valid(None),
    }
}

/// Writes the reply of a script. It ignores metatables, so it runs no Lua code.
pub(super) struct Writer<'a> {
    call: &'a NativeCall<'a>,
    is_resp3: bool,
    out: &'a mut Vec<u8>,
    max_length: usize,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(call: &'a NativeCall, is_resp3: bool, out: &'a mut Vec<u8>) -> Self {
        Self { call, is_resp3, max_length: out.len() + call.state.limits.max_reply.get(), out }
    }

    fn put(&mut self, bytes: &[u8]) -> NativeResult {
        if self.out.len() + bytes.len() > self.max_length {
            return Err(Stop::Reply.into());
        }
        self.out.extend_from_slice(bytes);
        self.call.spend(bytes.len())
    }

    /// Writes a line. Line breaks in the text become spaces.
    pub(crate) fn line(&mut self, kind: u8, text: &[u8]) -> NativeResult {
        self.put(&[kind])?;
        self.end_line(text)
    }

    fn end_line(&mut self, text: &[u8]) -> NativeResult {
        let start = self.out.len();
        self.put(text)?;
        for byte in self.out[start..].iter_mut().filter(|byte| is_line_break(**byte)) {
            *byte = b' ';
        }
        self.put(b"\r\n")
    }

    fn bulk(&mut self, kind: u8, bytes: &[u8]) -> NativeResult {
        self.line(kind, bytes.len().to_string().as_bytes())?;
        self.put(bytes)?;
        self.put(b"\r\n")
    }

    /// Writes a number of a kind that RESP2 sends as a string.
    fn numeral(&mut self, kind: u8, text: &[u8]) -> NativeResult {
        if self.is_resp3 {
            return self.line(kind, text);
        }
        self.line(b'$', text.len().to_string().as_bytes())?;
        self.end_line(text)
    }

    pub(crate) fn value(&mut self, value: &Value, depth: usize) -> NativeResult {
        if depth > MAX_DEPTH {
            return Err(Stop::Fixed("has a reply with more than 250 levels").into());
        }
        if let Some(number) = numbers::of(value) {
            return self.line(b':', numbers::truncate(number).to_string().as_bytes());
        }
        // Booleans keep their meaning only for a script that has chosen RESP3.
        let has_booleans = self.call.state.buffers.borrow().is_resp3;
        match value {
            Value::String(text) => self.bulk(b'$', &text.as_bytes()),
            Value::Table(table) if self.scalar(table)? => Ok(()),
            Value::Table(table) => self.collection(table, depth + 1),
            Value::Boolean(is_true) if has_booleans && self.is_resp3 => {
                self.line(b'#', if *is_true { b"t" } else { b"f" })
            }
            Value::Boolean(true) => self.put(b":1\r\n"),
            Value::Boolean(false) if has_booleans => self.put(b":0\r\n"),
            _ => self.put(if self.is_resp3 { b"_\r\n" } else { b"$-1\r\n" }),
        }
    }

    /// Writes a table that stands for a single value. Returns false for other tables.
    fn scalar(&mut self, table: &Table) -> NativeResult<bool> {
        self.call.step()?;
        if let Value::String(text) = table.raw_get("err")? {
            self.line(b'-', trim_end(until_nul(&text.as_bytes())))?;
        } else if let Value::String(text) = table.raw_get("ok")? {
            self.line(b'+', until_nul(&text.as_bytes()))?;
        } else if let Some(number) = numbers::of(&table.raw_get("double")?) {
            let number = if number.is_nan() { number.abs() } else { number };
            self.numeral(b',', numbers::exact(number).as_bytes())?;
        } else if let Value::String(digits) = table.raw_get("big_number")? {
            self.numeral(b'(', &digits.as_bytes())?;
        } else if let Value::Table(fields) = table.raw_get("verbatim_string")?
            && let Value::String(format) = fields.raw_get("format")?
            && let Value::String(text) = fields.raw_get("string")?
        {
            if self.is_resp3 {
                let format = [until_nul(&format.as_bytes()), b"   "].concat();
                self.bulk(b'=', &[&format[..3], b":", &text.as_bytes()].concat())?;
            } else {
                self.bulk(b'$', &text.as_bytes())?;
            }
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Writes a table as a map, a set or an array.
    fn collection(&mut self, table: &Table, depth: usize) -> NativeResult {
        let start = self.out.len();
        let (kind, count) = if let Value::Table(map) = table.raw_get("map")? {
            let count = self.entries(&map, true, depth)?;
            if self.is_resp3 { (b'%', count) } else { (b'*', 2 * count) }
        } else if let Value::Table(set) = table.raw_get("set")? {
            let count = self.entries(&set, false, depth)?;
            if self.is_resp3 { (b'~', count) } else { (b'*', count) }
        } else {
            let mut count = 0;
            for element in table.sequence_values() {
                self.value(&element?, depth)?;
                count += 1;
            }
            (b'*', count)
        };
        // The header comes first, but its count is known last.
        let length = self.out.len() - start;
        self.line(kind, count.to_string().as_bytes())?;
        self.out[start..].rotate_left(length);
        self.call.spend(length)
    }

    /// Writes the keys of a table, and for a map also its values. Returns the number of keys.
    fn entries(&mut self, table: &Table, has_values: bool, depth: usize) -> NativeResult<usize> {
        let mut count = 0;
        for pair in table.pairs() {
            let (key, value) = pair?;
            self.value(&key, depth)?;
            if has_values {
                self.value(&value, depth)?;
            }
            count += 1;
        }
        Ok(count)
    }
}
