//! The commands that change consumer groups.

use super::id::Id;
use super::layout::{
    CONSUMERS, Consumer, DELIVERIES, Delivery, GROUPS, Group, HEADER, Header, OWNED, Portion,
    Stream, path,
};
use super::{bad_subcommand, parse_ids, write_help};
use crate::draft::db::{Db, MAX_CHANGES};
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, SYNTAX_ERROR, at_least, integer, integer_or, lower, shown};
use labgob::Bytes;

const NO_STREAM: &str = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
    option to create an empty stream automatically.";

pub fn no_group(key: &[u8], group: &[u8]) -> String {
    format!("NOGROUP No such key '{}' or consumer group '{}'", shown(key), shown(group))
}

pub fn no_group_in_stream(key: &[u8], group: &[u8]) -> String {
    format!("NOGROUP No such consumer group '{}' for key name '{}'", shown(group), shown(key))
}

/// The names of a consumer, its group and its stream.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    pub key: &'a Bytes,
    pub group: &'a Bytes,
    pub consumer: &'a Bytes,
}

impl<'a> Reader<'a> {
    fn new(words: &'a [Bytes]) -> Self {
        Self { key: &words[0], group: &words[1], consumer: &words[2] }
    }

    pub fn group(self, db: &Db<'_>) -> Done<Group> {
        Ok(Stream::of(db, self.key)?
            .group(self.group)
            .ok_or_else(|| no_group(self.key, self.group))?)
    }

    fn get(self, db: &Db<'_>) -> Done<Option<Consumer>> {
        Ok(Stream::of(db, self.key)?.get(&path(CONSUMERS, &[self.group, self.consumer])))
    }

    /// Notes that the consumer has asked for entries, and whether it has got some. Creates it if it is new.
    pub fn touch(self, db: &mut Db<'_>, is_active: bool) -> Done {
        let seen_ms = db.now_ms();
        let active_ms =
            if is_active { Some(seen_ms) } else { self.get(db)?.and_then(|it| it.active_ms) };
        path(CONSUMERS, &[self.group, self.consumer]).put(
            db,
            self.key,
            &Consumer { seen_ms, active_ms },
        )
    }

    /// Lets the consumer own an entry.
    pub fn deliver(self, db: &mut Db<'_>, id: Id, time_ms: i64, count: i64) -> Done {
        let Self { key, group, consumer } = self;
        let owner = Stream::of(db, key)?.delivery(group, id).map(|it| it.consumer);
        if owner.as_ref() != Some(consumer) {
            if let Some(owner) = owner {
                path(OWNED, &[group, &owner]).with(id).remove(db, key)?;
            }
            path(OWNED, &[group, consumer]).with(id).put(db, key, &())?;
        }
        path(DELIVERIES, &[group]).with(id).put(
            db,
            key,
            &Delivery { consumer: consumer.clone(), time_ms, count },
        )
    }

    /// Deletes the consumer, and returns how many entries it has owned.
    fn delete(self, db: &mut Db<'_>) -> Done<usize> {
        let Self { key, group, consumer } = self;
        let owned = path(OWNED, &[group, consumer]);
        let ids: Vec<Id> =
            Stream::of(db, key)?.ids(&owned, Id::MIN, Id::MAX).take(MAX_CHANGES).collect();
        for id in ids {
            path(DELIVERIES, &[group]).with(id).remove(db, key)?;
        }
        path(CONSUMERS, &[group, consumer]).remove(db, key)?;
        owned.remove(db, key)
    }
}

/// Forgets that an entry was delivered. Returns 1 if it was, and 0 otherwise.
fn forget(db: &mut Db<'_>, key: &Bytes, group: &[u8], id: Id) -> Done<usize> {
    if let Some(delivery) = Stream::of(db, key)?.delivery(group, id) {
        db.spent.has_consumed = true;
        path(OWNED, &[group, &delivery.consumer]).with(id).remove(db, key)?;
    }
    path(DELIVERIES, &[group]).with(id).remove(db, key)
}

