//! The encoding of a [`Machine`](crate::Machine), its operations and its replies: a subset of CBOR
//! (RFC 8949). It is frozen.
//!
//! Values have the shape that `serde_json` gives them, so the same types work. But a server that
//! loads a snapshot must get exactly the state of the others, and the usual mappings to JSON and
//! CBOR turn `Some(None)` and `Some(Value::Null)` into `None`.
//!
//! | value | encoding |
//! |---|---|
//! | `None`, `()`, a unit struct | null |
//! | `Some(x)` | `x`; with the tag 121 before it if `x` is null or has that tag |
//! | an integer beyond 64 bits | the tag 2 or 3, and 16 bytes |
//! | a sequence, a tuple | an array of indefinite length |
//! | a map, a struct | a map of indefinite length |
//! | a variant | its name; or, if it has fields, a map from its name to them |

mod decoder;
mod encoder;
mod inspect;
#[cfg(test)]
mod tests;

pub(crate) use decoder::{Buffered, decode, decode_known, decode_next, decode_root};
pub(crate) use encoder::{Types, encode_into, encode_root};
#[cfg(any(feature = "testing", doc))]
pub(crate) use inspect::describe_without_empty_fields;
pub(crate) use inspect::{describe, path_to, unordered_digest, visit_leaves};

use std::fmt;

/// How deeply an operation may be nested. `serde_json` reads 128 levels.
pub(crate) const OP_DEPTH: usize = 160;

/// The same for a state or a reply, which may contain the values of operations.
pub(crate) const STATE_DEPTH: usize = 320;

// The major types, which are the highest three bits of an item's first byte.
const UNSIGNED: u8 = 0x00;
const NEGATIVE: u8 = 0x20;
const BYTES: u8 = 0x40;
const TEXT: u8 = 0x60;

const ARRAY: u8 = 0x9f;
const MAP: u8 = 0xbf;
const BIG_UNSIGNED: u8 = 0xc2;
const BIG_NEGATIVE: u8 = 0xc3;
const TAG: u8 = 0xd8;
const SOME: u8 = 121;
const FALSE: u8 = 0xf4;
const TRUE: u8 = 0xf5;
const NULL: u8 = 0xf6;
const F32: u8 = 0xfa;
const F64: u8 = 0xfb;
const END: u8 = 0xff;

/// Why a value can't be encoded or decoded.
#[derive(Debug)]
pub struct Error(pub Box<str>);

pub(crate) type Result<T = ()> = std::result::Result<T, Error>;

pub(crate) fn has_empty_map_at(bytes: &[u8], offset: usize) -> bool {
    bytes.get(offset..).is_some_and(|rest| rest.starts_with(&[MAP, END]))
}

pub(crate) fn unknown_field(name: &str) -> Error {
    Error(format!("unknown field `{name}`, whose value would be lost").into())
}

pub(crate) fn too_deep() -> Error {
    Error("values are nested too deeply".into())
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.500}", self.0)
    }
}

impl std::error::Error for Error {}

impl serde::ser::Error for Error {
    fn custom<T: fmt::Display>(why: T) -> Self {
        Self(why.to_string().into())
    }
}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(why: T) -> Self {
        Self(why.to_string().into())
    }
}
