//! Unions, intersections and differences. The members of a plain set have the score 1.

use super::{Scored, decode, encode, replace, rows_of, write_members};
use crate::commands::collections::fields::Fields;
use crate::commands::collections::sets::{Operation, limit};
use crate::commands::collections::sort::sort_by;
use crate::draft::db::{Db, Type};
use crate::draft::reply::{Done, Out};
use crate::draft::words::{Options, SYNTAX_ERROR, float, integer, lower, shown};
use labgob::Bytes;
use std::collections::BTreeMap;

/// Reads `count key ...`, which begins at this word.
fn inputs<'a, 'w>(
    db: &'a Db<'_>,
    words: &'w [Bytes],
    first: usize,
) -> Done<(Vec<Fields<'a>>, Options<'w>)> {
    let (count, mut rest) = (integer(&words[first])?, Options(&words[first + 1..]));
    if count < 1 {
        return Err(format!(
            "ERR at least 1 input key is needed for '{}' command",
            shown(&lower(&words[0]))
        )
        .into());
    }
    let set = |key: &Bytes| {
        Fields::of(db, key, Type::SortedSet).or_else(|_| Fields::of(db, key, Type::Set))
    };
    Ok((rest.values(count as usize)?.iter().map(set).collect::<Done<_>>()?, rest))
}

fn zero_if_nan(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

/// Returns the members of the result in any order, and whether their scores are wanted.
fn combine<'a>(
    db: &'a Db<'_>,
    words: &[Bytes],
    operation: Operation,
    is_stored: bool,
) -> Done<(Vec<Scored<'a>>, bool)> {
    let (sets, mut options) = inputs(db, words, 1 + usize::from(is_stored))?;
    let sum: fn(f64, f64) -> f64 = |a, b| zero_if_nan(a + b);
    let (mut weights, mut aggregate, mut has_scores) = (vec![1.0; sets.len()], sum, false);
    while let Some(name) = options.name() {
        match (&*name, operation != Operation::Difference) {
            (b"weights", true) => {
                let all: Option<_> =
                    options.values(sets.len())?.iter().map(|it| float(it)).collect();
                weights = all.ok_or("ERR weight value is not a float")?;
            }
            (b"aggregate", true) => {
                aggregate = match &*lower(options.value()?) {
                    b"sum" => sum,
                    b"min" => f64::min,
                    b"max" => f64::max,
                    _ => return Err(SYNTAX_ERROR.into()),
                }
            }
            (b"withscores", _) if !is_stored => has_scores = true,
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    // Sums depend on the order, and Redis begins with the smallest set.
    let mut weighted: Vec<_> = sets.iter().copied().zip(weights).collect();
    weighted.sort_by_key(|it| it.0.len);
    let mut scores = BTreeMap::new();
    let mut add = |member: &'a [u8], value: &[u8], weight: f64| {
        let score = weight * if value.is_empty() { 1.0 } else { decode(value) };
        let later = if operation == Operation::Union { zero_if_nan(score) } else { score };
        scores
            .entry(member)
            .and_modify(|it| *it = aggregate(*it, later))
            .or_insert(zero_if_nan(score));
        db.work(member.len())
    };
    if operation == Operation::Union {
        for (set, weight) in weighted {
            set.iter().try_for_each(|(member, value)| add(member, value, weight))?;
        }
    } else {
        for member in operation.members(db, sets, usize::MAX)? {
            for (set, weight) in &weighted {
                set.get(member)
                    .map_or_else(|| db.work(member.len()), |value| add(member, value, *weight))?;
            }
        }
    }
    Ok((scores.into_iter().collect(), has_scores))
}

pub fn list(db: &Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let (mut members, has_scores) = combine(db, words, operation, false)?;
    sort_by(db, &mut members, |a, b| (encode(a.1), a.0).cmp(&(encode(b.1), b.0)))?;
    write_members(out, members.into_iter(), has_scores)
}

pub fn store(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let rows = rows_of(&combine(db, words, operation, true)?.0)?;
    replace(db, &words[1], out, rows)
}

pub fn count(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (sets, options) = inputs(db, words, 1)?;
    out.count(Operation::Intersection.members(db, sets, limit(options)?)?.len())
}
