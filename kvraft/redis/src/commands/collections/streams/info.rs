//! `XPENDING` and `XINFO`.

use super::groups::{no_group, no_group_in_stream};
use super::id::Id;
use super::layout::{
    CONSUMERS, Consumer, DELIVERIES, Delivery, GROUPS, Group, OWNED, Path, Stream, path,
};
use super::{BLOCK, bad_subcommand, write_help};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{NO_SUCH_KEY, Options, SYNTAX_ERROR, all_if_zero, integer, is, shown};
use labgob::Bytes;

/// Returns the path of a group's deliveries, or of those of one consumer.
fn deliveries(group: &[u8], consumer: Option<&[u8]>) -> Path {
    consumer.map_or_else(|| path(DELIVERIES, &[group]), |it| path(OWNED, &[group, it]))
}

fn delivery(db: &Db<'_>, stream: Stream<'_>, group: &[u8], id: Id) -> Done<Delivery> {
    let delivery = stream.delivery(group, id).expect("an entry with an owner has been delivered");
    db.work(group.len() + delivery.consumer.len())?;
    Ok(delivery)
}

fn with_group<'a>(db: &'a Db<'_>, words: &[Bytes]) -> Done<Stream<'a>> {
    let stream = Stream::of(db, &words[1])?;
    Ok(stream.group(&words[2]).map(|_| stream).ok_or_else(|| no_group(&words[1], &words[2]))?)
}

pub fn pending(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (group, mut rest) = (&words[2], Options(&words[3..]));
    if rest.0.is_empty() {
        return summary(db, with_group(db, words)?, group, out);
    }
    ensure((6..=9).contains(&words.len()), SYNTAX_ERROR)?;
    let min_idle_ms = if is(&words[3], "idle") { integer(&rest.values(2)?[1])? } else { 0 };
    let range = rest.values(3)?;
    let count = integer(&range[2])?.max(0) as usize;
    let (first, last) = (Id::parse_bound(&range[0], false)?, Id::parse_bound(&range[1], true)?);
    let (stream, mut found) = (with_group(db, words)?, Vec::new());
    for id in stream.ids(&deliveries(group, rest.0.first().map(|it| &**it)), first, last) {
        if found.len() == count {
            break;
        }
        let delivery = delivery(db, stream, group, id)?;
        let idle_ms = (db.now_ms() - delivery.time_ms).max(0);
        found.extend((idle_ms >= min_idle_ms).then_some((id, idle_ms, delivery)));
    }
    out.array(found.len());
    found.into_iter().try_for_each(|(id, idle_ms, delivery)| {
        out.array(4).id(id)?;
        out.bulk(delivery.consumer)?;
        out.integer(idle_ms)?;
        out.integer(delivery.count)
    })
}

fn summary(db: &Db<'_>, stream: Stream<'_>, group: &[u8], out: &mut Out) -> Done {
    let ids = || stream.ids(&deliveries(group, None), Id::MIN, Id::MAX);
    out.array(4).count(ids().len())?;
    out.maybe(ids().next(), Out::id)?;
    out.maybe(ids().next_back(), Out::id)?;
    let mut owners = Vec::new();
    for (name, _) in stream.named::<Consumer>(&path(CONSUMERS, &[group])) {
        db.work(group.len() + name.len())?;
        let count = stream.places(&deliveries(group, Some(&name))).len();
        owners.extend((count > 0).then(|| [name, count.to_string().into()]));
    }
    if owners.is_empty() {
        return out.null_array();
    }
    out.array(owners.len());
    owners.iter().try_for_each(|owner| out.bulks(owner.iter()))
}

pub fn describe(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let Some(key) = words.get(2) else { return write_help(words, out) };
    let mut report = Report { db, stream: Stream::of(db, key)?, out };
    ensure(report.stream.exists(), NO_SUCH_KEY)?;
    match (&*shown(&words[1]).to_ascii_lowercase(), &words[3..]) {
        ("groups", _) => report.groups(),
        ("consumers", [group]) if report.stream.group(group).is_none() => {
            Err(no_group_in_stream(key, group).into())
        }
        ("consumers", [group]) => report.consumers(group),
        (_, []) => report.ends(),
        (_, [full]) if is(full, "full") => report.all(10),
        (_, [full, name, count]) if is(full, "full") && is(name, "count") => {
            report.all(integer(count)?.try_into().map_or(10, all_if_zero))
        }
        _ => Err(bad_subcommand(words)),
    }
}

