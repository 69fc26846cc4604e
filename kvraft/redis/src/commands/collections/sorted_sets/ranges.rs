//! Commands for the members between two ranks, scores or names.

use super::{Scored, Scores, remove_ranks, replace, rows_of, write_members};
use crate::draft::db::{Db, MAX_CHANGES, part_of};
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, SYNTAX_ERROR, lenient_float, places};
use labgob::Bytes;
use std::ops::Range;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum By {
    Rank,
    Score,
    Name,
}

/// A place between two members: just before a value, or just after it if the flag is set.
enum Cut<'a> {
    Score(f64, bool),
    Name(&'a [u8], bool),
    End,
}

impl By {
    fn cut(self, word: &[u8], is_max: bool) -> Done<Cut<'_>> {
        let score = |text| lenient_float(text).ok_or("ERR min or max is not a float");
        Ok(match (self, word) {
            (Self::Score, [b'(', text @ ..]) => Cut::Score(score(text)?, !is_max),
            (Self::Score, text) => Cut::Score(score(text)?, is_max),
            (_, b"-") => Cut::Name(b"", false),
            (_, b"+") => Cut::End,
            (_, [b'(', name @ ..]) => Cut::Name(name, !is_max),
            (_, [b'[', name @ ..]) => Cut::Name(name, is_max),
            _ => return Err("ERR min or max not valid string range item".into()),
        })
    }

    /// Returns the set and the ranks that `key start stop` means.
    pub fn ranks<'a>(
        self,
        db: &'a Db<'_>,
        words: &[Bytes],
        is_reverse: bool,
    ) -> Done<(Scores<'a>, Range<usize>)> {
        if self == Self::Rank {
            let (ends, set) = (Options(&words[1..]).two_integers()?, Scores::of(db, &words[0])?);
            let ranks = places(ends, set.len());
            return Ok((set, part_of(0..set.len(), ranks.start, ranks.len(), is_reverse)));
        }
        let (min, max) = if is_reverse { (2, 1) } else { (1, 2) };
        let cuts = [self.cut(&words[min], false)?, self.cut(&words[max], true)?];
        let set = Scores::of(db, &words[0])?;
        let [start, end] = cuts.map(|cut| match cut {
            Cut::Score(score, is_after) => set.count(|it| (it.1, false) < (score, is_after)),
            Cut::Name(name, is_after) => set.count(|it| (it.0, false) < (name, is_after)),
            Cut::End => set.len(),
        });
        Ok((set, start..end.max(start)))
    }
}

/// Returns the members that `key start stop [option ...]` means, and whether their scores are wanted. `form` is what the name
/// of the command says of the range, and of its direction.
fn select<'a>(
    db: &'a Db<'_>,
    words: &[Bytes],
    form: Option<(By, bool)>,
    is_stored: bool,
) -> Done<(impl ExactSizeIterator<Item = Scored<'a>> + use<'a>, bool)> {
    let (mut by, mut is_reverse) = form.unzip();
    let (mut options, mut has_scores, (mut offset, mut count)) =
        (Options(&words[3..]), false, (0, -1));
    while let Some(name) = options.name() {
        match &*name {
            b"withscores" if !is_stored => has_scores = true,
            b"limit" => (offset, count) = options.two_integers()?,
            b"rev" if is_reverse.is_none() => is_reverse = Some(true),
            b"byscore" if by.is_none() => by = Some(By::Score),
            b"bylex" if by.is_none() => by = Some(By::Name),
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    let (by, is_reverse) = (by.unwrap_or(By::Rank), is_reverse.unwrap_or(false));
    ensure(
        count == -1 || by != By::Rank,
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
    )?;
    ensure(
        !has_scores || by != By::Name,
        "ERR syntax error, WITHSCORES not supported in combination with BYLEX",
    )?;
    let (set, mut ranks) = by.ranks(db, words, is_reverse)?;
    if by != By::Rank {
        // As in Redis, a negative offset skips all members, and a negative count takes all.
        ranks = part_of(ranks, offset as usize, count as usize, is_reverse);
    }
    Ok((set.range(ranks, is_reverse), has_scores))
}

pub fn list(db: &Db<'_>, words: &[Bytes], out: &mut Out, form: Option<(By, bool)>) -> Done {
    let (members, has_scores) = select(db, &words[1..], form, false)?;
    write_members(out, members, has_scores)
}

pub fn store(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let members: Vec<_> = select(db, &words[2..], None, true)?.0.take(MAX_CHANGES + 1).collect();
    let rows = rows_of(&members)?;
    replace(db, &words[1], out, rows)
}

pub fn remove(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, by: By) -> Done {
    let (_, ranks) = by.ranks(db, &words[1..], false)?;
    out.count(ranks.len())?;
    remove_ranks(db, &words[1], ranks)
}
