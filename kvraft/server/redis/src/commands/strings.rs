//! Commands on the value of a key.

use super::arguments::{for_each_key, key, value};
use crate::answer::{Answer, Built, part_of};
use crate::batch::requirements::{Extra, Sharing};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out};
use crate::draft::words::Options;
use crate::entry::{Entry, Route, plain_read, plain_write};
use crate::errors::{INFINITE, NOT_AN_INTEGER, wrong_arity};
use crate::shared::Shared;
use crate::times::{EX, ExpiryOption, PX, Times};
use kvraft::rsm::Stamp;
use kvraft_host::resp::{Arguments, ErrorReply, parse_integer};
use kvraft_store::{Command, Existing, Expires, MAX_VALUE, OVERHEAD};
use labgob::Bytes;

pub(crate) const COMMANDS: &[Entry] = &[
    plain_read("get", 2, "Returns the value of a key", get),
    plain_write(
        "set",
        -3,
        "Sets the value of a key: SET key value [NX | XX] [GET] [EX seconds | PX milliseconds | \
         EXAT time | PXAT time | KEEPTTL]",
        set,
    ),
    plain_write("append", 3, "Appends to the value of a key, and returns its length", append),
    plain_write("incr", 2, "Adds 1 to the value of a key", increment),
    plain_write("incrby", 3, "Adds a number to the value of a key", increment),
    plain_write("decr", 2, "Subtracts 1 from the value of a key", decrement),
    plain_write("decrby", 3, "Subtracts a number from the value of a key", decrement),
    plain_write("incrbyfloat", 3, "Adds a number with a fraction to the value of a key", add_float),
    plain_read("mget", -2, "Returns the values of several keys", get_all).keys(1, -1),
    plain_write("mset", -3, "Sets the values of several keys at one moment", set_all).key_pairs(),
    plain_write(
        "msetnx",
        -3,
        "Sets the values of several keys if none of them has one. Returns 1 or 0",
        set_all_new,
    )
    .key_pairs()
    .extra(repeated_keys),
    plain_write(
        "setnx",
        3,
        "Sets the value of a key that has none. Returns 1, or 0 if it has one",
        set_new,
    ),
    plain_write(
        "setex",
        4,
        "Sets a value that expires: SETEX key seconds value",
        |arguments, shared, to| set_for(arguments, shared, to, EX),
    ),
    plain_write("psetex", 4, "Like SETEX, in milliseconds", |arguments, shared, to| {
        set_for(arguments, shared, to, PX)
    }),
    plain_write("getset", 3, "Sets the value of a key, and returns the old one", replace),
    // The store would delete the key even if the response had no room for its value.
    plain_write("getdel", 2, "Deletes a key, and returns its value", take)
        .sharing(Sharing::WithoutOtherValues)
        .not_plain_in_multi()
        .route(Route::ByLevel(|_| true)),
    plain_read("strlen", 2, "Returns the length of the value of a key", length),
    plain_read("getrange", 4, "Returns a part of a value: GETRANGE key start end", get_range)
        .on_draft(get_range_in_place)
        .route(Route::LeaderIfWhole),
    plain_write(
        "setrange",
        4,
        "Replaces a part of a value, and returns its length: SETRANGE key offset value",
        set_range,
    )
    .extra(gap),
];

fn get_all(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Get { key }).map(Answer::Array)
}

fn set(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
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
    let (key, value) = (key(&arguments[1])?, value(&arguments[2], shared)?);
    to.push(match expires {
        Some((expires, stamp)) => {
            Command::SetFor { key, value, only_if, returns_old, expires, stamp }
        }
        None if only_if.is_none() && !returns_old => Command::Put { key, value },
        None => Command::Set { key, value, only_if, returns_old },
    });
    Ok(Answer::Response)
}

/// SETEX and PSETEX.
fn set_for(
    arguments: Arguments<'_>,
    shared: &Shared,
    to: &mut Vec<Command>,
    times: Times,
) -> Built {
    let expires = Expires::In(times.parse_positive(&arguments[2], &arguments[0], shared)?.left);
    let (key, value) = (key(&arguments[1])?, value(&arguments[3], shared)?);
    let (only_if, returns_old, stamp) = (None, false, Stamp::default());
    to.push(Command::SetFor { key, value, only_if, returns_old, expires, stamp });
    Ok(Answer::Response)
}

fn get(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Get { key: key(&arguments[1])? });
    Ok(Answer::Response)
}

fn append(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Append { key: key(&arguments[1])?, value: value(&arguments[2], shared)? });
    Ok(Answer::Response)
}

