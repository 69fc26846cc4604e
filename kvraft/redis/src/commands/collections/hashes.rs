//! Hashes, whose rows are [fields].

use super::fields::{self, Fields};
use crate::draft::db::Db;
use crate::draft::db::Type::Hash;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{NOT_A_FLOAT, float, integer, integer_or, wrong_arity};
use crate::entry::{Entry, read, write};
use crate::errors::{INFINITE, OVERFLOW};
use kvraft::store::calls::Draft;
use labgob::Bytes;
use std::iter;

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("hset", -4, "key field value ...", |d, w, o| o.count(set(d, w)?)),
    write("hmset", -4, "key field value ...", |d, w, o| set(d, w).and_then(|_| o.ok())),
    write("hsetnx", 4, "key field value", |d, w, o| o.count(if get(d, w)?.is_some() { 0 } else { set(d, w)? })),
    write("hdel", -3, "key field ...", |d, w, o| o.count(fields::remove(d, &w[1], Hash, &w[2..])?)),
    write("hincrby", 4, "key field increment", add),
    write("hincrbyfloat", 4, "key field increment", add_float),
    read("hget", 3, "key field", |d, w, o| o.maybe(get(d, w)?, Out::bulk)),
    read("hmget", -3, "key field ...", get_many),
    read("hexists", 3, "key field", |d, w, o| o.integer(get(d, w)?.is_some())),
    read("hstrlen", 3, "key field", |d, w, o| o.count(get(d, w)?.map_or(0, <[u8]>::len))),
    read("hlen", 2, "key", |d, w, o| o.count(hash(d, w)?.len)),
    read("hkeys", 2, "key", |d, w, o| o.bulks(hash(d, w)?.iter().map(|it| it.0))),
    read("hvals", 2, "key", |d, w, o| o.bulks(hash(d, w)?.iter().map(|it| it.1))),
    read("hgetall", 2, "key", |d, w, o| hash(d, w).and_then(|it| o.map(it.len).each(it.iter().flat_map(<[_; 2]>::from)))),
    read("hrandfield", -2, "key [count [WITHVALUES]]", |d, w, o| fields::random(d, w, o, Hash, "withvalues", |o, it| o.bulk(it))),
    read("hscan", -3, "key cursor [MATCH pattern] [COUNT count]", scan),
];

fn hash<'a>(db: &'a Db<'_>, words: &[Bytes]) -> Done<Fields<'a>> {
    Fields::of(db, &words[1], Hash)
}

fn get<'a>(db: &'a Db<'_>, words: &[Bytes]) -> Done<Option<&'a [u8]>> {
    Ok(hash(db, words)?.get(&words[2]))
}

fn get_many(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let hash = hash(db, words)?;
    out.array(words.len() - 2);
    words[2..].iter().try_for_each(|name| {
        db.work(0)?;
        out.maybe(hash.get(name), Out::bulk)
    })
}

fn set(db: &mut Db<'_>, words: &[Bytes]) -> Done<usize> {
    let (pairs, []) = words[2..].as_chunks() else { return Err(wrong_arity(&words[0]).into()) };
    fields::put(db, &words[1], Hash, pairs.iter().map(|[name, value]| (&**name, &**value)))
}

fn add(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let amount = integer(&words[3])?;
    let old = integer_or(get(db, words)?.unwrap_or(b"0"), "ERR hash value is not an integer")?;
    let sum = old.checked_add(amount).ok_or(OVERFLOW)?;
    fields::put(db, &words[1], Hash, iter::once((&*words[2], sum.to_string().as_bytes())))?;
    out.integer(sum)
}

fn add_float(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    ensure(float(&words[3]).ok_or(NOT_A_FLOAT)?.is_finite(), "ERR value is NaN or Infinity")?;
    let old = get(db, words)?.unwrap_or(b"0");
    float(old).ok_or("ERR hash value is not a float")?;
    let sum = Draft::add_floats(old, &words[3]).map_err(|_| INFINITE)?;
    fields::put(db, &words[1], Hash, iter::once((&*words[2], sum.as_bytes())))?;
    out.bulk(sum)
}

fn scan(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let found = fields::scan(db, words, out, Hash)?;
    out.array(2 * found.len()).each(found.into_iter().flat_map(<[_; 2]>::from))
}