pub fn acknowledge(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let has_group = Stream::of(db, &words[1])?.group(&words[2]).is_some();
    let ids = parse_ids(if has_group { &words[3..] } else { &[] })?;
    out.count(ids.into_iter().map(|id| forget(db, &words[1], &words[2], id)).sum::<Done<_>>()?)
}

pub fn manage(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let action = &*shown(&words[1]).to_ascii_lowercase();
    let [_, _, key, group, ..] = words else { return write_help(words, out) };
    let (mut options, mut makes_stream, mut read) =
        (Options(words.get(5..).unwrap_or_default()), false, -1);
    while let Some(name) = options.name() {
        match &*name {
            b"mkstream" if action == "create" => makes_stream = true,
            b"entriesread" if !options.0.is_empty() => read = integer(options.value()?)?,
            _ => return Err(bad_subcommand(words)),
        }
        ensure(read >= -1, "ERR value for ENTRIESREAD must be positive or -1")?;
    }
    let stream = Stream::of(db, key)?;
    ensure(stream.exists() || makes_stream, NO_STREAM)?;
    let has_group = stream.group(group).is_some();
    match action {
        "destroy" => {
            for section in [GROUPS, CONSUMERS, DELIVERIES, OWNED] {
                path(section, &[group]).remove(db, key)?;
            }
            out.integer(has_group)
        }
        _ if action != "create" && !has_group => Err(no_group_in_stream(key, group).into()),
        "delconsumer" => out.count(Reader::new(&words[2..]).delete(db)?),
        "createconsumer" if Reader::new(&words[2..]).get(db)?.is_some() => out.count(0),
        "createconsumer" => Reader::new(&words[2..]).touch(db, false).and_then(|()| out.count(1)),
        _ if words.len() > 8 => Err(bad_subcommand(words)),
        _ => {
            let last = match &*words[4] {
                b"$" => stream.header().last,
                id @ (b"-" | b"+") if action == "setid" => Id::parse_bound(id, false)?,
                id => Id::parse(id)?,
            };
            ensure(
                action == "setid" || !has_group,
                "BUSYGROUP Consumer Group name already exists",
            )?;
            if !stream.exists() {
                path(HEADER, &[]).put(db, key, &Header::default())?;
            }
            path(GROUPS, &[group]).put(
                db,
                key,
                &Group { last, read: (read >= 0).then_some(read) },
            )?;
            out.ok()
        }
    }
}

/// A command that takes entries from other consumers.
struct Claim<'a> {
    reader: Reader<'a>,
    min_idle_ms: i64,
    time_ms: i64,
    /// The new number of deliveries, unless it is negative.
    count: i64,
    is_forced: bool,
    has_only_ids: bool,
    claimed: Vec<Id>,
    deleted: Vec<Id>,
}

impl<'a> Claim<'a> {
    fn new(db: &Db<'_>, words: &'a [Bytes], invalid_time: &'static str) -> Done<Self> {
        let (reader, min_idle_ms) =
            (Reader::new(&words[1..]), integer_or(&words[4], invalid_time)?);
        let (is_forced, has_only_ids, claimed, deleted) = Default::default();
        Ok(Self {
            reader,
            min_idle_ms,
            time_ms: db.now_ms(),
            count: -1,
            is_forced,
            has_only_ids,
            claimed,
            deleted,
        })
    }

    fn take(&mut self, db: &mut Db<'_>, id: Id) -> Done {
        let Reader { key, group, .. } = self.reader;
        db.work(group.len())?;
        let stream = Stream::of(db, key)?;
        if stream.entry(id).is_none() {
            self.deleted.push(id);
            return forget(db, key, group, id).map(drop);
        }
        let before = match stream.delivery(group, id) {
            Some(delivery) if (db.now_ms() - delivery.time_ms).max(0) >= self.min_idle_ms => {
                delivery.count
            }
            None if self.is_forced => 1,
            _ => return Ok(()),
        };
        let count = if self.count < 0 {
            before.saturating_add((!self.has_only_ids).into())
        } else {
            self.count
        };
        self.claimed.push(id);
        self.reader.deliver(db, id, self.time_ms, count)
    }

