//! Commands for the members between two ranks, scores or names.

use super::layout::{Scored, Scores, remove_ranks, rows_of};
use super::results::{Target, store_rows, write_members};
use crate::commands::collections::places::Direction::{self, Backward, Forward};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, lenient_float, places};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;
use std::ops::Range;

const LIMIT_WITH_RANKS: &str =
    "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
const SCORES_WITH_NAMES: &str =
    "ERR syntax error, WITHSCORES not supported in combination with BYLEX";

/// What the two bounds of a range are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum By {
    Rank,
    Score,
    /// As in Redis, this is only meaningful if all members have the same score.
    Name,
}

/// A bound of a range, as a place between two members: just before a value, or just after it.
#[derive(Clone, Copy)]
enum Cut<'a> {
    Score(Side, f64),
    Name(Side, &'a [u8]),
    AfterAll,
}

#[derive(Clone, Copy)]
enum Side {
    Before,
    After,
}

impl<'a> Cut<'a> {
    /// Parses a score or a name. `inclusive` is the side on which a cut keeps its value inside the
    /// range. A bound that begins with `(` excludes its value.
    fn parse(word: &'a [u8], by: By, inclusive: Side, exclusive: Side) -> Done<Self> {
        if by == By::Score {
            let (side, text) = match word {
                [b'(', text @ ..] => (exclusive, text),
                text => (inclusive, text),
            };
            let score = lenient_float(text).ok_or("ERR min or max is not a float")?;
            return Ok(Self::Score(side, score));
        }
        match word {
            b"-" => Ok(Self::Name(Side::Before, b"")),
            b"+" => Ok(Self::AfterAll),
            [b'(', name @ ..] => Ok(Self::Name(exclusive, name)),
            [b'[', name @ ..] => Ok(Self::Name(inclusive, name)),
            _ => Err("ERR min or max not valid string range item".into()),
        }
    }

    /// Returns the number of members before the cut.
    fn rank_in(self, set: Scores<'_>) -> usize {
        match self {
            Self::Score(Side::Before, score) => set.count_while(|other| other.score < score),
            Self::Score(Side::After, score) => set.count_while(|other| other.score <= score),
            Self::Name(Side::Before, name) => set.count_while(|other| other.member < name),
            Self::Name(Side::After, name) => set.count_while(|other| other.member <= name),
            Self::AfterAll => set.len(),
        }
    }
}

/// Returns the set that `key start stop` names, and the ranks in the range. Ranks always count from
/// the lowest score. The direction only says how to read `start` and `stop`.
fn find_ranks<'a>(
    db: &'a Db<'_>,
    words: &[Bytes],
    by: By,
    direction: Direction,
) -> Done<(Scores<'a>, Range<usize>)> {
    let key = &words[0];
    if by == By::Rank {
        let (first, last) = Options(&words[1..]).two_integers()?;
        let set = Scores::of(db, key)?;
        let wanted = places(first, last, set.len());
        return Ok((set, direction.part(0..set.len(), wanted.start, wanted.len())));
    }
    let (min, max) = match direction {
        Forward => (&words[1], &words[2]),
        Backward => (&words[2], &words[1]),
    };
    let min = Cut::parse(min, by, Side::Before, Side::After)?;
    let max = Cut::parse(max, by, Side::After, Side::Before)?;
    let set = Scores::of(db, key)?;
    let start = min.rank_in(set);
    let end = max.rank_in(set).max(start);
    Ok((set, start..end))
}

/// The options of `ZRANGE` and its relatives.
struct Query {
    /// `None` until the command's name or an option decides. Then another option is an error.
    by: Option<By>,
    /// Like `by`.
    direction: Option<Direction>,
    with_scores: bool,
    offset: i64,
    count: i64,
}

impl Query {
    const DEFAULT: Self =
        Self { by: None, direction: None, with_scores: false, offset: 0, count: -1 };

    /// Adds the options of a command.
    fn parse(mut self, mut options: Options<'_>, target: Target) -> Done<Self> {
        while let Some(name) = options.name() {
            match &*name {
                b"withscores" if target == Target::Reply => self.with_scores = true,
                b"limit" => (self.offset, self.count) = options.two_integers()?,
                b"rev" if self.direction.is_none() => self.direction = Some(Backward),
                b"byscore" if self.by.is_none() => self.by = Some(By::Score),
                b"bylex" if self.by.is_none() => self.by = Some(By::Name),
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        match self.by.unwrap_or(By::Rank) {
            By::Rank => ensure(self.count == -1, LIMIT_WITH_RANKS)?,
            By::Name => ensure(!self.with_scores, SCORES_WITH_NAMES)?,
            By::Score => {}
        }
        Ok(self)
    }

    /// Iterates over the members that `key start stop` selects.
    fn members<'a>(
        &self,
        db: &'a Db<'_>,
        words: &[Bytes],
    ) -> Done<impl ExactSizeIterator<Item = Scored<'a>> + use<'a>> {
        let by = self.by.unwrap_or(By::Rank);
        let direction = self.direction.unwrap_or(Forward);
        let (set, mut ranks) = find_ranks(db, words, by, direction)?;
        if by != By::Rank {
            // As in Redis, a negative offset skips all members, and a negative count takes all.
            let offset = usize::try_from(self.offset).unwrap_or(usize::MAX);
            let count = usize::try_from(self.count).unwrap_or(usize::MAX);
            ranks = direction.part(ranks, offset, count);
        }
        Ok(set.range(ranks, direction))
    }
}

/// Does `ZRANGE`.
pub(crate) fn list(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let query = Query::DEFAULT.parse(Options(&words[4..]), Target::Reply)?;
    write_members(out, query.members(db, &words[1..])?, query.with_scores)
}

/// Does `ZREVRANGE`, `ZRANGEBYSCORE` and the other commands whose name says what their range is.
pub(crate) fn list_by(
    db: &Db<'_>,
    words: &[Bytes],
    out: &mut Out,
    by: By,
    direction: Direction,
) -> Done {
    let query = Query { by: Some(by), direction: Some(direction), ..Query::DEFAULT };
    let query = query.parse(Options(&words[4..]), Target::Reply)?;
    write_members(out, query.members(db, &words[1..])?, query.with_scores)
}

/// Does `ZRANGESTORE`.
pub(crate) fn store(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let query = Query::DEFAULT.parse(Options(&words[5..]), Target::Key)?;
    // One member over the limit is enough for `rows_of` to refuse them.
    let members: Vec<_> = query.members(db, &words[2..])?.take(db.too_many_rows()).collect();
    let rows = rows_of(db, &members)?;
    store_rows(db, &words[1], out, rows)
}

/// Does `ZCOUNT` and `ZLEXCOUNT`.
pub(crate) fn count(db: &Db<'_>, words: &[Bytes], out: &mut Out, by: By) -> Done {
    let (_, ranks) = find_ranks(db, &words[1..], by, Forward)?;
    out.count(ranks.len())
}

/// Does `ZREMRANGEBYRANK`, `ZREMRANGEBYSCORE` and `ZREMRANGEBYLEX`.
pub(crate) fn remove(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, by: By) -> Done {
    let (_, ranks) = find_ranks(db, &words[1..], by, Forward)?;
    out.count(ranks.len())?;
    remove_ranks(db, &words[1], ranks)
}
