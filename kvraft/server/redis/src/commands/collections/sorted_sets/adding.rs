//! `ZADD` and `ZINCRBY`.

use super::layout::{Scored, Scores};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{float, is};
use crate::errors::{NOT_A_FLOAT, SYNTAX_ERROR};
use labgob::Bytes;

const XX_AND_NX: &str = "ERR XX and NX options at the same time are not compatible";
const TWO_CONDITIONS: &str = "ERR GT, LT, and/or NX options at the same time are not compatible";
const TWO_INCREMENTS: &str = "ERR INCR option supports a single increment-element pair";

/// The options of `ZADD`.
#[derive(Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "a client can send any combination")]
struct Flags {
    only_new: bool,
    only_existing: bool,
    only_greater: bool,
    only_less: bool,
    /// Whether the reply counts members with a new score, besides new members.
    counts_changed: bool,
    increments: bool,
}

impl Flags {
    /// Sets the flags at the beginning of `words`, and returns the words after them.
    fn read<'a>(&mut self, mut words: &'a [Bytes]) -> &'a [Bytes] {
        while let [word, rest @ ..] = words {
            match word {
                _ if is(word, "nx") => self.only_new = true,
                _ if is(word, "xx") => self.only_existing = true,
                _ if is(word, "gt") => self.only_greater = true,
                _ if is(word, "lt") => self.only_less = true,
                _ if is(word, "ch") => self.counts_changed = true,
                _ if is(word, "incr") => self.increments = true,
                _ => break,
            }
            words = rest;
        }
        words
    }

    /// Fails if the flags contradict each other, or the number of pairs.
    fn check(self, pairs: usize) -> Done {
        ensure(!(self.only_new && self.only_existing), XX_AND_NX)?;
        let conditions =
            u8::from(self.only_new) + u8::from(self.only_greater) + u8::from(self.only_less);
        ensure(conditions <= 1, TWO_CONDITIONS)?;
        ensure(!self.increments || pairs == 1, TWO_INCREMENTS)
    }

    /// Returns the score that a member gets, or `None` if a condition leaves the member alone.
    fn new_score(self, old: Option<f64>, given: f64) -> Done<Option<f64>> {
        let Some(old) = old else {
            return Ok(if self.only_existing { None } else { Some(given) });
        };
        if self.only_new {
            return Ok(None);
        }
        let new = if self.increments { old + given } else { given };
        ensure(!new.is_nan(), "ERR resulting score is not a number (NaN)")?;
        if self.only_greater && new <= old {
            return Ok(None);
        }
        if self.only_less && new >= old {
            return Ok(None);
        }
        Ok(Some(new))
    }
}

/// Does `ZADD`.
pub(crate) fn add(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    set_scores(db, words, out, Flags::default())
}

/// Does `ZINCRBY`, which Redis parses as a `ZADD` with `INCR`.
pub(crate) fn increment(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    set_scores(db, words, out, Flags { increments: true, ..Flags::default() })
}

fn set_scores(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, mut flags: Flags) -> Done {
    let key = &words[1];
    let (pairs, rest) = flags.read(&words[2..]).as_chunks();
    ensure(!pairs.is_empty() && rest.is_empty(), SYNTAX_ERROR)?;
    flags.check(pairs.len())?;
    // An invalid score must fail the command before its first change.
    let mut given = Vec::with_capacity(pairs.len());
    for [score, member] in pairs {
        given.push(Scored { member, score: float(score).ok_or(NOT_A_FLOAT)? });
    }

    let mut count = 0;
    let mut last_score = None;
    for Scored { member, score } in given {
        db.work(0)?;
        let set = Scores::of(db, key)?;
        let old = set.look_up(member);
        let Some(score) = flags.new_score(old.score, score)? else { continue };
        last_score = Some(score);
        if old.score == Some(score) {
            continue;
        }
        if old.score.is_none() || flags.counts_changed {
            count += 1;
        }
        set.plan_update(old, Scored { member, score }).apply(db, key)?;
    }
    if flags.increments { out.maybe(last_score, Out::double) } else { out.count(count) }
}
