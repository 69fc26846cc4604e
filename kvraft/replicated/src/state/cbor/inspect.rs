//! Looks at encoded values without knowing their types. The bytes come from the encoder.

use super::decoder::{Decoder, Item};
use super::{END, Result};
use crate::state::difference::{is_identifier, step_to};
use crate::state::digest::mix;
use std::fmt::Write;
use xxhash_rust::xxh3::xxh3_64;

/// How empty values are described.
const EMPTY: [&str; 9] = ["null", "false", "0", "0.0", "0.0f32", "\"\"", "b\"\"", "[]", "{}"];

/// Returns a number that is the same for values which differ only in the order of elements.
pub(crate) fn unordered_digest(bytes: &[u8]) -> Option<u64> {
    digest(&mut Decoder::new(bytes, 0)).ok()
}

fn digest(decoder: &mut Decoder<'_, '_>) -> Result<u64> {
    let start = decoder.rest;
    let item = decoder.item()?;
    let mut sum = xxh3_64(&start[..start.len() - decoder.rest.len()]);
    match item {
        Item::Some => sum = mix(sum, digest(decoder)?),
        Item::Array | Item::Map => {
            while !decoder.skip(&[END]) {
                let key = if matches!(item, Item::Map) { digest(decoder)? } else { 0 };
                sum = sum.wrapping_add(mix(key, digest(decoder)?));
            }
        }
        _ => {}
    }
    Ok(sum)
}

/// A number, a text, a byte string or `true` within a value. It isn't empty.
pub(crate) struct Leaf<'a> {
    /// Covers the keys that lead to it, but no places in lists.
    pub digest: u64,
    /// The last of these keys that is a text.
    pub field: &'a str,
    /// The offset of a byte whose lowest bit can be flipped to get another value of its kind.
    pub offset: usize,
}

pub(crate) fn visit_leaves<'a>(bytes: &'a [u8], visit: &mut dyn FnMut(Leaf<'a>)) -> Result {
    leaves(&mut Decoder::new(bytes, 0), 0, "", visit)
}

fn leaves<'a>(
    decoder: &mut Decoder<'a, '_>,
    path: u64,
    field: &'a str,
    visit: &mut dyn FnMut(Leaf<'a>),
) -> Result {
    let (rest, start) = (decoder.rest, decoder.offset());
    let offset = match decoder.item()? {
        Item::Unsigned(0)
        | Item::F32(0.0)
        | Item::F64(0.0)
        | Item::Bool(false)
        | Item::Bytes([])
        | Item::Text("")
        | Item::Null => return Ok(()),
        Item::Some => return leaves(decoder, path, field, visit),
        Item::Array => {
            while !decoder.skip(&[END]) {
                leaves(decoder, path, field, visit)?;
            }
            return Ok(());
        }
        Item::Map => {
            while !decoder.skip(&[END]) {
                let key = Decoder::new(decoder.rest, 0).item()?;
                let field = if let Item::Text(name) = key { name } else { field };
                let path = mix(path, digest(decoder)?);
                leaves(decoder, path, field, visit)?;
            }
            return Ok(());
        }
        // A type may round the last bits away.
        Item::F32(_) | Item::F64(_) => start + 2,
        _ => decoder.offset() - 1,
    };
    visit(Leaf { digest: mix(path, xxh3_64(&rest[..decoder.offset() - start])), field, offset });
    Ok(())
}

/// Returns a value as a text in the style of `Debug`.
pub(crate) fn describe(bytes: &[u8]) -> String {
    describe_as(bytes, Style::Value)
}

/// Does the same, but leaves out the fields that don't count when versions are compared.
#[cfg(any(feature = "testing", doc))]
pub(crate) fn describe_without_empty_fields(bytes: &[u8]) -> String {
    describe_as(bytes, Style::WithoutEmptyFields)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Style {
    Value,
    /// A name has no quotes.
    Key,
    WithoutEmptyFields,
}

fn describe_as(bytes: &[u8], style: Style) -> String {
    let mut text = String::new();
    if write_value(&mut Decoder::new(bytes, 0), style, &mut text).is_err() {
        text.push('?');
    }
    text
}

fn write_value(decoder: &mut Decoder<'_, '_>, style: Style, text: &mut String) -> Result {
    let _ = match decoder.item()? {
        Item::Unsigned(number) => write!(text, "{number}"),
        Item::Negative(number) => write!(text, "{number}"),
        Item::F32(number) => write!(text, "{number:?}f32"),
        Item::F64(number) => write!(text, "{number:?}"),
        Item::Bool(value) => write!(text, "{value}"),
        Item::Bytes(bytes) => write!(text, "b\"{}\"", bytes.escape_ascii()),
        Item::Text(name) if style == Style::Key && is_identifier(name) => text.write_str(name),
        Item::Text(value) => write!(text, "{value:?}"),
        Item::Null => text.write_str("null"),
        Item::Some => {
            text.push_str("Some(");
            write_value(decoder, style, text)?;
            text.write_char(')')
        }
        Item::Array => return write_items(decoder, ['[', ']'], style, text),
        Item::Map => return write_items(decoder, ['{', '}'], style, text),
    };
    Ok(())
}

fn write_items(
    decoder: &mut Decoder<'_, '_>,
    [open, close]: [char; 2],
    style: Style,
    text: &mut String,
) -> Result {
    text.push(open);
    let first = text.len();
    while !decoder.skip(&[END]) {
        let start = text.len();
        text.push_str(if start == first { "" } else { ", " });
        let mut is_field = false;
        if open == '{' {
            let key = text.len();
            write_value(decoder, Style::Key, text)?;
            is_field = is_identifier(&text[key..]);
            text.push_str(": ");
        }
        let value = text.len();
        write_value(decoder, style, text)?;
        if is_field && style == Style::WithoutEmptyFields && EMPTY.contains(&&text[value..]) {
            text.truncate(start);
        }
    }
    text.push(close);
    Ok(())
}

/// Returns the path to the value that begins at an offset, such as `tenants[3].journal`.
pub(crate) fn path_to(bytes: &[u8], offset: usize) -> String {
    let mut path = String::new();
    let _ = find(&mut Decoder::new(bytes, 0), bytes.len().saturating_sub(offset), &mut path);
    path.trim_start_matches('.').into()
}

/// Reads a value, until only `left` bytes are left. Returns whether it has got there.
fn find(decoder: &mut Decoder<'_, '_>, left: usize, path: &mut String) -> Result<bool> {
    if decoder.rest.len() == left {
        return Ok(true);
    }
    let item = decoder.item()?;
    if !matches!(item, Item::Array | Item::Map) {
        return if matches!(item, Item::Some) { find(decoder, left, path) } else { Ok(false) };
    }
    let (length, mut index) = (path.len(), 0_usize);
    while !decoder.skip(&[END]) {
        let mut key = String::new();
        if matches!(item, Item::Map) {
            write_value(decoder, Style::Key, &mut key)?;
        } else {
            key = index.to_string();
        }
        path.push_str(&step_to(&key));
        if find(decoder, left, path)? {
            return Ok(true);
        }
        path.truncate(length);
        index += 1;
    }
    Ok(false)
}
