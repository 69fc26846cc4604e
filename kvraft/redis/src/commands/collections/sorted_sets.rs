//! Sorted sets. The first half of the rows are [fields] whose values are scores. In the second half, each row has the byte 128, a
//! score and its member. A score has eight bytes, whose order is that of the numbers.

mod combining;
mod ranges;

use super::fields::{self, Fields};
use super::sets::Operation::{Difference, Intersection, Union};
use crate::draft::db::Type::SortedSet;
use crate::draft::db::{Db, MAX_CHANGES, check_storable, directed, part_of, row_range};
use crate::draft::reply::{Done, Limit, Out, ensure, format_double};
use crate::draft::waiting::{Wait, keys_and_timeout, timeout};
use crate::draft::words::{
    NOT_A_FLOAT, SYNTAX_ERROR, float, has_flag, is, many_pops, pop_count, wrong_arity,
};
use crate::entry::{Entry, read, write};
use labgob::Bytes;
use ranges::By::{Name, Rank, Score};
use std::ops::Range;

const KIND: u8 = SortedSet as u8;
const BY_SCORE: u8 = 128;
const SIGN: u64 = 1 << 63;
const ENDS: [&str; 2] = ["min", "max"];

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("zadd", -4, "key [NX | XX] [GT | LT] [CH] [INCR] score member ...", |d, w, o| add(d, w, o, false)),
    write("zincrby", 4, "key increment member", |d, w, o| add(d, w, o, true)),
    write("zrem", -3, "key member ...", remove),
    write("zremrangebyrank", 4, "key start stop", |d, w, o| ranges::remove(d, w, o, Rank)),
    write("zremrangebyscore", 4, "key min max", |d, w, o| ranges::remove(d, w, o, Score)),
    write("zremrangebylex", 4, "key min max", |d, w, o| ranges::remove(d, w, o, Name)),
    write("zpopmin", -2, "key [count]", |d, w, o| pop(d, w, o, false)),
    write("zpopmax", -2, "key [count]", |d, w, o| pop(d, w, o, true)),
    write("bzpopmin", -3, "key ... timeout", |d, w, o| pop_first(d, w, o, false)).keys(1, -2).waits(|w| wait(keys_and_timeout(w))),
    write("bzpopmax", -3, "key ... timeout", |d, w, o| pop_first(d, w, o, true)).keys(1, -2).waits(|w| wait(keys_and_timeout(w))),
    write("zmpop", -4, "count key ... MIN | MAX [COUNT count]", |d, w, o| pop_many(d, &w[1..], o, b"0")).no_keys(),
    write("bzmpop", -5, "timeout count key ... MIN | MAX [COUNT count]", |d, w, o| pop_many(d, &w[2..], o, &w[1])).no_keys()
        .waits(|w| wait((many_pops(&w[2..], ENDS).ok()?.0, &w[1]))),
    write("zrangestore", -5, "destination key min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]", ranges::store).keys(1, 2),
    write("zunionstore", -4, "destination count key ... [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX]", |d, w, o| combining::store(d, w, o, Union)),
    write("zinterstore", -4, "destination count key ... [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX]", |d, w, o| combining::store(d, w, o, Intersection)),
    write("zdiffstore", -4, "destination count key ...", |d, w, o| combining::store(d, w, o, Difference)),
    read("zunion", -3, "count key ... [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]", |d, w, o| combining::list(d, w, o, Union)).no_keys(),
    read("zinter", -3, "count key ... [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]", |d, w, o| combining::list(d, w, o, Intersection)).no_keys(),
    read("zdiff", -3, "count key ... [WITHSCORES]", |d, w, o| combining::list(d, w, o, Difference)).no_keys(),
    read("zintercard", -3, "count key ... [LIMIT limit]", combining::count).no_keys(),
    read("zrange", -4, "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]", |d, w, o| ranges::list(d, w, o, None)),
    read("zrevrange", -4, "key start stop [WITHSCORES]", |d, w, o| ranges::list(d, w, o, Some((Rank, true)))),
    read("zrangebyscore", -4, "key min max [WITHSCORES] [LIMIT offset count]", |d, w, o| ranges::list(d, w, o, Some((Score, false)))),
    read("zrevrangebyscore", -4, "key max min [WITHSCORES] [LIMIT offset count]", |d, w, o| ranges::list(d, w, o, Some((Score, true)))),
    read("zrangebylex", -4, "key min max [LIMIT offset count]", |d, w, o| ranges::list(d, w, o, Some((Name, false)))),
    read("zrevrangebylex", -4, "key max min [LIMIT offset count]", |d, w, o| ranges::list(d, w, o, Some((Name, true)))),
    read("zcount", 4, "key min max", |d, w, o| o.count(Score.ranks(d, &w[1..], false)?.1.len())),
    read("zlexcount", 4, "key min max", |d, w, o| o.count(Name.ranks(d, &w[1..], false)?.1.len())),
    read("zcard", 2, "key", |d, w, o| o.count(Scores::of(d, &w[1])?.len())),
    read("zscore", 3, "key member", scores),
    read("zmscore", -3, "key member ...", |d, w, o| scores(d, w, o.array(w.len() - 2))),
    read("zrank", -3, "key member [WITHSCORE]", |d, w, o| rank(d, w, o, false)),
    read("zrevrank", -3, "key member [WITHSCORE]", |d, w, o| rank(d, w, o, true)),
    read("zrandmember", -2, "key [count [WITHSCORES]]", |d, w, o| fields::random(d, w, o, SortedSet, "withscores", |o, it| o.double(decode(it)))),
    read("zscan", -3, "key cursor [MATCH pattern] [COUNT count]", scan),
];

