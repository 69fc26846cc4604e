//! `XREAD` and `XREADGROUP`.

use super::groups::{Reader, no_group};
use super::id::Id;
use super::layout::{GROUPS, OWNED, Portion, Stream, path};
use crate::draft::db::{Db, MAX_CHANGES, Type, part_of};
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::waiting::{Wait, timeout_ms};
use crate::draft::words::{Options, SYNTAX_ERROR, all_if_zero, integer, integer_or, is};
use labgob::Bytes;
use replicated::resp::Writer;
use std::ops::Range;
use std::time::Duration;

const LAST_IN_GROUP: &str = "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
    specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.";
const NEW_WITHOUT_GROUP: &str = "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.";

/// How many entries one read in a group delivers, at most. Each takes up to three changes, and more would be refused for ever.
const MAX_DELIVERED: usize = MAX_CHANGES / 4;

#[derive(Default)]
struct Query<'a> {
    keys: &'a [Bytes],
    ids: &'a [Bytes],
    /// The group and the consumer.
    reader: Option<&'a [Bytes]>,
    count: usize,
    blocks: bool,
    timeout: Option<Duration>,
    is_acknowledged: bool,
}

impl<'a> Query<'a> {
    fn parse(words: &'a [Bytes]) -> Done<Self> {
        let (mut query, mut options, has_group) =
            (Self::default(), Options(&words[1..]), is(&words[0], "xreadgroup"));
        loop {
            match &*options.name().ok_or(SYNTAX_ERROR)? {
                b"count" => query.count = integer(options.value()?)?.max(0) as usize,
                b"block" => {
                    let millis = integer_or(
                        options.value()?,
                        "ERR timeout is not an integer or out of range",
                    )?;
                    (query.blocks, query.timeout) = (true, timeout_ms(millis)?);
                }
                b"group" => {
                    query.reader = Some(options.values(2)?);
                    ensure(
                        has_group,
                        "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.",
                    )?;
                }
                b"noack" => {
                    query.is_acknowledged = true;
                    ensure(
                        has_group,
                        "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.",
                    )?;
                }
                b"streams" if !options.0.is_empty() => break,
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        if !options.0.len().is_multiple_of(2) {
            let (name, sign) = if has_group { ("xreadgroup", '>') } else { ("xread", '$') };
            return Err(format!("ERR Unbalanced '{name}' list of streams: for each stream key an ID or '{sign}' must be specified.").into());
        }
        ensure(has_group == query.reader.is_some(), "ERR Missing GROUP option for XREADGROUP")?;
        (query.keys, query.ids) = options.0.split_at(options.0.len() / 2);
        Ok(Self { count: all_if_zero(query.count), ..query })
    }

    /// Returns the id after which to read a stream, or `None` for what the group hasn't got yet.
    fn start(&self, db: &Db<'_>, key: &[u8], id: &[u8]) -> Done<Option<Id>> {
        db.work(self.reader.map_or(0, |it| it[0].len()))?;
        let stream = Stream::of(db, key)?;
        match (self.reader, id) {
            (Some([group, _]), _) if stream.group(group).is_none() => {
                Err((no_group(key, group) + " in XREADGROUP with GROUP option").into())
            }
            (Some(_), b"$") => Err(LAST_IN_GROUP.into()),
            (Some(_), b">") => Ok(None),
            (None, b"$") => Ok(Some(stream.header().last)),
            (None, b">") => Err(NEW_WITHOUT_GROUP.into()),
            (_, id) => Id::parse(id).map(Some),
        }
    }
}

pub fn wait(words: &[Bytes]) -> Option<Wait> {
    let Query { keys, timeout, reader, .. } = Query::parse(words).ok().filter(|it| it.blocks)?;
    Some(Wait {
        keys: keys.to_vec(),
        timeout,
        group: reader.map(|it| it[0].clone()),
        of: Type::Stream,
        put_back: None,
        may_wake,
        fix_start,
    })
}

/// A reader in a group also learns that its stream is gone.
fn may_wake(db: &Db<'_>, key: &[u8], wait: &Wait) -> bool {
    match &wait.group {
        Some(group) => !has_got_all(db, key, group),
        None => db.type_of(key) == Some(Type::Stream),
    }
}

/// Returns whether a group exists, and has got all entries.
fn has_got_all(db: &Db<'_>, key: &[u8], group: &[u8]) -> bool {
    let Ok(stream) = Stream::of(db, key) else { return false };
    stream
        .group(group)
        .is_some_and(|it| Some(it.last) >= stream.id_at(stream.len().saturating_sub(1)))
}

/// Replaces each `$` of `XREAD` with the last id of its stream.
fn fix_start(db: &Db<'_>, words: &mut [Bytes]) {
    let count =
        if is(&words[0], "xread") { Query::parse(words).map_or(0, |it| it.ids.len()) } else { 0 };
    for at in words.len() - count..words.len() {
        if let (b"$", Ok(stream)) = (&*words[at], Stream::of(db, &words[at - count])) {
            words[at] = stream.header().last.to_string().as_str().into();
        }
    }
}

fn entries_after(stream: Stream<'_>, id: Id, count: usize, portion: &mut Portion) -> Range<usize> {
    let all = id.plus(1).map_or(0..0, |first| stream.entries(first, Id::MAX));
    let taken = stream.0.range(all.clone()).take(count).take_while(|row| portion.takes(Some(row)));
    part_of(all, 0, taken.count(), false)
}

/// Begins the part of the reply for one stream.
fn begin<'a>(out: &'a mut Out, key: &[u8]) -> Done<&'a mut Out> {
    if out.0.is_resp3 { &mut *out } else { out.array(2) }.bulk(key)?;
    Ok(out)
}

