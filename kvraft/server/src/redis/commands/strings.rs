//! Commands on the value of a key.

use super::arguments::{Built, Extra, key, value, wrong_arity};
use crate::redis::answer::{Answer, CROWDED};
use crate::redis::commands::expiry::{ExpiryOption, Times};
use crate::redis::shared::Shared;
use kvraft::rsm::Stamp;
use kvraft::store::{Command, Existing, Expires, MAX_VALUE, OVERHEAD};
use replicated::resp::{Arguments, INFINITE, NOT_AN_INTEGER, parse_integer};

pub fn set(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let (mut only_if, mut returns_old, mut expires) = (None, false, ExpiryOption::default());
    let mut options = arguments.from(3);
    while let Some(option) = options.next() {
        match option.to_ascii_uppercase().as_slice() {
            b"NX" if only_if != Some(Existing::Present) => only_if = Some(Existing::Missing),
            b"XX" if only_if != Some(Existing::Missing) => only_if = Some(Existing::Present),
            b"GET" => returns_old = true,
            name => expires.read(name, b"KEEPTTL", &mut options)?,
        }
    }
    let expires = expires.parse(Expires::Keep, &arguments[0], shared)?;
    let (key, value) = (key(&arguments[1])?, value(&arguments[2])?);
    to.push(match expires {
        Some(expires) => {
            let stamp = Stamp::default();
            Command::SetFor { key, value, only_if, returns_old, expires, stamp }
        }
        None if only_if.is_none() && !returns_old => Command::Put { key, value },
        None => Command::Set { key, value, only_if, returns_old },
    });
    Ok(Answer::Response)
}

/// SETEX and PSETEX.
pub fn set_for(
    arguments: Arguments<'_>,
    shared: &Shared,
    to: &mut Vec<Command>,
    times: Times,
) -> Built {
    let expires = Expires::In(times.parse_positive(&arguments[2], &arguments[0], shared)?);
    let (key, value) = (key(&arguments[1])?, value(&arguments[3])?);
    let (only_if, returns_old, stamp) = (None, false, Stamp::default());
    to.push(Command::SetFor { key, value, only_if, returns_old, expires, stamp });
    Ok(Answer::Response)
}

pub fn get(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Get { key: key(&arguments[1])? });
    Ok(Answer::Response)
}

pub fn append(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Append { key: key(&arguments[1])?, value: value(&arguments[2])? });
    Ok(Answer::Response)
}

pub fn set_new(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let (key, value) = (key(&arguments[1])?, value(&arguments[2])?);
    let only_if = Some(Existing::Missing);
    to.push(Command::Set { key, value, only_if, returns_old: false });
    Ok(Answer::Either([":0\r\n", ":1\r\n"]))
}

pub fn replace(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let (key, value) = (key(&arguments[1])?, value(&arguments[2])?);
    to.push(Command::Set { key, value, only_if: None, returns_old: true });
    Ok(Answer::Response)
}

pub fn take(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let key = key(&arguments[1])?;
    to.extend([Command::Get { key: key.clone() }, Command::Delete { key }]);
    Ok(Answer::First)
}

pub fn increment(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let amount = arguments.get(2).map_or(Some(1), parse_integer).ok_or(NOT_AN_INTEGER)?;
    to.push(Command::Add { key: key(&arguments[1])?, amount });
    Ok(Answer::Response)
}

pub fn decrement(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let amount = arguments.get(2).map_or(Some(1), parse_integer).ok_or(NOT_AN_INTEGER)?;
    let amount = amount.checked_neg().ok_or("ERR decrement would overflow")?;
    to.push(Command::Add { key: key(&arguments[1])?, amount });
    Ok(Answer::Response)
}

pub fn length(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Length { key: key(&arguments[1])? });
    Ok(Answer::Response)
}

pub fn add_float(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let amount = str::from_utf8(&arguments[2]).ok().and_then(|it| it.parse::<f64>().ok());
    if amount.is_some_and(f64::is_infinite) {
        return Err(INFINITE.into());
    }
    to.push(Command::AddFloat { key: key(&arguments[1])?, amount: value(&arguments[2])? });
    Ok(Answer::Float)
}

pub fn get_range(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let [start, end] = [2, 3].map(|index| parse_integer(&arguments[index]));
    let range = start.zip(end).ok_or(NOT_AN_INTEGER)?;
    to.push(Command::Get { key: key(&arguments[1])? });
    Ok(Answer::Range(range))
}

pub fn set_range(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let offset = parse_integer(&arguments[2]).ok_or(NOT_AN_INTEGER)?;
    let offset = usize::try_from(offset).map_err(|_| "ERR offset is out of range")?;
    let (key, value) = (key(&arguments[1])?, value(&arguments[3])?);
    if !value.is_empty() && offset.saturating_add(value.len()) > MAX_VALUE {
        return Err("ERR string exceeds maximum allowed size (proto-max-bulk-len)".into());
    }
    if !value.is_empty() && offset > shared.max_command() {
        return Err(CROWDED.into());
    }
    let offset = u32::try_from(offset).unwrap_or(u32::MAX);
    to.push(Command::Write { key, offset, value });
    Ok(Answer::Response)
}

pub fn gap(arguments: Arguments<'_>) -> Extra {
    let offset = parse_integer(&arguments[2]).and_then(|offset| usize::try_from(offset).ok());
    Extra { filled: offset.unwrap_or(0).min(MAX_VALUE), ..Extra::default() }
}

pub fn set_all(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.extend(puts(arguments, "mset")?);
    Ok(Answer::AllStored(arguments.len() / 2))
}

pub fn set_all_new(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let then = puts(arguments, "msetnx")?;
    let keys = arguments.from(1).step_by(2);
    let expected = keys.map(|it| Ok((key(it)?, None))).collect::<Result<_, String>>()?;
    to.push(Command::When { expected, versions: Vec::new(), then, stamp: Stamp::default() });
    Ok(Answer::IsDone)
}

/// Counts each key of `MSETNX` again, for its condition.
pub fn repeated_keys(arguments: Arguments<'_>) -> Extra {
    let repeated = arguments.from(1).step_by(2).map(|key| key.len() + OVERHEAD).sum();
    Extra { repeated, ..Extra::default() }
}

/// Returns a command for each key and its value.
fn puts(arguments: Arguments<'_>, name: &str) -> Result<Vec<Command>, String> {
    if arguments.len().is_multiple_of(2) {
        return Err(wrong_arity(name));
    }
    let pairs = (1..arguments.len()).step_by(2);
    let put =
        |at| Ok(Command::Put { key: key(&arguments[at])?, value: value(&arguments[at + 1])? });
    pairs.map(put).collect()
}
