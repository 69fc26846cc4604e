//! Turns bytes into values. No length in the input makes it allocate.

use super::{
    ARRAY, BIG_NEGATIVE, BIG_UNSIGNED, BYTES, END, Error, F32, F64, FALSE, MAP, NEGATIVE, NULL,
    Result, SOME, STATE_DEPTH, TAG, TEXT, TRUE, UNSIGNED, too_deep, unknown_field,
};
use crate::state::frozen::{Place, Visit};
use crate::state::handover::{self, TABLE};
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Error as _, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::ops::Range;

/// The name with which `serde_json::value::RawValue` calls serde. It writes a struct, and reads a
/// newtype struct.
const RAW_JSON: &str = "$serde_json::private::RawValue";

/// The bytes that serde has read without naming a type, in order. It does that for `flatten`,
/// `untagged` and `tag`, and then drops unknown fields without telling the decoder.
pub(crate) type Buffered = Vec<Range<usize>>;

/// Decodes a value with at most `depth` levels of arrays and maps.
///
/// A field that the type lacks must be empty. Otherwise a server with another version of the
/// program would silently differ.
pub(crate) fn decode<'de, T: Deserialize<'de>>(bytes: &'de [u8], depth: usize) -> Result<T> {
    Decoder::new(bytes, depth).read_all()
}

/// Decodes a value, and skips the fields that the type lacks.
pub(crate) fn decode_known<'de, T: Deserialize<'de>>(bytes: &'de [u8], depth: usize) -> Result<T> {
    Decoder { skips_fields: true, ..Decoder::new(bytes, depth) }.read_all()
}

/// Decodes the first value as [`decode`] does, and leaves the rest in `bytes`.
pub(crate) fn decode_next<'de, T: Deserialize<'de>>(
    bytes: &mut &'de [u8],
    depth: usize,
    buffered: &mut Buffered,
) -> Result<T> {
    let mut decoder = Decoder { buffered: Some(buffered), ..Decoder::new(bytes, depth) };
    let value = T::deserialize(&mut decoder)?;
    *bytes = decoder.rest;
    Ok(value)
}

/// Decodes a state whose tables are in `places`. A place without a table gets an empty one, if the
/// state has a table there.
pub(crate) fn decode_root<'de, T: Deserialize<'de>>(
    root: &'de [u8],
    places: &mut [Place],
    buffered: Option<&mut Buffered>,
) -> Result<T> {
    for place in &mut *places {
        place.visit = Visit::NotReached;
    }
    let mut decoder = Decoder { places, buffered, ..Decoder::new(root, STATE_DEPTH) };
    let state = decoder.read_all();
    let read = root.len() - decoder.rest.len();
    for place in places {
        if place.visit == Visit::NotReached && place.offset < read {
            place.visit = Visit::Passed;
        }
    }
    state
}

pub(super) struct Decoder<'de, 'a> {
    pub rest: &'de [u8],
    /// The length of all input.
    length: usize,
    places: &'a mut [Place],
    buffered: Option<&'a mut Buffered>,
    depth_left: usize,
    skips_fields: bool,
    /// The names of the latest field and struct.
    field: &'de str,
    type_name: &'static str,
}

