//! What the scripts of some lock libraries do in Redis. Each is named by the hash of its text.

#![expect(clippy::unnecessary_wraps, reason = "the table needs functions of one type")]

use super::expiry::{Expiry, PX};
use super::table::Effect::{Frees, Reads, Stores};
use super::table::{Keys, Spec, Split, spec};
use super::{Call, Done, integer};
use crate::reply::Reply;
use crate::words::is;
use labgob::Bytes;

/// The example in the manual of Redis, as one [word](crate::words::words). It does what the first
/// script does.
pub(crate) const RELEASE_TEXT: &str = "if%20redis.call('get',KEYS[1])==ARGV[1]%20then%0a\
    return%20redis.call('del',KEYS[1])%20else%20return%200%20end";

/// Each script with its hash, the most keys that it takes, and its arguments after the token.
#[rustfmt::skip]
pub(crate) static SCRIPTS: &[(Spec, &str, u64, &[&str])] = &[
    (script(spec("redis-py: release", 5, Frees, release), Split::Sum), "c3f8721cbb97f72bc19e972846bd7aaf91901658", 1, &[]),
    (script(spec("redis-py: extend", 7, Frees, extend), Split::Same), "a4e8783852e6b949f9ef3a97212805108459a890", 1, &["time", "flag"]),
    (script(spec("redsync: Unlock", 5, Frees, unlock), Split::Same), "e950836ed1e694540c503ef9972b8de518044d3b", 1, &[]),
    (script(spec("redsync: Extend", 6, Frees, refresh), Split::Same), "d75bb8b5bd13532ddedd17762e772346e39b321e", 1, &["time"]),
    (script(spec("redlock: acquire", -6, Stores, |c, w| set_all(c, w, None)), Split::AllOrNothing), "e5a322e2634ef59a516e8ea150cb085afafee684", 3, &["time"]),
    (script(spec("redlock: extend", -6, Stores, |c, w| set_all(c, w, Some(&parts(w).1[0]))), Split::AllOrNothing), "ce46f80993d5dac20dd066eb301a4e37994bdbed", 3, &["time"]),
    (script(spec("redlock: release", -5, Frees, release), Split::Sum), "0f0f23b9048b36752b5be114f357ba083449f908", 3, &[]),
    (script(spec("redislock: Obtain", 7, Stores, obtain), Split::Same), "80a1b5f2cfccec3b7119ba7721d2127682b691a7", 1, &["length", "time"]),
    (script(spec("redislock: TTL", 5, Reads, time_left), Split::Same), "6484da7d58920897fdc22b7f9afd1a3d47524ea8", 1, &[]),
];

const fn script(spec: Spec, split: Split) -> Spec {
    spec.with(Keys::Counted, split)
}

pub(crate) fn count(words: &[Bytes]) -> Option<usize> {
    usize::try_from(integer(&words[2]).ok()?).ok().filter(|count| 3 + count <= words.len())
}

/// Returns the script that `EVAL` or `EVALSHA` runs, if it is known and has its keys and arguments.
pub(crate) fn find(words: &[Bytes]) -> Option<&'static Spec> {
    let (spec, .., arguments) = if is(&words[0], "EVAL") {
        SCRIPTS.first().filter(|_| words[1] == crate::words::words(RELEASE_TEXT)[0])?
    } else {
        SCRIPTS.iter().find(|(_, hash, ..)| is(&words[1], hash))?
    };
    count(words).filter(|count| *count > 0 && words.len() == 4 + count + arguments.len())?;
    Some(spec)
}

pub(crate) fn unknown(call: &mut Call, words: &[Bytes]) -> Done {
    Err(match count(words) {
        None => "ERR",
        // A store without groups has Lua.
        Some(_) if is(&words[1], "return 1") && call.choose() => return Ok(true.into()),
        Some(_) if is(&words[0], "EVAL") => "ERR unknown script",
        Some(_) => "NOSCRIPT",
    })
}

/// Returns `KEYS` and `ARGV`.
fn parts(words: &[Bytes]) -> (&[Bytes], &[Bytes]) {
    words[3..].split_at(count(words).expect("`find` has checked it"))
}

fn is_held(call: &Call, words: &[Bytes]) -> bool {
    call.get(&words[3]) == Some(&words[4])
}

fn release(call: &mut Call, words: &[Bytes]) -> Done {
    let (keys, values) = parts(words);
    let deleted = keys.iter().filter(|key| call.get(key) == Some(&values[0]) && call.remove(key));
    Ok(Reply::count(deleted.count()))
}

fn unlock(call: &mut Call, words: &[Bytes]) -> Done {
    if call.get(&words[3]).is_none() { Ok(Reply::Integer(-1)) } else { release(call, words) }
}

fn refresh(call: &mut Call, words: &[Bytes]) -> Done {
    if !is_held(call, words) {
        return Ok(false.into());
    }
    let expiry = call.expiry(PX, &words[5])?;
    Ok(call.expire(&words[3], expiry).into())
}

fn extend(call: &mut Call, words: &[Bytes]) -> Done {
    let Some(deadline) = call.deadline(&words[3]).filter(|_| is_held(call, words)) else {
        return Ok(false.into());
    };
    let expiry = match &words[6][..] {
        b"0" => Expiry::At(deadline.later(integer(&words[5])?)),
        _ => call.expiry(PX, &words[5])?,
    };
    Ok(call.expire(&words[3], expiry).into())
}

/// Sets all keys if all have this value.
fn set_all(call: &mut Call, words: &[Bytes], expected: Option<&Bytes>) -> Done {
    let (keys, values) = parts(words);
    if keys.iter().any(|key| call.get(key) != expected) {
        return Ok(false.into());
    }
    let expiry = call.positive_expiry(PX, &values[1])?;
    for key in keys {
        call.put(key, values[0].clone(), expiry);
    }
    Ok(Reply::count(keys.len()))
}

fn obtain(call: &mut Call, words: &[Bytes]) -> Done {
    let expiry = call.positive_expiry(PX, &words[6])?;
    if call.get(&words[3]).is_some() && !is_held(call, words) {
        return Ok(Reply::Null);
    }
    call.put(&words[3], words[4].clone(), expiry);
    Ok(Reply::ok())
}

fn time_left(call: &mut Call, words: &[Bytes]) -> Done {
    Ok(if is_held(call, words) { call.time_left(&words[3], PX) } else { Reply::Integer(-3) })
}