pub fn read(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let query = Query::parse(words)?;
    let starts: Vec<_> = query
        .keys
        .iter()
        .zip(query.ids)
        .map(|(key, id)| query.start(db, key, id))
        .collect::<Done<_>>()?;
    let (mut body, mut streams) = (Out(Writer { output: Vec::new(), is_resp3: out.0.is_resp3 }), 0);
    for (key, start) in query.keys.iter().zip(starts) {
        let (written, portion) = (body.0.output.len(), &mut Portion::among(query.keys.len()));
        if let Some([group, consumer]) = query.reader {
            let (reader, count) = (
                Reader { key, group, consumer },
                query.count.min(MAX_DELIVERED.div_ceil(query.keys.len())),
            );
            db.spent.has_consumed = true;
            match start {
                Some(after) => {
                    read_again(db, reader, after, count, portion, begin(&mut body, key)?)?;
                }
                None => read_new(db, reader, query.is_acknowledged, count, portion, &mut body)?,
            }
        } else {
            let stream = Stream::of(db, key)?;
            let places = entries_after(stream, start.unwrap_or_default(), query.count, portion);
            if !places.is_empty() {
                begin(&mut body, key)?.entries(stream.0.range(places))?;
            }
        }
        streams += usize::from(body.0.output.len() > written);
    }
    if streams == 0 {
        return out.null_array();
    }
    let out = if out.0.is_resp3 { out.map(streams) } else { out.array(streams) };
    out.0.output.append(&mut body.0.output);
    Ok(())
}

fn read_new(
    db: &mut Db<'_>,
    reader: Reader<'_>,
    is_acknowledged: bool,
    count: usize,
    portion: &mut Portion,
    out: &mut Out,
) -> Done {
    let stream = Stream::of(db, reader.key)?;
    let mut group = reader.group(db)?;
    let places = entries_after(stream, group.last, count, portion);
    if places.is_empty() {
        return reader.touch(db, false);
    }
    begin(out, reader.key)?.entries(stream.0.range(places.clone()))?;
    let ids: Vec<Id> = places.filter_map(|at| stream.id_at(at)).collect();
    for &id in &ids {
        let counted = group
            .read
            .filter(|_| stream.is_whole_from(group.last))
            .map(|read| read.saturating_add(1));
        (group.last, group.read) = (id, counted.or_else(|| stream.added_up_to(id)));
    }
    path(GROUPS, &[reader.group]).put(db, reader.key, &group)?;
    for id in ids.into_iter().filter(|_| !is_acknowledged) {
        reader.deliver(db, id, db.now_ms(), 1)?;
    }
    reader.touch(db, !is_acknowledged)
}

/// Writes the entries that a consumer has got, but hasn't acknowledged.
fn read_again(
    db: &mut Db<'_>,
    reader: Reader<'_>,
    after: Id,
    count: usize,
    portion: &mut Portion,
    out: &mut Out,
) -> Done {
    let stream = Stream::of(db, reader.key)?;
    let owned = stream.ids(&path(OWNED, &[reader.group, reader.consumer]), after, Id::MAX);
    let owned = owned.filter(|id| *id > after).take(count);
    let ids: Vec<Id> = owned.take_while(|id| portion.takes(stream.entry(*id))).collect();
    out.array(ids.len());
    for id in ids {
        let stream = Stream::of(db, reader.key)?;
        if let Some((row, delivery)) = stream.entry(id).zip(stream.delivery(reader.group, id)) {
            out.entry(row)?;
            reader.deliver(db, id, db.now_ms(), delivery.count.saturating_add(1))?;
        } else {
            db.work(reader.group.len())?;
            out.array(2).id(id)?;
            out.null_array()?;
        }
    }
    reader.touch(db, false)
}
