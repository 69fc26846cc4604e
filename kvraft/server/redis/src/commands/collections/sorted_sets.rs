//! Sorted sets: the table of their commands, and the commands that name single members.

mod adding;
mod combining;
pub(crate) mod layout;
mod popping;
mod ranges;
mod results;

use super::fields::random::{self, ValueOption};
use super::fields::scanning;
use super::places::Direction::{self, Backward, Forward};
use super::places::one_row;
use super::sets::Operation::{Difference, Intersection, Union};
use crate::double::format_double;
use crate::draft::db::Db;
use crate::draft::db::Type::SortedSet;
use crate::draft::reply::{Done, Out};
use crate::draft::words::has_flag;
use crate::entry::{Entry, Movable, read, write};
use crate::errors::wrong_arity;
use labgob::Bytes;
use layout::{Scored, Scores, decode_score, remove_ranks};
use ranges::By;

pub(crate) const COMMANDS: &[Entry] = &[
    write("zadd", -4, "key [NX | XX] [GT | LT] [CH] [INCR] score member ...", adding::add),
    write("zincrby", 4, "key increment member", adding::increment),
    write("zrem", -3, "key member ...", remove),
    write("zremrangebyrank", 4, "key start stop", |db, words, out| {
        ranges::remove(db, words, out, By::Rank)
    }),
    write("zremrangebyscore", 4, "key min max", |db, words, out| {
        ranges::remove(db, words, out, By::Score)
    }),
    write("zremrangebylex", 4, "key min max", |db, words, out| {
        ranges::remove(db, words, out, By::Name)
    }),
    write("zpopmin", -2, "key [count]", |db, words, out| popping::pop(db, words, out, Forward)),
    write("zpopmax", -2, "key [count]", |db, words, out| popping::pop(db, words, out, Backward)),
    write("bzpopmin", -3, "key ... timeout", |db, words, out| {
        popping::pop_first(db, words, out, Forward)
    })
    .keys(1, -2)
    .waits(popping::wait_to_pop_first),
    write("bzpopmax", -3, "key ... timeout", |db, words, out| {
        popping::pop_first(db, words, out, Backward)
    })
    .keys(1, -2)
    .waits(popping::wait_to_pop_first),
    write("zmpop", -4, "count key ... MIN | MAX [COUNT count]", popping::pop_many).counted_keys(1),
    write(
        "bzmpop",
        -5,
        "timeout count key ... MIN | MAX [COUNT count]",
        popping::pop_many_blocking,
    )
    .counted_keys(2)
    .waits(popping::wait_to_pop_many),
    write(
        "zrangestore",
        -5,
        "destination key min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]",
        ranges::store,
    )
    .keys(1, 2),
    write("zunionstore", -4, WEIGHTED_STORE_SYNTAX, |db, words, out| {
        combining::store(db, words, out, Union)
    })
    .movable_keys(Movable::Counted(2)),
    write("zinterstore", -4, WEIGHTED_STORE_SYNTAX, |db, words, out| {
        combining::store(db, words, out, Intersection)
    })
    .movable_keys(Movable::Counted(2)),
    write("zdiffstore", -4, "destination count key ...", |db, words, out| {
        combining::store(db, words, out, Difference)
    })
    .movable_keys(Movable::Counted(2)),
    read("zunion", -3, WEIGHTED_SYNTAX, |db, words, out| combining::list(db, words, out, Union))
        .counted_keys(1),
    read("zinter", -3, WEIGHTED_SYNTAX, |db, words, out| {
        combining::list(db, words, out, Intersection)
    })
    .counted_keys(1),
    read("zdiff", -3, "count key ... [WITHSCORES]", |db, words, out| {
        combining::list(db, words, out, Difference)
    })
    .counted_keys(1),
    read("zintercard", -3, "count key ... [LIMIT limit]", combining::count_common).counted_keys(1),
    read(
        "zrange",
        -4,
        "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
        ranges::list,
    ),
    read("zrevrange", -4, "key start stop [WITHSCORES]", |db, words, out| {
        ranges::list_by(db, words, out, By::Rank, Backward)
    }),
    read("zrangebyscore", -4, "key min max [WITHSCORES] [LIMIT offset count]", |db, words, out| {
        ranges::list_by(db, words, out, By::Score, Forward)
    }),
    read(
        "zrevrangebyscore",
        -4,
        "key max min [WITHSCORES] [LIMIT offset count]",
        |db, words, out| ranges::list_by(db, words, out, By::Score, Backward),
    ),
    read("zrangebylex", -4, "key min max [LIMIT offset count]", |db, words, out| {
        ranges::list_by(db, words, out, By::Name, Forward)
    }),
    read("zrevrangebylex", -4, "key max min [LIMIT offset count]", |db, words, out| {
        ranges::list_by(db, words, out, By::Name, Backward)
    }),
    read("zcount", 4, "key min max", |db, words, out| ranges::count(db, words, out, By::Score)),
    read("zlexcount", 4, "key min max", |db, words, out| ranges::count(db, words, out, By::Name)),
    read("zcard", 2, "key", length),
    read("zscore", 3, "key member", score),
    read("zmscore", -3, "key member ...", many_scores),
    read("zrank", -3, "key member [WITHSCORE]", |db, words, out| rank(db, words, out, Forward)),
    read("zrevrank", -3, "key member [WITHSCORE]", |db, words, out| rank(db, words, out, Backward)),
    read("zrandmember", -2, "key [count [WITHSCORES]]", random_members),
    read("zscan", -3, "key cursor [MATCH pattern] [COUNT count]", scan),
];

