//! Streams: the commands that add, list and remove entries. The modules have the others.

mod groups;
mod id;
mod info;
mod layout;
mod reading;

use crate::draft::db::{Db, directed, part_of};
use crate::draft::reply::{Done, Error, Out, ensure};
use crate::draft::words::{
    NO_SUCH_KEY, Options, SYNTAX_ERROR, all_if_zero, integer, is, lower, shown, wrong_arity,
};
use crate::entry::{Entry, read, subcommand, write};
use id::Id;
use labgob::Bytes;
use layout::{ENTRIES, HEADER, Header, KIND, Stream, path};

/// With `~`, entries are removed in blocks of this many, as from the nodes of Redis.
const BLOCK: usize = 100;

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("xadd", -5, "key [NOMKSTREAM] [MAXLEN | MINID [= | ~] threshold [LIMIT count]] * | id field value ...", add),
    write("xtrim", -4, "key MAXLEN | MINID [= | ~] threshold [LIMIT count]", |d, w, o| o.count(Trim::parse(&mut Options(&w[2..]), false)?.apply(d, &w[1])?)),
    write("xdel", -3, "key id ...", delete),
    write("xsetid", -3, "key id [ENTRIESADDED count] [MAXDELETEDID id]", set_id),
    read("xlen", 2, "key", |d, w, o| o.count(Stream::of(d, &w[1])?.len())),
    read("xrange", -4, "key start end [COUNT count]", |d, w, o| range(d, w, o, false)),
    read("xrevrange", -4, "key end start [COUNT count]", |d, w, o| range(d, w, o, true)),
    read("xread", -4, "[COUNT count] [BLOCK milliseconds] STREAMS key ... id ...", reading::read).no_keys().waits(reading::wait),
    write("xreadgroup", -7, "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key ... id ...", reading::read).no_keys().waits(reading::wait),
    write("xgroup", -2, "CREATE | SETID | DESTROY | CREATECONSUMER | DELCONSUMER key group ...", groups::manage).keys(2, 2)
        .with(&[subcommand("create", -5), subcommand("setid", -5), subcommand("destroy", 4), subcommand("createconsumer", 5), subcommand("delconsumer", 5), subcommand("help", 2)]),
    write("xack", -4, "key group id ...", groups::acknowledge),
    write("xclaim", -6, "key group consumer min-idle id ... [IDLE ms] [TIME ms] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]", groups::claim),
    write("xautoclaim", -6, "key group consumer min-idle start [COUNT count] [JUSTID]", groups::claim_idle),
    read("xpending", -3, "key group [[IDLE min-idle] start end count [consumer]]", info::pending),
    read("xinfo", -2, "STREAM key [FULL [COUNT count]] | GROUPS key | CONSUMERS key group", info::describe).keys(2, 2)
        .with(&[subcommand("stream", -3), subcommand("groups", 3), subcommand("consumers", 4), subcommand("help", 2)]),
];

fn bad_subcommand(words: &[Bytes]) -> Error {
    let (name, subcommand) = (shown(&words[0]).to_ascii_uppercase(), shown(&words[1]));
    format!(
        "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {name} HELP."
    )
    .into()
}

/// Answers the subcommand `HELP`.
fn write_help(words: &[Bytes], out: &mut Out) -> Done {
    let entry = COMMANDS.iter().find(|it| is(&words[0], it.name)).expect("it is running");
    out.array(1).status(&format!("{} {}", entry.name.to_ascii_uppercase(), entry.summary))
}

enum Threshold {
    Length(usize),
    First(Id),
}

/// The options of `XTRIM` and `XADD`.
#[derive(Default)]
struct Trim {
    threshold: Option<Threshold>,
    is_rough: bool,
    limit: Option<usize>,
    needs_stream: bool,
}

impl Trim {
    /// Reads all options, or those before the id of `XADD`.
    fn parse(options: &mut Options<'_>, is_add: bool) -> Done<Self> {
        let mut trim = Self::default();
        let natural = |word, error| usize::try_from(integer(word)?).map_err(|_| Error::from(error));
        while let [name, rest @ ..] = options.0 {
            let mut rest = Options(rest);
            match (&*lower(name), rest.0) {
                (name @ (b"maxlen" | b"minid"), [sign, more @ ..]) => {
                    ensure(
                        trim.threshold.is_none(),
                        "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
                    )?;
                    if matches!(&**sign, b"~" | b"=") && !more.is_empty() {
                        trim.is_rough = is(rest.value()?, "~");
                    }
                    trim.threshold = Some(match name {
                        b"minid" => Threshold::First(Id::parse(rest.value()?)?),
                        _ => Threshold::Length(natural(
                            rest.value()?,
                            "ERR The MAXLEN argument must be >= 0.",
                        )?),
                    });
                }
                (b"limit", [_, ..]) => {
                    trim.limit =
                        Some(natural(rest.value()?, "ERR The LIMIT argument must be >= 0.")?);
                }
                (b"nomkstream", _) if is_add => trim.needs_stream = true,
                _ => {
                    ensure(is_add, SYNTAX_ERROR)?;
                    wanted_id(name)?;
                    break;
                }
            }
            *options = rest;
        }
        if trim.threshold.is_none() {
            ensure(
                trim.limit <= Some(0),
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
            )?;
            ensure(is_add, "ERR syntax error, XTRIM must be called with a trimming strategy")?;
        }
        ensure(
            trim.is_rough || trim.limit.is_none(),
            "ERR syntax error, LIMIT cannot be used without the special ~ option",
        )?;
        Ok(trim)
    }

