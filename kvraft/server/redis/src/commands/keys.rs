//! Commands on keys, whatever their values are.

#![expect(clippy::unnecessary_wraps, reason = "the table gives the functions their types")]

use super::arguments::{for_each_key, key};
use crate::answer::{Answer, Built, RANDOM_PAGE};
use crate::batch::requirements::{Extra, Sharing};
use crate::connection::parse_database;
use crate::draft::db::{Db, Type};
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer, is, parse, pattern};
use crate::engine::Engine;
use crate::entry::{Entry, Route, plain_read, plain_write, read, write};
use crate::errors::{NO_SUCH_KEY, NOT_AN_INTEGER, OTHER_DATABASE, SYNTAX_ERROR, too_long_pattern};
use crate::glob::Pattern;
use crate::shared::Shared;
use crate::sweep::Sweep;
use crate::users::Right;
use kvraft_host::resp::{Arguments, Copied, parse_integer};
use kvraft_store::calls::{Call, Effect, Value};
use kvraft_store::group::Layout;
use kvraft_store::{Command, Response};
use labgob::Bytes;

const FLUSHALL_NOT_AT_ONCE: &str = "ERR this store has several groups, so it can't clear all \
    databases at one moment: send FLUSHDB in each. After 'kvraft join --independent-databases', \
    FLUSHALL clears one after the other";

pub(crate) const COMMANDS: &[Entry] = &[
    plain_write("del", -2, "Deletes keys, and returns how many there were", delete).keys(1, -1),
    plain_write("unlink", -2, "Like DEL", delete).keys(1, -1),
    plain_read("exists", -2, "Returns how many of the keys have a value", exists).keys(1, -1),
    plain_read("touch", -2, "Like EXISTS, but counts as a use of the keys", touch)
        .keys(1, -1)
        .extra(|arguments| Extra { repeated: arguments.size(), ..Extra::default() }),
    plain_read("type", 2, "Returns the type of a value, or none", type_among_strings)
        .on_draft(|db, words, out| out.status(type_name(db, &words[1])))
        .route(Route::ByLevel(|_| true)),
    write("rename", 3, "key new-key", |db, words, out| {
        rename(db, words, true)?;
        out.ok()
    })
    .keys(1, 2),
    write("renamenx", 3, "key new-key", |db, words, out| out.integer(rename(db, words, false)?))
        .keys(1, 2),
    write("copy", -3, "source destination [DB selected] [REPLACE]", copy).keys(1, 2),
    plain_read(
        "scan",
        -2,
        "Returns some of the keys, and where to go on: SCAN cursor [MATCH pattern] [COUNT number] \
         [TYPE type]",
        scan,
    )
    .no_keys()
    .any_key()
    .sharing(Sharing::Alone)
    .on_draft(scan_in_script)
    .prepare(prepare_scan_of_type)
    .route(Route::ByLevel(has_type_option)),
    // Only the client's server knows its cursors, so the leader gets a key in their place. Other
    // servers send this name, so it can't change.
    read("scan-type", -4, "type pattern count [after]", scan_type).any_key().route(Route::Internal),
    // The plain forms of the next two take several requests.
    plain_read(
        "keys",
        2,
        "Returns all keys that match a pattern. SCAN is better for many keys",
        keys_in_pages,
    )
    .no_keys()
    .any_key()
    .sharing(Sharing::Alone)
    .not_plain_in_multi()
    .on_draft(keys_at_once)
    .route(Route::LeaderIfWhole),
    plain_read("randomkey", 1, "Returns a random key", random_key_in_pages)
        .no_keys()
        .any_key()
        .sharing(Sharing::Paged)
        .not_plain_in_multi()
        .on_draft(|db, _, out| out.maybe(db.draft.random_key(&mut db.host.rng()), Out::bulk))
        .route(Route::LeaderIfWhole),
    plain_read("dbsize", 1, "Returns the number of keys", count).no_keys().group("server"),
    plain_write("flushdb", -1, "Deletes all keys of the database: FLUSHDB [ASYNC | SYNC]", clear)
        .no_keys()
        .group("server"),
    plain_write("flushall", -1, "Like FLUSHDB, for all databases", clear_all)
        .no_keys()
        .group("server")
        .needs(Right::WriteAll)
        .on_draft(clear_all_databases)
        // A split database has its own refusal for all commands that visit its groups.
        .many_writes_if(|shared| shared.has_groups() && !shared.is_split())
        .route(Route::AllDatabases),
];

