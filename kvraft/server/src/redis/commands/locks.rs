//! Commands that run the scripts of lock libraries.

use super::arguments::{Built, Extra};
use crate::redis::answer::Answer;
use crate::redis::scripts::MAX_GROWTH;
use crate::redis::shared::Shared;
use kvraft::store::Command;
use replicated::resp::Arguments;

pub fn by_text(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let (_, script) = shared.scripts.borrow_mut().learn(&arguments[1])?;
    script.run(arguments, to).map(Answer::Script)
}

pub fn by_hash(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let script = shared.scripts.borrow().find(&arguments[1]);
    let script = script.ok_or("NOSCRIPT No matching script. Please use EVAL.")?;
    script.run(arguments, to).map(Answer::Script)
}

pub fn repeated_token(arguments: Arguments<'_>) -> Extra {
    Extra { repeated: arguments.size() * MAX_GROWTH, ..Extra::default() }
}
