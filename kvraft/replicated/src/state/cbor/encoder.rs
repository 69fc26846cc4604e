//! Turns values into bytes.

use super::{
    ARRAY, BIG_NEGATIVE, BIG_UNSIGNED, BYTES, END, Error, F32, F64, FALSE, MAP, NEGATIVE, NULL,
    Result, SOME, STATE_DEPTH, TAG, TEXT, TRUE, UNSIGNED, too_deep,
};
use crate::state::frozen::Place;
use crate::state::handover::{self, TABLE};
use serde::{Serialize, Serializer, ser};

/// A checksum of the types in a value, which its bytes don't show. Their order doesn't count. Only
/// one program can compare it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Types {
    sum: u64,
    /// A checksum of the first two variants. It depends on their order, so it isn't compared.
    pub kind: u16,
    variants: u8,
}

impl Types {
    #[inline]
    fn note(&mut self, name: &str) {
        let hash =
            name.bytes().fold(0_u64, |it, byte| it.wrapping_mul(1_000_003) ^ u64::from(byte));
        self.sum = self.sum.wrapping_add(hash);
    }

    #[inline]
    pub(crate) fn add(&mut self, other: Self) {
        self.sum = self.sum.wrapping_add(other.sum);
    }
}

impl PartialEq for Types {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.sum == other.sum
    }
}

/// Appends a value to `bytes`.
pub(crate) fn encode_into<T: Serialize + ?Sized>(value: &T, bytes: &mut Vec<u8>) -> Result<Types> {
    Encoder::run(value, bytes, None)
}

/// Appends a value to `bytes`, but with an empty map for each table. The tables go to `places`.
pub(crate) fn encode_root(
    value: &impl Serialize,
    bytes: &mut Vec<u8>,
    places: &mut Vec<Place>,
) -> Result<Types> {
    Encoder::run(value, bytes, Some(places))
}

struct Encoder<'a> {
    bytes: &'a mut Vec<u8>,
    depth_left: usize,
    places: Option<&'a mut Vec<Place>>,
    types: Types,
}

#[expect(clippy::unnecessary_wraps, reason = "serde's methods return these results")]
impl Encoder<'_> {
    #[inline]
    fn run<T: Serialize + ?Sized>(
        value: &T,
        bytes: &mut Vec<u8>,
        places: Option<&mut Vec<Place>>,
    ) -> Result<Types> {
        let mut encoder =
            Encoder { bytes, depth_left: STATE_DEPTH, places, types: Types::default() };
        value.serialize(&mut encoder)?;
        Ok(encoder.types)
    }

    #[inline]
    fn named(&mut self, name: &str) -> &mut Self {
        self.types.note(name);
        self
    }

    #[inline]
    fn variant(&mut self, of: &str, index: u32) -> &mut Self {
        let Types { kind, variants, .. } = &mut self.types;
        if *variants < 2 {
            *variants += 1;
            *kind = kind.wrapping_mul(251).wrapping_add(index as u16).wrapping_add(1);
        }
        self.named(of)
    }

    #[inline]
    fn item(&mut self, first: u8, rest: &[u8]) -> Result {
        self.bytes.push(first);
        self.bytes.extend_from_slice(rest);
        Ok(())
    }

    #[inline]
    fn head(&mut self, major: u8, number: u64) -> Result {
        match number {
            0..24 => self.item(major | number as u8, &[]),
            24..0x100 => self.item(major + 24, &[number as u8]),
            0x100..0x1_0000 => self.item(major + 25, &(number as u16).to_be_bytes()),
            0x1_0000..0x1_0000_0000 => self.item(major + 26, &(number as u32).to_be_bytes()),
            _ => self.item(major + 27, &number.to_be_bytes()),
        }
    }

    #[inline]
    fn string(&mut self, major: u8, bytes: &[u8]) -> Result {
        self.head(major, bytes.len() as u64).map(|()| self.bytes.extend_from_slice(bytes))
    }

    fn big(&mut self, major: u8, tag: u8, number: u128) -> Result {
        if let Ok(number) = u64::try_from(number) {
            return self.head(major, number);
        }
        self.bytes.push(tag);
        self.string(BYTES, &number.to_be_bytes())
    }

    #[inline]
    fn open(&mut self, kind: u8) -> Result<&mut Self> {
        self.depth_left = self.depth_left.checked_sub(1).ok_or_else(too_deep)?;
        self.bytes.push(kind);
        Ok(self)
    }

    fn open_variant(&mut self, name: &str) -> Result<&mut Self> {
        self.open(MAP)?.string(TEXT, name.as_bytes())?;
        Ok(self)
    }

    #[inline]
    fn close(&mut self, levels: usize) -> Result {
        self.depth_left += levels;
        self.bytes.extend(std::iter::repeat_n(END, levels));
        Ok(())
    }
}

