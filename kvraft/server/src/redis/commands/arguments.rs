//! Checks the arguments of commands.

use crate::redis::answer::Answer;
use crate::redis::glob::Pattern;
use kvraft::store::{MAX_KEY, MAX_VALUE};
use labgob::Bytes;
use replicated::resp::Arguments;

/// How to make the answer from the store's responses, or the text of an error if the arguments are invalid.
pub(crate) type Built = Result<Answer, String>;

/// Returns the error of Redis for a command with too few or too many arguments.
pub(crate) fn wrong_arity(name: &str) -> String {
    format!("ERR wrong number of arguments for '{name}' command")
}

pub(super) fn key(key: &[u8]) -> Result<Bytes, String> {
    limited(key, "key", MAX_KEY)
}

pub(super) fn value(value: &[u8]) -> Result<Bytes, String> {
    limited(value, "value", MAX_VALUE)
}

fn limited(bytes: &[u8], kind: &str, limit: usize) -> Result<Bytes, String> {
    if bytes.len() <= limit {
        return Ok(bytes.into());
    }
    Err(format!("ERR the {kind} has {} bytes, but the limit is {limit}", bytes.len()))
}

pub(crate) fn too_long_pattern() -> String {
    format!("ERR the pattern is too long: the limit is {} bytes", Pattern::MAX_LENGTH)
}

/// What a command needs beside its arguments. The sizes are upper limits.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extra {
    /// What the commands for the store repeat.
    pub repeated: usize,
    /// The gap that the store may fill. This also counts as input of the client.
    pub filled: usize,
    /// Whether it turns a time of day into a remaining time, or back. That changes while it waits.
    pub has_time_of_day: bool,
}

impl Extra {
    /// Returns how much room the command takes in a batch.
    pub fn size(self, arguments: Arguments<'_>) -> usize {
        arguments.size() + self.repeated + self.filled
    }
}
