//! Reads Go's format `gob`, to show messages with the names of their fields.

use std::collections::BTreeMap;
use std::fmt::Write;

// The numbers of Go's own types.
const BOOL: i64 = 1;
const INT: i64 = 2;
const UINT: i64 = 3;
const FLOAT: i64 = 4;
const BYTES: i64 = 5;
const STRING: i64 = 6;
const INTERFACE: i64 = 8;

/// Only the first and the last items of a longer slice or map are shown.
const MAX_ITEMS: u64 = 6;
const MAX_STRING: usize = 200;
const MAX_DEPTH: usize = 32;

#[derive(Clone)]
enum Type {
    /// An array or a slice, with the type of its items.
    List(i64),
    Struct(Vec<(String, i64)>),
    Map(i64, i64),
    /// A type that encodes itself.
    Opaque,
}

struct Reader<'a> {
    rest: &'a [u8],
    types: BTreeMap<i64, Type>,
}

/// Formats a value almost as Go's `%+v` does. Returns `None` if the bytes aren't one value.
pub(crate) fn show(bytes: &[u8]) -> Option<String> {
    let mut reader = Reader { rest: bytes, types: BTreeMap::new() };
    let _length = reader.uint()?;
    let id = reader.types_and_id()?;
    let text = reader.outer_value(id, 0)?;
    reader.rest.is_empty().then_some(text)
}

/// Returns the `int`s and `string`s that are in an `interface{}` anywhere in the bytes, from the
/// last to the first.
pub(crate) fn commands_from_end(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..bytes.len()).rev().filter_map(|at| {
        let (id, rest) = match &bytes[at..] {
            [3, b'i', b'n', b't', 4, rest @ ..] => (INT, rest),
            [6, b's', b't', b'r', b'i', b'n', b'g', 12, rest @ ..] => (STRING, rest),
            _ => return None,
        };
        let mut reader = Reader { rest, types: BTreeMap::new() };
        let (_length, _field) = (reader.uint()?, reader.uint()?);
        Some(if id == INT { reader.int()?.to_string().into() } else { reader.bytes()?.to_vec() })
    })
}

impl<'a> Reader<'a> {
    fn take(&mut self, length: u64) -> Option<&'a [u8]> {
        self.rest.split_off(..usize::try_from(length).ok()?)
    }

    fn uint(&mut self) -> Option<u64> {
        let first = self.take(1)?[0];
        if first < 128 {
            return Some(first.into());
        }
        let digits = self.take(256 - u64::from(first))?;
        Some(digits.iter().fold(0, |number, digit| number << 8 | u64::from(*digit)))
    }

    fn int(&mut self) -> Option<i64> {
        let bits = self.uint()?;
        let half = (bits >> 1).cast_signed();
        Some(if bits & 1 == 0 { half } else { !half })
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.uint()?;
        self.take(length)
    }

    /// Calls `read` with the number of each field of a struct that isn't zero.
    fn fields(&mut self, read: &mut dyn FnMut(&mut Self, u64) -> Option<()>) -> Option<()> {
        let mut next = 0_u64;
        loop {
            match self.uint()? {
                0 => return Some(()),
                distance => next = next.checked_add(distance)?,
            }
            read(self, next - 1)?;
        }
    }

    /// Reads the definitions of types that precede a value, and returns the type of the value.
    fn types_and_id(&mut self) -> Option<i64> {
        loop {
            let id = self.int()?;
            if id >= 0 {
                return Some(id);
            }
            self.fields(&mut |reader, kind| {
                let defined = reader.definition(kind)?;
                reader.types.insert(id.checked_neg()?, defined);
                Some(())
            })?;
            let _length = self.uint()?;
        }
    }

    fn definition(&mut self, kind: u64) -> Option<Type> {
        let (mut numbers, mut fields) = (Vec::new(), Vec::new());
        self.fields(&mut |reader, field| {
            match (kind, field) {
                (_, 0) => _ = reader.name_and_id()?,
                (2, _) => {
                    for _ in 0..reader.uint()? {
                        fields.push(reader.name_and_id()?);
                    }
                }
                _ => numbers.push(reader.int()?),
            }
            Some(())
        })?;
        Some(match kind {
            0 | 1 => Type::List(*numbers.first()?),
            2 => Type::Struct(fields),
            3 => Type::Map(*numbers.first()?, *numbers.get(1)?),
            _ => Type::Opaque,
        })
    }

    fn name_and_id(&mut self) -> Option<(String, i64)> {
        let (mut name, mut id) = (String::new(), 0);
        self.fields(&mut |reader, field| {
            if field == 0 {
                name = String::from_utf8_lossy(reader.bytes()?).into_owned();
            } else {
                id = reader.int()?;
            }
            Some(())
        })?;
        Some((name, id))
    }

    /// Reads a value that isn't part of another. Unless it is a struct, a 0 precedes it.
    fn outer_value(&mut self, id: i64, depth: usize) -> Option<String> {
        if !matches!(self.types.get(&id), Some(Type::Struct(_))) {
            self.uint()?;
        }
        self.value(id, depth)
    }

    fn value(&mut self, id: i64, depth: usize) -> Option<String> {
        if depth > MAX_DEPTH {
            return None;
        }
        Some(match id {
            BOOL => (self.uint()? != 0).to_string(),
            INT => self.int()?.to_string(),
            UINT => self.uint()?.to_string(),
            FLOAT => f64::from_bits(self.uint()?.swap_bytes()).to_string(),
            BYTES => format!("<{} bytes>", self.bytes()?.len()),
            STRING => show_string(self.bytes()?),
            INTERFACE if self.bytes()?.is_empty() => "nil".to_string(),
            INTERFACE => {
                let (id, _length) = (self.types_and_id()?, self.uint()?);
                self.outer_value(id, depth + 1)?
            }
            _ => match self.types.get(&id)?.clone() {
                Type::List(item) => format!("[{}]", self.items(None, item, depth + 1)?),
                Type::Map(key, item) => format!("map[{}]", self.items(Some(key), item, depth + 1)?),
                Type::Struct(fields) => self.structure(&fields, depth + 1)?,
                Type::Opaque => format!("<{} bytes>", self.bytes()?.len()),
            },
        })
    }

    fn items(&mut self, key: Option<i64>, item: i64, depth: usize) -> Option<String> {
        let (count, mut shown) = (self.uint()?, Vec::new());
        for number in 1..=count {
            let mut text = String::new();
            if let Some(key) = key {
                text = self.value(key, depth)? + ":";
            }
            text += &self.value(item, depth)?;
            // An array of numbers, such as the groups of the shards, is short enough.
            if number < MAX_ITEMS || number == count || item == INT && count <= 16 {
                shown.push(text);
            } else if number == MAX_ITEMS {
                shown.push(format!("<{} more>", count - MAX_ITEMS));
            }
        }
        Some(shown.join(" "))
    }

    fn structure(&mut self, fields: &[(String, i64)], depth: usize) -> Option<String> {
        let mut values = vec![None; fields.len()];
        self.fields(&mut |reader, field| {
            let at = usize::try_from(field).ok()?;
            values[at] = Some(reader.value(fields.get(at)?.1, depth)?);
            Some(())
        })?;
        let mut text = String::new();
        for ((name, id), value) in fields.iter().zip(&values) {
            let _ = write!(text, " {name}:{}", value.as_deref().unwrap_or(self.zero(*id)));
        }
        Some(format!("{{{}}}", text.trim_start()))
    }

    /// Returns the value of a field that was left out.
    fn zero(&self, id: i64) -> &'static str {
        match (id, self.types.get(&id)) {
            (BOOL, _) => "false",
            (INT | UINT | FLOAT, _) => "0",
            (STRING, _) => "\"\"",
            (BYTES, _) | (_, Some(Type::List(_))) => "[]",
            _ => "nil",
        }
    }
}

