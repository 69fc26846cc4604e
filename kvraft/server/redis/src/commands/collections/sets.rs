//! Sets, whose rows are [fields] without values.

use super::fields::{self, Field, Fields, random, scanning};
use crate::draft::db::Db;
use crate::draft::db::Type::Set;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, all_if_zero, at_least, is, key_count, pop_count};
use crate::entry::{Entry, read, write};
use crate::errors::{MISSING_KEYS, SYNTAX_ERROR};
use Operation::{Difference, Intersection, Union};
use kvraft_host::resp::parse_integer;
use labgob::Bytes;
use std::collections::BTreeSet;

pub(crate) const COMMANDS: &[Entry] = &[
    write("sadd", -3, "key member ...", add),
    write("srem", -3, "key member ...", remove),
    write("smove", 4, "source destination member", move_member).keys(1, 2),
    write("spop", -2, "key [count]", pop),
    write("sunionstore", -3, STORE_SYNTAX, |db, words, out| store(db, words, out, Union))
        .keys(1, -1),
    write("sinterstore", -3, STORE_SYNTAX, |db, words, out| store(db, words, out, Intersection))
        .keys(1, -1),
    write("sdiffstore", -3, STORE_SYNTAX, |db, words, out| store(db, words, out, Difference))
        .keys(1, -1),
    read("sunion", -2, "key ...", |db, words, out| list(db, words, out, Union)).keys(1, -1),
    read("sinter", -2, "key ...", |db, words, out| list(db, words, out, Intersection)).keys(1, -1),
    read("sdiff", -2, "key ...", |db, words, out| list(db, words, out, Difference)).keys(1, -1),
    read("sintercard", -3, "count key ... [LIMIT limit]", count_common).counted_keys(1),
    read("smembers", 2, "key", members),
    read("scard", 2, "key", length),
    read("sismember", 3, "key member", contains),
    read("smismember", -3, "key member ...", contains_many),
    read("srandmember", -2, "key [count]", random_members),
    read("sscan", -3, "key cursor [MATCH pattern] [COUNT count]", scan),
];

const STORE_SYNTAX: &str = "destination key ...";

/// A way to combine sets or sorted sets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Union,
    Intersection,
    /// The members of the first set that no other set has.
    Difference,
}

