//! Hashes, whose rows are [fields].

use super::fields::random::{self, ValueOption};
use super::fields::{self, Field, Fields, scanning};
use crate::draft::db::Db;
use crate::draft::db::Type::Hash;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{float, integer, integer_or};
use crate::entry::{Entry, read, write};
use crate::errors::{INFINITE, NOT_A_FLOAT, OVERFLOW, wrong_arity};
use kvraft_store::calls::Draft;
use labgob::Bytes;
use std::iter;

pub(crate) const COMMANDS: &[Entry] = &[
    write("hset", -4, "key field value ...", set),
    write("hmset", -4, "key field value ...", set_and_confirm),
    write("hsetnx", 4, "key field value", set_if_missing),
    write("hdel", -3, "key field ...", delete),
    write("hincrby", 4, "key field increment", increment),
    write("hincrbyfloat", 4, "key field increment", increment_by_float),
    read("hget", 3, "key field", get),
    read("hmget", -3, "key field ...", get_many),
    read("hexists", 3, "key field", exists),
    read("hstrlen", 3, "key field", value_length),
    read("hlen", 2, "key", length),
    read("hkeys", 2, "key", names),
    read("hvals", 2, "key", values),
    read("hgetall", 2, "key", get_all),
    read("hrandfield", -2, "key [count [WITHVALUES]]", random_fields),
    read("hscan", -3, "key cursor [MATCH pattern] [COUNT count]", scan),
];

/// Returns the value of the field in `NAME key field ...`.
fn named_value<'a>(db: &'a Db<'_>, words: &[Bytes]) -> Done<Option<&'a [u8]>> {
    Ok(Fields::of(db, &words[1], Hash)?.get(&words[2]))
}

/// Stores the pairs of `NAME key field value ...`. Returns how many fields are new.
fn put_pairs(db: &mut Db<'_>, words: &[Bytes]) -> Done<usize> {
    let (pairs, rest) = words[2..].as_chunks();
    if !rest.is_empty() {
        return Err(wrong_arity(&words[0]).into());
    }
    fields::put(db, &words[1], Hash, pairs.iter().map(|[name, value]| Field { name, value }))
}

/// Does `HSET`.
fn set(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(put_pairs(db, words)?)
}

/// Does `HMSET`.
fn set_and_confirm(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    put_pairs(db, words)?;
    out.ok()
}

/// Does `HSETNX`.
fn set_if_missing(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    if named_value(db, words)?.is_some() {
        return out.count(0);
    }
    set(db, words, out)
}

/// Does `HDEL`.
fn delete(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(fields::remove(db, &words[1], Hash, &words[2..])?)
}

/// Does `HINCRBY`.
fn increment(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let amount = integer(&words[3])?;
    let old = match named_value(db, words)? {
        Some(value) => integer_or(value, "ERR hash value is not an integer")?,
        None => 0,
    };
    let sum = old.checked_add(amount).ok_or(OVERFLOW)?;
    let text = sum.to_string();
    let field = Field { name: &words[2], value: text.as_bytes() };
    fields::put(db, &words[1], Hash, iter::once(field))?;
    out.integer(sum)
}

/// Does `HINCRBYFLOAT`.
fn increment_by_float(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let amount = float(&words[3]).ok_or(NOT_A_FLOAT)?;
    ensure(amount.is_finite(), "ERR value is NaN or Infinity")?;
    let old = named_value(db, words)?.unwrap_or(b"0");
    ensure(float(old).is_some(), "ERR hash value is not a float")?;
    // The store adds the two texts, so the sum is rounded like that of `INCRBYFLOAT`.
    let sum = Draft::add_floats(old, &words[3]).map_err(|_| INFINITE)?;
    let field = Field { name: &words[2], value: sum.as_bytes() };
    fields::put(db, &words[1], Hash, iter::once(field))?;
    out.bulk(sum)
}

/// Does `HGET`.
fn get(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.maybe(named_value(db, words)?, Out::bulk)
}

/// Does `HMGET`.
fn get_many(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let hash = Fields::of(db, &words[1], Hash)?;
    let names = &words[2..];
    out.array(names.len());
    for name in names {
        db.work(0)?;
        out.maybe(hash.get(name), Out::bulk)?;
    }
    Ok(())
}

/// Does `HEXISTS`.
fn exists(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.integer(named_value(db, words)?.is_some())
}

/// Does `HSTRLEN`.
fn value_length(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(named_value(db, words)?.unwrap_or_default().len())
}

/// Does `HLEN`.
fn length(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(Fields::of(db, &words[1], Hash)?.len)
}

/// Does `HKEYS`.
fn names(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.bulks(Fields::of(db, &words[1], Hash)?.names())
}

/// Does `HVALS`.
fn values(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let hash = Fields::of(db, &words[1], Hash)?;
    out.bulks(hash.iter().map(|field| field.value))
}

/// Does `HGETALL`.
fn get_all(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let hash = Fields::of(db, &words[1], Hash)?;
    out.map(hash.len).each(hash.iter().flat_map(|field| [field.name, field.value]))
}

/// Does `HRANDFIELD`.
fn random_fields(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let option = ValueOption { name: "withvalues", write: |out, value| out.bulk(value) };
    random::write_fields(db, words, out, Hash, Some(option))
}

/// Does `HSCAN`.
fn scan(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let found = scanning::scan(db, words, out, Hash)?;
    out.array(2 * found.len()).each(found.iter().flat_map(|field| [field.name, field.value]))
}
