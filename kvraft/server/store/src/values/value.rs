//! The value of a key, and how it changes.

use super::text::Text;
use crate::calls::Effect;
use crate::rows::{Garbage, Rows};
use crate::{Expires, Failure, MAX_KEY, MAX_VALUE};
use labgob::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;

/// The value of a key. Its encoding is that of [`Bytes`], and leaves out the rows of a collection:
/// a snapshot has those in its parts.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Bytes")]
pub enum Value {
    /// A string. Unlike [`Bytes`], it can grow in place.
    String(Text),
    /// A list, a hash, a set, a sorted set or a stream.
    Collection(Box<Collection>),
}

/// A value that consists of rows. The store knows nothing of what they mean.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Collection {
    /// Tells `kvraft-redis` the type of the value, and so the layout of its rows.
    pub kind: u8,
    /// The contents. A key whose collection loses its last row is deleted.
    pub rows: Rows,
}

impl Value {
    /// Returns how much it counts towards the size of the store.
    #[inline]
    pub fn size(&self) -> usize {
        match self {
            Self::String(bytes) => bytes.len(),
            Self::Collection(it) => it.rows.size(),
        }
    }

    /// Returns the string, or `None` for a collection.
    #[inline]
    pub fn string(&self) -> Option<&[u8]> {
        if let Self::String(bytes) = self { Some(bytes) } else { None }
    }

    #[inline]
    pub(super) fn is_collection(&self) -> bool {
        matches!(self, Self::Collection(_))
    }

    /// Returns whether it is a string that only a [large](crate::large) write can make.
    #[inline]
    pub(super) fn is_long_string(&self) -> bool {
        self.string().is_some_and(|it| it.len() > MAX_VALUE)
    }

    /// Drops the value, but leaves a large collection to be freed later.
    #[inline]
    pub(super) fn discard(self, garbage: &mut Garbage) {
        if let Self::Collection(it) = self {
            garbage.add(it.rows);
        }
    }
}

/// What happens to the value of a key. Commands and effects both become edits, and the store and a
/// draft apply them with the same code. So an effect does on each replica what it did in the draft.
#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    Put(&'a Bytes),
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
    pub(crate) fn of(effect: &'a Effect) -> Option<(Self, Expires)> {
        Some(match *effect {
            Effect::Put { ref value, expires, .. } => (Self::Put(value), expires),
            Effect::Write { offset, ref part, .. } => (Self::Write { offset, part }, Expires::Keep),
            Effect::Expire { expires, .. } => (Self::Keep, expires),
            Effect::Delete { .. } => (Self::Delete, Expires::Never),
            Effect::Splice { kind, at, remove, ref rows, .. } => {
                (Self::Splice { kind, at, remove, rows }, Expires::Keep)
            }
            Effect::Copy { .. } | Effect::Clear | Effect::ClearOthers | Effect::Message(_) => {
                return None;
            }
        })
    }

    /// Returns the effect that makes the edit.
    #[inline]
    pub(crate) fn to_effect(self, key: &Bytes, expires: Expires) -> Effect {
        let key = key.clone();
        match self {
            Self::Put(value) => Effect::Put { key, value: value.clone(), expires },
            Self::Write { offset, part } => Effect::Write { key, offset, part: part.into() },
            Self::Keep => Effect::Expire { key, expires },
            Self::Delete => Effect::Delete { key },
            Self::Splice { kind, at, remove, rows } => {
                Effect::Splice { key, kind, at, remove, rows: rows.to_vec() }
            }
            Self::Copy(_) => unreachable!("the edit doesn't name the source of a copy"),
        }
    }

    /// Returns the new length of the string, if the edit writes one. Fails if the key is too long,
    /// or if that string would exceed `max_string`.
    #[inline]
    pub(crate) fn check(
        self,
        key: &[u8],
        old: Option<&Value>,
        max_string: usize,
    ) -> Result<Option<usize>, Failure> {
        let length = match self {
            Self::Put(value) => Some(value.len()),
            Self::Write { offset, part } => {
                let before = old.and_then(Value::string).map_or(0, <[u8]>::len);
                Some(before.max(offset.saturating_add(part.len())))
            }
            Self::Splice { .. } | Self::Copy(_) => None,
            Self::Keep | Self::Delete => return Ok(None),
        };
        if key.len() > MAX_KEY || length.is_some_and(|it| it > max_string) {
            return Err(Failure::TooLarge);
        }
        Ok(length)
    }

    /// Returns whether the new value is made from the old one.
    #[inline]
    pub(crate) fn needs_old(self) -> bool {
        matches!(self, Self::Write { .. } | Self::Keep | Self::Splice { .. })
    }

    /// Returns the new value, or `None` if the key is deleted. An old value of the wrong type
    /// counts as missing.
    #[inline]
    pub(crate) fn apply(self, old: Option<Value>, garbage: &mut Garbage) -> Option<Value> {
        match self {
            Self::Put(value) => Some(Value::String(value.into())),
            Self::Copy(value) => Some(value.clone()),
            Self::Delete => None,
            Self::Keep => old,
            Self::Write { offset, part } => {
                let string = match old {
                    Some(Value::String(string)) => string.overwrite(offset, part),
                    _ => [&vec![0; offset][..], part].concat().into(),
                };
                Some(Value::String(string))
            }
            Self::Splice { kind, at, remove, rows } => {
                let mut collection = match old {
                    Some(Value::Collection(collection)) => collection,
                    _ => Box::default(),
                };
                collection.kind = kind;
                collection.rows.splice(at, remove, rows, garbage);
                // Freeing keeps pace with inserting, so garbage doesn't pile up under load.
                garbage.free(1 + rows.len() / 8);
                if collection.rows.is_empty() { None } else { Some(Value::Collection(collection)) }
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
        Self::String(Text::from(&bytes))
    }
}
