//! Immutable bytes that are cheap to clone.

use std::{
    borrow::Borrow,
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    ops::Deref,
    sync::Arc,
};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{self, SeqAccess, Visitor},
};

/// The maximum length that [`Bytes`] stores without an allocation. With this limit, `Bytes` takes
/// 24 bytes.
const SHORT: usize = 22;

/// A `Vec` of at least this length is kept instead of copied.
const HUGE: usize = 1 << 20;

/// How many bytes the `Debug` output of [`Bytes`] shows.
const SHOWN: usize = 32;

/// Immutable bytes that are cheap to clone: up to 22 bytes are stored in place, and clones of longer
/// values share one allocation.
///
/// The encoding is the same as for a `Vec<u8>`: the length, then the bytes. Encoding and decoding
/// are faster than for a `Vec<u8>`, because they copy all bytes at once instead of one by one.
/// Decoding allocates at most once.
///
/// Values are compared, ordered and hashed like slices. The `Debug` output shows the first 32 bytes
/// and escapes everything but printable ASCII.
///
/// ```
/// use labgob::{Bytes, decode, encode};
///
/// let bytes = Bytes::from(vec![b'h', b'i', 0]);
/// assert_eq!(encode(&bytes), [3, b'h', b'i', 0]);
/// assert_eq!(decode::<Bytes>(&[3, b'h', b'i', 0]), Ok(bytes.clone()));
/// assert_eq!(&bytes[..2], b"hi");
/// assert_eq!(format!("{bytes:?}"), r#"b"hi\x00""#);
/// ```
#[derive(Clone)]
pub struct Bytes(Contents);

#[derive(Clone)]
enum Contents {
    /// The length, and an array with the bytes and then zeros.
    Short(u8, [u8; SHORT]),
    Long(Arc<[u8]>),
    /// A `Vec` that was too long to copy.
    Huge(Arc<Vec<u8>>),
}

impl Deref for Bytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Contents::Short(length, bytes) => &bytes[..usize::from(*length)],
            Contents::Long(bytes) => bytes,
            Contents::Huge(bytes) => bytes,
        }
    }
}

impl Default for Bytes {
    #[inline]
    fn default() -> Self {
        Self(Contents::Short(0, [0; SHORT]))
    }
}

impl PartialEq for Bytes {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Bytes {}

impl PartialOrd for Bytes {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Bytes {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (&self.0, &other.0) {
            (Contents::Short(length, bytes), Contents::Short(other_length, other)) => {
                sort_key(*length, bytes).cmp(&sort_key(*other_length, other))
            }
            _ => (**self).cmp(&**other),
        }
    }
}

/// Returns numbers that are ordered like short values. Comparing them needs no call of `memcmp`.
#[inline]
fn sort_key(length: u8, bytes: &[u8; SHORT]) -> (u128, u64, u8) {
    let first = bytes.first_chunk().map_or(0, |it| u128::from_be_bytes(*it));
    let last = bytes.last_chunk().map_or(0, |it| u64::from_be_bytes(*it));
    (first, last, length)
}

impl Hash for Bytes {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (**self).hash(hasher);
    }
}

impl AsRef<[u8]> for Bytes {
    #[inline]
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Borrow<[u8]> for Bytes {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self
    }
}

/// Keeps a `Vec` of 1 MiB or more. Copies a shorter one into the allocation that also holds the
/// reference count.
impl From<Vec<u8>> for Bytes {
    #[inline]
    fn from(mut bytes: Vec<u8>) -> Self {
        if bytes.len() < HUGE {
            return bytes.as_slice().into();
        }
        bytes.shrink_to_fit();
        Self(Contents::Huge(Arc::new(bytes)))
    }
}

impl From<&[u8]> for Bytes {
    #[inline]
    fn from(bytes: &[u8]) -> Self {
        if bytes.len() > SHORT {
            return Self(Contents::Long(bytes.into()));
        }
        let mut short = [0; SHORT];
        short[..bytes.len()].copy_from_slice(bytes);
        Self(Contents::Short(bytes.len() as u8, short))
    }
}

impl<const N: usize> From<&[u8; N]> for Bytes {
    #[inline]
    fn from(bytes: &[u8; N]) -> Self {
        bytes.as_slice().into()
    }
}

impl From<&str> for Bytes {
    #[inline]
    fn from(text: &str) -> Self {
        text.as_bytes().into()
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.get(..SHOWN) {
            Some(shown) if self.len() > SHOWN => {
                write!(f, "b\"{}\"... ({} bytes)", shown.escape_ascii(), self.len())
            }
            _ => write!(f, "b\"{}\"", self.escape_ascii()),
        }
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // If the deserializer lends its bytes, they are copied only once, into the shared
        // allocation.
        deserializer.deserialize_bytes(BytesVisitor)
    }
}

struct BytesVisitor;

impl<'de> Visitor<'de> for BytesVisitor {
    type Value = Bytes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Bytes, E> {
        Ok(bytes.into())
    }

    fn visit_borrowed_bytes<E: de::Error>(self, bytes: &'de [u8]) -> Result<Bytes, E> {
        Ok(bytes.into())
    }

    fn visit_byte_buf<E: de::Error>(self, bytes: Vec<u8>) -> Result<Bytes, E> {
        Ok(bytes.into())
    }

    // Formats without a type for bytes, such as JSON, write them as a list of numbers.
    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Bytes, A::Error> {
        // Ignores the size hint, because some formats read it from the input without checking it.
        let mut bytes = Vec::new();
        while let Some(byte) = sequence.next_element()? {
            bytes.push(byte);
        }
        Ok(bytes.into())
    }
}