struct Report<'a, 'b> {
    db: &'a Db<'b>,
    stream: Stream<'a>,
    out: &'a mut Out,
}

impl Report<'_, '_> {
    fn count(&mut self, name: &str, path: &Path) -> Done {
        self.db.work(0)?;
        self.out.name(name).count(self.stream.places(path).len())
    }

    /// Begins a map, in which this many more pairs follow.
    fn header(&mut self, more: usize) -> Done {
        let Self { stream, out, .. } = self;
        let (header, blocks) = (stream.header(), stream.len().div_ceil(BLOCK));
        out.map(7 + more).name("length").count(stream.len())?;
        // There is no radix tree, but libraries expect these two.
        out.name("radix-tree-keys").count(blocks)?;
        out.name("radix-tree-nodes").count(blocks + 1)?;
        out.name("last-generated-id").id(header.last)?;
        out.name("max-deleted-entry-id").id(header.max_deleted)?;
        out.name("entries-added").integer(header.added)?;
        out.name("recorded-first-entry-id").id(stream.id_at(0).unwrap_or_default())
    }

    fn ends(&mut self) -> Done {
        self.header(3)?;
        self.count("groups", &path(GROUPS, &[]))?;
        let mut entries = self.stream.0.range(0..self.stream.len());
        self.out.name("first-entry").maybe(entries.clone().next(), Out::entry)?;
        self.out.name("last-entry").maybe(entries.next_back(), Out::entry)
    }

    fn progress(&mut self, Group { last, read }: Group) -> Done {
        let Self { stream, out, .. } = self;
        out.name("last-delivered-id").id(last)?;
        out.name("entries-read").maybe(read, Out::integer)?;
        out.name("lag").maybe(stream.lag(Group { last, read }), Out::integer)
    }

    fn groups(&mut self) -> Done {
        let mut groups = self.stream.named(&path(GROUPS, &[]));
        self.out.array(groups.len());
        groups.try_for_each(|(name, group)| {
            self.out.map(6).name("name").bulk(&name)?;
            self.count("consumers", &path(CONSUMERS, &[&name]))?;
            self.count("pending", &deliveries(&name, None))?;
            self.progress(group)
        })
    }

    fn consumers(&mut self, group: &[u8]) -> Done {
        let (mut consumers, now) =
            (self.stream.named(&path(CONSUMERS, &[group])), self.db.now_ms());
        self.out.array(consumers.len());
        consumers.try_for_each(|(name, Consumer { seen_ms, active_ms })| {
            self.out.map(4).name("name").bulk(&name)?;
            self.count("pending", &deliveries(group, Some(&name)))?;
            self.out.name("idle").integer((now - seen_ms).max(0))?;
            self.out.name("inactive").integer(active_ms.map_or(-1, |it| (now - it).max(0)))
        })
    }

    /// Writes everything, but only `count` elements of the long lists.
    fn all(&mut self, count: usize) -> Done {
        self.header(2)?;
        self.out.name("entries").entries(self.stream.0.range(0..count.min(self.stream.len())))?;
        let mut groups = self.stream.named(&path(GROUPS, &[]));
        self.out.name("groups").array(groups.len());
        groups.try_for_each(|(group, state)| {
            self.out.map(7).name("name").bulk(&group)?;
            self.progress(state)?;
            self.pending(&group, None, count)?;
            let mut consumers = self.stream.named(&path(CONSUMERS, &[&group]));
            self.out.name("consumers").array(consumers.len());
            consumers.try_for_each(|(name, Consumer { seen_ms, active_ms })| {
                self.out.map(5).name("name").bulk(&name)?;
                self.out.name("seen-time").integer(seen_ms)?;
                self.out.name("active-time").integer(active_ms.unwrap_or(-1))?;
                self.pending(&group, Some(&name), count)
            })
        })
    }

    fn pending(&mut self, group: &[u8], consumer: Option<&[u8]>, count: usize) -> Done {
        let path = deliveries(group, consumer);
        self.count("pel-count", &path)?;
        let mut ids = self.stream.ids(&path, Id::MIN, Id::MAX).take(count);
        self.out.name("pending").array(ids.len());
        ids.try_for_each(|id| {
            let delivery = delivery(self.db, self.stream, group, id)?;
            self.out.array(if consumer.is_some() { 3 } else { 4 }).id(id)?;
            self.out.each(consumer.is_none().then_some(&delivery.consumer))?;
            self.out.integer(delivery.time_ms)?;
            self.out.integer(delivery.count)
        })
    }
}
