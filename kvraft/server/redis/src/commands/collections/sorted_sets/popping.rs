//! The commands that pop the members with the lowest or the highest scores.
//!
//! A blocking command only checks its timeout here, and answers null if it finds nothing. Its
//! [`Wait`] tells the client's server when to try again.

use super::layout::{Scored, Scores, remove_ranks};
use crate::commands::collections::places::Direction;
use crate::draft::db::Db;
use crate::draft::db::Type::SortedSet;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::waiting::{Wait, keys_and_timeout, timeout};
use crate::draft::words::{MultiPop, pop_count};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;

/// The direction in which a pop at each end goes.
const ENDS: &[(&str, Direction)] = &[("min", Direction::Forward), ("max", Direction::Backward)];

/// How a reply contains members and their scores.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// Members and scores alternate.
    Flat,
    /// Each member forms an array with its score.
    Nested,
}

/// Pops up to `count` members, and writes them into an array that the caller has begun.
fn take(
    db: &mut Db<'_>,
    key: &Bytes,
    out: &mut Out,
    way: Direction,
    count: usize,
    shape: Shape,
) -> Done {
    let set = Scores::of(db, key)?;
    let ranks = way.first(0..set.len(), count);
    for Scored { member, score } in set.range(ranks.clone(), way) {
        if shape == Shape::Nested {
            out.array(2);
        }
        out.bulk(member)?;
        out.double(score)?;
    }
    remove_ranks(db, key, ranks)
}

/// Does `ZPOPMIN` and `ZPOPMAX`.
pub(crate) fn pop(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, way: Direction) -> Done {
    ensure(words.len() <= 3, SYNTAX_ERROR)?;
    let key = &words[1];
    let wanted = pop_count(words.get(2))?;
    let count = wanted.unwrap_or(1).min(Scores::of(db, key)?.len());
    if out.is_resp3() && wanted.is_some() {
        out.array(count);
        take(db, key, out, way, count, Shape::Nested)
    } else {
        out.array(2 * count);
        take(db, key, out, way, count, Shape::Flat)
    }
}

/// Does `BZPOPMIN` and `BZPOPMAX`, which pop from the first of their keys that exists.
pub(crate) fn pop_first(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, way: Direction) -> Done {
    let (keys, seconds) = keys_and_timeout(words);
    timeout(seconds)?;
    let Some(key) = db.first_filled(keys, SortedSet)? else { return out.null_array() };
    out.array(3).bulk(key)?;
    take(db, key, out, way, 1, Shape::Flat)
}

/// Returns what `BZPOPMIN` and `BZPOPMAX` wait for.
pub(crate) fn wait_to_pop_first(words: &[Bytes]) -> Option<Wait> {
    let (keys, seconds) = keys_and_timeout(words);
    Some(Wait::new(keys, seconds, SortedSet)?.undone_by("zadd"))
}

/// Does `ZMPOP`.
pub(crate) fn pop_many(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    take_many(db, out, &MultiPop::parse(&words[1..], ENDS)?)
}

/// Does `BZMPOP`.
pub(crate) fn pop_many_blocking(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let pop = MultiPop::parse(&words[2..], ENDS)?;
    timeout(&words[1])?;
    take_many(db, out, &pop)
}

/// Returns what `BZMPOP` waits for.
pub(crate) fn wait_to_pop_many(words: &[Bytes]) -> Option<Wait> {
    let pop = MultiPop::parse(&words[2..], ENDS).ok()?;
    Some(Wait::new(pop.keys, &words[1], SortedSet)?.undone_by("zadd"))
}

fn take_many(db: &mut Db<'_>, out: &mut Out, pop: &MultiPop<'_, Direction>) -> Done {
    let Some(key) = db.first_filled(pop.keys, SortedSet)? else { return out.null_array() };
    let count = pop.count.min(Scores::of(db, key)?.len());
    out.array(2).bulk(key)?;
    out.array(count);
    take(db, key, out, pop.end, count, Shape::Nested)
}
