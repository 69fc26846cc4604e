//! The texts of errors that several commands share. Most are those of Redis.

use crate::glob::Pattern;
use kvraft_host::resp::ErrorReply;
use std::borrow::Cow;

pub(crate) use kvraft_host::resp::{NOT_AN_INTEGER, SYNTAX_ERROR};

pub(crate) const WRONG_TYPE: &str =
    "WRONGTYPE Operation against a key holding the wrong kind of value";
pub(crate) const NOT_A_FLOAT: &str = "ERR value is not a valid float";
pub(crate) const OVERFLOW: &str = "ERR increment or decrement would overflow";
pub(crate) const INFINITE: &str = "ERR increment would produce NaN or Infinity";
pub(crate) const NO_SUCH_KEY: &str = ErrorReply::NoSuchKey.text();
pub(crate) const NO_SUCH_DATABASE: &str = "ERR DB index is out of range";
pub(crate) const OTHER_DATABASE: &str =
    "ERR a command, a script or a transaction can use only the selected database";
pub(crate) const MISSING_KEYS: &str = "ERR Number of keys can't be greater than number of args";

/// Returns the beginning of a client's word, for an error.
pub(crate) fn shown(word: &[u8]) -> Cow<'_, str> {
    let length = word.iter().take(128).take_while(|byte| **byte != 0).count();
    String::from_utf8_lossy(&word[..length])
}

/// Returns the error for a command with too few or too many arguments.
pub(crate) fn wrong_arity(name: &[u8]) -> String {
    ErrorReply::WrongArity.with(&[&shown(name).to_ascii_lowercase()])
}

pub(crate) fn too_long_pattern() -> String {
    format!("ERR the pattern is too long: the limit is {} bytes", Pattern::MAX_LENGTH)
}

pub(crate) const NOT_BUSY: &str = "NOTBUSY No scripts in execution right now.";

/// Returns the error for pub/sub outside the only database that has channels.
pub(crate) fn no_channels(channel_database: u8) -> String {
    format!(
        "ERR this store has several groups, and keeps all channels in database \
         {channel_database}: SELECT it for pub/sub. 'kvraft join --independent-databases' gives \
         each database its own channels"
    )
}
