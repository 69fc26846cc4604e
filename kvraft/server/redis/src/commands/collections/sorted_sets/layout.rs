//! The rows of a sorted set. Each member has two, and all rows are sorted by their bytes.
//!
//! | half | row | purpose |
//! |---|---|---|
//! | first, *by name* | a [`Field`]: the member, with its score as the value | finds a score |
//! | second, *by score* | the byte 128, the score, the member | finds ranks and ranges |
//!
//! A field begins with a byte below 128, so the halves never mix. With `len` members, the member
//! of rank `r` is the row `len + r`.

use crate::commands::collections::fields::{Field, Fields};
use crate::commands::collections::places::{Direction, Place, one_row};
use crate::draft::db::{Db, Type};
use crate::draft::reply::Done;
use labgob::Bytes;
use std::ops::Range;

pub(crate) const KIND: u8 = Type::SortedSet as u8;

/// The first byte of each row in the second half.
const BY_SCORE: u8 = 128;
const SCORE_SIZE: usize = 8;
const SIGN: u64 = 1 << 63;

/// Returns bytes that have the same order as the scores.
///
/// The bits of a float grow with its absolute value. So a negative score has all bits inverted, and
/// a positive one gets its highest bit set, which puts it after the negative ones.
pub(crate) fn encode_score(score: f64) -> [u8; SCORE_SIZE] {
    // The sum turns -0 into 0. They are equal, so they need the same bytes.
    let bits = (score + 0.0).to_bits();
    let ordered = if bits & SIGN == 0 { bits | SIGN } else { !bits };
    ordered.to_be_bytes()
}

/// Returns the score at the beginning of these bytes.
pub(crate) fn decode_score(bytes: &[u8]) -> f64 {
    let ordered = u64::from_be_bytes(*bytes.first_chunk().expect("a score has eight bytes"));
    let bits = if ordered & SIGN == 0 { !ordered } else { ordered ^ SIGN };
    f64::from_bits(bits)
}

/// A member and its score, which is never NaN.
#[derive(Clone, Copy)]
pub(crate) struct Scored<'a> {
    pub member: &'a [u8],
    pub score: f64,
}

impl<'a> Scored<'a> {
    fn row_by_name(self) -> Vec<u8> {
        Field { name: self.member, value: &encode_score(self.score) }.to_row()
    }

    fn row_by_score(self) -> Vec<u8> {
        [&[BY_SCORE][..], &encode_score(self.score), self.member].concat()
    }

    fn from_row_by_score(row: &'a [u8]) -> Self {
        Self { member: &row[1 + SCORE_SIZE..], score: decode_score(&row[1..]) }
    }
}

/// The sorted set of a key. A missing key has no members.
#[derive(Clone, Copy)]
pub(crate) struct Scores<'a> {
    by_name: Fields<'a>,
}

impl<'a> Scores<'a> {
    /// Fails if the key has another type.
    pub(crate) fn of(db: &'a Db<'_>, key: &[u8]) -> Done<Self> {
        Ok(Self { by_name: Fields::of(db, key, Type::SortedSet)? })
    }

    pub(crate) fn len(self) -> usize {
        self.by_name.len
    }

    pub(crate) fn score(self, member: &[u8]) -> Option<f64> {
        self.look_up(member).score
    }

    pub(crate) fn look_up(self, member: &[u8]) -> Lookup {
        let place = self.by_name.find(member);
        let score = place.found().map(|at| decode_score(self.by_name.at(at).value));
        Lookup { place, score }
    }

    /// Returns the number of members that pass a test. They must come before all others.
    pub(crate) fn count_while(self, is_before: impl Fn(Scored<'_>) -> bool) -> usize {
        let end = self
            .by_name
            .rows
            .partition_point(|row| row[0] < BY_SCORE || is_before(Scored::from_row_by_score(row)));
        end - self.len()
    }

    /// Returns the number of members before this one.
    pub(crate) fn rank(self, scored: Scored<'_>) -> usize {
        self.place_by_score(scored) - self.len()
    }

    /// Returns where a member's row in the second half is, or where it belongs.
    fn place_by_score(self, scored: Scored<'_>) -> usize {
        self.by_name.rows.count_below(&scored.row_by_score())
    }

    /// Iterates over the members with these ranks.
    pub(crate) fn range(
        self,
        ranks: Range<usize>,
        direction: Direction,
    ) -> impl ExactSizeIterator<Item = Scored<'a>> {
        let rows = self.by_name.rows.range(self.len() + ranks.start..self.len() + ranks.end);
        direction.walk(rows).map(Scored::from_row_by_score)
    }

    /// Prepares to give a member a new score. `old` is the lookup of that member.
    pub(crate) fn plan_update(self, old: Lookup, new: Scored<'_>) -> Update<'_> {
        Update {
            new,
            by_name: old.place,
            old_by_score: old.score.map(|score| self.place_by_score(Scored { score, ..new })),
            new_by_score: self.place_by_score(new),
        }
    }
}

/// The result of a search for a member.
#[derive(Clone, Copy)]
pub(crate) struct Lookup {
    /// Its row in the first half.
    place: Place,
    /// `None` if the set doesn't have the member.
    pub score: Option<f64>,
}

/// A member's new score, and the places of its rows before the change.
#[derive(Clone, Copy)]
pub(crate) struct Update<'a> {
    new: Scored<'a>,
    by_name: Place,
    old_by_score: Option<usize>,
    new_by_score: usize,
}

impl Update<'_> {
    pub(crate) fn apply(self, db: &mut Db<'_>, key: &Bytes) -> Done {
        // The first half changes last, because a new row there moves all rows of the second half.
        let at = self.new_by_score;
        db.splice(key, KIND, at..at, vec![self.new.row_by_score().into()])?;
        if let Some(old) = self.old_by_score {
            let old = if at <= old { old + 1 } else { old };
            db.splice(key, KIND, one_row(old), Vec::new())?;
        }
        db.splice(key, KIND, self.by_name.range(), vec![self.new.row_by_name().into()])
    }
}

/// Returns the rows of a new sorted set.
pub(crate) fn rows_of(db: &Db<'_>, members: &[Scored<'_>]) -> Done<Vec<Bytes>> {
    db.check_storable(members.iter().map(|scored| scored.member))?;
    let mut rows: Vec<Bytes> = Vec::with_capacity(2 * members.len());
    for scored in members {
        rows.push(scored.row_by_name().into());
        rows.push(scored.row_by_score().into());
    }
    rows.sort_unstable();
    Ok(rows)
}

/// Removes the members with these ranks.
pub(crate) fn remove_ranks(db: &mut Db<'_>, key: &Bytes, ranks: Range<usize>) -> Done {
    let set = Scores::of(db, key)?;
    let len = set.len();
    if ranks.len() == len {
        return db.consume(key, KIND, 0..2 * len);
    }
    // In the first half the members are scattered, so each can take an effect of its own.
    let mut places = Vec::with_capacity(ranks.len());
    for Scored { member, .. } in set.range(ranks.clone(), Direction::Forward) {
        db.work(member.len())?;
        if let Place::Found(at) = set.by_name.find(member) {
            places.push(at);
        }
    }
    places.sort_unstable();

    // Removing from the back keeps the remaining places valid. Neighbours share an effect.
    db.consume(key, KIND, len + ranks.start..len + ranks.end)?;
    for run in places.chunk_by(|at, next| at + 1 == *next).rev() {
        db.splice(key, KIND, run[0]..run[0] + run.len(), Vec::new())?;
    }
    Ok(())
}
