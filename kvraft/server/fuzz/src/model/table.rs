//! The commands that the model knows.

use super::expiry::{self, EX, EXAT, PX, PXAT};
use super::{Call, Done, TYPED, integer, keys, lua, scripts, strings};
use crate::reply::Reply;
use crate::words::is;
use Effect::{Frees, Reads, Stores};
use labgob::Bytes;

/// A command.
pub(crate) struct Spec {
    pub name: &'static str,
    /// The number of words. If it is negative, its absolute value is the minimum.
    arity: isize,
    pub effect: Effect,
    pub keys: Keys,
    pub split: Split,
    pub(super) run: Run,
}

type Run = fn(&mut Call, &[Bytes]) -> Done;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Reads,
    /// It writes, but needs no room.
    Frees,
    Stores,
}

/// Which words are keys.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keys {
    None,
    First,
    Two,
    Each,
    BeforeLast,
    /// One key, counted from the end: 1 is the last word.
    FromEnd(usize),
    Pairs,
    /// The third word has their number.
    Counted,
    /// It names none, and uses all.
    All,
}

/// What the answer says about each slot, if the keys are in several.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Split {
    /// It is the answer of each slot.
    Same,
    /// It counts the keys of all slots.
    Sum,
    /// It has an element for each key.
    Elements,
    /// It is 0 if one of the keys has prevented the command.
    AllOrNothing,
}

pub(super) const fn spec(name: &'static str, arity: isize, effect: Effect, run: Run) -> Spec {
    Spec { name, arity, effect, keys: Keys::First, split: Split::Same, run }
}

/// The oracle itself checks the answers of commands that read keys in pages.
const PAGES: Run = |_, _| Ok(Reply::Any);

#[rustfmt::skip]
pub(crate) static COMMANDS: &[Spec] = &[
    spec("GET", 2, Reads, |c, w| Ok(c.read(&w[1])?.into())),
    spec("SET", -3, Stores, strings::set),
    spec("APPEND", 3, Stores, strings::append),
    spec("DEL", -2, Frees, keys::delete).with(Keys::Each, Split::Sum),
    spec("UNLINK", -2, Frees, keys::delete).with(Keys::Each, Split::Sum),
    spec("EXISTS", -2, Reads, keys::exists).with(Keys::Each, Split::Sum),
    spec("TOUCH", -2, Reads, keys::exists).with(Keys::Each, Split::Sum),
    spec("TYPE", 2, Reads, |c, w| Ok(keys::kind(c, &w[1]))),
    spec("MGET", -2, Reads, strings::get_all).with(Keys::Each, Split::Elements),
    spec("MSET", -3, Stores, strings::set_all).with(Keys::Pairs, Split::Same),
    spec("MSETNX", -3, Stores, strings::set_all_new).with(Keys::Pairs, Split::AllOrNothing),
    spec("SETNX", 3, Stores, strings::set_all_new),
    spec("GETSET", 3, Stores, strings::replace),
    spec("GETDEL", 2, Frees, strings::take),
    spec("STRLEN", 2, Reads, |c, w| Ok(Reply::count(c.get(&w[1]).map_or(0, |it| it.len())))),
    spec("GETRANGE", 4, Reads, strings::get_range),
    spec("SETRANGE", 4, Stores, strings::set_range),
    spec("INCR", 2, Stores, |c, w| strings::add(c, &w[1], 1)),
    spec("DECR", 2, Stores, |c, w| strings::add(c, &w[1], -1)),
    spec("INCRBY", 3, Stores, |c, w| strings::add(c, &w[1], integer(&w[2])?)),
    spec("DECRBY", 3, Stores, strings::subtract),
    spec("INCRBYFLOAT", 3, Stores, strings::add_float),
    spec("SETEX", 4, Stores, |c, w| strings::set_for(c, w, EX)),
    spec("PSETEX", 4, Stores, |c, w| strings::set_for(c, w, PX)),
    spec("GETEX", -2, Frees, expiry::get_and_expire),
    spec("EXPIRE", -3, Frees, |c, w| expiry::expire(c, w, EX)),
    spec("PEXPIRE", -3, Frees, |c, w| expiry::expire(c, w, PX)),
    spec("EXPIREAT", -3, Frees, |c, w| expiry::expire(c, w, EXAT)),
    spec("PEXPIREAT", -3, Frees, |c, w| expiry::expire(c, w, PXAT)),
    spec("PERSIST", 2, Frees, |c, w| Ok(c.persist(&w[1]).into())),
    spec("TTL", 2, Reads, |c, w| Ok(c.time_left(&w[1], EX))),
    spec("PTTL", 2, Reads, |c, w| Ok(c.time_left(&w[1], PX))),
    spec("EXPIRETIME", 2, Reads, |c, w| Ok(c.time_left(&w[1], EXAT))),
    spec("PEXPIRETIME", 2, Reads, |c, w| Ok(c.time_left(&w[1], PXAT))),
    spec("DBSIZE", 1, Reads, |c, _| Ok(Reply::count(c.state.entries.len()))).with(Keys::All, Split::Sum),
    spec("FLUSHALL", -1, Frees, keys::clear).with(Keys::All, Split::Same),
    spec("FLUSHDB", -1, Frees, keys::clear).with(Keys::All, Split::Same),
    spec("KEYS", 2, Reads, PAGES).with(Keys::All, Split::Same),
    spec("SCAN", -2, Reads, PAGES).with(Keys::All, Split::Same),
    spec("RANDOMKEY", 1, Reads, PAGES).with(Keys::All, Split::Same),
    spec("EVAL", -3, Reads, scripts::unknown).without_keys(),
    spec("EVALSHA", -3, Reads, scripts::unknown).without_keys(),
    spec("EVAL_RO", -3, Reads, scripts::unknown).without_keys(),
    spec("PING", -1, Reads, ping).without_keys(),
    spec("ECHO", 2, Reads, ping).without_keys(),
    spec("SELECT", 2, Reads, select).without_keys(),
    spec("UNWATCH", 1, Reads, |_, _| Ok(Reply::ok())).without_keys(),
];

