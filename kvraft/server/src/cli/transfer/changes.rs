//! Tells from the source's counters whether it was written to during the import.
//!
//! The count of unsaved changes is exact, but a save lowers it, a replica counts expired keys in
//! it, and some providers hide it. Then the calls of commands decide. They can't decide alone,
//! because a write such as `LPOP` may change nothing.

use crate::admin::client::{Info, number, part};

/// Commands that change data whenever they succeed, or nearly.
const SURE_WRITES: &str = "append decr decrby flushall flushdb getset hincrby hincrbyfloat hmset \
    hset incr incrby incrbyfloat lpush lset mset psetex rename restore rpush set setex swapdb xadd \
    zincrby";

/// The other writes of Redis 8.8 and Valkey 9.1 that concern the types that are copied.
const OTHER_WRITES: &str = "bitfield bitop blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax \
    bzpopmin copy del delex delifeq expire expireat geoadd geosearchstore getdel getex hdel \
    hexpire hexpireat hgetdel hgetex hpersist hpexpire hpexpireat hsetex hsetnx increx linsert \
    lmove lmpop lpop lpushx lrem ltrim migrate move msetex msetnx persist pexpire pexpireat pfadd \
    pfmerge renamenx restore-asking rpop rpoplpush rpushx sadd sdiffstore setbit setnx setrange \
    sinterstore smove sort spop srem sunionstore unlink xack xackdel xautoclaim xclaim xdel xdelex \
    xgroup xnack xreadgroup xsetid xtrim zadd zdiffstore zinterstore zmpop zpopmax zpopmin \
    zrangestore zrem zremrangebylex zremrangebyrank zremrangebyscore zunionstore";

/// The commands that a master sends to its replicas when a key or a field expires.
const EXPIRIES: &str = "del unlink hdel";

/// The answers to `INFO` and `INFO commandstats`. Each is empty if the source has refused it.
#[derive(Default)]
pub(crate) struct Counters {
    pub info: Info,
    pub calls: Info,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Writes {
    None,
    Sure,
    /// Clients have sent these commands, which may have changed nothing.
    Possible(Vec<String>),
    Unknown,
}

fn is_in(list: &str, name: &str) -> bool {
    list.split(' ').any(|it| it == name)
}

impl Counters {
    pub(crate) fn is_replica(&self) -> bool {
        self.info.get("role").is_some_and(|it| it == "slave")
    }

    /// Redis and Valkey have different names for this number, and early versions lack it.
    pub(crate) fn hashes_with_field_ttls(&self, database: &str) -> Option<u64> {
        let count = |name| part(&self.info, database, name);
        count("subexpiry").or(count("keys_with_volatile_items"))
    }

    fn successes(&self, field: &str) -> u64 {
        let count = |name| part(&self.calls, field, name).unwrap_or(0);
        count("calls").saturating_sub(count("failed_calls"))
    }

    fn keys_without_ttl(&self, database: &str) -> u64 {
        let count = |name| part(&self.info, database, name).unwrap_or(0);
        count("keys").saturating_sub(count("expires"))
    }

    /// Returns the writes that have succeeded since an earlier state, if the source tells.
    fn commands_since(&self, before: &Self) -> Option<Vec<String>> {
        let was_reset = before.calls.keys().any(|it| self.successes(it) < before.successes(it));
        if was_reset || !before.calls.keys().any(|it| it.starts_with("cmdstat_")) {
            return None;
        }
        let mut names = Vec::new();
        for field in self.calls.keys().filter(|it| self.successes(it) > before.successes(it)) {
            let name = field.trim_start_matches("cmdstat_").split('|').next().unwrap_or_default();
            if is_in(SURE_WRITES, name) || is_in(OTHER_WRITES, name) {
                names.push(name.to_string());
            }
        }
        names.dedup();
        Some(names)
    }

    pub(crate) fn writes_since(&self, before: &Self, database: &str) -> Writes {
        let differs = |field: &str| self.info.get(field) != before.info.get(field);
        // A replica loads the data of another master without counting anything.
        if differs("role") || self.is_replica() && differs("master_replid") {
            return Writes::Unknown;
        }
        // A hash without a TTL vanishes with its last field.
        let has_field_ttls = before.hashes_with_field_ttls(database) > Some(0);
        let loses_keys = has_field_ttls || differs("evicted_keys");
        if !loses_keys && self.keys_without_ttl(database) != before.keys_without_ttl(database) {
            return Writes::Sure;
        }
        let saves = ["rdb_saves", "rdb_last_save_time", "rdb_bgsave_in_progress"];
        let has_saved = saves.into_iter().any(differs)
            || self.successes("cmdstat_save") != before.successes("cmdstat_save");
        let changes = [before, self].map(|it| number(&it.info, "rdb_changes_since_last_save"));
        let has_more_changes = matches!(changes, [Some(old), Some(new)] if new > old);
        if has_more_changes && !self.is_replica() {
            return Writes::Sure;
        }
        if !has_saved && changes[0].is_some() && changes[0] == changes[1] {
            return Writes::None;
        }
        let Some(mut names) = self.commands_since(before) else { return Writes::Unknown };
        if self.is_replica() {
            // A client's `DEL` shows in the number of keys, or as a key that only the cluster has.
            names.retain(|it| !is_in(EXPIRIES, it) || it == "hdel" && !has_field_ttls);
        }
        if names.is_empty() {
            return Writes::None;
        }
        // A master sends only the commands that have changed something.
        if self.is_replica() || names.iter().any(|it| is_in(SURE_WRITES, it)) {
            return Writes::Sure;
        }
        Writes::Possible(names)
    }
}

#[test]
fn writes_are_told_from_saves_and_expiries() {
    let counters = |text: &str| {
        let text = text.replace("dirty", "rdb_changes_since_last_save").replace(' ', "\n");
        let info = crate::admin::client::parse_info(text.replace('+', "cmdstat_").as_bytes());
        let (calls, info) = info.into_iter().partition(|it| it.0.starts_with("cmdstat_"));
        Counters { info, calls }
    };
    let (master, replica) = ("dirty:5 +set:calls=1", "role:slave dirty:5 +set:calls=1");
    let possible = Writes::Possible(vec!["lpop".into()]);
    for (before, after, expected) in [
        (master, "dirty:5 +set:calls=1 +lpop:calls=9", Writes::None),
        (master, "dirty:6 +set:calls=1 +lpop:calls=9", Writes::Sure),
        (master, "dirty:5 rdb_saves:1 +set:calls=1 +get:calls=1", Writes::None),
        (master, "dirty:5 rdb_saves:1 +set:calls=2", Writes::Sure),
        (master, "dirty:0 rdb_saves:1 +set:calls=2,failed_calls=1", Writes::None),
        (master, "dirty:0 rdb_saves:1 +set:calls=1 +lpop:calls=9", possible),
        (master, "dirty:0 rdb_saves:1 +info:calls=1", Writes::Unknown),
        ("+set:calls=1", "+set:calls=2", Writes::Sure),
        ("dirty:5", "dirty:0 rdb_saves:1", Writes::Unknown),
        (replica, "role:slave dirty:6 +set:calls=1 +del:calls=1", Writes::None),
        (replica, "role:slave dirty:6 +set:calls=1 +hdel:calls=1", Writes::Sure),
        (replica, "role:slave dirty:5 +set:calls=1 master_replid:2", Writes::Unknown),
        ("role:slave db0:keys=2,expires=1", "role:slave db0:keys=1,expires=1", Writes::Sure),
    ] {
        assert_eq!(counters(after).writes_since(&counters(before), "db0"), expected, "{after}");
    }
}
