//! `XREAD` and `XREADGROUP`.
//!
//! With `BLOCK`, they still answer null here if they find nothing. Their [`Wait`] tells the
//! client's server when to try again.

use super::consumers::Reader;
use super::errors::no_group;
use super::id::Id;
use super::layout::{EntryRow, Path, Stream};
use super::replies::ReplyBudget;
use crate::draft::db::{Db, Type};
use crate::draft::reply::{Done, Error, Out, ensure};
use crate::draft::waiting::{Wait, timeout_ms};
use crate::draft::words::{Options, all_if_zero, integer, integer_or, is};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;
use std::ops::Range;
use std::time::Duration;

const LAST_IN_GROUP: &str = "ERR The $ ID is meaningless in the context of XREADGROUP: you want to \
    read the history of this consumer by specifying a proper ID, or use the > ID to get new \
    messages. The $ ID would just return an empty result set.";
const NEW_WITHOUT_GROUP: &str = "ERR The > ID can be specified only when calling XREADGROUP using \
    the GROUP <group> <consumer> option.";
const GROUP_IN_XREAD: &str =
    "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.";
const NOACK_IN_XREAD: &str =
    "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.";
const INVALID_TIMEOUT: &str = "ERR timeout is not an integer or out of range";

/// The most entries that one read in a group delivers. Each takes up to three changes, and a read
/// that exceeds the limit on changes would fail on every retry.
const MAX_DELIVERED: usize = 25_000;

/// The values of the option `GROUP`.
#[derive(Clone, Copy)]
struct GroupOption<'a> {
    group: &'a Bytes,
    consumer: &'a Bytes,
}

/// The arguments of both commands.
#[derive(Default)]
struct Query<'a> {
    keys: &'a [Bytes],
    /// One for each key.
    ids: &'a [Bytes],
    in_group: Option<GroupOption<'a>>,
    /// The most entries from each stream.
    count: usize,
    blocks: bool,
    timeout: Option<Duration>,
    /// `NOACK`: the entries count as acknowledged at once, so they get no deliveries.
    skips_deliveries: bool,
}

