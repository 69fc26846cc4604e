//! Digests of values. Servers of different versions compare them, so the rules are frozen.
//!
//! Equal values have equal digests, in any version of a program that follows the guide:
//!
//! - The order of a map or a sequence doesn't count. The order of a tuple does.
//! - An *empty* value has the digest 0: `None`, `()`, `false`, zero, a text or collection without
//!   elements, and a struct of empty fields. An empty field doesn't count.
//! - The width of a number and the names of types don't count, and `Some(x)` is `x` unless that is
//!   empty. A [`Table`](crate::Table) has the digest of a map.
//!
//! An [exact](exact_of) digest ignores less.

use super::cbor::{Error, Result, STATE_DEPTH, too_deep};
use super::handover::{self, TABLE};
use serde::{Deserialize, Serialize, Serializer, ser};
use std::any::type_name;
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const EMPTY: u64 = 0;

// A seed for each kind of value.
const NUMBER: u64 = 1;
const FLOAT: u64 = 2;
const TEXT: u64 = 3;
const BYTES: u64 = 4;
const SOME: u64 = 5;
const SEQUENCE: u64 = 6;
const TUPLE: u64 = 7;
const MAP: u64 = 8;
const TRUE: u64 = 9;
const UNIT: u64 = 10;

/// What a value costs beside its bytes, in bytes that could be hashed in the same time.
const COST_PER_VALUE: usize = 16;

/// How much of the rows of tables may be hashed now, in about bytes.
pub(crate) struct Budget(pub usize);

impl Budget {
    pub(crate) const UNLIMITED: Self = Self(usize::MAX);

    pub(crate) fn is_spent(&self) -> bool {
        self.0 == 0
    }
}

/// The result of [`of_state`].
pub(crate) struct StateDigest {
    /// `None` if the budget was too small.
    pub digest: Option<u64>,
    /// The work for all that isn't in tables, in about bytes.
    pub cost: usize,
    pub has_tables: bool,
}

pub(crate) fn of(value: &impl Serialize) -> Result<u64> {
    value.serialize(&mut Digester::new(Budget::UNLIMITED))
}

/// Returns a digest in which only `None` is empty, and the order of a sequence counts unless it is
/// a hash set.
pub(crate) fn exact_of(value: &impl Serialize) -> Result<u64> {
    value.serialize(&mut Digester { is_exact: true, ..Digester::new(Budget::UNLIMITED) })
}

/// Returns whether a collection or an iterator has the arbitrary order of a hash table. Serde
/// itself can't tell a `HashSet` from a `Vec`.
fn is_hashed<T>() -> bool {
    let name = type_name::<T>();
    let outer = name.split('<').next().unwrap_or_default();
    let source = if outer.starts_with("core::iter::") { name } else { outer };
    source.contains("hash") || source.contains("Hash")
}

pub(crate) fn of_state(state: &impl Serialize, budget: Budget) -> Result<StateDigest> {
    let mut digester = Digester::new(budget);
    let digest = state.serialize(&mut digester)?;
    let Digester { cost, has_tables, is_incomplete, .. } = digester;
    Ok(StateDigest { digest: if is_incomplete { None } else { Some(digest) }, cost, has_tables })
}

/// Returns what a row adds to the sum of its table, and deducts the work.
pub(crate) fn of_row(
    key: &impl Serialize,
    value: &impl Serialize,
    budget: &mut Budget,
) -> Result<u64> {
    let mut digester = Digester::new(Budget::UNLIMITED);
    let row = mix(key.serialize(&mut digester)?, value.serialize(&mut digester)?);
    budget.0 = budget.0.saturating_sub(digester.cost);
    Ok(row)
}

/// Returns the digest of a reply, and adds the structs in it to `shapes`.
pub(crate) fn of_reply(reply: &impl Serialize, shapes: &mut Shapes) -> Result<u64> {
    let mut digester = Digester::new(Budget::UNLIMITED);
    digester.shapes = Some(std::mem::take(shapes));
    let digest = reply.serialize(&mut digester);
    *shapes = digester.shapes.unwrap_or_default();
    digest
}

/// The structs that a server has seen in replies: a digest of the name of each, and of the names of
/// its fields. A new version of a program may add any field to a reply.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shapes(BTreeSet<(u64, u64)>);

impl Shapes {
    /// A struct with `flatten` can have any number of shapes.
    const MAX: usize = 256;

    /// Returns whether equal replies have equal digests at both servers. Several types can have one
    /// name, and a server that has run for longer may have seen more of them.
    pub(crate) fn agree(&self, other: &Self) -> bool {
        let names = |one: &Self, other: &Self| -> BTreeSet<u64> {
            one.0.difference(&other.0).map(|(name, _)| *name).collect()
        };
        let are_complete = self.0.len() < Self::MAX && other.0.len() < Self::MAX;
        are_complete && names(self, other).is_disjoint(&names(other, self))
    }
}

