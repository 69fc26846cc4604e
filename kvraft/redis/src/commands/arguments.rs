//! Checks the keys and values in commands for the store.

use crate::shared::Shared;
use kvraft_resp::Arguments;
use kvraft_store::{Command, MAX_KEY};
use labgob::Bytes;

pub(super) fn key(key: &[u8]) -> Result<Bytes, String> {
    limited(key, "key", MAX_KEY)
}

#[inline]
pub(super) fn value(value: &[u8], shared: &Shared) -> Result<Bytes, String> {
    limited(value, "value", shared.limits().value)
        .map_err(|why| why + &shared.limits().remedy("--max-value"))
}

fn limited(bytes: &[u8], kind: &str, limit: usize) -> Result<Bytes, String> {
    if bytes.len() <= limit {
        return Ok(bytes.into());
    }
    Err(format!("ERR the {kind} has {} bytes, but the limit is {limit}", bytes.len()))
}

/// Appends one command for each argument, which is a key. Returns how many there are.
pub(super) fn for_each_key(
    arguments: Arguments<'_>,
    to: &mut Vec<Command>,
    command: fn(Bytes) -> Command,
) -> Result<usize, String> {
    for argument in arguments.from(1) {
        to.push(command(key(argument)?));
    }
    Ok(arguments.len() - 1)
}
