//! `XINFO`.

use super::errors::{bad_subcommand, no_group_in_stream};
use super::id::Id;
use super::layout::{EntryRow, Group, Path, Stream};
use super::pending::delivery_of;
use super::trimming::BLOCK;
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{all_if_zero, integer, is, lower};
use crate::errors::NO_SUCH_KEY;
use labgob::Bytes;

pub(crate) const SYNTAX: &str =
    "STREAM key [FULL [COUNT count]] | GROUPS key | CONSUMERS key group";

/// How many elements of each long list `FULL` shows, unless `COUNT` says otherwise.
const DEFAULT_COUNT: usize = 10;
/// What Redis shows as the time of a consumer that has never got an entry.
const NEVER: i64 = -1;

/// Does `XINFO subcommand key ...`.
pub(crate) fn describe(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    if is(&words[1], "help") {
        return out.array(1).status(&format!("XINFO {SYNTAX}"));
    }
    let key = &words[2];
    let stream = Stream::of(db, key)?;
    ensure(stream.exists(), NO_SUCH_KEY)?;
    let mut report = Report { db, stream, out };
    match (&*lower(&words[1]), &words[3..]) {
        (b"groups", []) => report.groups(),
        (b"consumers", [group]) => {
            if stream.group(group).is_none() {
                return Err(no_group_in_stream(key, group).into());
            }
            report.consumers(group)
        }
        (b"stream", []) => report.overview(),
        (b"stream", [full]) if is(full, "full") => report.full(DEFAULT_COUNT),
        (b"stream", [full, name, count]) if is(full, "full") && is(name, "count") => {
            let count = integer(count)?;
            report.full(if count < 0 { DEFAULT_COUNT } else { all_if_zero(count as usize) })
        }
        _ => Err(bad_subcommand(words)),
    }
}

/// Writes the maps of a reply.
struct Report<'a, 'b> {
    db: &'a Db<'b>,
    stream: Stream<'a>,
    out: &'a mut Out,
}

impl Report<'_, '_> {
    /// Does `XINFO STREAM`.
    fn overview(&mut self) -> Done {
        self.begin_with_header(3)?;
        self.row_count("groups", &Path::groups())?;
        self.out.name("first-entry").maybe(self.stream.first_entry(), Out::entry)?;
        self.out.name("last-entry").maybe(self.stream.last_entry(), Out::entry)
    }

    /// Does `XINFO GROUPS`.
    fn groups(&mut self) -> Done {
        let groups = self.stream.groups();
        self.out.array(groups.len());
        for (name, group) in groups {
            self.out.map(6).name("name").bulk(&name)?;
            self.row_count("consumers", &Path::consumers(&name))?;
            self.row_count("pending", &Path::deliveries(&name))?;
            self.progress(group)?;
        }
        Ok(())
    }

    /// Does `XINFO CONSUMERS`.
    fn consumers(&mut self, group: &[u8]) -> Done {
        let now_ms = self.db.now_ms();
        let since = |time_ms: i64| (now_ms - time_ms).max(0);
        let consumers = self.stream.consumers(group);
        self.out.array(consumers.len());
        for (name, consumer) in consumers {
            self.out.map(4).name("name").bulk(&name)?;
            self.row_count("pending", &Path::owned(group, &name))?;
            self.out.name("idle").integer(since(consumer.seen_ms))?;
            self.out.name("inactive").integer(consumer.active_ms.map_or(NEVER, since))?;
        }
        Ok(())
    }

    /// Does `XINFO STREAM` with `FULL`. Writes at most `count` entries or deliveries in each list.
    fn full(&mut self, count: usize) -> Done {
        self.begin_with_header(2)?;
        let entries = self.stream.entries(0..count.min(self.stream.len()));
        self.out.name("entries").entries(entries)?;
        let groups = self.stream.groups();
        self.out.name("groups").array(groups.len());
        for (name, group) in groups {
            self.out.map(7).name("name").bulk(&name)?;
            self.progress(group)?;
            self.deliveries(&name, None, count)?;
            self.full_consumers(&name, count)?;
        }
        Ok(())
    }

    fn full_consumers(&mut self, group: &[u8], count: usize) -> Done {
        let consumers = self.stream.consumers(group);
        self.out.name("consumers").array(consumers.len());
        for (name, consumer) in consumers {
            self.out.map(5).name("name").bulk(&name)?;
            self.out.name("seen-time").integer(consumer.seen_ms)?;
            self.out.name("active-time").integer(consumer.active_ms.unwrap_or(NEVER))?;
            self.deliveries(group, Some(&name), count)?;
        }
        Ok(())
    }

    /// Begins a map with seven pairs about the stream, after which `more` pairs follow.
    fn begin_with_header(&mut self, more: usize) -> Done {
        let Self { stream, out, .. } = self;
        out.map(7 + more).name("length").count(stream.len())?;
        // There is no radix tree, but libraries expect these two.
        let blocks = stream.len().div_ceil(BLOCK);
        out.name("radix-tree-keys").count(blocks)?;
        out.name("radix-tree-nodes").count(blocks + 1)?;
        let header = stream.header();
        out.name("last-generated-id").id(header.last)?;
        out.name("max-deleted-entry-id").id(header.max_deleted)?;
        out.name("entries-added").integer(header.added)?;
        out.name("recorded-first-entry-id").id(stream.first_entry().map_or(Id::MIN, EntryRow::id))
    }

    /// Writes one pair: the number of rows that begin with a path.
    fn row_count(&mut self, name: &str, path: &Path) -> Done {
        self.db.work(0)?;
        self.out.name(name).count(self.stream.places(path).len())
    }

    /// Writes three pairs: how far a group has read.
    fn progress(&mut self, group: Group) -> Done {
        self.out.name("last-delivered-id").id(group.last)?;
        self.out.name("entries-read").maybe(group.read, Out::integer)?;
        self.out.name("lag").maybe(self.stream.lag(group), Out::integer)
    }

    /// Writes two pairs: the number of deliveries of a group or a consumer, and the first `count`.
    fn deliveries(&mut self, group: &[u8], consumer: Option<&[u8]>, count: usize) -> Done {
        let path = Path::pending(group, consumer);
        self.row_count("pel-count", &path)?;
        let ids = self.stream.ids(&path, Id::MIN, Id::MAX).take(count);
        self.out.name("pending").array(ids.len());
        for id in ids {
            let delivery = delivery_of(self.db, self.stream, group, id)?;
            if consumer.is_some() {
                self.out.array(3).id(id)?;
            } else {
                self.out.array(4).id(id)?;
                self.out.bulk(&delivery.consumer)?;
            }
            self.out.integer(delivery.time_ms)?;
            self.out.integer(delivery.count)?;
        }
        Ok(())
    }
}
