//! The bytes of a string value, in as little memory as its use allows.

use labgob::Bytes;
use std::ops::Deref;

/// The longest string that needs no allocation. With this limit, a value takes 24 bytes.
const SHORT: usize = 22;

/// A string of at least this length shares its memory with the commands and responses that carry
/// it. Its first change in place copies it.
const SHARED: usize = 1 << 20;

/// The contents of a [string](super::Value::String).
#[derive(Clone)]
pub struct Text(Contents);

#[derive(Clone)]
enum Contents {
    /// The length, and an array that begins with the bytes.
    Short(u8, [u8; SHORT]),
    Exact(Box<[u8]>),
    /// A string that has been changed in place. It has spare room for the next append.
    #[expect(clippy::box_collection, reason = "a `Vec` would make every value larger")]
    Growing(Box<Vec<u8>>),
    Shared(Box<Bytes>),
}

impl Text {
    #[inline]
    pub(super) fn to_bytes(&self) -> Bytes {
        match &self.0 {
            Contents::Shared(bytes) => Bytes::clone(bytes),
            _ => self[..].into(),
        }
    }

    /// Writes `part` at an offset. The string grows if necessary, and zeros fill a gap.
    #[inline]
    pub(super) fn overwrite(self, offset: usize, part: &[u8]) -> Self {
        let mut bytes = match self.0 {
            Contents::Short(..) | Contents::Shared(_) => Box::new(self.to_vec()),
            Contents::Exact(bytes) => Box::new(bytes.into_vec()),
            Contents::Growing(bytes) => bytes,
        };
        if bytes.len() < offset {
            bytes.resize(offset, 0);
        }
        let (inside, beyond) = part.split_at(part.len().min(bytes.len() - offset));
        bytes[offset..offset + inside.len()].copy_from_slice(inside);
        bytes.extend_from_slice(beyond);
        if bytes.len() <= SHORT { Self::from(&bytes[..]) } else { Self(Contents::Growing(bytes)) }
    }
}

impl Default for Text {
    #[inline]
    fn default() -> Self {
        Self(Contents::Short(0, [0; SHORT]))
    }
}

impl From<&[u8]> for Text {
    #[inline]
    fn from(bytes: &[u8]) -> Self {
        if bytes.len() > SHORT {
            return Self(Contents::Exact(bytes.into()));
        }
        let mut short = [0; SHORT];
        short[..bytes.len()].copy_from_slice(bytes);
        Self(Contents::Short(bytes.len() as u8, short))
    }
}

impl From<&Bytes> for Text {
    #[inline]
    fn from(bytes: &Bytes) -> Self {
        if bytes.len() < SHARED {
            return bytes[..].into();
        }
        Self(Contents::Shared(Box::new(bytes.clone())))
    }
}

impl From<Vec<u8>> for Text {
    fn from(bytes: Vec<u8>) -> Self {
        if bytes.len() > SHORT { Self(Contents::Exact(bytes.into())) } else { bytes[..].into() }
    }
}

impl Deref for Text {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Contents::Short(length, bytes) => &bytes[..usize::from(*length)],
            Contents::Exact(bytes) => bytes,
            Contents::Growing(bytes) => bytes,
            Contents::Shared(bytes) => bytes,
        }
    }
}

impl PartialEq for Text {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Text {}

#[test]
fn a_short_value_takes_24_bytes() {
    assert_eq!(size_of::<super::Value>(), 24);
    let text = Text::from(&[1; SHORT - 1][..]).overwrite(SHORT - 2, &[2, 3]);
    assert!(matches!(text.0, Contents::Short(..)) && text.ends_with(&[1, 2, 3]));
    assert!(text.overwrite(SHORT + 1, &[4]).ends_with(&[1, 2, 3, 0, 4]));
}

#[test]
fn a_long_string_is_shared_until_it_changes() {
    let bytes = Bytes::from(vec![1; SHARED]);
    let text = Text::from(&bytes);
    assert_eq!(text.to_bytes().as_ptr(), bytes.as_ptr());
    assert!(text.overwrite(1, &[2]).starts_with(&[1, 2, 1]) && bytes[1] == 1);
}
