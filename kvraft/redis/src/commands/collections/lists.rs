//! Lists. Each element is a row.

use crate::draft::db::Type::List;
use crate::draft::db::{Db, MAX_CHANGES, directed, part_of, row_range};
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::waiting::{Wait, keys_and_timeout, timeout};
use crate::draft::words::{
    NO_SUCH_KEY, Options, SYNTAX_ERROR, all_if_zero, at_least, integer, is_second, many_pops,
    places, pop_count, symmetric, wrong_arity,
};
use crate::entry::{Entry, read, write};
use kvraft::store::MAX_COMMAND;
use labgob::Bytes;
use std::ops::Range;

const KIND: u8 = List as u8;
const ENDS: [&str; 2] = ["left", "right"];
const LEFT: bool = false;
const RIGHT: bool = true;

const ZERO_RANK: &str = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("lpush", -3, "key element ...", |d, w, o| o.count(push(d, &w[1], &w[2..], LEFT)?)),
    write("rpush", -3, "key element ...", |d, w, o| o.count(push(d, &w[1], &w[2..], RIGHT)?)),
    write("lpushx", -3, "key element ...", |d, w, o| push_if_present(d, w, o, LEFT)),
    write("rpushx", -3, "key element ...", |d, w, o| push_if_present(d, w, o, RIGHT)),
    write("lpop", -2, "key [count]", |d, w, o| pop(d, w, o, LEFT)),
    write("rpop", -2, "key [count]", |d, w, o| pop(d, w, o, RIGHT)),
    write("blpop", -3, "key ... timeout", |d, w, o| pop_first(d, w, o, LEFT)).keys(1, -2).waits(|w| wait(keys_and_timeout(w), LEFT)),
    write("brpop", -3, "key ... timeout", |d, w, o| pop_first(d, w, o, RIGHT)).keys(1, -2).waits(|w| wait(keys_and_timeout(w), RIGHT)),
    write("lmpop", -4, "count key ... LEFT | RIGHT [COUNT count]", |d, w, o| pop_many(d, &w[1..], o, b"0")).no_keys(),
    write("blmpop", -5, "timeout count key ... LEFT | RIGHT [COUNT count]", |d, w, o| pop_many(d, &w[2..], o, &w[1])).no_keys()
        .waits(|w| many_pops(&w[2..], ENDS).ok().and_then(|(keys, end, _)| wait((keys, &w[1]), end))),
    write("lmove", 5, "source destination LEFT | RIGHT LEFT | RIGHT", |d, w, o| shift(d, w, o, ends(w)?, b"0")).keys(1, 2),
    write("blmove", 6, "source destination LEFT | RIGHT LEFT | RIGHT timeout", |d, w, o| shift(d, w, o, ends(w)?, &w[5])).keys(1, 2)
        .waits(|w| Wait::new((&w[1..2], &w[5]), List, None)),
    write("rpoplpush", 3, "source destination", |d, w, o| shift(d, w, o, [RIGHT, LEFT], b"0")).keys(1, 2),
    write("brpoplpush", 4, "source destination timeout", |d, w, o| shift(d, w, o, [RIGHT, LEFT], &w[3])).keys(1, 2)
        .waits(|w| Wait::new((&w[1..2], &w[3]), List, None)),
    write("linsert", 5, "key BEFORE | AFTER pivot element", insert),
    write("lset", 4, "key index element", set),
    write("lrem", 4, "key count element", remove),
    write("ltrim", 4, "key start stop", trim),
    read("llen", 2, "key", |d, w, o| o.count(d.rows(&w[1], List)?.len())),
    read("lindex", 3, "key index", get),
    read("lrange", 4, "key start stop", range),
    read("lpos", -3, "key element [RANK rank] [COUNT count] [MAXLEN length]", position),
];

fn wait(keys_and_timeout: (&[Bytes], &Bytes), is_right: bool) -> Option<Wait> {
    Wait::new(keys_and_timeout, List, Some(if is_right { "rpush" } else { "lpush" }))
}

fn ends(words: &[Bytes]) -> Done<[bool; 2]> {
    Ok([is_second(&words[3], ENDS)?, is_second(&words[4], ENDS)?])
}

/// Returns the new length.
fn push(db: &mut Db<'_>, key: &Bytes, elements: &[Bytes], is_right: bool) -> Done<usize> {
    let len = db.rows(key, List)?.len();
    let rows = directed(elements.iter().cloned(), !is_right).collect();
    db.splice(key, KIND, part_of(0..len, 0, 0, is_right), rows)?;
    Ok(len + elements.len())
}

fn push_if_present(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, is_right: bool) -> Done {
    let elements = if db.draft.get(&words[1]).is_some() { &words[2..] } else { &[] };
    out.count(push(db, &words[1], elements, is_right)?)
}

/// Pops one element, or an array of them.
fn take(db: &mut Db<'_>, key: &Bytes, out: &mut Out, is_right: bool, count: Option<usize>) -> Done {
    let rows = db.rows(key, List)?;
    let taken = part_of(0..rows.len(), 0, count.unwrap_or(1), is_right);
    if rows.is_empty() {
        return if count.is_some() { out.null_array() } else { out.null() };
    }
    if count.is_some() { out.array(taken.len()) } else { out }
        .each(directed(rows.range(taken.clone()), is_right))?;
    db.consume(key, KIND, taken)
}

fn pop(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, is_right: bool) -> Done {
    if words.len() > 3 {
        return Err(wrong_arity(&words[0]).into());
    }
    take(db, &words[1], out, is_right, pop_count(words.get(2))?)
}

