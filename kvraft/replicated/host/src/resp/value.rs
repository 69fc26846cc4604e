//! The replies of RESP2.

use std::fmt;

/// The store's reply to a command, which `Clerk::command` returns.
#[derive(Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Value {
    /// There is no such key or element.
    Null,
    /// A number, such as a length.
    Integer(i64),
    /// A string of any bytes.
    Bytes(Vec<u8>),
    /// A short text, such as `OK`.
    Status(String),
    /// Several values. A hash has its fields and their values in turn.
    Array(Vec<Value>),
    /// An error within an array, which a script can return.
    Error(String),
}

impl Value {
    /// Returns the text of a status, or of bytes that are UTF-8.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::Bytes(bytes) => str::from_utf8(bytes).ok(),
            Self::Status(text) => Some(text),
            _ => None,
        }
    }
}

/// Shows bytes as text.
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("Null"),
            Self::Integer(number) => write!(f, "Integer({number})"),
            Self::Bytes(bytes) => write!(f, "Bytes(\"{}\")", bytes.escape_ascii()),
            Self::Status(text) => write!(f, "Status({text:?})"),
            Self::Array(values) => f.debug_tuple("Array").field(values).finish(),
            Self::Error(text) => write!(f, "Error({text:?})"),
        }
    }
}
