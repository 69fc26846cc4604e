//! Databases with limits of their own.

use crate::{CaseBuilder, case, check_random_cases};
use redis::Kind;
use serde_json::json;

const FILL: &str = "SET a v^1000|SET b v^1000|SET c v^1000";

/// Begins a case whose database 0 has room for three values of 1,000 bytes.
fn limited(evicts: &str, faults: &[&str]) -> CaseBuilder {
    with_limits([Some(3_600); 3], evicts, faults)
}

fn with_limits(bytes: [Option<usize>; 3], evicts: &str, faults: &[&str]) -> CaseBuilder {
    let quota = json!({"database": 0, "bytes": bytes, "evicts": evicts});
    case(faults).with("limits", json!({"quota": quota, "log_limit": 20_000}))
}

#[test]
fn random_cases_pass_and_reach_every_event() {
    check_random_cases(Kind::Eviction, 60);
}

#[test]
fn each_kind_of_read_saves_its_key() {
    for (write, read) in
        [("SET", "GET a"), ("RPUSH", "LRANGE a 0 -1"), ("RPUSH", "EVAL_RO $peek 1 a")]
    {
        limited("all_keys", &[])
            .at(0, 1, &FILL.replace("SET", write))
            .at(500, 2, &format!("{read}|SET d v^1000|EXISTS a c d|EXISTS b"))
            .passes(&["EXISTS a c d -> 3", "EXISTS b -> 0"]);
    }
}

#[test]
fn each_kind_of_write_evicts_or_is_refused() {
    for write in [
        "APPEND d v^1000",
        "RPUSH d v^1000",
        "SADD d v^1000",
        "ZADD d 1 v^500",
        "XADD d * f v^800",
        "COPY c d",
        "EVAL $append 1 d v^1000",
        "MULTI;SET d v^1000;EXEC",
        "WATCH x;SET d v^1000",
        "SET d v^1000;WATCH x",
    ] {
        let commands = format!("{FILL}|{write}|EXISTS a|EXISTS d");
        limited("all_keys", &[]).at(0, 1, &commands).shows(&["EXISTS a -> 0", "EXISTS d -> 1"]);
        limited("nothing", &[]).at(0, 1, &commands).shows(&[
            "-OOM",
            "EXISTS a -> 1",
            "EXISTS d -> 0",
        ]);
    }
}

#[test]
fn a_key_that_has_lost_its_ttl_is_not_volatile() {
    // In an earlier entry, and in the request that evicts.
    for separator in ['|', ';'] {
        limited("volatile", &[])
            .at(0, 1, "SET a v^1000 EX 900|SET b v^1000 EX 900|SET c v^1000")
            .at(500, 1, &format!("PERSIST a{separator}SET d v^2000|PERSIST a;SET e v^1000"))
            .at(900, 1, "EXISTS a c e|EXISTS b d")
            .passes(&["d v^2000 -> -OOM", "EXISTS a c e -> 3", "EXISTS b d -> 0"]);
    }
}

#[test]
fn a_key_beyond_the_limit_evicts_nothing() {
    limited("all_keys", &[])
        .at(0, 1, &format!("{FILL}|MSET d v^4000 e 1|EXISTS a b c"))
        .passes(&["e 1 -> -OOM", "EXISTS a b c -> 3"]);
}

#[test]
fn a_pipeline_beyond_the_limit_keeps_its_last_keys() {
    limited("all_keys", &[])
        .at(0, 1, &format!("SET y v^1000;SET z v^1000;{}", FILL.replace('|', ";")))
        .at(500, 1, "EXISTS a b c|EXISTS y z")
        .passes(&["!OOM", "EXISTS a b c -> 3", "EXISTS y z -> 0"]);
}

#[test]
fn a_full_database_lets_clients_read_delete_and_take_jobs() {
    limited("nothing", &[])
        .at(0, 1, "SET a 1|RPUSH q v^3380 j|SET b 1;GET a|BLMOVE q r RIGHT LEFT 1|SET c 1;DEL a")
        .passes(&["SET b 1 -> -OOM", "GET a -> \"1\"", "LEFT 1 -> \"j\"", "DEL a -> 1"]);
}

#[test]
fn a_new_leader_applies_its_own_limit_to_the_oldest_writes() {
    with_limits([None, Some(3_600), Some(3_600)], "all_keys", &["1s crash n0", "9s restart n0"])
        .at(0, 1, &format!("SET z v^1000|{FILL}|DBSIZE"))
        .at(5_000, 1, "SET d v^1000|EXISTS b c d|EXISTS z a")
        .passes(&["DBSIZE -> 4", "EXISTS b c d -> 3", "EXISTS z a -> 0"]);
}

#[test]
fn keys_that_have_come_from_another_group_are_evicted() {
    limited("all_keys", &[])
        .with("groups", 2.into())
        .with("joined", 2.into())
        .with("layout", "whole".into())
        .with("changes", json!([[300, {"move_database": {"database": 0, "to": 1}}]]))
        .at(0, 1, FILL)
        .at(5_000, 1, "GET a|SET d v^1000|EXISTS a c d|EXISTS b")
        .passes(&["EXISTS a c d -> 3", "EXISTS b -> 0"]);
}
