//! Checks the keys and values in commands for the store.

use crate::shared::Shared;
use kvraft_host::resp::Arguments;
use kvraft_store::{Command, MAX_KEY};
use labgob::Bytes;

pub(super) fn key(key: &[u8]) -> Result<Bytes, String> {
    key_fits(key.len()).map(|()| key.into())
}

#[inline]
pub(super) fn value(value: &[u8], shared: &Shared) -> Result<Bytes, String> {
    value_fits(value.len(), shared).map(|()| value.into())
}

#[inline]
pub(crate) fn key_fits(length: usize) -> Result<(), String> {
    fits(length, "key", MAX_KEY)
}

#[inline]
pub(crate) fn value_fits(length: usize, shared: &Shared) -> Result<(), String> {
    fits(length, "value", shared.limits().value)
        .map_err(|why| why + &shared.limits().remedy("--max-value"))
}

#[inline]
fn fits(length: usize, kind: &str, limit: usize) -> Result<(), String> {
    if length <= limit {
        return Ok(());
    }
    Err(format!("ERR the {kind} has {length} bytes, but the limit is {limit}"))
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
