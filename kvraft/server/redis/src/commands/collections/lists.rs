//! Lists. Each element is a row, and the leftmost element is the first row.

mod ends;

use super::places::Direction::{self, Backward, Forward};
use super::places::one_row;
use crate::draft::db::Db;
use crate::draft::db::Type::List;
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::words::{Options, all_if_zero, at_least, integer, negatable, one_of, places};
use crate::entry::{Entry, read, write};
use crate::errors::{NO_SUCH_KEY, SYNTAX_ERROR};
use ends::End::{Left, Right};
use ends::KIND;
use kvraft_store::calls::Rows;
use labgob::Bytes;
use std::ops::Range;

pub(crate) const COMMANDS: &[Entry] = &[
    write("lpush", -3, "key element ...", |db, words, out| ends::push(db, words, out, Left)),
    write("rpush", -3, "key element ...", |db, words, out| ends::push(db, words, out, Right)),
    write("lpushx", -3, "key element ...", |db, words, out| {
        ends::push_if_present(db, words, out, Left)
    }),
    write("rpushx", -3, "key element ...", |db, words, out| {
        ends::push_if_present(db, words, out, Right)
    }),
    write("lpop", -2, "key [count]", |db, words, out| ends::pop(db, words, out, Left)),
    write("rpop", -2, "key [count]", |db, words, out| ends::pop(db, words, out, Right)),
    write("blpop", -3, "key ... timeout", |db, words, out| ends::pop_first(db, words, out, Left))
        .keys(1, -2)
        .waits(|words| ends::wait_to_pop_first(words, Left)),
    write("brpop", -3, "key ... timeout", |db, words, out| ends::pop_first(db, words, out, Right))
        .keys(1, -2)
        .waits(|words| ends::wait_to_pop_first(words, Right)),
    write("lmpop", -4, "count key ... LEFT | RIGHT [COUNT count]", ends::pop_many).counted_keys(1),
    write(
        "blmpop",
        -5,
        "timeout count key ... LEFT | RIGHT [COUNT count]",
        ends::pop_many_blocking,
    )
    .counted_keys(2)
    .waits(ends::wait_to_pop_many),
    write("lmove", 5, "source destination LEFT | RIGHT LEFT | RIGHT", ends::move_element)
        .keys(1, 2),
    write("blmove", 6, "source destination LEFT | RIGHT LEFT | RIGHT timeout", ends::move_element)
        .keys(1, 2)
        .waits(ends::wait_to_move),
    write("rpoplpush", 3, "source destination", ends::move_right_to_left).keys(1, 2),
    write("brpoplpush", 4, "source destination timeout", ends::move_right_to_left)
        .keys(1, 2)
        .waits(ends::wait_to_move),
    write("linsert", 5, "key BEFORE | AFTER pivot element", insert),
    write("lset", 4, "key index element", set),
    write("lrem", 4, "key count element", remove),
    write("ltrim", 4, "key start stop", trim),
    read("llen", 2, "key", length),
    read("lindex", 3, "key index", get),
    read("lrange", 4, "key start stop", range),
    read("lpos", -3, "key element [RANK rank] [COUNT count] [MAXLEN length]", position),
];

const ZERO_RANK: &str = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the \
    second ... or use negative to start from the end of the list";

/// The least length of a position in a reply.
const SHORTEST_POSITION: usize = ":0\r\n".len();

/// Returns the place that an index means, if the list has it.
fn place_of(index: &[u8], len: usize) -> Done<Option<usize>> {
    let index = integer(index)?;
    Ok(places(index, index, len).next())
}

/// Returns the direction of a search whose count or rank is negative to start from the end.
fn direction_of(number: i64) -> Direction {
    if number < 0 { Backward } else { Forward }
}

/// Iterates over the elements with their places.
fn numbered(rows: &Rows, direction: Direction) -> impl Iterator<Item = (usize, &[u8])> {
    direction.walk(rows.iter().enumerate())
}

/// Advances to the next element that equals `wanted`, and returns its place.
fn find_next<'a>(
    db: &Db<'_>,
    elements: &mut impl Iterator<Item = (usize, &'a [u8])>,
    wanted: &[u8],
) -> Done<Option<usize>> {
    for (at, element) in elements {
        db.work(wanted.len())?;
        if element == wanted {
            return Ok(Some(at));
        }
    }
    Ok(None)
}