/// What a command reads from one stream.
#[derive(Clone, Copy)]
enum Source<'a> {
    /// The entries after an id, without a group.
    After(Id),
    /// The entries that the reader's group hasn't delivered yet.
    Undelivered(Reader<'a>),
    /// The entries after an id that the reader has got, but hasn't acknowledged.
    Pending(Reader<'a>, Id),
}

impl<'a> Query<'a> {
    fn parse(words: &'a [Bytes]) -> Done<Self> {
        let needs_group = is(&words[0], "xreadgroup");
        let mut query = Self::default();
        let mut options = Options(&words[1..]);
        loop {
            match &*options.name().ok_or(SYNTAX_ERROR)? {
                b"count" => query.count = integer(options.value()?)?.max(0) as usize,
                b"block" => {
                    query.blocks = true;
                    query.timeout = timeout_ms(integer_or(options.value()?, INVALID_TIMEOUT)?)?;
                }
                b"group" => {
                    let names = options.values(2)?;
                    ensure(needs_group, GROUP_IN_XREAD)?;
                    query.in_group = Some(GroupOption { group: &names[0], consumer: &names[1] });
                }
                b"noack" => {
                    ensure(needs_group, NOACK_IN_XREAD)?;
                    query.skips_deliveries = true;
                }
                b"streams" if !options.is_empty() => break,
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        let rest = options.0;
        if !rest.len().is_multiple_of(2) {
            return Err(if needs_group {
                unbalanced("xreadgroup", '>')
            } else {
                unbalanced("xread", '$')
            });
        }
        if needs_group && query.in_group.is_none() {
            return Err("ERR Missing GROUP option for XREADGROUP".into());
        }
        let (keys, ids) = rest.split_at(rest.len() / 2);
        Ok(Self { keys, ids, count: all_if_zero(query.count), ..query })
    }

    /// Returns what a key and its id ask for.
    fn source(&self, db: &Db<'_>, key: &'a Bytes, id: &[u8]) -> Done<Source<'a>> {
        let Some(GroupOption { group, consumer }) = self.in_group else {
            db.work(0)?;
            let stream = Stream::of(db, key)?;
            return match id {
                b"$" => Ok(Source::After(stream.header().last)),
                b">" => Err(NEW_WITHOUT_GROUP.into()),
                id => Ok(Source::After(Id::parse(id)?)),
            };
        };
        db.work(group.len())?;
        if Stream::of(db, key)?.group(group).is_none() {
            return Err(format!("{} in XREADGROUP with GROUP option", no_group(key, group)).into());
        }
        let reader = Reader { key, group, consumer };
        match id {
            b"$" => Err(LAST_IN_GROUP.into()),
            b">" => Ok(Source::Undelivered(reader)),
            id => Ok(Source::Pending(reader, Id::parse(id)?)),
        }
    }

    /// Returns the most entries to read from each stream.
    fn max_entries(&self) -> usize {
        match self.in_group {
            Some(_) => self.count.min(MAX_DELIVERED.div_ceil(self.keys.len())),
            None => self.count,
        }
    }

    /// Returns the places of the entries after an id that the reply has room for.
    fn places_after(&self, stream: Stream<'_>, id: Id) -> Range<usize> {
        let Some(first) = id.next() else { return 0..0 };
        let all = stream.places_between(first, Id::MAX);
        let mut budget = ReplyBudget::among(self.keys.len());
        let mut end = all.start;
        for entry in stream.entries(all.clone()).take(self.max_entries()) {
            if !budget.admit(Some(entry)) {
                break;
            }
            end += 1;
        }
        all.start..end
    }

    /// Writes the entries after an id, if there are any. Returns whether it has written the stream.
    fn read_after(&self, db: &Db<'_>, key: &[u8], id: Id, out: &mut Out) -> Done<bool> {
        let stream = Stream::of(db, key)?;
        let places = self.places_after(stream, id);
        if places.is_empty() {
            return Ok(false);
        }
        begin_stream(out, key)?;
        out.entries(stream.entries(places))?;
        Ok(true)
    }

    /// Delivers the group's next entries, if there are any. Returns whether it has written the
    /// stream.
    fn read_undelivered(&self, db: &mut Db<'_>, reader: Reader<'_>, out: &mut Out) -> Done<bool> {
        let stream = Stream::of(db, reader.key)?;
        let mut group = reader.find_group(db)?;
        let mut places = self.places_after(stream, group.last);
        if !self.skips_deliveries {
            places.end = places.start + places.len().min(reader.max_deliveries(db));
        }
        if places.is_empty() {
            reader.mark_seen(db)?;
            return Ok(false);
        }
        begin_stream(out, reader.key)?;
        out.entries(stream.entries(places.clone()))?;

        let ids: Vec<Id> = stream.entries(places).map(EntryRow::id).collect();
        for &id in &ids {
            group = stream.advance(group, id);
        }
        Path::group(reader.group).put(db, reader.key, &group)?;
        if self.skips_deliveries {
            reader.mark_seen(db)?;
        } else {
            for id in ids {
                reader.deliver(db, id, db.now_ms(), 1)?;
            }
            reader.mark_active(db)?;
        }
        Ok(true)
    }

    /// Delivers the reader's pending entries again. Writes the stream even if there are none.
    fn read_pending(&self, db: &mut Db<'_>, reader: Reader<'_>, after: Id, out: &mut Out) -> Done {
        let stream = Stream::of(db, reader.key)?;
        let owned = stream.ids(&Path::owned(reader.group, reader.consumer), after, Id::MAX);
        let mut budget = ReplyBudget::among(self.keys.len());
        let mut ids = Vec::new();
        for id in owned.filter(|id| *id > after).take(self.max_entries()) {
            if !budget.admit(stream.entry(id)) {
                break;
            }
            ids.push(id);
        }

        begin_stream(out, reader.key)?;
        out.array(ids.len());
        for id in ids {
            let stream = Stream::of(db, reader.key)?;
            if let Some(entry) = stream.entry(id)
                && let Some(delivery) = stream.delivery(reader.group, id)
            {
                out.entry(entry)?;
                reader.deliver(db, id, db.now_ms(), delivery.count.saturating_add(1))?;
            } else {
                // The entry was deleted, but its delivery stays until it is acknowledged.
                db.work(reader.group.len())?;
                out.array(2).id(id)?;
                out.null_array()?;
            }
        }
        reader.mark_seen(db)
    }
}

fn unbalanced(command: &str, special_id: char) -> Error {
    let rule = format!("for each stream key an ID or '{special_id}' must be specified");
    format!("ERR Unbalanced '{command}' list of streams: {rule}.").into()
}

/// Begins the reply for one stream: a key of a map in RESP3, and a pair in RESP2.
fn begin_stream(out: &mut Out, key: &[u8]) -> Done {
    if !out.is_resp3() {
        out.array(2);
    }
    out.bulk(key)
}

/// Does `XREAD` and `XREADGROUP`.
pub(crate) fn read(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let query = Query::parse(words)?;
    if query.blocks && db.runs_script {
        let name = String::from_utf8_lossy(&words[0]);
        let error = format!("ERR {name} command is not allowed with BLOCK option from scripts");
        return Err(error.into());
    }
    // An invalid key or id must fail the command before its first change.
    let mut sources = Vec::with_capacity(query.keys.len());
    for (key, id) in query.keys.iter().zip(query.ids) {
        sources.push(query.source(db, key, id)?);
    }
    // A worker may read in a full store, although its deliveries need room.
    if query.in_group.is_some() {
        db.spent.has_consumed = true;
    }

    let mut body = out.new_part();
    let mut streams = 0;
    for (key, source) in query.keys.iter().zip(sources) {
        let is_written = match source {
            Source::After(id) => query.read_after(db, key, id, &mut body)?,
            Source::Undelivered(reader) => query.read_undelivered(db, reader, &mut body)?,
            Source::Pending(reader, after) => {
                query.read_pending(db, reader, after, &mut body)?;
                true
            }
        };
        if is_written {
            streams += 1;
        }
    }
    if streams == 0 {
        return out.null_array();
    }
    if out.is_resp3() {
        out.map(streams);
    } else {
        out.array(streams);
    }
    out.append(body);
    Ok(())
}

/// Returns what `XREAD` and `XREADGROUP` wait for, if they have the option `BLOCK`.
pub(crate) fn wait(words: &[Bytes]) -> Option<Wait> {
    let query = Query::parse(words).ok()?;
    if !query.blocks {
        return None;
    }
    Some(Wait {
        keys: query.keys.to_vec(),
        timeout: query.timeout,
        group: query.in_group.map(|option| option.group.clone()),
        of: Type::Stream,
        put_back: None,
        may_wake,
        fix_start,
    })
}

fn may_wake(db: &Db<'_>, key: &[u8], wait: &Wait) -> bool {
    let Some(group) = &wait.group else { return db.type_of(key) == Some(Type::Stream) };
    // A reader in a group also wakes to get an error if its stream or its group is gone.
    let Ok(stream) = Stream::of(db, key) else { return true };
    let Some(group) = stream.group(group) else { return true };
    stream.has_entries_after(group.last)
}

/// Replaces each `$` of `XREAD` with the last id of its stream. Otherwise each retry would skip the
/// entries that it has waited for.
fn fix_start(db: &Db<'_>, words: &mut [Bytes]) {
    if !is(&words[0], "xread") {
        return;
    }
    let Ok(query) = Query::parse(words) else { return };
    let count = query.ids.len();
    let first_key = words.len() - 2 * count;
    let (keys, ids) = words[first_key..].split_at_mut(count);
    for (key, id) in keys.iter().zip(ids) {
        if is(id, "$")
            && let Ok(stream) = Stream::of(db, key)
        {
            *id = stream.header().last.to_string().as_str().into();
        }
    }
}
