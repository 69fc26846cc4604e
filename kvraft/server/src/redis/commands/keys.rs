//! Commands on keys, whatever their values are.

#![expect(clippy::unnecessary_wraps, reason = "all functions have the type `Build`")]

use super::arguments::{Built, key, too_long_pattern};
use crate::redis::answer::{Answer, RANDOM_PAGE};
use crate::redis::glob::Pattern;
use crate::redis::shared::Shared;
use kvraft::store::Command;
use labgob::Bytes;
use replicated::resp::{Arguments, NOT_AN_INTEGER, SYNTAX_ERROR, parse_integer};

/// Appends one command for each key.
fn for_each_key(
    arguments: Arguments<'_>,
    to: &mut Vec<Command>,
    command: fn(Bytes) -> Command,
) -> Result<usize, String> {
    for argument in arguments.from(1) {
        to.push(command(key(argument)?));
    }
    Ok(arguments.len() - 1)
}

pub fn delete(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Delete { key }).map(Answer::Sum)
}

pub fn exists(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Exists { key }).map(Answer::Sum)
}

pub fn get_all(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Get { key }).map(Answer::Array)
}

/// The arguments of `SCAN`.
pub struct Scan<'a> {
    pub cursor: u64,
    pub after: Option<Bytes>,
    pub limit: u32,
    pub pattern: Option<&'a [u8]>,
    pub kind: Option<&'a [u8]>,
}

impl<'a> Scan<'a> {
    pub fn parse(arguments: Arguments<'a>, shared: &Shared) -> Result<Self, String> {
        let cursor = str::from_utf8(&arguments[1]).ok().and_then(|text| text.parse().ok());
        let cursor: u64 = cursor.ok_or("ERR invalid cursor")?;
        let (mut pattern, mut limit, mut kind) = (None, 10, None);
        let mut options = arguments.from(2);
        while let Some(option) = options.next() {
            let argument = options.next().ok_or(SYNTAX_ERROR)?;
            match option.to_ascii_uppercase().as_slice() {
                b"MATCH" => pattern = Some(argument),
                b"COUNT" => limit = parse_integer(argument).ok_or(NOT_AN_INTEGER)?,
                b"TYPE" => kind = Some(argument),
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        if limit < 1 {
            return Err(SYNTAX_ERROR.into());
        }
        let after = match cursor {
            0 => None,
            _ => Some(shared.cursors.borrow().get(cursor).cloned().ok_or_else(|| {
                format!("ERR cursor {cursor} is unknown to this server. Start again with SCAN 0")
            })?),
        };
        Ok(Self { cursor, after, limit: limit.try_into().unwrap_or(u32::MAX), pattern, kind })
    }
}

pub fn scan(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let Scan { cursor, after, limit, pattern, kind } = Scan::parse(arguments, shared)?;
    let pattern = pattern.map(|it| Pattern::new(it).ok_or_else(too_long_pattern)).transpose()?;
    if kind.is_some_and(|it| !it.eq_ignore_ascii_case(b"string")) {
        return Ok(Answer::NoKeys); // The store has only strings.
    }
    to.push(Command::Scan { after, limit });
    Ok(Answer::Keys(cursor, pattern.map(Box::new)))
}

/// Answers with the second line if the key has a value, and with the first one otherwise.
pub fn kind(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Exists { key: key(&arguments[1])? });
    Ok(Answer::Either(["+none\r\n", "+string\r\n"]))
}

pub fn count(_: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Count);
    Ok(Answer::Response)
}

pub fn list(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let pattern = Pattern::new(&arguments[1]).ok_or_else(too_long_pattern)?;
    to.push(Command::Scan { after: None, limit: u32::MAX });
    Ok(Answer::AllKeys(Box::new(pattern), Vec::new(), 0))
}

pub fn random(_: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Scan { after: None, limit: RANDOM_PAGE });
    Ok(Answer::RandomKey { found: Vec::new(), may_wrap: None })
}

/// Groups delete their keys one after the other. So with groups, a count first shows that all of them answer.
pub fn clear(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let is_known =
        |it: &[u8]| [&b"async"[..], b"sync"].iter().any(|known| it.eq_ignore_ascii_case(known));
    if arguments.len() > 2 || !arguments.from(1).all(is_known) {
        return Err(SYNTAX_ERROR.into());
    }
    if shared.has_groups() {
        to.push(Command::Count);
        return Ok(Answer::Cleared { has_begun: false });
    }
    to.push(Command::Clear);
    Ok(Answer::Response)
}

/// Asks for the versions of the keys. `EXEC` compares them.
pub fn watch(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Watch { key })?;
    Ok(Answer::Watch(arguments.from(1).map(Bytes::from).collect()))
}
