//! `XCLAIM` and `XAUTOCLAIM`, with which a consumer takes over the deliveries of others.

use super::consumers::{Reader, remove_delivery};
use super::id::Id;
use super::layout::{Group, Path, Stream};
use super::replies::ReplyBudget;
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, at_least, integer_or, lower};
use crate::errors::{SYNTAX_ERROR, shown};
use labgob::Bytes;

/// The options of one command, and the entries that it has met so far.
struct Claim<'a> {
    reader: Reader<'a>,
    min_idle_ms: i64,
    /// The time that the new deliveries get.
    time_ms: i64,
    /// `RETRYCOUNT`: replaces the number of deliveries.
    delivery_count: Option<i64>,
    /// `FORCE`: also takes entries that aren't pending.
    is_forced: bool,
    /// `JUSTID`: the reply has only ids, so it doesn't count as a delivery.
    has_only_ids: bool,
    claimed: Vec<Id>,
    /// The ids whose entries the stream doesn't have.
    deleted: Vec<Id>,
}

impl<'a> Claim<'a> {
    fn new(reader: Reader<'a>, min_idle_ms: i64, now_ms: i64) -> Self {
        Self {
            reader,
            min_idle_ms,
            time_ms: now_ms,
            delivery_count: None,
            is_forced: false,
            has_only_ids: false,
            claimed: Vec::new(),
            deleted: Vec::new(),
        }
    }

    /// Reads the options of `XCLAIM`. Returns the value of `LASTID`, or else the lowest id.
    fn read_options(&mut self, mut options: Options<'_>, now_ms: i64) -> Done<Id> {
        const INVALID_IDLE: &str = "ERR Invalid IDLE option argument for XCLAIM";
        const INVALID_TIME: &str = "ERR Invalid TIME option argument for XCLAIM";
        const INVALID_COUNT: &str = "ERR Invalid RETRYCOUNT option argument for XCLAIM";

        let mut last = Id::MIN;
        while !options.is_empty() {
            let name = options.value()?;
            let has_value = !options.is_empty();
            match &*lower(name) {
                b"force" => self.is_forced = true,
                b"justid" => self.has_only_ids = true,
                b"lastid" if has_value => last = Id::parse(options.value()?)?,
                b"idle" if has_value => {
                    let idle_ms = integer_or(options.value()?, INVALID_IDLE)?;
                    self.time_ms = now_ms.saturating_sub(idle_ms);
                }
                b"time" if has_value => self.time_ms = integer_or(options.value()?, INVALID_TIME)?,
                b"retrycount" if has_value => {
                    let count = integer_or(options.value()?, INVALID_COUNT)?;
                    self.delivery_count = if count < 0 { None } else { Some(count) };
                }
                _ => return Err(format!("ERR Unrecognized XCLAIM option '{}'", shown(name)).into()),
            }
        }
        // The client's clock may differ, so Redis replaces an impossible time without an error.
        if !(0..now_ms).contains(&self.time_ms) {
            self.time_ms = now_ms;
        }
        Ok(last)
    }

    /// Claims an entry if it has been idle long enough. Drops the delivery of a deleted entry.
    fn take(&mut self, db: &mut Db<'_>, id: Id) -> Done {
        let Reader { key, group, .. } = self.reader;
        db.work(group.len())?;
        let stream = Stream::of(db, key)?;
        if stream.entry(id).is_none() {
            self.deleted.push(id);
            remove_delivery(db, key, group, id)?;
            return Ok(());
        }
        let old_count = match stream.delivery(group, id) {
            Some(delivery) if delivery.idle_ms(db.now_ms()) >= self.min_idle_ms => delivery.count,
            None if self.is_forced => 1,
            _ => return Ok(()),
        };
        let count = match self.delivery_count {
            Some(count) => count,
            None if self.has_only_ids => old_count,
            None => old_count.saturating_add(1),
        };
        self.claimed.push(id);
        self.reader.deliver(db, id, self.time_ms, count)
    }

    /// Updates the consumer, and writes what it has claimed.
    fn finish(&self, db: &mut Db<'_>, out: &mut Out) -> Done {
        // A worker may claim in a full store. With `FORCE`, it could add deliveries without end.
        if !self.is_forced {
            db.spent.has_consumed = true;
        }
        if self.claimed.is_empty() {
            self.reader.mark_seen(db)?;
        } else {
            self.reader.mark_active(db)?;
        }
        if self.has_only_ids {
            return out.ids(&self.claimed);
        }
        let stream = Stream::of(db, self.reader.key)?;
        out.entries(self.claimed.iter().map(|&id| stream.entry(id).expect("it was just claimed")))
    }
}

/// Does `XCLAIM`.
pub(crate) fn claim(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let reader = Reader::new(&words[1..]);
    let group = reader.find_group(db)?;
    let min_idle_ms = integer_or(&words[4], "ERR Invalid min-idle-time argument for XCLAIM")?;
    let mut claim = Claim::new(reader, min_idle_ms, db.now_ms());
    // The options begin at the first word that isn't an id.
    let ids: Vec<Id> = words[5..].iter().map_while(|word| Id::parse(word).ok()).collect();
    let last = claim.read_options(Options(&words[5 + ids.len()..]), db.now_ms())?;

    if last > group.last {
        Path::group(reader.group).put(db, reader.key, &Group { last, ..group })?;
    }
    for id in ids {
        claim.take(db, id)?;
    }
    claim.finish(db, out)
}

/// Does `XAUTOCLAIM`.
pub(crate) fn claim_idle(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    const INVALID_COUNT: &str = "ERR COUNT must be > 0";
    // These three are the numbers of Redis.
    const DEFAULT_COUNT: usize = 100;
    const MAX_COUNT: usize = usize::MAX / 32;
    const ATTEMPTS_PER_ENTRY: usize = 10;

    let reader = Reader::new(&words[1..]);
    let min_idle_ms = integer_or(&words[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM")?;
    let mut claim = Claim::new(reader, min_idle_ms, db.now_ms());
    let start = Id::parse_first(&words[5])?;
    let mut count = DEFAULT_COUNT;
    let mut options = Options(&words[6..]);
    while let Some(name) = options.name() {
        match &*name {
            b"count" => {
                count = at_least(options.value()?, 1, INVALID_COUNT)?;
                ensure(count <= MAX_COUNT, INVALID_COUNT)?;
            }
            b"justid" => claim.has_only_ids = true,
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    reader.find_group(db)?;

    let deliveries = Path::deliveries(reader.group);
    let mut budget = ReplyBudget::among(1);
    let mut next = Stream::of(db, reader.key)?.ids(&deliveries, start, Id::MAX).next();
    for _ in 0..ATTEMPTS_PER_ENTRY * count {
        let Some(id) = next else { break };
        let has_enough = claim.claimed.len() + claim.deleted.len() >= count;
        if has_enough || !budget.admit(Stream::of(db, reader.key)?.entry(id)) {
            break;
        }
        claim.take(db, id)?;
        let stream = Stream::of(db, reader.key)?;
        next = id.next().and_then(|first| stream.ids(&deliveries, first, Id::MAX).next());
    }
    // The cursor 0-0 tells the client that no deliveries are left.
    out.array(3).id(next.unwrap_or(Id::MIN))?;
    claim.finish(db, out)?;
    out.ids(&claim.deleted)
}
