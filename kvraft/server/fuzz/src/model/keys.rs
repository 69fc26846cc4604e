//! Commands on keys, whatever their values are.

#![expect(clippy::unnecessary_wraps, reason = "the table needs functions of one type")]

use super::{Call, Done, SYNTAX};
use crate::reply::Reply;
use crate::words::is;
use labgob::Bytes;

pub(crate) fn delete(call: &mut Call, words: &[Bytes]) -> Done {
    Ok(Reply::count(words[1..].iter().filter(|key| call.remove(key)).count()))
}

pub(crate) fn exists(call: &mut Call, words: &[Bytes]) -> Done {
    Ok(Reply::count(words[1..].iter().filter(|key| call.get(key).is_some()).count()))
}

pub(crate) fn kind(call: &Call, key: &[u8]) -> Reply {
    Reply::Status(call.state.entries.get(key).map_or("none", |it| it.kind).into())
}

/// Unlike in Redis, also watched keys without a value may count as changed.
pub(crate) fn clear(call: &mut Call, words: &[Bytes]) -> Done {
    if words.len() > 2 || !words[1..].iter().all(|it| is(it, "SYNC") || is(it, "ASYNC")) {
        return Err(SYNTAX);
    }
    let entries = std::mem::take(&mut call.state.entries);
    call.state.unchanged.retain(|(key, _)| !entries.contains_key(key));
    if !call.state.unchanged.is_empty() && call.choose() {
        call.state.unchanged.clear();
    }
    Ok(Reply::ok())
}

/// Returns whether a key matches a pattern with one `*` at most, and no other special characters.
pub(crate) fn matches(pattern: &[u8], key: &[u8]) -> bool {
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else { return pattern == key };
    key.strip_prefix(&pattern[..star]).is_some_and(|rest| rest.ends_with(&pattern[star + 1..]))
}