fn show_string(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_STRING)]);
    if bytes.len() > MAX_STRING {
        format!("{text:?}<{} bytes>", bytes.len())
    } else {
        format!("{text:?}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What Go 1.26 writes for the value that the first test shows.
    const ARGS: &[u8] =
        b"L\x7f\x03\x01\x01\x04Args\x01\xff\x80\x00\x01\x06\x01\x04Term\x01\x04\x00\
        \x01\x02Ok\x01\x02\x00\x01\x07Entries\x01\xff\x84\x00\x01\x06Groups\x01\xff\x88\x00\x01\x04\
        Data\x01\n\x00\x01\x04Note\x01\x0c\x00\x00\x00\x1b\xff\x83\x02\x01\x01\x0c[]main.Entry\x01\
        \xff\x84\x00\x01\xff\x82\x00\x00(\xff\x81\x03\x01\x01\x05Entry\x01\xff\x82\x00\x01\x02\x01\
        \x04Term\x01\x04\x00\x01\x07Command\x01\x10\x00\x00\x00!\xff\x87\x04\x01\x01\x10map[int][]\
        string\x01\xff\x88\x00\x01\x04\x01\xff\x86\x00\x00\x0c\xff\x85\x02\x01\x02\xff\x86\x00\x01\
        \x0c\x00\x00P\xff\x80\x01\xfe\x02W\x02\x04\x01\x02\x01\x03int\x04\x03\x00\xff\xca\x00\x01\
        \x02\x01\x06string\x0c\x03\x00\x01x\x00\x01\x04\x01\x07main.Op\xff\x89\x03\x01\x01\x02Op\
        \x01\xff\x8a\x00\x01\x02\x01\x03Key\x01\x0c\x00\x01\x03Seq\x01\x06\x00\x00\x00\x1a\xff\x8a\
        \x07\x01\x02k\n\x01\x07\x00\x00\x01\x04\x00\x01\x01\x02\x01\x01a\x01\x03\x01\x02\x03\x00";

    #[test]
    fn a_value_has_its_fields_and_commands() {
        let expected = "{Term:-300 Ok:false Entries:[{Term:1 Command:101} {Term:1 Command:\"x\"} \
                        {Term:2 Command:{Key:\"k\\n\" Seq:7}} {Term:2 Command:nil}] \
                        Groups:map[1:[\"a\"]] Data:<3 bytes> Note:\"\"}";
        assert_eq!(show(ARGS).as_deref(), Some(expected));
        assert_eq!(commands_from_end(ARGS).collect::<Vec<_>>(), [&b"x"[..], b"101"]);
    }

    #[test]
    fn damaged_bytes_cause_no_panic() {
        for at in 0..ARGS.len() {
            assert_eq!(show(&ARGS[..at]), None);
            for byte in 0..=u8::MAX {
                let damaged = [&ARGS[..at], &[byte], &ARGS[at + 1..]].concat();
                assert!(show(&damaged).is_none_or(|it| it.len() < 10_000));
                assert!(commands_from_end(&damaged).count() <= 2);
            }
        }
    }
}
