//! Messages that a library encodes itself.

use crate::process::Wire;
use labgob::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::error::Error;
use std::fmt;

/// A library's own way to turn its messages into bytes, for [`Encoded`]. Implement it for any type
/// of yours, such as the process.
pub trait Encoding {
    /// The library's message.
    type Value: Clone + fmt::Debug;

    /// Encodes a message.
    fn encode(value: &Self::Value) -> Vec<u8>;

    /// Decodes a message that fills the whole slice.
    fn decode(bytes: &[u8]) -> Result<Self::Value, Box<dyn Error>>;
}

/// A message in its own [`Encoding`], such as protobuf. It can be a process's message or a field
/// of one, in a simulation and on real sockets. Stories show the decoded value.
///
/// ```
/// use labrpc::{Encoded, Encoding};
///
/// struct Decimal;
/// impl Encoding for Decimal {
///     type Value = u32;
///     fn encode(value: &u32) -> Vec<u8> { value.to_string().into() }
///     fn decode(bytes: &[u8]) -> Result<u32, Box<dyn std::error::Error>> {
///         Ok(str::from_utf8(bytes)?.parse()?)
///     }
/// }
/// assert_eq!(labgob::encode(&Encoded::<Decimal>(42)), b"\x0242");
/// assert_eq!(labgob::decode::<Encoded<Decimal>>(b"\x0242").unwrap().0, 42);
/// let error = labgob::decode::<Encoded<Decimal>>(b"\x01x").unwrap_err();
/// assert!(error.to_string().contains("invalid digit"));
/// ```
pub struct Encoded<E: Encoding>(pub E::Value);

impl<E: Encoding> Wire for Encoded<E> {}

impl<E: Encoding> Clone for Encoded<E> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<E: Encoding> fmt::Debug for Encoded<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<E: Encoding> Serialize for Encoded<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&E::encode(&self.0))
    }
}

impl<'de, E: Encoding> Deserialize<'de> for Encoded<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        E::decode(&Bytes::deserialize(deserializer)?).map(Self).map_err(de::Error::custom)
    }
}