/// Does `LINSERT`.
fn insert(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let distance = one_of(&words[2], &[("before", 0), ("after", 1)])?;
    let rows = db.rows(&words[1], List)?;
    let len = rows.len();
    if len == 0 {
        return out.count(0);
    }
    let Some(pivot) = find_next(db, &mut numbered(rows, Forward), &words[3])? else {
        return out.integer(-1);
    };
    let at = pivot + distance;
    db.splice(&words[1], KIND, at..at, vec![words[4].clone()])?;
    out.count(len + 1)
}

/// Does `LSET`.
fn set(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let len = db.rows(&words[1], List)?.len();
    ensure(len > 0, NO_SUCH_KEY)?;
    let at = place_of(&words[2], len)?.ok_or("ERR index out of range")?;
    db.splice(&words[1], KIND, one_row(at), vec![words[3].clone()])?;
    out.ok()
}

/// Does `LREM`.
fn remove(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let key = &words[1];
    let count = integer(&words[2])?;
    let limit = all_if_zero(count.unsigned_abs() as usize);
    let direction = direction_of(count);
    let mut runs = find_runs(db, numbered(db.rows(key, List)?, direction), &words[3], limit)?;
    out.count(runs.iter().map(Range::len).sum())?;
    // Removing the last run first keeps the places of the others valid.
    if direction == Forward {
        runs.reverse();
    }
    for run in runs {
        db.consume(key, KIND, run)?;
    }
    Ok(())
}

/// Returns the places of up to `limit` elements that equal `wanted`. Neighbours form one run, which
/// one effect can remove.
fn find_runs<'a>(
    db: &Db<'_>,
    mut elements: impl Iterator<Item = (usize, &'a [u8])>,
    wanted: &[u8],
    limit: usize,
) -> Done<Vec<Range<usize>>> {
    let mut runs: Vec<Range<usize>> = Vec::new();
    for _ in 0..limit {
        let Some(at) = find_next(db, &mut elements, wanted)? else { break };
        match runs.last_mut() {
            Some(run) if run.end == at => run.end += 1,
            Some(run) if run.start == at + 1 => run.start = at,
            _ => runs.push(one_row(at)),
        }
        ensure(runs.len() < db.too_many_rows(), Limit::Effects)?;
    }
    Ok(runs)
}

/// Does `LTRIM`.
fn trim(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (first, last) = Options(&words[2..]).two_integers()?;
    let len = db.rows(&words[1], List)?.len();
    let kept = places(first, last, len);
    db.splice(&words[1], KIND, kept.end..len, Vec::new())?;
    db.splice(&words[1], KIND, 0..kept.start, Vec::new())?;
    out.ok()
}

/// Does `LLEN`.
fn length(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(db.rows(&words[1], List)?.len())
}

/// Does `LINDEX`.
fn get(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let rows = db.rows(&words[1], List)?;
    // Redis doesn't check the index if the key is missing.
    if rows.is_empty() {
        return out.null();
    }
    let Some(at) = place_of(&words[2], rows.len())? else { return out.null() };
    out.maybe(rows.get(at), Out::bulk)
}

/// Does `LRANGE`.
fn range(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (first, last) = Options(&words[2..]).two_integers()?;
    let rows = db.rows(&words[1], List)?;
    out.bulks(rows.range(places(first, last, rows.len())))
}

/// Does `LPOS`.
fn position(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut rank = 1;
    let mut count = None;
    let mut max_len = 0;
    let mut options = Options(&words[3..]);
    while let Some(name) = options.name() {
        let value = options.value()?;
        match &*name {
            b"rank" => {
                rank = negatable(value)?;
                ensure(rank != 0, ZERO_RANK)?;
            }
            b"count" => count = Some(at_least(value, 0, "ERR COUNT can't be negative")?),
            b"maxlen" => max_len = at_least(value, 0, "ERR MAXLEN can't be negative")?,
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }

    let rows = db.rows(&words[1], List)?;
    let mut elements = numbered(rows, direction_of(rank)).take(all_if_zero(max_len));
    let limit = count.map_or(1, all_if_zero).min(db.limits.reply / SHORTEST_POSITION);
    let mut to_skip = rank.abs() - 1;
    let mut found = Vec::new();
    while found.len() < limit {
        let Some(at) = find_next(db, &mut elements, &words[2])? else { break };
        if to_skip > 0 {
            to_skip -= 1;
        } else {
            found.push(at);
        }
    }

    if count.is_none() {
        return out.maybe(found.first().copied(), Out::count);
    }
    out.array(found.len());
    for at in found {
        out.count(at)?;
    }
    Ok(())
}
