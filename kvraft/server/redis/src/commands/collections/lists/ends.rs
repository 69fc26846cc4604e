//! The commands that push and pop at the ends of lists.
//!
//! A blocking command only checks its timeout here, and answers null if it finds nothing. Its
//! [`Wait`] tells the client's server when to try again.

use crate::commands::collections::places::Direction;
use crate::draft::db::Db;
use crate::draft::db::Type::List;
use crate::draft::reply::{Done, Out};
use crate::draft::waiting::{Wait, keys_and_timeout, timeout};
use crate::draft::words::{MultiPop, one_of, pop_count};
use crate::errors::wrong_arity;
use labgob::Bytes;

pub(crate) const KIND: u8 = List as u8;

#[derive(Clone, Copy)]
pub(crate) enum End {
    Left,
    Right,
}

const ENDS: &[(&str, End)] = &[("left", End::Left), ("right", End::Right)];

impl End {
    /// Returns the direction from this end into the list.
    fn inwards(self) -> Direction {
        match self {
            Self::Left => Direction::Forward,
            Self::Right => Direction::Backward,
        }
    }

    fn push_command(self) -> &'static str {
        match self {
            Self::Left => "lpush",
            Self::Right => "rpush",
        }
    }
}

/// Pushes one element after the other, and returns the new length.
fn add(db: &mut Db<'_>, key: &Bytes, elements: &[Bytes], end: End) -> Done<usize> {
    let len = db.rows(key, List)?.len();
    match end {
        End::Left => db.splice(key, KIND, 0..0, elements.iter().rev().cloned().collect())?,
        End::Right => db.splice(key, KIND, len..len, elements.to_vec())?,
    }
    Ok(len + elements.len())
}

/// Pops and writes one element, or with a count, an array of them.
fn take(db: &mut Db<'_>, key: &Bytes, out: &mut Out, end: End, count: Option<usize>) -> Done {
    let rows = db.rows(key, List)?;
    if rows.is_empty() {
        return if count.is_some() { out.null_array() } else { out.null() };
    }
    let taken = end.inwards().first(0..rows.len(), count.unwrap_or(1));
    if count.is_some() {
        out.array(taken.len());
    }
    out.each(end.inwards().walk(rows.range(taken.clone())))?;
    db.consume(key, KIND, taken)
}

/// Pops from the first of the keys that exists, and writes that key before the elements.
fn take_from_first(
    db: &mut Db<'_>,
    keys: &[Bytes],
    out: &mut Out,
    end: End,
    count: Option<usize>,
) -> Done {
    let Some(key) = db.first_filled(keys, List)? else { return out.null_array() };
    out.array(2).bulk(key)?;
    take(db, key, out, end, count)
}

/// Does `LPUSH` and `RPUSH`.
pub(crate) fn push(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, end: End) -> Done {
    out.count(add(db, &words[1], &words[2..], end)?)
}

/// Does `LPUSHX` and `RPUSHX`.
pub(crate) fn push_if_present(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, end: End) -> Done {
    if db.draft.get(&words[1]).is_none() {
        return out.count(0);
    }
    push(db, words, out, end)
}

/// Does `LPOP` and `RPOP`.
pub(crate) fn pop(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, end: End) -> Done {
    if words.len() > 3 {
        return Err(wrong_arity(&words[0]).into());
    }
    take(db, &words[1], out, end, pop_count(words.get(2))?)
}

/// Does `BLPOP` and `BRPOP`.
pub(crate) fn pop_first(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, end: End) -> Done {
    let (keys, seconds) = keys_and_timeout(words);
    timeout(seconds)?;
    take_from_first(db, keys, out, end, None)
}

/// Returns what `BLPOP` and `BRPOP` wait for.
pub(crate) fn wait_to_pop_first(words: &[Bytes], end: End) -> Option<Wait> {
    let (keys, seconds) = keys_and_timeout(words);
    Some(Wait::new(keys, seconds, List)?.undone_by(end.push_command()))
}

/// Does `LMPOP`.
pub(crate) fn pop_many(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let pop = MultiPop::parse(&words[1..], ENDS)?;
    take_from_first(db, pop.keys, out, pop.end, Some(pop.count))
}

/// Does `BLMPOP`.
pub(crate) fn pop_many_blocking(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let pop = MultiPop::parse(&words[2..], ENDS)?;
    timeout(&words[1])?;
    take_from_first(db, pop.keys, out, pop.end, Some(pop.count))
}

/// Returns what `BLMPOP` waits for.
pub(crate) fn wait_to_pop_many(words: &[Bytes]) -> Option<Wait> {
    let pop = MultiPop::parse(&words[2..], ENDS).ok()?;
    Some(Wait::new(pop.keys, &words[1], List)?.undone_by(pop.end.push_command()))
}

/// Does `LMOVE` and `BLMOVE`.
pub(crate) fn move_element(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let from = one_of(&words[3], ENDS)?;
    let to = one_of(&words[4], ENDS)?;
    if let Some(seconds) = words.get(5) {
        timeout(seconds)?;
    }
    transfer(db, words, out, from, to)
}

/// Does `RPOPLPUSH` and `BRPOPLPUSH`.
pub(crate) fn move_right_to_left(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    if let Some(seconds) = words.get(3) {
        timeout(seconds)?;
    }
    transfer(db, words, out, End::Right, End::Left)
}

/// Returns what `BLMOVE` and `BRPOPLPUSH` wait for. Their element stays in the store, so they have
/// nothing to put back.
pub(crate) fn wait_to_move(words: &[Bytes]) -> Option<Wait> {
    Wait::new(&words[1..2], words.last()?, List)
}

/// Moves one element for `NAME source destination ...`, and writes it.
fn transfer(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, from: End, to: End) -> Done {
    let (source, destination) = (&words[1], &words[2]);
    let rows = db.rows(source, List)?;
    let Some(element) = from.inwards().walk(rows.iter()).next() else { return out.null() };
    // The push comes first. Otherwise a list that rotates its only element would lose its TTL.
    add(db, destination, &[Bytes::from(element)], to)?;
    take(db, source, out, from, None)
}