fn pop_first(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, is_right: bool) -> Done {
    let (keys, seconds) = keys_and_timeout(words);
    timeout(seconds)?;
    take_first(db, keys, out, is_right, None)
}

fn pop_many(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, seconds: &[u8]) -> Done {
    let (keys, is_right, count) = many_pops(words, ENDS)?;
    timeout(seconds)?;
    take_first(db, keys, out, is_right, Some(count))
}

fn take_first(
    db: &mut Db<'_>,
    keys: &[Bytes],
    out: &mut Out,
    is_right: bool,
    count: Option<usize>,
) -> Done {
    let Some(key) = db.first_filled(keys, List)? else { return out.null_array() };
    out.array(2).bulk(key)?;
    take(db, key, out, is_right, count)
}

fn shift(
    db: &mut Db<'_>,
    words: &[Bytes],
    out: &mut Out,
    [from, to]: [bool; 2],
    seconds: &[u8],
) -> Done {
    timeout(seconds)?;
    let Some(element) = directed(db.rows(&words[1], List)?.iter(), from).next().map(Bytes::from)
    else {
        return out.null();
    };
    // The push comes first, so that a list which turns keeps its deadline.
    push(db, &words[2], &[element], to)?;
    take(db, &words[1], out, from, None)
}

/// Returns the place that an index means, if the list has it.
fn place(index: &[u8], len: usize) -> Done<Option<usize>> {
    let index = integer(index)?;
    Ok(places((index, index), len).next())
}

fn get(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let rows = db.rows(&words[1], List)?;
    let at = if rows.is_empty() { None } else { place(&words[2], rows.len())? };
    out.maybe(at.and_then(|at| rows.get(at)), Out::bulk)
}

fn set(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let len = db.rows(&words[1], List)?.len();
    ensure(len > 0, NO_SUCH_KEY)?;
    let at = place(&words[2], len)?.ok_or("ERR index out of range")?;
    db.splice(&words[1], KIND, row_range(Ok(at)), words[3..].into())?;
    out.ok()
}

fn range(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (ends, rows) = (Options(&words[2..]).two_integers()?, db.rows(&words[1], List)?);
    out.bulks(rows.range(places(ends, rows.len())))
}

fn trim(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (ends, len) = (Options(&words[2..]).two_integers()?, db.rows(&words[1], List)?.len());
    let kept = places(ends, len);
    db.splice(&words[1], KIND, kept.end..len, Vec::new())?;
    db.splice(&words[1], KIND, 0..kept.start, Vec::new())?;
    out.ok()
}

/// Iterates over the places of an element among the first or the last `max_len` ones.
fn search<'a, 'b>(
    db: &'a Db<'b>,
    (key, element): (&[u8], &'a [u8]),
    is_reverse: bool,
    max_len: usize,
) -> Done<impl Iterator<Item = Result<usize, Limit>> + use<'a, 'b>> {
    let rows = directed(db.rows(key, List)?.iter().enumerate(), is_reverse).take(max_len);
    Ok(rows.filter_map(move |(at, row)| {
        db.work(element.len()).map(|()| (row == element).then_some(at)).transpose()
    }))
}

fn insert(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (is_after, len) =
        (is_second(&words[2], ["before", "after"])?, db.rows(&words[1], List)?.len());
    let Some(pivot) = search(db, (&words[1], &words[3]), false, len)?.next() else {
        return out.integer(if len == 0 { 0 } else { -1 });
    };
    db.splice(&words[1], KIND, row_range(Err(pivot? + usize::from(is_after))), words[4..].into())?;
    out.count(len + 1)
}

fn remove(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let count = integer(&words[2])?;
    let mut runs: Vec<Range<usize>> = Vec::new();
    for at in search(db, (&words[1], &words[3]), count < 0, usize::MAX)?
        .take(all_if_zero(count.unsigned_abs() as usize))
    {
        match (runs.last_mut(), at?) {
            (Some(run), at) if run.end == at => run.end += 1,
            (Some(run), at) if run.start == at + 1 => run.start = at,
            (_, at) => runs.push(row_range(Ok(at))),
        }
        ensure(runs.len() <= MAX_CHANGES, Limit::CHANGES)?;
    }
    out.count(runs.iter().map(Range::len).sum())?;
    directed(runs.into_iter(), count >= 0).try_for_each(|run| db.consume(&words[1], KIND, run))
}

fn position(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (mut options, mut rank, mut count, mut max_len) = (Options(&words[3..]), 1, None, 0);
    while let Some(name) = options.name() {
        match (&*name, options.value()?) {
            (b"rank", value) => {
                rank = Some(symmetric(value)?).filter(|it| *it != 0).ok_or(ZERO_RANK)?;
            }
            (b"count", value) => count = Some(at_least(value, 0, "ERR COUNT can't be negative")?),
            (b"maxlen", value) => max_len = at_least(value, 0, "ERR MAXLEN can't be negative")?,
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    let found = search(db, (&words[1], &words[2]), rank < 0, all_if_zero(max_len))?.zip(1..);
    let mut found =
        found.filter(|(at, number)| at.is_err() || *number >= rank.abs()).map(|it| it.0);
    let Some(count) = count else { return out.maybe(found.next().transpose()?, Out::count) };
    let found: Vec<usize> =
        found.take(all_if_zero(count).min(MAX_COMMAND / 4)).collect::<Result<_, _>>()?;
    out.array(found.len());
    found.into_iter().try_for_each(|at| out.count(at))
}