/// The start of a value.
pub(super) enum Item<'de> {
    Unsigned(u128),
    Negative(i128),
    F32(f32),
    F64(f64),
    Bool(bool),
    Bytes(&'de [u8]),
    Text(&'de str),
    Null,
    Some,
    Array,
    Map,
}

impl<'de> Decoder<'de, '_> {
    pub(crate) fn new(bytes: &'de [u8], depth: usize) -> Self {
        Self {
            rest: bytes,
            length: bytes.len(),
            places: &mut [],
            buffered: None,
            depth_left: depth,
            skips_fields: false,
            field: "",
            type_name: "",
        }
    }

    pub(crate) fn offset(&self) -> usize {
        self.length - self.rest.len()
    }

    #[inline]
    fn visit_next<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value> {
        let item = self.item()?;
        self.visit(&item, visitor)
    }

    fn read_all<T: Deserialize<'de>>(&mut self) -> Result<T> {
        let value = T::deserialize(&mut *self)?;
        if self.rest.is_empty() { Ok(value) } else { Err(self.unexpected()) }
    }

    /// Gives a `Table` the rows of its place, if it has one.
    fn visit_table<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value> {
        let offset = self.offset();
        let Ok(index) = self.places.binary_search_by_key(&offset, |place| place.offset) else {
            return visitor.visit_newtype_struct(self);
        };
        let mut table = self.places[index].table.take();
        let (result, is_claimed) =
            handover::offer(&mut table, || visitor.visit_newtype_struct(&mut *self));
        let place = &mut self.places[index];
        place.table = table;
        place.visit = if is_claimed { Visit::Claimed } else { Visit::Passed };
        result
    }

    #[cold]
    fn unexpected(&self) -> Error {
        Error::custom(format_args!("unexpected data, {} bytes before the end", self.rest.len()))
    }

    fn take(&mut self, length: u64) -> Result<&'de [u8]> {
        let taken = usize::try_from(length).ok().and_then(|it| self.rest.split_off(..it));
        taken.ok_or_else(|| self.unexpected())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or_else(|| self.unexpected())?;
        self.rest = rest;
        Ok(*bytes)
    }

    /// Skips these bytes if they come next.
    #[inline]
    pub(crate) fn skip(&mut self, bytes: &[u8]) -> bool {
        self.rest.strip_prefix(bytes).map(|rest| self.rest = rest).is_some()
    }

    pub(crate) fn item(&mut self) -> Result<Item<'de>> {
        let [first] = self.array()?;
        let number = match first {
            FALSE | TRUE => return Ok(Item::Bool(first == TRUE)),
            NULL => return Ok(Item::Null),
            ARRAY => return Ok(Item::Array),
            MAP => return Ok(Item::Map),
            F32 => return self.array().map(f32::from_be_bytes).map(Item::F32),
            F64 => return self.array().map(f64::from_be_bytes).map(Item::F64),
            TAG if self.skip(&[SOME]) => return Ok(Item::Some),
            BIG_UNSIGNED if self.skip(&[BYTES + 16]) => {
                return self.array().map(u128::from_be_bytes).map(Item::Unsigned);
            }
            BIG_NEGATIVE if self.skip(&[BYTES + 16]) => {
                let number = i128::try_from(u128::from_be_bytes(self.array()?));
                return number.map(|it| Item::Negative(!it)).map_err(Error::custom);
            }
            _ => match first & 0x1f {
                small @ 0..24 => small.into(),
                24 => u8::from_be_bytes(self.array()?).into(),
                25 => u16::from_be_bytes(self.array()?).into(),
                26 => u32::from_be_bytes(self.array()?).into(),
                27 => u64::from_be_bytes(self.array()?),
                _ => return Err(self.unexpected()),
            },
        };
        match first & 0xe0 {
            UNSIGNED => Ok(Item::Unsigned(number.into())),
            NEGATIVE => Ok(Item::Negative(!i128::from(number))),
            BYTES => self.take(number).map(Item::Bytes),
            TEXT => str::from_utf8(self.take(number)?).map(Item::Text).map_err(Error::custom),
            _ => Err(self.unexpected()),
        }
    }

    /// Reads the contents of an item, and the bytes that `end` it.
    fn nested<T>(&mut self, end: &[u8], read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth_left = self.depth_left.checked_sub(1).ok_or_else(too_deep)?;
        let value = read(self)?;
        self.depth_left += 1;
        if self.skip(end) {
            Ok(value)
        } else {
            Err(Error::custom("more elements than the type has"))
        }
    }

    fn visit<V: Visitor<'de>>(&mut self, item: &Item<'de>, visitor: V) -> Result<V::Value> {
        match *item {
            Item::Unsigned(number) => match u64::try_from(number) {
                Ok(number) => visitor.visit_u64(number),
                Err(_) => visitor.visit_u128(number),
            },
            Item::Negative(number) => match i64::try_from(number) {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => visitor.visit_i128(number),
            },
            Item::F32(number) => visitor.visit_f32(number),
            Item::F64(number) => visitor.visit_f64(number),
            Item::Bool(value) => visitor.visit_bool(value),
            Item::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Item::Text(text) => visitor.visit_borrowed_str(text),
            Item::Null => visitor.visit_unit(),
            Item::Some => self.nested(&[], |it| visitor.visit_some(it)),
            Item::Array => self.nested(&[END], |it| visitor.visit_seq(it)),
            Item::Map => self.nested(&[END], |it| visitor.visit_map(it)),
        }
    }
}

/// Implements methods that read the next value, whatever it is.
macro_rules! next_value {
    ($($method:ident($($unused:ty),*))*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value> {
            self.visit_next(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Decoder<'de, '_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        // The range includes those of the values within it.
        let Some(buffered) = self.buffered.take() else { return self.visit_next(visitor) };
        let start = self.offset();
        let value = self.visit_next(visitor);
        buffered.push(start..self.offset());
        self.buffered = Some(buffered);
        value
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.skip(&[NULL]) {
            return visitor.visit_none();
        }
        self.skip(&[TAG, SOME]);
        self.nested(&[], |it| visitor.visit_some(it))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &str,
        visitor: V,
    ) -> Result<V::Value> {
        match name {
            TABLE => self.visit_table(visitor),
            RAW_JSON => self.visit_next(visitor),
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.item()? {
            Item::Text(name) => visitor.visit_enum(name.into_deserializer()),
            Item::Map => {
                self.nested(&[END], |it| visitor.visit_enum(MapAccessDeserializer::new(it)))
            }
            other => self.visit(&other, visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        self.type_name = name;
        self.visit_next(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let item = self.item()?;
        if let Item::Text(name) = item {
            self.field = name;
        }
        self.visit(&item, visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let item = self.item()?;
        let is_empty = match item {
            Item::Unsigned(0)
            | Item::F32(0.0)
            | Item::F64(0.0)
            | Item::Bool(false)
            | Item::Bytes([])
            | Item::Null => true,
            // A struct with `#[serde(tag)]` writes its name, and never reads it.
            Item::Text(text) => text.is_empty() || text == self.type_name,
            Item::Array | Item::Map => self.rest.first() == Some(&END),
            _ => false,
        };
        if is_empty || self.skips_fields {
            return self.visit(&item, visitor);
        }
        Err(unknown_field(self.field))
    }

    next_value! {
        deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_unit() deserialize_unit_struct(&str) deserialize_seq() deserialize_map()
        deserialize_tuple(usize) deserialize_tuple_struct(&str, usize)
    }
}

impl<'de> SeqAccess<'de> for Decoder<'de, '_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if self.rest.first() == Some(&END) { Ok(None) } else { seed.deserialize(self).map(Some) }
    }
}

impl<'de> MapAccess<'de> for Decoder<'de, '_> {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value> {
        seed.deserialize(self)
    }
}
