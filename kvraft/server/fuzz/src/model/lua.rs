//! The scripts that clients run in Lua.

use super::collections::LIST;
use super::table::Effect::{Reads, Stores};
use super::table::{Keys, Spec, Split, spec};
use super::{Call, Done, IMPOSSIBLE, messages, strings};
use crate::reply::Reply;
use labgob::Bytes;

/// The name of the script that writes, and then exceeds a limit.
pub(crate) const GREEDY: &str = "$greedy";

/// Each script with its text. In a case, its name stands for the text, or with `#` in place of `$`
/// for the hash.
#[rustfmt::skip]
pub(crate) static LUA: &[(Spec, &str)] = &[
    (spec("$fetch", 7, Stores, fetch).with(Keys::Counted, Split::Same),
        "local job = redis.call('rpop', KEYS[1]) if job then redis.call('publish', KEYS[3], ARGV[1]) redis.call('lpush', KEYS[2], job) end return job"),
    (spec("$append", 5, Stores, |c, w| strings::append(c, &w[2..])).with(Keys::Counted, Split::Same),
        "local new = (redis.call('get', KEYS[1]) or '') .. ARGV[1] redis.call('set', KEYS[1], new, 'keepttl') return #new"),
    (spec("$peek", 4, Reads, |c, w| Ok(Reply::bulks(c.rows(&w[3], LIST)?))).with(Keys::Counted, Split::Same),
        "return redis.call('lrange', KEYS[1], 0, -1)"),
    (spec(GREEDY, 6, Stores, |_, _| Err(IMPOSSIBLE)).with(Keys::Counted, Split::Same),
        "redis.call('del', KEYS[1]) redis.call('publish', KEYS[2], 'undone') while ARGV[1] == 'time' do end redis.pcall('publish', ('x'):rep(2000), '')"),
    (spec("$slow_append", 5, Stores, |c, w| strings::append(c, &w[2..])).with(Keys::Counted, Split::Same),
        "for i = 1, 8000 do end return redis.call('append', KEYS[1], ARGV[1])"),
    (spec("$slow_peek", 4, Reads, |c, w| Ok(Reply::bulks(c.rows(&w[3], LIST)?))).with(Keys::Counted, Split::Same),
        "for i = 1, 8000 do end return redis.call('lrange', KEYS[1], 0, -1)"),
];

/// Returns whether a command of a case has a script that takes long.
pub(crate) fn is_slow(command: &str) -> bool {
    command.contains("$slow") || command.contains(GREEDY) && command.ends_with("time")
}

pub(crate) fn hash(text: &[u8]) -> Bytes {
    sha1_smol::Sha1::from(text).digest().to_string().as_str().into()
}

/// Returns the text or the hash for which a word of a case stands.
pub(crate) fn expand(word: &[u8]) -> Option<Bytes> {
    let [sign @ (b'$' | b'#'), name @ ..] = word else { return None };
    let (_, text) = LUA.iter().find(|it| it.0.name.as_bytes()[1..] == *name)?;
    Some(if *sign == b'$' { (*text).into() } else { hash(text.as_bytes()) })
}

/// Returns the script with this text or hash.
pub(crate) fn find(word: &Bytes) -> Option<&'static Spec> {
    let is_meant = |text: &[u8]| **word == *text || word.len() == 40 && *word == hash(text);
    LUA.iter().find(|it| is_meant(it.1.as_bytes())).map(|it| &it.0)
}

fn fetch(call: &mut Call, words: &[Bytes]) -> Done {
    let job = call.pop(&words[3], LIST, false)?;
    if job.is_some() {
        messages::publish(call, &words[5], &words[6])?;
        call.push(&words[4], job.as_slice(), true)?;
    }
    Ok(job.into())
}
