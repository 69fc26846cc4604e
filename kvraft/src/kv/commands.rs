//! Converts the labs' operations to commands of the store, and its responses to their replies.

use super::{Op, Reply};
use crate::store::{Command, Failure, Response};

impl From<&Op> for Command {
    fn from(op: &Op) -> Self {
        match op {
            Op::Get { key } => Self::Get { key: key.as_str().into() },
            Op::Put { key, value } => {
                Self::Put { key: key.as_str().into(), value: value.as_str().into() }
            }
            Op::Append { key, value } => {
                Self::Append { key: key.as_str().into(), value: value.as_str().into() }
            }
        }
    }
}

fn text(bytes: &[u8]) -> String {
    // Checking the whole value at once is faster than `from_utf8_lossy`.
    match str::from_utf8(bytes) {
        Ok(text) => text.to_string(),
        Err(_) => String::from_utf8_lossy(bytes).into_owned(),
    }
}

/// Converts the store's response to an [`Op`] into a [`Reply`]. In a value, it replaces bytes that
/// are not UTF-8 by `\u{fffd}`. The operations themselves never write such bytes.
impl TryFrom<Response> for Reply {
    type Error = Failure;

    fn try_from(response: Response) -> Result<Self, Failure> {
        match response {
            Response::Failed(failure) => Err(failure),
            Response::Value(value) => Ok(Self::Value(value.as_deref().map(text))),
            // The labs' append doesn't return the new length.
            _ => Ok(Self::Stored),
        }
    }
}