/// Only the clients of a cache send this command.
static MEMORY_USAGE: Spec = spec("MEMORY", 3, Reads, |call, words| {
    Ok(call.get(&words[2]).map_or(Reply::Null, |_| Reply::Between(1, i64::MAX)))
})
.with(Keys::FromEnd(1), Split::Same);

fn ping(_: &mut Call, words: &[Bytes]) -> Done {
    match words {
        [_] => Ok(Reply::Status("PONG".into())),
        [_, text] => Ok(Reply::Bulk(text.clone())),
        _ => Err("ERR wrong number of arguments"),
    }
}

fn select(_: &mut Call, words: &[Bytes]) -> Done {
    if integer(&words[1])? == 0 { Ok(Reply::ok()) } else { Err("ERR") }
}

impl Spec {
    pub(super) const fn with(self, keys: Keys, split: Split) -> Self {
        Self { keys, split, ..self }
    }

    const fn without_keys(self) -> Self {
        self.with(Keys::None, Split::Same)
    }

    /// Returns the command or the script that some words name, or the error with which a server
    /// refuses them at once.
    pub(crate) fn find(words: &[Bytes]) -> Result<&'static Self, &'static str> {
        let spec =
            COMMANDS.iter().chain(TYPED).chain([&MEMORY_USAGE]).find(|it| is(&words[0], it.name));
        let spec = spec.ok_or("ERR unknown command")?;
        let least = spec.arity.unsigned_abs();
        if words.len() < least || spec.arity > 0 && words.len() > least {
            return Err("ERR wrong number of arguments");
        }
        let script = || scripts::find(words).or_else(|| lua::find(&words[1]));
        Ok(if spec.name.starts_with("EVAL") { script().unwrap_or(spec) } else { spec })
    }

    /// Iterates over the places of the keys among the words.
    pub(crate) fn places(&self, words: &[Bytes]) -> impl Iterator<Item = usize> + use<> {
        match self.keys {
            Keys::None | Keys::All => (0..0).step_by(1),
            Keys::First => (1..2).step_by(1),
            Keys::Two => (1..3).step_by(1),
            Keys::BeforeLast => (1..words.len() - 1).step_by(1),
            Keys::FromEnd(back) => (words.len() - back..words.len()).step_by(back),
            Keys::Each => (1..words.len()).step_by(1),
            Keys::Pairs => (1..words.len()).step_by(2),
            Keys::Counted => (3..3 + scripts::count(words).unwrap_or(0)).step_by(1),
        }
    }

    pub(crate) fn keys<'a>(&self, words: &'a [Bytes]) -> impl Iterator<Item = &'a Bytes> + use<'a> {
        self.places(words).map(move |place| &words[place])
    }
}
