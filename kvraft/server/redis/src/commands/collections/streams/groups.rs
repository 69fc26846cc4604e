//! `XGROUP` and `XACK`.

use super::consumers::{Reader, remove_delivery};
use super::errors::{bad_subcommand, no_group_in_stream};
use super::id::Id;
use super::layout::{Group, Header, Path, Stream};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer, is, lower};
use labgob::Bytes;

pub(crate) const SYNTAX: &str =
    "CREATE | SETID | DESTROY | CREATECONSUMER | DELCONSUMER key group ...";

const NO_STREAM: &str = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE \
    you may want to use the MKSTREAM option to create an empty stream automatically.";

/// The length of `XGROUP CREATE key group id MKSTREAM ENTRIESREAD count`.
const MAX_WORDS: usize = 8;

/// Does `XACK`.
pub(crate) fn acknowledge(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (key, group) = (&words[1], &words[2]);
    // Redis doesn't check the ids if the group is missing.
    if Stream::of(db, key)?.group(group).is_none() {
        return out.count(0);
    }
    let mut acknowledged = 0;
    for id in Id::parse_all(&words[3..])? {
        if remove_delivery(db, key, group, id)? {
            acknowledged += 1;
        }
    }
    out.count(acknowledged)
}

/// Does `XGROUP subcommand key group ...`.
pub(crate) fn manage(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    match &*lower(&words[1]) {
        b"create" => create(db, words, out),
        b"setid" => set_last_id(db, words, out),
        b"destroy" => destroy(db, words, out),
        b"createconsumer" => create_consumer(db, words, out),
        b"delconsumer" => delete_consumer(db, words, out),
        b"help" => out.array(1).status(&format!("XGROUP {SYNTAX}")),
        _ => Err(bad_subcommand(words)),
    }
}

/// The options of `XGROUP CREATE` and `XGROUP SETID`.
#[derive(Default)]
struct GroupOptions {
    creates_stream: bool,
    entries_read: Option<i64>,
}

impl GroupOptions {
    fn parse(words: &[Bytes]) -> Done<Self> {
        let mut parsed = Self::default();
        let mut options = Options(&words[5..]);
        while let Some(name) = options.name() {
            match &*name {
                b"mkstream" if is(&words[1], "create") => parsed.creates_stream = true,
                b"entriesread" if !options.is_empty() => {
                    parsed.entries_read = match integer(options.value()?)? {
                        count @ 0.. => Some(count),
                        -1 => None,
                        _ => return Err("ERR value for ENTRIESREAD must be positive or -1".into()),
                    };
                }
                _ => return Err(bad_subcommand(words)),
            }
        }
        Ok(parsed)
    }
}

/// Returns the stream of a key. Fails unless it exists, and has this group.
fn stream_with_group<'a>(db: &'a Db<'_>, key: &[u8], group: &[u8]) -> Done<Stream<'a>> {
    let stream = Stream::of(db, key)?;
    ensure(stream.exists(), NO_STREAM)?;
    if stream.group(group).is_none() {
        return Err(no_group_in_stream(key, group).into());
    }
    Ok(stream)
}

/// Does `XGROUP CREATE`.
fn create(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (key, group) = (&words[2], &words[3]);
    let options = GroupOptions::parse(words)?;
    let stream = Stream::of(db, key)?;
    ensure(stream.exists() || options.creates_stream, NO_STREAM)?;
    if words.len() > MAX_WORDS {
        return Err(bad_subcommand(words));
    }
    let last = match &*words[4] {
        b"$" => stream.header().last,
        id => Id::parse(id)?,
    };
    ensure(stream.group(group).is_none(), "BUSYGROUP Consumer Group name already exists")?;
    if !stream.exists() {
        Path::header().put(db, key, &Header::default())?;
    }
    Path::group(group).put(db, key, &Group { last, read: options.entries_read })?;
    out.ok()
}

/// Does `XGROUP SETID`.
fn set_last_id(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (key, group) = (&words[2], &words[3]);
    let options = GroupOptions::parse(words)?;
    let stream = stream_with_group(db, key, group)?;
    if words.len() > MAX_WORDS {
        return Err(bad_subcommand(words));
    }
    let last = match &*words[4] {
        b"$" => stream.header().last,
        b"-" => Id::MIN,
        b"+" => Id::MAX,
        id => Id::parse(id)?,
    };
    Path::group(group).put(db, key, &Group { last, read: options.entries_read })?;
    out.ok()
}

/// Does `XGROUP DESTROY`.
fn destroy(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (key, group) = (&words[2], &words[3]);
    let stream = Stream::of(db, key)?;
    ensure(stream.exists(), NO_STREAM)?;
    let existed = stream.group(group).is_some();
    Path::group(group).remove(db, key)?;
    Path::consumers(group).remove(db, key)?;
    Path::deliveries(group).remove(db, key)?;
    Path::owners(group).remove(db, key)?;
    out.integer(existed)
}

/// Does `XGROUP CREATECONSUMER`.
fn create_consumer(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let reader = Reader::new(&words[2..]);
    stream_with_group(db, reader.key, reader.group)?;
    if reader.find_consumer(db)?.is_some() {
        return out.count(0);
    }
    reader.mark_seen(db)?;
    out.count(1)
}

/// Does `XGROUP DELCONSUMER`.
fn delete_consumer(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let reader = Reader::new(&words[2..]);
    stream_with_group(db, reader.key, reader.group)?;
    out.count(reader.delete(db)?)
}
