//! Sets, whose rows are [fields] without values.

use super::fields::{self, Fields};
use crate::draft::db::Type::Set;
use crate::draft::db::{Db, check_storable};
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, SYNTAX_ERROR, all_if_zero, at_least, is, pop_count};
use crate::entry::{Entry, read, write};
use crate::errors::MISSING_KEYS;
use Operation::{Difference, Intersection, Union};
use labgob::Bytes;
use replicated::resp::parse_integer;
use std::collections::BTreeSet;

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("sadd", -3, "key member ...", |d, w, o| o.count(add(d, &w[1], &w[2..])?)),
    write("srem", -3, "key member ...", |d, w, o| o.count(fields::remove(d, &w[1], Set, &w[2..])?)),
    write("smove", 4, "source destination member", shift).keys(1, 2),
    write("spop", -2, "key [count]", pop),
    write("sunionstore", -3, "destination key ...", |d, w, o| store(d, w, o, Union)).keys(1, -1),
    write("sinterstore", -3, "destination key ...", |d, w, o| store(d, w, o, Intersection)).keys(1, -1),
    write("sdiffstore", -3, "destination key ...", |d, w, o| store(d, w, o, Difference)).keys(1, -1),
    read("sunion", -2, "key ...", |d, w, o| list(d, w, o, Union)).keys(1, -1),
    read("sinter", -2, "key ...", |d, w, o| list(d, w, o, Intersection)).keys(1, -1),
    read("sdiff", -2, "key ...", |d, w, o| list(d, w, o, Difference)).keys(1, -1),
    read("sintercard", -3, "count key ... [LIMIT limit]", count_common).no_keys(),
    read("smembers", 2, "key", |d, w, o| d.rows(&w[1], Set).and_then(|it| o.set(it.len()).each(it.iter().map(fields::name)))),
    read("scard", 2, "key", |d, w, o| o.count(d.rows(&w[1], Set)?.len())),
    read("sismember", 3, "key member", contains),
    read("smismember", -3, "key member ...", |d, w, o| contains(d, w, o.array(w.len() - 2))),
    read("srandmember", -2, "key [count]", random),
    read("sscan", -3, "key cursor [MATCH pattern] [COUNT count]", |d, w, o| fields::scan(d, w, o, Set).and_then(|it| o.bulks(it.iter().map(|it| it.0)))),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Union,
    Intersection,
    Difference,
}

impl Operation {
    /// Returns up to `limit` members of the result.
    pub fn members<'a>(
        self,
        db: &Db<'_>,
        mut sets: Vec<Fields<'a>>,
        limit: usize,
    ) -> Done<Vec<&'a [u8]>> {
        if self == Intersection {
            sets.sort_by_key(|it| it.len);
        }
        let (sources, others) = sets.split_at(if self == Union { sets.len() } else { 1 });
        let (mut members, mut seen) = (Vec::new(), BTreeSet::new());
        'members: for (member, _) in sources.iter().flat_map(|it| it.iter()) {
            db.work(member.len())?;
            for other in others {
                db.work(member.len())?;
                if other.get(member).is_some() == (self == Difference) {
                    continue 'members;
                }
            }
            members.extend((sources.len() == 1 || seen.insert(member)).then_some(member));
            if members.len() == limit {
                break;
            }
        }
        Ok(members)
    }
}

fn sets<'a>(db: &'a Db<'_>, keys: &[Bytes]) -> Done<Vec<Fields<'a>>> {
    keys.iter().map(|key| Fields::of(db, key, Set)).collect()
}

fn add(db: &mut Db<'_>, key: &Bytes, members: &[Bytes]) -> Done<usize> {
    fields::put(db, key, Set, members.iter().map(|it| (&**it, &[][..])))
}

fn contains(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let set = Fields::of(db, &words[1], Set)?;
    words[2..].iter().try_for_each(|member| {
        db.work(0)?;
        out.integer(set.get(member).is_some())
    })
}

fn shift(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let is_member =
        db.draft.get(&words[1]).is_some() && sets(db, &words[1..3])?[0].get(&words[3]).is_some();
    if is_member && words[1] != words[2] {
        fields::remove(db, &words[1], Set, &words[3..])?;
        add(db, &words[2], &words[3..])?;
    }
    out.integer(is_member)
}

fn random(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    ensure(words.len() < 4, SYNTAX_ERROR)?;
    fields::random(db, words, out, Set, "", |_, _| Ok(()))
}

fn pop(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    ensure(words.len() < 4, SYNTAX_ERROR)?;
    let (count, set) = (pop_count(words.get(2))?, Fields::of(db, &words[1], Set)?);
    let places = fields::draw(db, set.len, count.unwrap_or(1) as i64)?;
    let members = places.iter().map(|at| set.at(*at).0);
    check_storable(members.clone())?;
    let members: Vec<_> = members.map(Bytes::from).collect();
    fields::remove(db, &words[1], Set, &members)?;
    if count.is_some() {
        out.set(members.len()).each(members)
    } else {
        out.maybe(members.first(), Out::bulk)
    }
}

fn list(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let mut members = operation.members(db, sets(db, &words[1..])?, usize::MAX)?;
    if members.len() <= fields::SMALL_ROWS && members.iter().all(|it| parse_integer(it).is_some()) {
        members.sort_by_key(|it| parse_integer(it));
    }
    out.set(members.len()).each(members)
}

fn store(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, operation: Operation) -> Done {
    let members = operation.members(db, sets(db, &words[2..])?, usize::MAX)?;
    check_storable(members.iter().copied())?;
    let members: Vec<_> = members.into_iter().map(Bytes::from).collect();
    db.delete(&words[1])?;
    if members.len() <= fields::SMALL_ROWS {
        return out.count(add(db, &words[1], &members)?);
    }
    let mut rows: Vec<Bytes> = members.iter().map(|it| fields::row(it, b"").into()).collect();
    rows.sort_unstable();
    db.splice(&words[1], Set as u8, 0..0, rows)?;
    out.count(members.len())
}

/// Reads the options of `SINTERCARD` and `ZINTERCARD`.
pub fn limit(mut options: Options<'_>) -> Done<usize> {
    let mut limit = 0;
    while let Some(name) = options.name() {
        ensure(is(&name, "limit"), SYNTAX_ERROR)?;
        limit = at_least(options.value()?, 0, "ERR LIMIT can't be negative")?;
    }
    Ok(all_if_zero(limit))
}

fn count_common(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let both = words[2..].split_at_checked(at_least(
        &words[1],
        1,
        "ERR numkeys should be greater than 0",
    )?);
    let (keys, options) = both.ok_or(MISSING_KEYS)?;
    let limit = limit(Options(options))?;
    out.count(Intersection.members(db, sets(db, keys)?, limit)?.len())
}
