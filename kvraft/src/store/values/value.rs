//! The value of a key, and how it changes.

use crate::store::calls::Effect;
use crate::store::rows::{Garbage, Rows};
use crate::store::{Expires, Failure, MAX_KEY, MAX_VALUE};
use labgob::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;

/// A string that can grow in place, or a collection. Its encoding is that of [`Bytes`], and leaves out rows.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Bytes")]
#[doc(hidden)]
pub enum Value {
    String(Vec<u8>),
    Collection(Box<Collection>),
}

/// Rows, and a number that tells `kvraft-redis` what they mean.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Collection {
    pub kind: u8,
    pub rows: Rows,
}

#[doc(hidden)]
impl Value {
    /// Returns how much it counts towards the size of the store.
    #[inline]
    pub fn size(&self) -> usize {
        match self {
            Self::String(bytes) => bytes.len(),
            Self::Collection(it) => it.rows.size(),
        }
    }

    #[inline]
    pub fn string(&self) -> Option<&[u8]> {
        if let Self::String(bytes) = self { Some(bytes) } else { None }
    }

    #[inline]
    pub(super) fn is_collection(&self) -> bool {
        matches!(self, Self::Collection(_))
    }

    #[inline]
    pub(super) fn discard(self, garbage: &mut Garbage) {
        if let Self::Collection(it) = self {
            garbage.add(it.rows);
        }
    }
}

/// What happens to the value of a key.
#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    Put(&'a [u8]),
    /// Replaces a part of a string. Zeros fill a gap before the part.
    Write {
        offset: usize,
        part: &'a [u8],
    },
    /// The value stays, and only the deadline changes.
    Keep,
    Delete,
    /// See [`Effect::Splice`].
    Splice {
        kind: u8,
        at: usize,
        remove: usize,
        rows: &'a [Bytes],
    },
    Copy(&'a Value),
}

impl<'a> Edit<'a> {
    /// Returns what an effect does, if it is about a single key.
    pub fn of(effect: &'a Effect) -> Option<(Self, Expires)> {
        Some(match *effect {
            Effect::Put { ref value, expires, .. } => (Self::Put(value), expires),
            Effect::Write { offset, ref part, .. } => (Self::Write { offset, part }, Expires::Keep),
            Effect::Expire { expires, .. } => (Self::Keep, expires),
            Effect::Delete { .. } => (Self::Delete, Expires::Never),
            Effect::Splice { kind, at, remove, ref rows, .. } => {
                (Self::Splice { kind, at, remove, rows }, Expires::Keep)
            }
            Effect::Copy { .. } | Effect::Clear | Effect::Message(_) => return None,
        })
    }

    /// Returns the length of the string that it writes, if any. Fails if that or the key is too long.
    #[inline]
    pub fn check(self, key: &[u8], old: Option<&Value>) -> Result<Option<usize>, Failure> {
        let length = match self {
            Self::Put(value) => Some(value.len()),
            Self::Write { offset, part } => {
                let before = old.and_then(Value::string).map_or(0, <[u8]>::len);
                Some(before.max(offset.saturating_add(part.len())))
            }
            Self::Splice { .. } | Self::Copy(_) => None,
            Self::Keep | Self::Delete => return Ok(None),
        };
        if key.len() > MAX_KEY || length > Some(MAX_VALUE) {
            Err(Failure::TooLarge)
        } else {
            Ok(length)
        }
    }

    /// Returns whether the new value is made from the old one.
    #[inline]
    pub fn needs_old(self) -> bool {
        matches!(self, Self::Write { .. } | Self::Keep | Self::Splice { .. })
    }

    /// Returns the new value. An old one of the wrong type counts as missing.
    #[inline]
    pub fn apply(self, old: Option<Value>, garbage: &mut Garbage) -> Option<Value> {
        match self {
            Self::Put(value) => Some(Value::String(value.to_vec())),
            Self::Copy(value) => Some(value.clone()),
            Self::Delete => None,
            Self::Keep => old,
            Self::Write { offset, part } => {
                let Some(Value::String(mut value)) = old else {
                    return Some(Value::String([&vec![0; offset][..], part].concat()));
                };
                value.resize(value.len().max(offset), 0);
                let (inside, beyond) = part.split_at(part.len().min(value.len() - offset));
                value[offset..offset + inside.len()].copy_from_slice(inside);
                value.extend_from_slice(beyond);
                Some(Value::String(value))
            }
            Self::Splice { kind, at, remove, rows } => {
                let mut it =
                    if let Some(Value::Collection(it)) = old { it } else { Box::default() };
                it.kind = kind;
                it.rows.splice(at, remove, rows, garbage);
                garbage.free(1 + rows.len() / 8);
                (!it.rows.is_empty()).then_some(Value::Collection(it))
            }
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // `Bytes` shows text as text, and only the beginning of a long value.
            Self::String(bytes) => Bytes::from(&bytes[..]).fmt(f),
            Self::Collection(it) => it.fmt(f),
        }
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.string().unwrap_or_default())
    }
}

impl From<Bytes> for Value {
    fn from(bytes: Bytes) -> Self {
        Self::String(bytes.to_vec())
    }
}