fn set_new(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let (key, value) = (key(&arguments[1])?, value(&arguments[2], shared)?);
    let only_if = Some(Existing::Missing);
    to.push(Command::Set { key, value, only_if, returns_old: false });
    Ok(Answer::OneOf([":0\r\n", ":1\r\n"]))
}

fn replace(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let (key, value) = (key(&arguments[1])?, value(&arguments[2], shared)?);
    to.push(Command::Set { key, value, only_if: None, returns_old: true });
    Ok(Answer::Response)
}

fn take(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let key = key(&arguments[1])?;
    to.extend([Command::Get { key: key.clone() }, Command::Delete { key }]);
    Ok(Answer::First)
}

fn increment(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let amount = arguments.get(2).map_or(Some(1), parse_integer).ok_or(NOT_AN_INTEGER)?;
    to.push(Command::Add { key: key(&arguments[1])?, amount });
    Ok(Answer::Response)
}

fn decrement(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let amount = arguments.get(2).map_or(Some(1), parse_integer).ok_or(NOT_AN_INTEGER)?;
    let amount = amount.checked_neg().ok_or("ERR decrement would overflow")?;
    to.push(Command::Add { key: key(&arguments[1])?, amount });
    Ok(Answer::Response)
}

fn length(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Length { key: key(&arguments[1])? });
    Ok(Answer::Response)
}

fn add_float(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let amount = str::from_utf8(&arguments[2]).ok().and_then(|it| it.parse::<f64>().ok());
    if amount.is_some_and(f64::is_infinite) {
        return Err(INFINITE.into());
    }
    to.push(Command::AddFloat { key: key(&arguments[1])?, amount: value(&arguments[2], shared)? });
    Ok(Answer::Float)
}

/// Does `GETRANGE` with the whole value, because the store has no command that reads a part.
fn get_range(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let [start, end] = [2, 3].map(|index| parse_integer(&arguments[index]));
    let range = start.zip(end).ok_or(NOT_AN_INTEGER)?;
    to.push(Command::Get { key: key(&arguments[1])? });
    Ok(Answer::Range(range))
}

fn get_range_in_place(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let range = Options(&words[2..]).two_integers()?;
    let value = db.string(&key(&words[1])?)?;
    out.bulk(part_of(value.unwrap_or_default(), range))
}

fn set_range(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let offset = parse_integer(&arguments[2]).ok_or(NOT_AN_INTEGER)?;
    let offset = usize::try_from(offset).map_err(|_| "ERR offset is out of range")?;
    let (key, value) = (key(&arguments[1])?, value(&arguments[3], shared)?);
    if !value.is_empty() && offset.saturating_add(value.len()) > shared.limits().value {
        let remedy = shared.limits().remedy("--max-value");
        return Err(format!(
            "ERR string exceeds maximum allowed size (proto-max-bulk-len){remedy}"
        ));
    }
    if !value.is_empty() && offset > shared.max_command() && shared.is_crowded() {
        return Err(ErrorReply::Crowded.text().into());
    }
    let offset = u32::try_from(offset).unwrap_or(u32::MAX);
    to.push(Command::Write { key, offset, value });
    Ok(Answer::Response)
}

fn gap(arguments: Arguments<'_>) -> Extra {
    let offset = parse_integer(&arguments[2]).and_then(|offset| usize::try_from(offset).ok());
    Extra { filled: offset.unwrap_or(0).min(MAX_VALUE), ..Extra::default() }
}

fn set_all(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    to.extend(puts(arguments, shared, "mset")?);
    Ok(Answer::AllStored(arguments.len() / 2))
}

fn set_all_new(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let then = puts(arguments, shared, "msetnx")?;
    let keys = arguments.from(1).step_by(2);
    let expected = keys.map(|it| Ok((key(it)?, None))).collect::<Result<_, String>>()?;
    to.push(Command::When { expected, versions: Vec::new(), then, stamp: Stamp::default() });
    Ok(Answer::IsDone)
}

/// Counts each key of `MSETNX` again, for its condition.
fn repeated_keys(arguments: Arguments<'_>) -> Extra {
    let repeated = arguments.from(1).step_by(2).map(|key| key.len() + OVERHEAD).sum();
    Extra { repeated, ..Extra::default() }
}

/// Returns a command for each key and its value.
fn puts(arguments: Arguments<'_>, shared: &Shared, name: &str) -> Result<Vec<Command>, String> {
    if arguments.len().is_multiple_of(2) {
        return Err(wrong_arity(name.as_bytes()));
    }
    let pairs = (1..arguments.len()).step_by(2);
    let put = |at| {
        Ok(Command::Put { key: key(&arguments[at])?, value: value(&arguments[at + 1], shared)? })
    };
    pairs.map(put).collect()
}