impl Operation {
    /// Returns up to `limit` members of the result. There must be at least one set.
    pub(crate) fn members<'a>(
        self,
        db: &Db<'_>,
        mut sets: Vec<Fields<'a>>,
        limit: usize,
    ) -> Done<Vec<&'a [u8]>> {
        if self == Intersection {
            // The smallest set has the fewest candidates.
            sets.sort_by_key(|set| set.len);
        }
        // The sources provide the candidates, and the other sets filter them.
        let (sources, filters) = sets.split_at(if self == Union { sets.len() } else { 1 });
        let mut members = Vec::new();
        let mut seen = BTreeSet::new();
        for member in sources.iter().flat_map(|set| set.names()) {
            db.work(member.len())?;
            if !self.passes(db, member, filters)? {
                continue;
            }
            let is_new = sources.len() == 1 || seen.insert(member);
            if is_new {
                members.push(member);
            }
            if members.len() == limit {
                break;
            }
        }
        Ok(members)
    }

    /// Returns whether a member is in all of these sets, or for a difference, in none of them.
    fn passes(self, db: &Db<'_>, member: &[u8], filters: &[Fields<'_>]) -> Done<bool> {
        let must_contain = self != Difference;
        for set in filters {
            db.work(member.len())?;
            if set.contains(member) != must_contain {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn sets_of<'a>(db: &'a Db<'_>, keys: &[Bytes]) -> Done<Vec<Fields<'a>>> {
    keys.iter().map(|key| Fields::of(db, key, Set)).collect()
}

/// Adds members, and returns how many are new.
fn insert(db: &mut Db<'_>, key: &Bytes, members: &[Bytes]) -> Done<usize> {
    fields::put(db, key, Set, members.iter().map(|member| Field::without_value(member)))
}

/// Does `SADD`.
fn add(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(insert(db, &words[1], &words[2..])?)
}

/// Does `SREM`.
fn remove(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(fields::remove(db, &words[1], Set, &words[2..])?)
}

/// Does `SMOVE`.
fn move_member(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (source, destination) = (&words[1], &words[2]);
    // Redis checks the type of the destination only if the source exists.
    if db.draft.get(source).is_none() {
        return out.count(0);
    }
    let is_member = Fields::of(db, source, Set)?.contains(&words[3]);
    db.rows(destination, Set)?;
    if is_member && source != destination {
        fields::remove(db, source, Set, &words[3..])?;
        insert(db, destination, &words[3..])?;
    }
    out.integer(is_member)
}

/// Does `SPOP`.
fn pop(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    ensure(words.len() <= 3, SYNTAX_ERROR)?;
    let count = pop_count(words.get(2))?;
    let set = Fields::of(db, &words[1], Set)?;
    let places = random::distinct_places(db, set.len, count.unwrap_or(1))?;
    let members = places.iter().map(|&at| set.at(at).name);
    db.check_storable(members.clone())?;
    let members: Vec<Bytes> = members.map(Bytes::from).collect();
    fields::remove(db, &words[1], Set, &members)?;
    if count.is_some() {
        out.set(members.len()).each(members)
    } else {
        out.maybe(members.first(), Out::bulk)
    }
}

/// Does `SUNIONSTORE`, `SINTERSTORE` and `SDIFFSTORE`.
fn store(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let destination = &words[1];
    let members = operation.members(db, sets_of(db, &words[2..])?, usize::MAX)?;
    db.check_storable(members.iter().copied())?;
    let members: Vec<Bytes> = members.into_iter().map(Bytes::from).collect();
    db.delete(destination)?;
    if members.len() <= fields::SMALL_ROWS {
        // A small set gets the same order as from `SADD`.
        return out.count(insert(db, destination, &members)?);
    }
    let mut rows: Vec<Bytes> =
        members.iter().map(|member| Field::without_value(member).to_row().into()).collect();
    rows.sort_unstable();
    db.splice(destination, Set as u8, 0..0, rows)?;
    out.count(members.len())
}

/// Does `SUNION`, `SINTER` and `SDIFF`.
fn list(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let mut members = operation.members(db, sets_of(db, &words[1..])?, usize::MAX)?;
    // Redis lists a small set of integers in numeric order.
    let is_small = members.len() <= fields::SMALL_ROWS;
    if is_small && members.iter().all(|member| parse_integer(member).is_some()) {
        members.sort_by_key(|member| parse_integer(member));
    }
    out.set(members.len()).each(members)
}

/// Reads the option `LIMIT` of `SINTERCARD` and `ZINTERCARD`.
pub(crate) fn parse_limit(mut options: Options<'_>) -> Done<usize> {
    let mut limit = 0;
    while let Some(name) = options.name() {
        ensure(is(&name, "limit"), SYNTAX_ERROR)?;
        limit = at_least(options.value()?, 0, "ERR LIMIT can't be negative")?;
    }
    Ok(all_if_zero(limit))
}

/// Does `SINTERCARD`.
fn count_common(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let count = key_count(&words[1])?;
    let (keys, options) = words[2..].split_at_checked(count).ok_or(MISSING_KEYS)?;
    let limit = parse_limit(Options(options))?;
    let common = Intersection.members(db, sets_of(db, keys)?, limit)?;
    out.count(common.len())
}

/// Does `SMEMBERS`.
fn members(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let set = Fields::of(db, &words[1], Set)?;
    out.set(set.len).each(set.names())
}

/// Does `SCARD`.
fn length(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(db.rows(&words[1], Set)?.len())
}

/// Does `SISMEMBER`, and writes the elements of the reply to `SMISMEMBER`.
fn contains(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let set = Fields::of(db, &words[1], Set)?;
    for member in &words[2..] {
        db.work(0)?;
        out.integer(set.contains(member))?;
    }
    Ok(())
}

/// Does `SMISMEMBER`.
fn contains_many(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.array(words[2..].len());
    contains(db, words, out)
}

/// Does `SRANDMEMBER`.
fn random_members(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    random::write_fields(db, words, out, Set, None)
}

/// Does `SSCAN`.
fn scan(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let found = scanning::scan(db, words, out, Set)?;
    out.bulks(found.iter().map(|field| field.name))
}