macro_rules! widened {
    ($($name:ident($type:ty) => $wide:ident,)*) => {$(
        #[inline]
        fn $name(self, value: $type) -> Result {
            self.named(stringify!($type)).$wide(value.into())
        }
    )*};
}

impl Serializer for &mut Encoder<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    widened! {
        serialize_u8(u8) => serialize_u64,
        serialize_u16(u16) => serialize_u64,
        serialize_u32(u32) => serialize_u64,
        serialize_i8(i8) => serialize_i128,
        serialize_i16(i16) => serialize_i128,
        serialize_i32(i32) => serialize_i128,
        serialize_i64(i64) => serialize_i128,
    }

    #[inline]
    fn serialize_u64(self, value: u64) -> Result {
        self.head(UNSIGNED, value)
    }
    fn serialize_u128(self, value: u128) -> Result {
        self.big(UNSIGNED, BIG_UNSIGNED, value)
    }
    fn serialize_i128(self, value: i128) -> Result {
        match u128::try_from(value) {
            Ok(value) => self.serialize_u128(value),
            Err(_) => self.big(NEGATIVE, BIG_NEGATIVE, !value.cast_unsigned()),
        }
    }
    fn serialize_bool(self, value: bool) -> Result {
        self.item(if value { TRUE } else { FALSE }, &[])
    }
    fn serialize_f32(self, value: f32) -> Result {
        self.item(F32, &value.to_be_bytes())
    }
    fn serialize_f64(self, value: f64) -> Result {
        self.item(F64, &value.to_be_bytes())
    }
    fn serialize_char(self, value: char) -> Result {
        self.named("char").serialize_str(value.encode_utf8(&mut [0; 4]))
    }
    fn serialize_str(self, value: &str) -> Result {
        self.string(TEXT, value.as_bytes())
    }
    fn serialize_bytes(self, value: &[u8]) -> Result {
        self.string(BYTES, value)
    }
    fn serialize_none(self) -> Result {
        self.named("None").serialize_unit()
    }
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        let start = self.bytes.len();
        value.serialize(self.named("Some"))?;
        if matches!(self.bytes.get(start), Some(&(NULL | TAG))) {
            self.bytes.splice(start..start, [TAG, SOME]);
        }
        Ok(())
    }
    fn serialize_unit(self) -> Result {
        self.item(NULL, &[])
    }
    #[inline]
    fn serialize_unit_struct(self, name: &str) -> Result {
        self.named(name).serialize_unit()
    }
    #[inline]
    fn serialize_unit_variant(self, of: &str, index: u32, name: &str) -> Result {
        self.variant(of, index).serialize_str(name)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result {
        if name == TABLE
            && let Some(places) = &mut self.places
            && let Some(table) = handover::take(value)
        {
            places.push(Place::new(self.bytes.len(), Some(table)));
            return self.open(MAP)?.close(1);
        }
        value.serialize(self.named(name))
    }
    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        of: &str,
        index: u32,
        name: &str,
        value: &T,
    ) -> Result {
        value.serialize(self.variant(of, index).open_variant(name)?)?;
        self.close(1)
    }
    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        self.open(ARRAY)
    }
    fn serialize_tuple(self, _: usize) -> Result<Self> {
        self.named("tuple").open(ARRAY)
    }
    #[inline]
    fn serialize_tuple_struct(self, name: &str, _: usize) -> Result<Self> {
        self.named(name).open(ARRAY)
    }
    #[inline]
    fn serialize_tuple_variant(self, of: &str, index: u32, name: &str, _: usize) -> Result<Self> {
        self.variant(of, index).open_variant(name)?.open(ARRAY)
    }
    fn serialize_map(self, _: Option<usize>) -> Result<Self> {
        self.open(MAP)
    }
    #[inline]
    fn serialize_struct(self, name: &str, _: usize) -> Result<Self> {
        self.named(name).open(MAP)
    }
    #[inline]
    fn serialize_struct_variant(self, of: &str, index: u32, name: &str, _: usize) -> Result<Self> {
        self.variant(of, index).open_variant(name)?.open(MAP)
    }
}

/// Implements a trait for the contents of arrays and maps, of which it closes this many at its end.
macro_rules! contents {
    ($trait:ident, $levels:literal: $($method:ident($($name:ident)?)),*) => {
        impl ser::$trait for &mut Encoder<'_> {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result {
                $(self.string(TEXT, $name.as_bytes())?;)?
                value.serialize(&mut **self)
            })*

            fn end(self) -> Result {
                self.close($levels)
            }
        }
    };
}

contents!(SerializeSeq, 1: serialize_element());
contents!(SerializeTuple, 1: serialize_element());
contents!(SerializeTupleStruct, 1: serialize_field());
contents!(SerializeTupleVariant, 2: serialize_field());
contents!(SerializeMap, 1: serialize_key(), serialize_value());
contents!(SerializeStruct, 1: serialize_field(name));
contents!(SerializeStructVariant, 2: serialize_field(name));
