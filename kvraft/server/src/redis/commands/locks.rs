//! Commands that run the scripts of lock libraries.

use super::arguments::{Built, Extra};
use crate::redis::answer::Answer;
use crate::redis::scripts::{MAX_GROWTH, key_count};
use crate::redis::shared::Shared;
use kvraft::store::Command;
use replicated::resp::Arguments;

pub fn by_text(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let count = key_count(arguments)?;
    let (_, script) = shared.scripts.borrow_mut().learn(&arguments[1])?;
    script.run(arguments, count, shared, to).map(Answer::Script)
}

pub fn by_hash(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    const UNKNOWN: &str = "NOSCRIPT No matching script. Please use EVAL.";
    const HASH_LENGTH: usize = 40;

    // Redis checks the arguments in this order.
    if arguments[1].len() != HASH_LENGTH {
        return Err(UNKNOWN.into());
    }
    let count = key_count(arguments)?;
    let script = shared.scripts.borrow().find(&arguments[1]).ok_or(UNKNOWN)?;
    script.run(arguments, count, shared, to).map(Answer::Script)
}

pub fn repeated_token(arguments: Arguments<'_>) -> Extra {
    Extra { repeated: arguments.size() * MAX_GROWTH, ..Extra::default() }
}