fn delete(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Delete { key }).map(Answer::Sum)
}

fn exists(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Exists { key }).map(Answer::Sum)
}

/// Asks for the lengths too, because that is a use of the keys at a leader of any version.
fn touch(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Exists { key })?;
    for_each_key(arguments, to, |key| Command::Length { key }).map(Answer::Touched)
}

fn type_among_strings(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Exists { key: key(&arguments[1])? });
    Ok(Answer::OneOf(["+none\r\n", "+string\r\n"]))
}

fn type_name(db: &Db<'_>, key: &[u8]) -> &'static str {
    let Some(value) = db.draft.inspect(key) else { return "none" };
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

/// Returns whether the value has been copied.
fn copy_value(db: &mut Db<'_>, from: &Bytes, to: &Bytes, may_replace: bool) -> Done<bool> {
    let Some(value) = db.draft.get(from) else { return Ok(false) };
    if from == to || (!may_replace && db.draft.get(to).is_some()) {
        return Ok(false);
    }
    let bytes = Value::string(value).map_or(0, <[u8]>::len);
    db.add(Effect::Copy { from: from.clone(), key: to.clone(), bytes })?;
    Ok(true)
}

/// Returns whether the key has its new name.
fn rename(db: &mut Db<'_>, words: &[Bytes], may_replace: bool) -> Done<bool> {
    ensure(db.draft.get(&words[1]).is_some(), NO_SUCH_KEY)?;
    let is_copied = copy_value(db, &words[1], &words[2], may_replace)?;
    if is_copied {
        db.delete(&words[1])?;
    }
    Ok(is_copied)
}

fn copy(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut options = Options(&words[3..]);
    let mut may_replace = false;
    while let Some(name) = options.name() {
        match &*name {
            b"replace" => may_replace = true,
            b"db" => ensure(parse_database(options.value()?)? == db.database, OTHER_DATABASE)?,
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    ensure(words[1] != words[2], "ERR source and destination objects are the same")?;
    out.integer(copy_value(db, &words[1], &words[2], may_replace)?)
}

/// The arguments of `SCAN`.
struct Scan<'a> {
    cursor: u64,
    /// The last key of the page that the cursor stands for.
    after: Option<Bytes>,
    limit: u32,
    pattern: Option<&'a [u8]>,
    kind: Option<&'a [u8]>,
}

impl<'a> Scan<'a> {
    fn parse(arguments: Arguments<'a>, database: u8, shared: &Shared) -> Result<Self, String> {
        let cursor: u64 = parse(&arguments[1]).ok_or("ERR invalid cursor")?;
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
            _ => Some(shared.cursors.borrow().get(database, cursor).cloned().ok_or_else(|| {
                format!(
                    "ERR cursor {cursor} is unknown to this server, or belongs to another \
                     database. Start again with SCAN 0"
                )
            })?),
        };
        Ok(Self { cursor, after, limit: limit.try_into().unwrap_or(u32::MAX), pattern, kind })
    }
}

fn has_type_option(arguments: Arguments<'_>) -> bool {
    arguments.from(2).step_by(2).any(|option| is(option, "type"))
}

/// `SCAN`, in a store that has only strings, or without the option `TYPE`.
fn scan(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let Scan { cursor, after, limit, pattern, kind } =
        Scan::parse(arguments, shared.database(), shared)?;
    let pattern = pattern.map(|it| Pattern::new(it).ok_or_else(too_long_pattern)).transpose()?;
    if kind.is_some_and(|kind| !is(kind, "string")) {
        return Ok(Answer::NoKeys);
    }
    to.push(Command::Scan { after, limit });
    Ok(Answer::Keys(cursor, pattern.map(Box::new)))
}

/// Turns `SCAN` with the option `TYPE` into `scan-type`.
fn prepare_scan_of_type(
    arguments: Arguments<'_>,
    call: &mut Call,
    shared: &Shared,
    _: &Engine,
) -> Built {
    let Scan { cursor, after, limit, pattern, kind } =
        Scan::parse(arguments, shared.database(), shared)?;
    call.words = vec![
        "scan-type".into(),
        kind.ok_or(SYNTAX_ERROR)?.into(),
        pattern.unwrap_or(b"*").into(),
        limit.to_string().as_str().into(),
    ];
    call.words.extend(after);
    Ok(Answer::KeysOfType(cursor))
}

/// Replies with `more` or `end`, the last key of the page, and those of its keys that match.
fn scan_type(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let limit = integer(&words[3])? as u32;
    let page = page_of_type(db, Some(&words[1]), &words[2], words.get(4).cloned(), limit)?;
    out.array(2 + page.matching.len());
    out.bulk(if page.is_last { "end" } else { "more" })?;
    out.bulk(page.last_key.unwrap_or_default())?;
    out.each(page.matching)
}

fn scan_in_script(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let copied = Copied::of(words);
    let shared = db.host.shared;
    let Scan { cursor, after, limit, pattern, kind } =
        Scan::parse(copied.arguments(), db.database, shared)?;
    let page = page_of_type(db, kind, pattern.unwrap_or(b"*"), after, limit)?;
    let continue_after = if page.is_last { None } else { page.last_key };
    let next = shared.cursors.borrow_mut().advance(db.database, cursor, continue_after.as_ref());
    out.array(2).bulk(next.to_string())?;
    out.bulks(page.matching.iter())
}

struct Page {
    matching: Vec<Bytes>,
    /// The last key that was looked at. It needn't match.
    last_key: Option<Bytes>,
    is_last: bool,
}

fn page_of_type(
    db: &mut Db<'_>,
    kind: Option<&[u8]>,
    pattern_text: &[u8],
    after: Option<Bytes>,
    limit: u32,
) -> Done<Page> {
    let pattern = pattern(pattern_text)?;
    let Response::Keys { keys, is_last } = db.run(&Command::Scan { after, limit })? else {
        unreachable!("a draft answers each scan")
    };
    let mut page = Page { matching: Vec::new(), last_key: keys.last().cloned(), is_last };
    for key in keys {
        db.work(pattern.cost(&key))?;
        if kind.is_none_or(|it| is(it, type_name(db, &key))) && pattern.matches(&key) {
            page.matching.push(key);
        }
    }
    Ok(page)
}

fn keys_in_pages(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let pattern = Pattern::new(&arguments[1]).ok_or_else(too_long_pattern)?;
    to.push(Command::Scan { after: None, limit: u32::MAX });
    Ok(Answer::AllKeys(Box::new(pattern), Vec::new(), 0))
}

/// `KEYS`. It looks only at the keys that begin with the pattern's literal prefix.
fn keys_at_once(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let pattern = pattern(&words[1])?;
    let prefix = words[1].split(|byte| b"*?[\\".contains(byte)).next().unwrap_or_default();
    let exact = db.draft.exists(prefix).then_some(prefix);
    let longer =
        db.draft.keys(Some(prefix)).map(|key| &**key).take_while(|key| key.starts_with(prefix));
    let mut found = Vec::new();
    for key in exact.into_iter().chain(longer) {
        db.work(pattern.cost(key))?;
        if pattern.matches(key) {
            found.push(key);
        }
    }
    out.bulks(found.into_iter())
}

fn random_key_in_pages(_: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Scan { after: None, limit: RANDOM_PAGE });
    Ok(Answer::RandomKey { found: Vec::new(), may_wrap: None })
}

fn count(_: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(Command::Count);
    Ok(Answer::Response)
}

fn check_flush(arguments: Arguments<'_>) -> Result<(), &'static str> {
    let is_known = |option: &[u8]| is(option, "async") || is(option, "sync");
    if arguments.len() > 2 || !arguments.from(1).all(is_known) { Err(SYNTAX_ERROR) } else { Ok(()) }
}

fn clear(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    check_flush(arguments)?;
    if shared.is_split() {
        let (sweep, first) = Sweep::clear_database_0(shared);
        to.push(first);
        return Ok(Answer::Swept(sweep));
    }
    to.push(Command::Clear);
    Ok(Answer::Response)
}

fn clear_all(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    if !shared.has_groups() {
        return clear(arguments, shared, to);
    }
    check_flush(arguments)?;
    // Independent databases and a split one are explicit choices, which give up the one moment.
    if shared.channel_database.get().is_some() && shared.layout() == Some(Layout::Whole) {
        return Err(FLUSHALL_NOT_AT_ONCE.into());
    }
    let (sweep, first) = Sweep::clear_all(shared);
    to.push(first);
    Ok(Answer::Swept(sweep))
}

/// `FLUSHALL`. The leader doesn't know the user of a script, so a script stays in its database.
fn clear_all_databases(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    ensure(!db.has_groups(), OTHER_DATABASE)?;
    ensure(!(db.has_further_databases && db.is_in_script()), OTHER_DATABASE)?;
    db.run_plain(clear, words, out)?;
    if db.has_further_databases {
        db.clear_others()?;
    }
    Ok(())
}