    fn finish(&self, db: &mut Db<'_>, out: &mut Out) -> Done {
        db.spent.has_consumed |= !self.is_forced;
        self.reader.touch(db, !self.claimed.is_empty())?;
        if self.has_only_ids {
            return out.bulks(self.claimed.iter().map(Id::to_string));
        }
        let stream = Stream::of(db, self.reader.key)?;
        out.entries(
            self.claimed.iter().map(|id| stream.entry(*id).expect("it has just been claimed")),
        )
    }
}

pub fn claim(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (group, now) = (Reader::new(&words[1..]).group(db)?, db.now_ms());
    let mut claim = Claim::new(db, words, "ERR Invalid min-idle-time argument for XCLAIM")?;
    let ids: Vec<Id> = words[5..].iter().map_while(|it| Id::parse(it).ok()).collect();
    let (mut options, mut last) = (Options(&words[5 + ids.len()..]), Id::MIN);
    while let Ok(name) = options.value() {
        match (&*lower(name), options.0.is_empty()) {
            (b"force", _) => claim.is_forced = true,
            (b"justid", _) => claim.has_only_ids = true,
            (b"lastid", false) => last = Id::parse(options.value()?)?,
            (b"idle", false) => {
                claim.time_ms = now.saturating_sub(integer_or(
                    options.value()?,
                    "ERR Invalid IDLE option argument for XCLAIM",
                )?);
            }
            (b"time", false) => {
                claim.time_ms =
                    integer_or(options.value()?, "ERR Invalid TIME option argument for XCLAIM")?;
            }
            (b"retrycount", false) => {
                claim.count = integer_or(
                    options.value()?,
                    "ERR Invalid RETRYCOUNT option argument for XCLAIM",
                )?;
            }
            _ => return Err(format!("ERR Unrecognized XCLAIM option '{}'", shown(name)).into()),
        }
    }
    if !(0..now).contains(&claim.time_ms) {
        claim.time_ms = now;
    }
    if last > group.last {
        path(GROUPS, &[&words[2]]).put(db, &words[1], &Group { last, ..group })?;
    }
    ids.into_iter().try_for_each(|id| claim.take(db, id))?;
    claim.finish(db, out)
}

pub fn claim_idle(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    const BAD_COUNT: &str = "ERR COUNT must be > 0";
    let mut claim = Claim::new(db, words, "ERR Invalid min-idle-time argument for XAUTOCLAIM")?;
    let (start, mut options, mut count) =
        (Id::parse_bound(&words[5], false)?, Options(&words[6..]), 100);
    while let Some(name) = options.name() {
        match &*name {
            b"count" => count = at_least(options.value()?, 1, BAD_COUNT)?,
            b"justid" => claim.has_only_ids = true,
            _ => return Err(SYNTAX_ERROR.into()),
        }
        ensure(count <= usize::MAX / 32, BAD_COUNT)?;
    }
    claim.reader.group(db)?;
    let deliveries = path(DELIVERIES, &[&words[2]]);
    let first_from =
        |db: &Db<'_>, id| Stream::of(db, &words[1]).ok()?.ids(&deliveries, id, Id::MAX).next();
    let (mut next, mut portion) = (first_from(db, start), Portion::among(1));
    for _ in 0..10 * count {
        let Some(id) = next.filter(|_| claim.claimed.len() + claim.deleted.len() < count) else {
            break;
        };
        if !portion.takes(Stream::of(db, &words[1])?.entry(id)) {
            break;
        }
        claim.take(db, id)?;
        next = id.plus(1).and_then(|id| first_from(db, id));
    }
    out.array(3).id(next.unwrap_or_default())?;
    claim.finish(db, out)?;
    out.bulks(claim.deleted.iter().map(Id::to_string))
}
