//! A few commands for each type of collection. The value of an entry has its rows, with spaces
//! between them.
//!
//! A member of a sorted set is its own score. A field of a hash has as many rows as its value says.
//! A stream has one group at most, and a row for each entry's only value.

use super::expiry::Expiry;
use super::table::Effect::{Frees, Reads, Stores};
use super::table::{Keys, Spec, Split, spec};
use super::{Call, Done, IMPOSSIBLE, integer, lua, messages};
use crate::reply::Reply;
use crate::words::is;
use labgob::Bytes;

pub(crate) const LIST: &str = "list";
const SORTED: &str = "zset";
const STREAM: &str = "stream";

/// In a stream with a group, this row follows the delivered entries.
pub(crate) const GROUP: &str = ">";

/// The commands that only cases with types have.
#[rustfmt::skip]
pub(crate) static TYPED: &[Spec] = &[
    spec("LPUSH", -3, Stores, |c, w| c.push(&w[1], &w[2..], true)),
    spec("RPUSH", -3, Stores, |c, w| c.push(&w[1], &w[2..], false)),
    spec("LPOP", 2, Frees, |c, w| Ok(c.pop(&w[1], LIST, true)?.into())),
    spec("RPOP", 2, Frees, |c, w| Ok(c.pop(&w[1], LIST, false)?.into())),
    spec("LRANGE", 4, Reads, |c, w| Ok(Reply::bulks(c.rows(&w[1], LIST)?))),
    spec("BLPOP", -3, Frees, pop_first).with(Keys::BeforeLast, Split::Same),
    spec("BRPOP", -3, Frees, pop_first).with(Keys::BeforeLast, Split::Same),
    spec("BZPOPMIN", -3, Frees, pop_first).with(Keys::BeforeLast, Split::Same),
    spec("BLMOVE", 6, Stores, shift).with(Keys::Two, Split::Same),
    spec("ZADD", 4, Stores, |c, w| c.insert(&w[1], SORTED, &w[3])),
    spec("ZRANGE", 4, Reads, |c, w| Ok(Reply::bulks(c.rows(&w[1], SORTED)?))),
    spec("SADD", 3, Stores, |c, w| c.insert(&w[1], "set", &w[2])),
    spec("SREM", 3, Frees, |c, w| c.delete(&w[1], "set", &w[2])),
    spec("SCARD", 2, Reads, |c, w| Ok(Reply::count(c.rows(&w[1], "set")?.len()))),
    spec("HINCRBY", 4, Stores, increment),
    spec("HDEL", 3, Frees, |c, w| c.delete(&w[1], "hash", &w[2])),
    spec("HEXISTS", 3, Reads, |c, w| Ok(c.rows(&w[1], "hash")?.contains(&w[2]).into())),
    spec("XADD", 5, Stores, |c, w| c.edit(&w[1], STREAM, |rows| rows.push(w[4].clone())).map(|()| Reply::AnyBulk)),
    spec("XGROUP", 6, Stores, create_group).with(Keys::FromEnd(4), Split::Same),
    spec("XREAD", -4, Reads, read).with(Keys::FromEnd(2), Split::Same),
    spec("XREADGROUP", -7, Stores, read_in_group).with(Keys::FromEnd(2), Split::Same),
    spec("RENAME", 3, Stores, rename).with(Keys::Two, Split::Same),
    spec("PUBLISH", 3, Stores, |c, w| messages::publish(c, &w[1], &w[2])),
    spec("SCRIPT", 3, Reads, |_, w| Ok(Reply::Bulk(lua::hash(&w[2])))).with(Keys::None, Split::Same),
];

/// The stages of a blocking pop whose client gets no element. Their words have a name for the pop
/// in place of its timeout.
pub(crate) static ORPHANED: [Spec; 3] = [
    spec("take", -3, Frees, take).with(Keys::BeforeLast, Split::Same),
    spec("put back", -3, Frees, put_back).with(Keys::BeforeLast, Split::Same),
    spec("nothing is lost", -3, Frees, settle).with(Keys::BeforeLast, Split::Same),
];