fn encode(score: f64) -> [u8; 8] {
    // The sum turns -0 into 0.
    let bits = (score + 0.0).to_bits();
    (if bits & SIGN == 0 { bits | SIGN } else { !bits }).to_be_bytes()
}

fn decode(bytes: &[u8]) -> f64 {
    let bits = u64::from_be_bytes(*bytes.first_chunk().expect("a score has eight bytes"));
    f64::from_bits(if bits & SIGN == 0 { !bits } else { bits ^ SIGN })
}

/// A member and its score.
type Scored<'a> = (&'a [u8], f64);

fn row_by_score((member, score): Scored<'_>) -> Vec<u8> {
    [&[BY_SCORE][..], &encode(score), member].concat()
}

fn split_by_score(row: &[u8]) -> Scored<'_> {
    (&row[9..], decode(&row[1..]))
}

/// The sorted set of a key.
#[derive(Clone, Copy)]
pub struct Scores<'a>(Fields<'a>);

impl<'a> Scores<'a> {
    pub fn of(db: &'a Db<'_>, key: &[u8]) -> Done<Self> {
        Fields::of(db, key, SortedSet).map(Self)
    }

    pub fn len(self) -> usize {
        self.0.len
    }

    fn score(self, member: &[u8]) -> Option<f64> {
        self.0.get(member).map(decode)
    }

    /// Returns the number of members that pass a test. They must come before all others.
    fn count(self, is_before: impl Fn(Scored<'_>) -> bool) -> usize {
        self.0.rows.partition_point(|row| row[0] < BY_SCORE || is_before(split_by_score(row)))
            - self.len()
    }

    fn rank(self, member: Scored<'_>) -> usize {
        self.0.rows.count_below(&row_by_score(member)) - self.len()
    }

    pub fn range(
        self,
        ranks: Range<usize>,
        is_reverse: bool,
    ) -> impl ExactSizeIterator<Item = Scored<'a>> {
        directed(self.0.rows.range(self.len() + ranks.start..self.len() + ranks.end), is_reverse)
            .map(split_by_score)
    }
}

fn wait(keys_and_timeout: (&[Bytes], &Bytes)) -> Option<Wait> {
    Wait::new(keys_and_timeout, SortedSet, Some("zadd"))
}