/// Returns a digest of two numbers, whose order counts.
pub(crate) fn mix(one: u64, other: u64) -> u64 {
    xxh3_64_with_seed(&(u128::from(one) << 64 | u128::from(other)).to_le_bytes(), 0)
}

struct Digester {
    budget: Budget,
    cost: usize,
    depth_left: usize,
    /// `None` unless the value is a reply.
    shapes: Option<Shapes>,
    has_tables: bool,
    /// Whether the budget was too small for a table.
    is_incomplete: bool,
    is_exact: bool,
}

impl Digester {
    fn new(budget: Budget) -> Self {
        Self {
            budget,
            cost: 0,
            depth_left: STATE_DEPTH,
            shapes: None,
            has_tables: false,
            is_incomplete: false,
            is_exact: false,
        }
    }

    fn bytes(&mut self, kind: u64, bytes: &[u8]) -> u64 {
        self.cost += COST_PER_VALUE + bytes.len();
        if bytes.is_empty() && !self.is_exact { EMPTY } else { xxh3_64_with_seed(bytes, kind) }
    }

    fn number(&mut self, kind: u64, bits: u128) -> u64 {
        self.cost += COST_PER_VALUE;
        if bits == 0 && !self.is_exact {
            EMPTY
        } else {
            xxh3_64_with_seed(&bits.to_le_bytes(), kind)
        }
    }

    fn open(&mut self, kind: Kind, variant: Option<&str>) -> Result<Contents<'_>> {
        self.depth_left = self.depth_left.checked_sub(1).ok_or_else(too_deep)?;
        let variant = variant.map(|name| self.bytes(TEXT, name.as_bytes()));
        let sum = if self.is_exact { UNIT } else { EMPTY };
        Ok(Contents { digester: self, kind, variant, sum, key: EMPTY, name: "", fields: 0 })
    }
}

macro_rules! integers {
    ($($name:ident($type:ty),)*) => {$(
        fn $name(self, value: $type) -> Result<u64> {
            self.serialize_i128(value.into())
        }
    )*};
}

impl<'a> Serializer for &'a mut Digester {
    type Ok = u64;
    type Error = Error;
    type SerializeSeq = Contents<'a>;
    type SerializeTuple = Contents<'a>;
    type SerializeTupleStruct = Contents<'a>;
    type SerializeTupleVariant = Contents<'a>;
    type SerializeMap = Contents<'a>;
    type SerializeStruct = Contents<'a>;
    type SerializeStructVariant = Contents<'a>;

    integers! {
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
    }

    fn serialize_i128(self, value: i128) -> Result<u64> {
        self.serialize_u128(value.cast_unsigned())
    }
    fn serialize_u128(self, value: u128) -> Result<u64> {
        Ok(self.number(NUMBER, value))
    }
    fn serialize_bool(self, value: bool) -> Result<u64> {
        Ok(self.number(TRUE, value.into()))
    }
    fn serialize_f32(self, value: f32) -> Result<u64> {
        self.serialize_f64(value.into())
    }
    fn serialize_f64(self, value: f64) -> Result<u64> {
        // Processors differ in the bits of NaN. Adding zero turns -0 into 0.
        let bits = if value.is_nan() { u64::MAX } else { (value + 0.0).to_bits() };
        Ok(self.number(FLOAT, bits.into()))
    }
    fn serialize_char(self, value: char) -> Result<u64> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }
    fn serialize_str(self, value: &str) -> Result<u64> {
        Ok(self.bytes(TEXT, value.as_bytes()))
    }
    fn serialize_bytes(self, value: &[u8]) -> Result<u64> {
        Ok(self.bytes(BYTES, value))
    }
    fn serialize_none(self) -> Result<u64> {
        self.cost += COST_PER_VALUE;
        Ok(EMPTY)
    }
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64> {
        let digest = value.serialize(self)?;
        Ok(if digest == EMPTY { SOME } else { digest })
    }
    fn serialize_unit(self) -> Result<u64> {
        Ok(self.number(UNIT, 0))
    }
    fn serialize_unit_struct(self, _: &str) -> Result<u64> {
        self.serialize_unit()
    }
    fn serialize_unit_variant(self, _: &str, _: u32, name: &str) -> Result<u64> {
        self.serialize_str(name)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<u64> {
        let table = if name == TABLE && !self.is_exact { handover::take(value) } else { None };
        let Some(table) = table else { return value.serialize(self) };
        self.has_tables = true;
        let sum = table.sum_of_rows(&mut self.budget)?;
        self.is_incomplete |= sum.is_none();
        Ok(Kind::Map.finish(sum.unwrap_or_default()))
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        name: &str,
        value: &T,
    ) -> Result<u64> {
        let mut contents = self.open(Kind::Tuple, Some(name))?;
        contents.element(value)?;
        Ok(contents.close())
    }
    fn serialize_seq(self, _: Option<usize>) -> Result<Contents<'a>> {
        let kind = if self.is_exact { Kind::Tuple } else { Kind::Sequence };
        self.open(kind, None)
    }
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<u64> {
        let kind = if self.is_exact && !is_hashed::<I>() { Kind::Tuple } else { Kind::Sequence };
        let mut contents = self.open(kind, None)?;
        for element in elements {
            contents.element(&element)?;
        }
        Ok(contents.close())
    }
    fn serialize_tuple(self, _: usize) -> Result<Contents<'a>> {
        self.open(Kind::Tuple, None)
    }
    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Contents<'a>> {
        self.open(Kind::Tuple, None)
    }
    fn serialize_tuple_variant(
        self,
        _: &str,
        _: u32,
        name: &str,
        _: usize,
    ) -> Result<Contents<'a>> {
        self.open(Kind::Tuple, Some(name))
    }
    /// A struct with `flatten` writes a map of unknown length.
    fn serialize_map(self, length: Option<usize>) -> Result<Contents<'a>> {
        self.open(if length.is_some() { Kind::Map } else { Kind::Struct }, None)
    }
    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Contents<'a>> {
        Ok(Contents { name, ..self.open(Kind::Struct, None)? })
    }
    fn serialize_struct_variant(
        self,
        _: &str,
        _: u32,
        name: &str,
        _: usize,
    ) -> Result<Contents<'a>> {
        self.open(Kind::Struct, Some(name))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Sequence,
    Tuple,
    Map,
    Struct,
}