impl Call {
    pub(super) fn rows(&self, key: &[u8], kind: &str) -> Result<Vec<Bytes>, &'static str> {
        self.check_kind(key, kind)?;
        let rows = self.get(key).into_iter().flat_map(|it| it.split(|byte| *byte == b' '));
        Ok(rows.map(Bytes::from).collect())
    }

    fn edit<T>(
        &mut self,
        key: &Bytes,
        kind: &'static str,
        edit: impl FnOnce(&mut Vec<Bytes>) -> T,
    ) -> Result<T, &'static str> {
        let old = self.rows(key, kind)?;
        let mut rows = old.clone();
        let result = edit(&mut rows);
        if ![LIST, STREAM].contains(&kind) {
            rows.sort_by_key(|row| integer(row));
        }
        self.writes.takes_job |= rows.len() < old.len();
        if rows != old {
            let expiry = if rows.is_empty() { Expiry::Over } else { Expiry::Keep };
            self.put_as(kind, key, rows.join(&b' ').into(), expiry);
        }
        Ok(result)
    }

    pub(super) fn push(&mut self, key: &Bytes, new: &[Bytes], is_left: bool) -> Done {
        self.edit(key, LIST, |rows| {
            for row in new {
                rows.insert(if is_left { 0 } else { rows.len() }, row.clone());
            }
            Reply::count(rows.len())
        })
    }

    pub(super) fn pop(
        &mut self,
        key: &Bytes,
        kind: &'static str,
        is_left: bool,
    ) -> Result<Option<Bytes>, &'static str> {
        self.edit(key, kind, |rows| {
            if is_left && !rows.is_empty() { Some(rows.remove(0)) } else { rows.pop() }
        })
    }

    fn insert(&mut self, key: &Bytes, kind: &'static str, row: &Bytes) -> Done {
        self.edit(key, kind, |rows| {
            (!rows.contains(row)).then(|| rows.push(row.clone())).is_some().into()
        })
    }

    fn delete(&mut self, key: &Bytes, kind: &'static str, row: &Bytes) -> Done {
        self.edit(key, kind, |rows| (rows.extract_if(.., |it| it == row).count() > 0).into())
    }

    /// Does a blocking pop, and returns the words of its answer.
    fn pop_first(&mut self, words: &[Bytes]) -> Result<Option<Vec<Bytes>>, &'static str> {
        let kind = if is(&words[0], "BZPOPMIN") { SORTED } else { LIST };
        for key in &words[1..words.len() - 1] {
            if let Some(row) = self.pop(key, kind, !is(&words[0], "BRPOP"))? {
                let score = (kind == SORTED).then(|| row.clone());
                return Ok(Some([key.clone(), row].into_iter().chain(score).collect()));
            }
        }
        Ok(None)
    }
}

fn pop_first(call: &mut Call, words: &[Bytes]) -> Done {
    Ok(call.pop_first(words)?.map_or(Reply::Null, Reply::bulks))
}

fn take(call: &mut Call, words: &[Bytes]) -> Done {
    let deadline = words[1..].iter().find_map(|key| call.state.entries.get(key));
    let deadline = deadline.and_then(|it| it.deadline);
    let taken = call.pop_first(words).ok().flatten().ok_or(IMPOSSIBLE)?;
    let old = call.state.taken.insert(words[words.len() - 1].clone(), (taken, deadline));
    old.map_or(Ok(Reply::Any), |_| Err(IMPOSSIBLE))
}

