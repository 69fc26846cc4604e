//! Commands that run the scripts of lock libraries.

use super::arguments::{Built, Extra};
use crate::redis::answer::Answer;
use crate::redis::scripts::{MAX_GROWTH, key_count};
use crate::redis::shared::Shared;
use kvraft::store::Command;
use replicated::resp::{Arguments, NO_SCRIPT};

pub fn by_text(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let count = key_count(arguments)?;
    let (_, script) = shared.scripts.borrow_mut().learn(&arguments[1])?;
    script.run(arguments, count, shared, to).map(Answer::Script)
}

/// Checks the arguments of `EVALSHA` in the order of Redis, and returns the number of keys.
pub fn check_hash(arguments: Arguments<'_>) -> Result<usize, &'static str> {
    const HASH_LENGTH: usize = 40;
    if arguments[1].len() == HASH_LENGTH { key_count(arguments) } else { Err(NO_SCRIPT) }
}

pub fn by_hash(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let count = check_hash(arguments)?;
    let script = shared.scripts.borrow().find(&arguments[1]).ok_or(NO_SCRIPT)?;
    script.run(arguments, count, shared, to).map(Answer::Script)
}

pub fn repeated_token(arguments: Arguments<'_>) -> Extra {
    Extra { repeated: arguments.size() * MAX_GROWTH, ..Extra::default() }
}