    /// Returns how many entries it has removed.
    fn apply(&self, db: &mut Db<'_>, key: &Bytes) -> Done<usize> {
        let stream = Stream::of(db, key)?;
        let mut count = match self.threshold {
            None => return Ok(0),
            Some(Threshold::Length(length)) => stream.len().saturating_sub(length),
            Some(Threshold::First(id)) => stream.entries(id, id).start,
        };
        if self.is_rough && count > 0 {
            count = count.min(self.limit.map_or(100 * BLOCK, all_if_zero));
            count -= if count < stream.len() { count % BLOCK } else { 0 };
        }
        db.splice(key, KIND, 0..count, Vec::new()).map(|()| count)
    }
}

/// Parses the two numbers of a new id. `None` stands for `*`.
fn wanted_id(word: &[u8]) -> Done<(Option<u64>, Option<u64>)> {
    Ok(match word {
        b"*" => (None, None),
        [time @ .., b'-', b'*'] if !time.contains(&b'-') => (Some(Id::parse(time)?.0), None),
        id => Id::parse(id).map(|Id(time, number)| (Some(time), Some(number)))?,
    })
}

fn add(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (mut rest, key) = (Options(&words[2..]), &words[1]);
    let trim = Trim::parse(&mut rest, true)?;
    let entry = rest
        .0
        .split_first()
        .filter(|(_, fields)| !fields.is_empty() && fields.len().is_multiple_of(2));
    let (id, fields) = entry.ok_or_else(|| wrong_arity(&words[0]))?;
    let wanted = wanted_id(id)?;
    ensure(wanted != (Some(0), Some(0)), "ERR The ID specified in XADD must be greater than 0-0")?;
    let stream = Stream::of(db, key)?;
    if trim.needs_stream && !stream.exists() {
        return out.null();
    }
    let (header, len) = (stream.header(), stream.len());
    let next = header
        .last
        .plus(1)
        .ok_or("ERR The stream has exhausted the last possible ID, unable to add more items")?;
    let id = match wanted {
        (None, _) => next.max(Id(db.now_ms() as u64, 0)),
        (Some(time), None) if time == next.0 => next,
        (Some(time), number) => Id(time, number.unwrap_or(0)),
    };
    ensure(
        id >= next,
        "ERR The ID specified in XADD is equal or smaller than the target stream top item",
    )?;
    let header = Header { last: id, added: header.added.saturating_add(1), ..header };
    let rows = vec![path(ENTRIES, &[]).with(id).row(&fields), path(HEADER, &[]).row(&header)];
    db.splice(key, KIND, len..len + usize::from(stream.exists()), rows)?;
    trim.apply(db, key)?;
    out.id(id)
}

fn parse_ids(words: &[Bytes]) -> Done<Vec<Id>> {
    words.iter().map(|it| Id::parse(it)).collect()
}

fn delete(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let stream = Stream::of(db, &words[1])?;
    let (mut header, mut deleted) = (stream.header(), 0);
    for id in parse_ids(if stream.exists() { &words[2..] } else { &[] })? {
        if path(ENTRIES, &[]).with(id).remove(db, &words[1])? > 0 {
            (header.max_deleted, deleted) = (header.max_deleted.max(id), deleted + 1);
        }
    }
    if deleted > 0 {
        path(HEADER, &[]).put(db, &words[1], &header)?;
    }
    out.count(deleted)
}

fn set_id(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (last, mut options, mut added, mut max_deleted) =
        (Id::parse(&words[2])?, Options(&words[3..]), None, Id::MIN);
    while let Some(name) = options.name() {
        match (&*name, options.value()?) {
            (b"entriesadded", value) => {
                ensure(*added.insert(integer(value)?) >= 0, "ERR entries_added must be positive")?;
            }
            (b"maxdeletedid", value) => {
                max_deleted = Id::parse(value)?;
                ensure(
                    last >= max_deleted,
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                )?;
            }
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    let stream = Stream::of(db, &words[1])?;
    let (old, len) = (stream.header(), stream.len());
    ensure(stream.exists(), NO_SUCH_KEY)?;
    ensure(
        last >= old.max_deleted,
        "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
    )?;
    ensure(
        Some(last) >= stream.id_at(len.saturating_sub(1)),
        "ERR The ID specified in XSETID is smaller than the target stream top item",
    )?;
    let added = added.unwrap_or(old.added);
    ensure(
        added >= len as i64,
        "ERR The entries_added specified in XSETID is smaller than the target stream length",
    )?;
    let max_deleted = if max_deleted == Id::MIN { old.max_deleted } else { max_deleted };
    path(HEADER, &[]).put(db, &words[1], &Header { last, max_deleted, added })?;
    out.ok()
}

fn range(db: &Db<'_>, words: &[Bytes], out: &mut Out, is_reverse: bool) -> Done {
    let (first, last) = if is_reverse { (3, 2) } else { (2, 3) };
    let (first, last) =
        (Id::parse_bound(&words[first], false)?, Id::parse_bound(&words[last], true)?);
    let (mut options, mut count) = (Options(&words[4..]), usize::MAX);
    while let Some(name) = options.name() {
        ensure(is(&name, "count"), SYNTAX_ERROR)?;
        count = integer(options.value()?)?.max(0) as usize;
    }
    let stream = Stream::of(db, &words[1])?;
    if count == 0 && stream.exists() {
        return out.null_array();
    }
    out.entries(directed(
        stream.0.range(part_of(stream.entries(first, last), 0, count, is_reverse)),
        is_reverse,
    ))
}