fn put_back(call: &mut Call, words: &[Bytes]) -> Done {
    call.writes.is_exempt = true;
    let (taken, deadline) = call.state.taken.remove(&words[words.len() - 1]).ok_or(IMPOSSIBLE)?;
    let (key, row) = taken.split_first().ok_or(IMPOSSIBLE)?;
    let is_new = !call.state.entries.contains_key(key);
    let reply = match row {
        [member, _] => call.insert(key, SORTED, member)?,
        _ => call.push(key, row, is(&words[0], "BLPOP"))?,
    };
    if is_new && let Some(deadline) = deadline {
        call.expire(key, Expiry::At(deadline.told_again(call.span)));
    }
    Ok(reply)
}

fn settle(call: &mut Call, words: &[Bytes]) -> Done {
    let old = call.state.taken.insert(words[words.len() - 1].clone(), (Vec::new(), None));
    old.map_or(Ok(Reply::Any), |_| Err(IMPOSSIBLE))
}

fn shift(call: &mut Call, words: &[Bytes]) -> Done {
    let (mut rows, is_left) = (call.rows(&words[1], LIST)?.into_iter(), is(&words[3], "LEFT"));
    let Some(row) = (if is_left { rows.next() } else { rows.next_back() }) else {
        return Ok(Reply::Null);
    };
    // In this order, a list that moves its only element to itself keeps its deadline.
    call.push(&words[2], &[row], is(&words[4], "LEFT"))?;
    Ok(call.pop(&words[1], LIST, is_left)?.into())
}

fn increment(call: &mut Call, words: &[Bytes]) -> Done {
    call.edit(&words[1], "hash", |rows| {
        rows.push(words[2].clone());
        Reply::count(rows.iter().filter(|it| **it == words[2]).count())
    })
}

fn rename(call: &mut Call, words: &[Bytes]) -> Done {
    let entry = call.state.entries.get(&words[1]).cloned().ok_or("ERR no such key")?;
    if words[1] != words[2] {
        call.remove(&words[1]);
        call.put_as(
            entry.kind,
            &words[2],
            entry.value,
            entry.deadline.map_or(Expiry::Never, Expiry::At),
        );
    }
    Ok(Reply::ok())
}

fn create_group(call: &mut Call, words: &[Bytes]) -> Done {
    if call.rows(&words[2], STREAM)?.contains(&GROUP.into()) {
        return Err("BUSYGROUP");
    }
    call.edit(&words[2], STREAM, |rows| rows.insert(0, GROUP.into())).map(|()| Reply::ok())
}

fn entries(key: &Bytes, rows: &[Bytes]) -> Reply {
    let entry = |row: &Bytes| {
        Reply::Array(vec![Reply::AnyBulk, Reply::bulks(vec!["f".into(), row.clone()])])
    };
    let entries: Vec<_> = rows.iter().filter(|row| !is(row, GROUP)).map(entry).collect();
    if entries.is_empty() {
        return Reply::Null;
    }
    Reply::Array(vec![Reply::Array(vec![Reply::Bulk(key.clone()), Reply::Array(entries)])])
}

/// After `$`, any number of entries may be skipped.
fn read(call: &mut Call, words: &[Bytes]) -> Done {
    let key = &words[words.len() - 2];
    let mut rows = &call.rows(key, STREAM)?[..];
    while is(&words[words.len() - 1], "$") && !rows.is_empty() && call.choose() {
        rows = &rows[1..];
    }
    Ok(entries(key, rows))
}

fn read_in_group(call: &mut Call, words: &[Bytes]) -> Done {
    let key = &words[words.len() - 2];
    let rows = call.rows(key, STREAM)?;
    let at = rows.iter().position(|row| is(row, GROUP)).ok_or("NOGROUP")?;
    // Near its limit, a database may lack the room to note all deliveries.
    let may_be_full = call.lowest_limit.is_some_and(|it| call.state.size().most > it);
    let mut end = rows.len();
    while may_be_full && end > at + 2 && call.choose() {
        end -= 1;
    }
    call.writes.takes_job |= end > at + 1;
    call.edit(key, STREAM, |rows| rows[at..end].rotate_left(1))?;
    Ok(entries(key, &rows[at..end]))
}
