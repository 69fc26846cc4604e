//! What a clerk knows of the store's commands. A test of the server compares that with its table.

use super::error::{Error, ErrorKind};
use super::protocol::{Effect, Needs, Request};
use kvraft_engine::slots::slot_of;

/// The commands that need no session, sorted.
#[rustfmt::skip]
const READS: &[&str] = &[
    "bitcount", "bitfield_ro", "bitpos", "cluster", "command", "config", "dbsize", "echo",
    "eval_ro", "evalsha_ro", "exists", "expiretime", "get", "getbit", "getrange", "hexists", "hget",
    "hgetall", "hkeys", "hlen", "hmget", "hrandfield", "hscan", "hstrlen", "hvals", "info", "keys",
    "lcs", "lindex", "llen", "lpos", "lrange", "memory", "mget", "pexpiretime", "pfcount", "ping",
    "pttl", "pubsub", "randomkey", "role", "routes", "scan", "scard", "sdiff", "sinter",
    "sintercard", "sismember", "smembers", "smismember", "sort_ro", "srandmember", "sscan",
    "strlen", "sunion", "time", "touch", "ttl", "type", "xinfo", "xlen", "xpending", "xrange",
    "xread", "xrevrange", "zcard", "zcount", "zdiff", "zinter", "zintercard", "zlexcount",
    "zmscore", "zrandmember", "zrange", "zrangebylex", "zrangebyscore", "zrank", "zrevrange",
    "zrevrangebylex", "zrevrangebyscore", "zrevrank", "zscan", "zscore", "zunion",
];

/// The commands that block, or that concern their connection, sorted.
#[rustfmt::skip]
const REFUSED: &[&str] = &[
    "auth", "blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "bzpopmax", "bzpopmin",
    "client", "discard", "exec", "grouplink", "hello", "multi", "once", "onceat", "psubscribe",
    "punsubscribe", "quit", "reset", "select", "ssubscribe", "subscribe", "sunsubscribe",
    "unsubscribe", "unwatch", "watch",
];

/// The commands of a split database whose first argument isn't a key, sorted.
#[rustfmt::skip]
const KEYLESS: &[&str] = &[
    "cluster", "command", "config", "echo", "flushall", "flushdb", "info", "keys", "members",
    "memory", "ping", "script", "sentinel", "slowlog", "snapshotpart",
];

/// Returns the request for a command, or why a clerk can't send it. Unknown commands count as
/// writes.
pub fn request_of(words: &[impl AsRef<[u8]>]) -> Result<Request, Error> {
    let Some(name) = words.first() else {
        return Err(Error::new(ErrorKind::Invalid, "the command is empty"));
    };
    let name = String::from_utf8_lossy(name.as_ref()).to_ascii_lowercase();
    let name = name.as_str();
    let is_blocking_read = matches!(name, "xread" | "xreadgroup") && has_block(&words[1..]);
    if is_blocking_read || REFUSED.binary_search(&name).is_ok() {
        let message = format!(
            "a clerk can't send this {}, which blocks or needs a connection of its own: use a \
             script, or a Redis library",
            name.to_ascii_uppercase()
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    let effect = match name {
        "script" => Effect::Idempotent,
        _ if READS.binary_search(&name).is_ok() => Effect::Read,
        _ => Effect::Write,
    };
    let mut request = Request::new(effect, words);
    request.is_script = matches!(name, "eval" | "eval_ro" | "evalsha" | "evalsha_ro");
    let slot = |place: usize| words.get(place).map(|it| slot_of(it.as_ref()));
    request.needs = match name {
        "scan" | "hscan" | "sscan" | "zscan" => Needs::SameServer,
        // In the queue of one group, it could wait for another one, and delay the calls behind it.
        "exists" | "mget" | "touch" if (2..words.len()).any(|it| slot(it) != slot(1)) => {
            Needs::Database
        }
        _ if KEYLESS.binary_search(&name).is_ok() => Needs::Database,
        _ => slot(if request.is_script { 3 } else { 1 }).map_or(Needs::Database, Needs::Slot),
    };
    Ok(request)
}

/// Returns whether the arguments of `XREAD` or `XREADGROUP` have the option `BLOCK`.
fn has_block(arguments: &[impl AsRef<[u8]>]) -> bool {
    let mut place = 0;
    while let Some(option) = arguments.get(place) {
        place += match &option.as_ref().to_ascii_lowercase()[..] {
            b"block" => return true,
            b"streams" => return false,
            b"group" => 3,
            _ => 1,
        };
    }
    false
}