fn write_members<'a>(
    out: &mut Out,
    mut members: impl ExactSizeIterator<Item = Scored<'a>>,
    has_scores: bool,
) -> Done {
    if !has_scores {
        return out.bulks(members.map(|it| it.0));
    }
    out.pairs(members.len());
    members.try_for_each(|(member, score)| out.pair().bulk(member).and_then(|()| out.double(score)))
}

/// Returns the rows of a new sorted set.
fn rows_of(members: &[Scored<'_>]) -> Done<Vec<Bytes>> {
    check_storable(members.iter().map(|it| it.0))?;
    let both = |it: &Scored<'_>| [fields::row(it.0, &encode(it.1)), row_by_score(*it)];
    let mut rows: Vec<_> = members.iter().flat_map(both).map(Bytes::from).collect();
    rows.sort_unstable();
    Ok(rows)
}

fn replace(db: &mut Db<'_>, key: &Bytes, out: &mut Out, rows: Vec<Bytes>) -> Done {
    out.count(rows.len() / 2)?;
    db.delete(key)?;
    db.splice(key, KIND, 0..0, rows)
}

fn add(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, increments: bool) -> Done {
    const FLAGS: [&str; 6] = ["nx", "xx", "gt", "lt", "ch", "incr"];
    let count = words[2..].iter().take_while(|word| FLAGS.iter().any(|it| is(word, it))).count();
    let (flags, pairs) = words[2..].split_at(count);
    let [nx, xx, gt, lt, ch, incr] = FLAGS.map(|it| flags.iter().any(|word| is(word, it)));
    let (increments, key) = (increments || incr, &words[1]);
    let (pairs @ [_, ..], []) = pairs.as_chunks::<2>() else { return Err(SYNTAX_ERROR.into()) };
    ensure(!(nx && xx), "ERR XX and NX options at the same time are not compatible")?;
    let conditions = u8::from(nx) + u8::from(gt) + u8::from(lt);
    ensure(conditions < 2, "ERR GT, LT, and/or NX options at the same time are not compatible")?;
    ensure(
        !increments || pairs.len() == 1,
        "ERR INCR option supports a single increment-element pair",
    )?;
    let scores: Vec<f64> =
        pairs.iter().map(|it| float(&it[0])).collect::<Option<_>>().ok_or(NOT_A_FLOAT)?;
    let (mut changed, mut result) = (0, None);
    for ([_, member], mut score) in pairs.iter().zip(scores) {
        db.work(0)?;
        let set = Scores::of(db, key)?;
        let found = set.0.find(&fields::row(member, b""));
        let old = found.ok().map(|at| decode(set.0.at(at).1));
        if nx && old.is_some() || xx && old.is_none() {
            continue;
        }
        score += old.filter(|_| increments).unwrap_or(0.0);
        ensure(!score.is_nan(), "ERR resulting score is not a number (NaN)")?;
        if old.is_some_and(|old| lt && score >= old || gt && score <= old) {
            continue;
        }
        result = Some(score);
        if old != result {
            changed += usize::from(ch || old.is_none());
            let place = |score| set.len() + set.rank((member, score));
            let (from, to) = (old.map(place), place(score));
            db.splice(key, KIND, to..to, vec![row_by_score((member, score)).into()])?;
            if let Some(from) = from {
                db.splice(key, KIND, row_range(Ok(from + usize::from(to <= from))), Vec::new())?;
            }
            db.splice(
                key,
                KIND,
                row_range(found),
                vec![fields::row(member, &encode(score)).into()],
            )?;
        }
    }
    if increments { out.maybe(result, Out::double) } else { out.count(changed) }
}

fn remove_ranks(db: &mut Db<'_>, key: &Bytes, ranks: Range<usize>) -> Done {
    let set = Scores::of(db, key)?;
    let len = set.len();
    if ranks.len() == len {
        return db.consume(key, KIND, 0..2 * len);
    }
    ensure(ranks.len() < MAX_CHANGES, Limit::CHANGES)?;
    let mut places = Vec::with_capacity(ranks.len());
    for (member, _) in set.range(ranks.clone(), false) {
        db.work(member.len())?;
        places.extend(set.0.find(&fields::row(member, b"")));
    }
    places.sort_unstable();
    db.consume(key, KIND, len + ranks.start..len + ranks.end)?;
    let mut runs = places.chunk_by(|a, b| a + 1 == *b).rev();
    runs.try_for_each(|run| db.splice(key, KIND, run[0]..run[0] + run.len(), Vec::new()))
}

fn remove(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut removed = 0;
    for member in &words[2..] {
        db.work(0)?;
        let set = Scores::of(db, &words[1])?;
        if let Some(rank) = set.score(member).map(|score| set.rank((member, score))) {
            remove_ranks(db, &words[1], row_range(Ok(rank)))?;
            removed += 1;
        }
    }
    out.count(removed)
}

/// Pops members, and writes each with its score: in an array of its own, or not.
fn take(
    db: &mut Db<'_>,
    key: &Bytes,
    out: &mut Out,
    (is_max, count): (bool, usize),
    is_nested: bool,
) -> Done {
    let set = Scores::of(db, key)?;
    let ranks = part_of(0..set.len(), 0, count, is_max);
    for (member, score) in set.range(ranks.clone(), is_max) {
        if is_nested { out.array(2) } else { &mut *out }.bulk(member)?;
        out.double(score)?;
    }
    remove_ranks(db, key, ranks)
}

fn pop(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, is_max: bool) -> Done {
    ensure(words.len() < 4, SYNTAX_ERROR)?;
    let count = pop_count(words.get(2))?.unwrap_or(1).min(Scores::of(db, &words[1])?.len());
    let is_nested = out.0.is_resp3 && words.len() == 3;
    take(
        db,
        &words[1],
        out.array(if is_nested { count } else { 2 * count }),
        (is_max, count),
        is_nested,
    )
}

fn pop_first(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, is_max: bool) -> Done {
    let (keys, seconds) = keys_and_timeout(words);
    timeout(seconds)?;
    let Some(key) = db.first_filled(keys, SortedSet)? else { return out.null_array() };
    out.array(3).bulk(key)?;
    take(db, key, out, (is_max, 1), false)
}

fn pop_many(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, seconds: &[u8]) -> Done {
    let (keys, is_max, count) = many_pops(words, ENDS)?;
    timeout(seconds)?;
    let Some(key) = db.first_filled(keys, SortedSet)? else { return out.null_array() };
    out.array(2).bulk(key)?;
    out.array(count.min(Scores::of(db, key)?.len()));
    take(db, key, out, (is_max, count), true)
}

fn scores(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let set = Scores::of(db, &words[1])?;
    words[2..].iter().try_for_each(|member| {
        db.work(0)?;
        out.maybe(set.score(member), Out::double)
    })
}

fn rank(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, is_reverse: bool) -> Done {
    if words.len() > 4 {
        return Err(wrong_arity(&words[0]).into());
    }
    let (has_score, set) = (has_flag(&words[3..], "withscore")?, Scores::of(db, &words[1])?);
    let Some(score) = set.score(&words[2]) else {
        return if has_score { out.null_array() } else { out.null() };
    };
    let rank = set.rank((&words[2], score));
    let rank = if is_reverse { set.len() - 1 - rank } else { rank };
    if has_score {
        out.array(2).count(rank).and_then(|()| out.double(score))
    } else {
        out.count(rank)
    }
}

fn scan(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut found = fields::scan(db, words, out, SortedSet)?;
    found.sort_unstable_by_key(|&(member, score)| (score, member));
    out.array(2 * found.len());
    found
        .into_iter()
        .try_for_each(|(member, score)| out.each([member, format_double(decode(score)).as_bytes()]))
}
