//! The labs' three operations on a key/value store, which maps strings to strings.

use serde::{Deserialize, Serialize};

/// An operation on the store.
///
/// ```
/// use kvraft::kv::Op;
/// let op = Op::Append { key: "x".into(), value: "1".into() };
/// assert_eq!(op.key(), "x");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// Reads the value of a key.
    Get {
        /// The key.
        key: String,
    },
    /// Sets the value of a key.
    Put {
        /// The key.
        key: String,
        /// Its new value.
        value: String,
    },
    /// Appends to the value of a key. A missing value counts as empty.
    Append {
        /// The key.
        key: String,
        /// The text to append.
        value: String,
    },
}

impl Op {
    /// Returns the key that the operation reads or writes.
    pub fn key(&self) -> &str {
        match self {
            Self::Get { key } | Self::Put { key, .. } | Self::Append { key, .. } => key,
        }
    }
}

/// The result of an operation in lab 4B. Lab 3's server replies with only its [text](Self::text).
///
/// ```
/// use kvraft::kv::Reply;
/// let (missing, empty) = (Reply::Value(None), Reply::Value(Some(String::new())));
/// assert_ne!(missing, empty);
/// assert_eq!(missing.text(), empty.text(), "the labs don't tell missing from empty");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reply {
    /// A put or an append is done.
    Stored,
    /// The value that a get has read, or `None` if the key is missing.
    #[doc(alias = "ErrNoKey")]
    Value(Option<String>),
}

impl Reply {
    /// Returns the result as the labs define it: the value that a get has read, or the empty string
    /// if the key is missing. For a put or an append, this is the empty string.
    pub fn text(&self) -> &str {
        match self {
            Self::Stored | Self::Value(None) => "",
            Self::Value(Some(value)) => value,
        }
    }
}