impl Kind {
    fn finish(self, sum: u64) -> u64 {
        match self {
            _ if sum == EMPTY => EMPTY,
            Self::Sequence => mix(SEQUENCE, sum),
            Self::Tuple => mix(TUPLE, sum),
            Self::Map | Self::Struct => mix(MAP, sum),
        }
    }
}

/// The elements of a value so far.
struct Contents<'a> {
    digester: &'a mut Digester,
    kind: Kind,
    variant: Option<u64>,
    sum: u64,
    /// The digest of the next element's key or name. In a tuple, its place.
    key: u64,
    /// The name of a struct, and the sum of the digests of the names of its fields.
    name: &'static str,
    fields: u64,
}

impl Contents<'_> {
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.fields = self.fields.wrapping_add(self.key);
        let digest = value.serialize(&mut *self.digester)?;
        if digest != EMPTY || matches!(self.kind, Kind::Sequence | Kind::Map) {
            self.sum = self.sum.wrapping_add(mix(self.key, digest));
        }
        if self.kind == Kind::Tuple {
            self.key += 1;
        }
        Ok(())
    }

    fn close(self) -> u64 {
        self.digester.depth_left += 1;
        if let Some(Shapes(shapes)) = &mut self.digester.shapes
            && self.kind == Kind::Struct
            && shapes.len() < Shapes::MAX
        {
            let name = xxh3_64_with_seed(self.name.as_bytes(), self.variant.unwrap_or(EMPTY));
            shapes.insert((name, self.fields));
        }
        let contents = self.kind.finish(self.sum);
        self.variant.map_or(contents, |name| mix(name, contents))
    }
}

macro_rules! elements {
    ($($trait:ident: $method:ident),*) => {$(
        impl ser::$trait for Contents<'_> {
            type Ok = u64;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
                self.element(value)
            }

            fn end(self) -> Result<u64> {
                Ok(self.close())
            }
        }
    )*};
}

elements!(
    SerializeSeq: serialize_element,
    SerializeTuple: serialize_element,
    SerializeTupleStruct: serialize_field,
    SerializeTupleVariant: serialize_field
);

macro_rules! fields {
    ($($trait:ident),*) => {$(
        impl ser::$trait for Contents<'_> {
            type Ok = u64;
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result {
                self.key = self.digester.bytes(TEXT, name.as_bytes());
                self.element(value)
            }

            fn skip_field(&mut self, name: &'static str) -> Result {
                ser::$trait::serialize_field(self, name, &None::<()>)
            }

            fn end(self) -> Result<u64> {
                Ok(self.close())
            }
        }
    )*};
}

fields!(SerializeStruct, SerializeStructVariant);

impl ser::SerializeMap for Contents<'_> {
    type Ok = u64;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result {
        self.key = key.serialize(&mut *self.digester)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.element(value)
    }

    fn end(self) -> Result<u64> {
        Ok(self.close())
    }
}