const WEIGHTED_SYNTAX: &str =
    "count key ... [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]";
const WEIGHTED_STORE_SYNTAX: &str =
    "destination count key ... [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX]";

/// Does `ZREM`.
fn remove(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let key = &words[1];
    let mut removed = 0;
    for member in &words[2..] {
        db.work(0)?;
        let set = Scores::of(db, key)?;
        if let Some(score) = set.score(member) {
            let rank = set.rank(Scored { member, score });
            remove_ranks(db, key, one_row(rank))?;
            removed += 1;
        }
    }
    out.count(removed)
}

/// Does `ZCARD`.
fn length(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(Scores::of(db, &words[1])?.len())
}

/// Does `ZSCORE`, and writes the elements of the reply to `ZMSCORE`.
fn score(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let set = Scores::of(db, &words[1])?;
    for member in &words[2..] {
        db.work(0)?;
        out.maybe(set.score(member), Out::double)?;
    }
    Ok(())
}

/// Does `ZMSCORE`.
fn many_scores(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.array(words[2..].len());
    score(db, words, out)
}

/// Does `ZRANK` and `ZREVRANK`.
fn rank(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, direction: Direction) -> Done {
    if words.len() > 4 {
        return Err(wrong_arity(&words[0]).into());
    }
    let with_score = has_flag(&words[3..], "withscore")?;
    let set = Scores::of(db, &words[1])?;
    let member = &words[2];
    let Some(score) = set.score(member) else {
        return if with_score { out.null_array() } else { out.null() };
    };
    let lower = set.rank(Scored { member, score });
    let rank = match direction {
        Forward => lower,
        Backward => set.len() - 1 - lower,
    };
    if !with_score {
        return out.count(rank);
    }
    out.array(2).count(rank)?;
    out.double(score)
}

/// Does `ZRANDMEMBER`.
fn random_members(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let option =
        ValueOption { name: "withscores", write: |out, score| out.double(decode_score(score)) };
    random::write_fields(db, words, out, SortedSet, Some(option))
}

/// Does `ZSCAN`.
fn scan(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut found = scanning::scan(db, words, out, SortedSet)?;
    // Redis lists a small sorted set in the order of its scores.
    found.sort_unstable_by_key(|field| (field.value, field.name));
    out.array(2 * found.len());
    for field in found {
        out.bulk(field.name)?;
        // Here a score is a string, even in RESP3.
        out.bulk(format_double(decode_score(field.value)))?;
    }
    Ok(())
}
