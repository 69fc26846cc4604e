//! Unions, intersections and differences. The members of a plain set have the score 1.

use super::layout::{Scored, decode_score, encode_score, rows_of};
use super::results::{Target, store_rows, write_members};
use crate::commands::collections::fields::{Field, Fields};
use crate::commands::collections::merge_sort::sort_by;
use crate::commands::collections::sets::{Operation, parse_limit};
use crate::draft::db::{Db, Type};
use crate::draft::reply::{Done, Out};
use crate::draft::words::{Options, float, integer, one_of};
use crate::errors::{SYNTAX_ERROR, shown};
use labgob::Bytes;
use std::collections::BTreeMap;

/// How the scores of a member in several sets become one.
type Aggregate = fn(f64, f64) -> f64;

const SUM: Aggregate = |total, score| zero_if_nan(total + score);
const AGGREGATES: &[(&str, Aggregate)] = &[("sum", SUM), ("min", f64::min), ("max", f64::max)];

/// Redis counts `inf - inf` and `0 * inf` as 0.
fn zero_if_nan(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

/// Reads `count key ...`, and returns the sets or sorted sets of these keys.
fn read_sets<'a>(
    db: &'a Db<'_>,
    command: &[u8],
    options: &mut Options<'_>,
) -> Done<Vec<Fields<'a>>> {
    let count = integer(options.value()?)?;
    if count < 1 {
        let name = shown(command).to_ascii_lowercase();
        return Err(format!("ERR at least 1 input key is needed for '{name}' command").into());
    }
    let mut sets = Vec::new();
    for key in options.values(count as usize)? {
        let of = if db.type_of(key) == Some(Type::Set) { Type::Set } else { Type::SortedSet };
        sets.push(Fields::of(db, key, of)?);
    }
    Ok(sets)
}

/// A command that combines sets.
struct Combination<'a> {
    operation: Operation,
    sets: Vec<Fields<'a>>,
    /// The factor for the scores of each set.
    weights: Vec<f64>,
    aggregate: Aggregate,
    with_scores: bool,
}

impl<'a> Combination<'a> {
    fn parse(db: &'a Db<'_>, words: &[Bytes], operation: Operation, target: Target) -> Done<Self> {
        let mut options = match target {
            Target::Reply => Options(&words[1..]),
            Target::Key => Options(&words[2..]),
        };
        let sets = read_sets(db, &words[0], &mut options)?;
        let mut weights = vec![1.0; sets.len()];
        let mut aggregate = SUM;
        let mut with_scores = false;
        let merges_scores = operation != Operation::Difference;
        while let Some(name) = options.name() {
            match &*name {
                b"weights" if merges_scores => {
                    for (weight, word) in weights.iter_mut().zip(options.values(sets.len())?) {
                        *weight = float(word).ok_or("ERR weight value is not a float")?;
                    }
                }
                b"aggregate" if merges_scores => aggregate = one_of(options.value()?, AGGREGATES)?,
                b"withscores" if target == Target::Reply => with_scores = true,
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        Ok(Self { operation, sets, weights, aggregate, with_scores })
    }

    /// Returns the members of the result, in the order of their names.
    fn members(&self, db: &Db<'_>) -> Done<Vec<Scored<'a>>> {
        // A sum of floats depends on its order, and Redis begins with the smallest set.
        let mut weighted: Vec<_> = self.sets.iter().zip(&self.weights).collect();
        weighted.sort_by_key(|(set, _)| set.len);

        let mut totals = BTreeMap::new();
        if self.operation == Operation::Union {
            for (set, &weight) in weighted {
                for field in set.iter() {
                    self.add_score(&mut totals, field, weight);
                    db.work(field.name.len())?;
                }
            }
        } else {
            for name in self.operation.members(db, self.sets.clone(), usize::MAX)? {
                for &(set, &weight) in &weighted {
                    if let Some(value) = set.get(name) {
                        self.add_score(&mut totals, Field { name, value }, weight);
                    }
                    db.work(name.len())?;
                }
            }
        }
        Ok(totals.into_iter().map(|(member, score)| Scored { member, score }).collect())
    }

    /// Merges a member's score in one set into its total.
    fn add_score(&self, totals: &mut BTreeMap<&'a [u8], f64>, field: Field<'a>, weight: f64) {
        let unweighted = if field.value.is_empty() { 1.0 } else { decode_score(field.value) };
        let mut score = weight * unweighted;
        // In an intersection, Redis replaces a NaN only in a member's first score.
        if self.operation == Operation::Union {
            score = zero_if_nan(score);
        }
        totals
            .entry(field.name)
            .and_modify(|total| *total = (self.aggregate)(*total, score))
            .or_insert(zero_if_nan(score));
    }
}

/// Does `ZUNION`, `ZINTER` and `ZDIFF`.
pub(crate) fn list(db: &Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let combination = Combination::parse(db, words, operation, Target::Reply)?;
    let mut members = combination.members(db)?;
    sort_by(db, &mut members, |a, b| {
        let by_score = encode_score(a.score).cmp(&encode_score(b.score));
        by_score.then_with(|| a.member.cmp(b.member))
    })?;
    write_members(out, members.into_iter(), combination.with_scores)
}

/// Does `ZUNIONSTORE`, `ZINTERSTORE` and `ZDIFFSTORE`.
pub(crate) fn store(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let members = Combination::parse(db, words, operation, Target::Key)?.members(db)?;
    let rows = rows_of(db, &members)?;
    store_rows(db, &words[1], out, rows)
}

/// Does `ZINTERCARD`.
pub(crate) fn count_common(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut options = Options(&words[1..]);
    let sets = read_sets(db, &words[0], &mut options)?;
    let common = Operation::Intersection.members(db, sets, parse_limit(options)?)?;
    out.count(common.len())
}
