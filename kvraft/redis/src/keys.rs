//! Commands for keys of any type, and for messages.

use crate::db::{Db, Type};
use crate::reply::{Done, Limit, Out, ensure};
use crate::table::{Entry, read, write};
use crate::words::{NO_SUCH_KEY, Options, SYNTAX_ERROR, integer, is, pattern};
use kvraft::store::calls::{Effect, Message, Value};
use kvraft::store::{Command, Response};
use labgob::Bytes;

/// The largest length of the name of a channel.
pub const MAX_CHANNEL: usize = 1 << 10;

/// The space of the channels of `PUBLISH`.
pub const CHANNELS: u8 = 0;

/// The space of the channels of `SPUBLISH`.
pub const SHARD_CHANNELS: u8 = 1;

#[rustfmt::skip]
pub(crate) const COMMANDS: &[Entry] = &[
    write("rename", 3, "key new-key", |d, w, o| rename(d, w, true).and_then(|_| o.ok())).keys(1, 2),
    write("renamenx", 3, "key new-key", |d, w, o| o.integer(rename(d, w, false)?)).keys(1, 2),
    write("copy", -3, "source destination [DB 0] [REPLACE]", copy).keys(1, 2),
    read("time", 1, "", |d, _, o| o.array(2).each([d.now.as_secs().to_string(), d.now.subsec_micros().to_string()])).no_keys(),
    // The server has these too, in forms that know only strings, or take several steps.
    read("type", 2, "key", |d, w, o| o.status(type_name(d, &w[1]))),
    write("getdel", 2, "key", by_host),
    write("getex", -2, "key [option]", by_host),
    read("keys", 2, "pattern", matching_keys).any_key(),
    read("randomkey", 1, "", |d, _, o| o.maybe(d.draft.random_key(&mut d.host.rng()), Out::bulk)).any_key(),
];

#[rustfmt::skip]
pub(crate) const MESSAGES: &[Entry] = &[
    write("publish", 3, "channel message", |d, w, o| publish(d, w, o, CHANNELS)).no_keys(),
    write("spublish", 3, "channel message", |d, w, o| publish(d, w, o, SHARD_CHANNELS)),
];

#[rustfmt::skip]
pub(crate) const INTERNAL: &[Entry] = &[
    write("publish-in", 4, "channel message space", |d, w, o| publish(d, w, o, integer(&w[3])? as u8)),
    read("scan-type", -4, "type pattern count [after]", scan_type).any_key(),
];

fn type_name(db: &Db<'_>, key: &[u8]) -> &'static str {
    let Some(value) = db.draft.get(key) else { return "none" };
    match Type::of(value) {
        None if value.string().is_some() => "string",
        None => "unknown",
        Some(Type::List) => "list",
        Some(Type::Hash) => "hash",
        Some(Type::Set) => "set",
        Some(Type::SortedSet) => "zset",
        Some(Type::Stream) => "stream",
    }
}

fn by_host(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    db.host.call(db, words, &mut out.0)
}

/// Returns whether the value has been copied.
fn copy_value(db: &mut Db<'_>, from: &Bytes, key: &Bytes, may_replace: bool) -> Done<bool> {
    let value =
        db.draft.get(from).filter(|_| from != key && (may_replace || db.draft.get(key).is_none()));
    let Some(bytes) = value.map(|it| Value::string(it).map_or(0, <[u8]>::len)) else {
        return Ok(false);
    };
    db.add(Effect::Copy { from: from.clone(), key: key.clone(), bytes }).map(|()| true)
}

fn rename(db: &mut Db<'_>, words: &[Bytes], may_replace: bool) -> Done<bool> {
    db.draft.get(&words[1]).ok_or(NO_SUCH_KEY)?;
    let is_copied = copy_value(db, &words[1], &words[2], may_replace)?;
    if is_copied {
        db.delete(&words[1])?;
    }
    Ok(is_copied)
}

fn copy(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (mut options, mut may_replace) = (Options(&words[3..]), false);
    while let Some(name) = options.name() {
        match &*name {
            b"replace" => may_replace = true,
            b"db" => ensure(integer(options.value()?)? == 0, "ERR DB index is out of range")?,
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    ensure(words[1] != words[2], "ERR source and destination objects are the same")?;
    out.integer(copy_value(db, &words[1], &words[2], may_replace)?)
}

fn matching_keys(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let pattern = pattern(&words[1])?;
    let prefix = words[1].split(|it| b"*?[\\".contains(it)).next().unwrap_or_default();
    let longer =
        db.draft.keys(Some(prefix)).map(|key| &**key).take_while(|key| key.starts_with(prefix));
    let mut found = Vec::new();
    for key in db.draft.get(prefix).map(|_| prefix).into_iter().chain(longer) {
        db.work(pattern.cost(key))?;
        found.extend(pattern.matches(key).then_some(key));
    }
    out.bulks(found.into_iter())
}

/// Replies with `more` or `end`, the last key of the page, and those of its keys that match.
fn scan_type(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (pattern, limit) = (pattern(&words[2])?, integer(&words[3])? as u32);
    let Response::Keys { keys, is_last } =
        db.run(&Command::Scan { after: words.get(4).cloned(), limit })?
    else {
        unreachable!("a draft answers each scan")
    };
    let mut reply =
        vec![if is_last { "end" } else { "more" }.into(), keys.last().cloned().unwrap_or_default()];
    for key in keys {
        db.work(pattern.cost(&key))?;
        reply.extend((is(&words[1], type_name(db, &key)) && pattern.matches(&key)).then_some(key));
    }
    out.bulks(reply.iter())
}

fn publish(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, space: u8) -> Done {
    ensure(words[1].len() <= MAX_CHANNEL, Limit("has a channel of more than 1024 bytes"))?;
    let message = Message { space, channel: words[1].clone(), payload: words[2].clone() };
    out.count(db.host.subscribers(&message))?;
    ensure(db.has_time(), Limit::TIME)?;
    db.add(Effect::Message(message))
}
