//! The import's reads stay within the free memory of the source, and within its limits for clients.

use super::{REDIS, compare, expect, fill, import, metric, repeat, start_redis};
use crate::groups::expect_soon;
use crate::machine::{Client, KillOnDrop, Machine, wait_for};
use std::process::Command;
use support::or_skip;

/// An element that is tiny, except for a few in the middle.
fn uneven(bytes: u32) -> String {
    format!("i .. string.rep('x', i > 700 and i <= 708 and {bytes} or 0)")
}

/// Writes a collection of each type, with the prefix before the name of the type.
fn fill_uneven(redis: &mut Client, prefix: &str, element: &str) {
    repeat(redis, 1_000, &format!("'RPUSH', '{prefix}list', {element}"));
    repeat(redis, 1_000, &format!("'HSET', '{prefix}hash', i, {element}"));
    repeat(redis, 1_000, &format!("'SADD', '{prefix}set', {element}"));
    repeat(redis, 1_000, &format!("'ZADD', '{prefix}zset', i, {element}"));
    repeat(redis, 1_000, &format!("'XADD', '{prefix}stream', i, 'f', {element}"));
}

const LENGTHS: &str = "LLEN list; HLEN hash; SCARD set; ZCARD zset; XLEN stream";

fn leave_free(redis: &mut Client, bytes: u64) {
    fill(redis, "SCRIPT FLUSH SYNC; CONFIG SET maxmemory-policy allkeys-lru");
    let limit = metric(redis, "used_memory") + bytes;
    fill(redis, &format!("CONFIG SET maxmemory {limit}"));
}

/// Runs an import beside another client, before each of whose commands Redis may evict keys.
fn expect_harmless(redis: &mut Client, import: &mut Command, status: i32, parts: &[&str]) {
    let mut running = import.spawn().unwrap();
    assert!(wait_for(300, || {
        for _ in 0..2_000 {
            redis.ask("PING");
        }
        running.try_wait().unwrap().is_some()
    }));
    assert_eq!(metric(redis, "evicted_keys"), 0);
    expect(Ok(running), status, parts);
}

fn plain_import(machine: &Machine) -> Command {
    import(&machine.address(REDIS), &machine.address(1))
}

#[test]
#[ignore = "long"]
fn a_nearly_full_source_keeps_its_keys() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 600, "'SET', i, string.rep('x', 10000)");
    repeat(&mut redis, 60, "'SET', i .. string.rep('k', 50000), 1");
    fill(&mut redis, "SETRANGE string 4000000 end");
    fill_uneven(&mut redis, "", &uneven(200_000));
    fill_uneven(&mut redis, "huge-", "i .. string.rep('x', i == 700 and 3e6 or 0)");
    leave_free(&mut redis, 1_800_000);
    let parts = ["keys copied: 666\n", "free memory", "): 5\n", "huge-list", "huge-stream"];
    expect_harmless(&mut redis, &mut plain_import(&machine), 3, &parts);
    compare(&mut redis, machine.port(1), LENGTHS);
    compare(&mut redis, machine.port(1), "STRLEN string; GETRANGE string -4 -1");
    expect_soon(machine.port(1), "DBSIZE", "666");
}

#[test]
fn a_full_source_is_read_only_if_it_evicts_nothing() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--latency-tracking", "no"]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 300, "'SET', i, string.rep('x', 10000)");
    repeat(&mut redis, 3_000, "'RPUSH', 'list', string.rep('x', 100)");
    leave_free(&mut redis, 75_000);
    expect_harmless(&mut redis, &mut plain_import(&machine), 1, &["Raise maxmemory"]);
    fill(&mut redis, "CONFIG SET maxmemory-policy noeviction maxmemory 1000000");
    expect(plain_import(&machine).spawn(), 0, &["keys copied: 301\n"]);
}

#[test]
#[ignore = "long"]
fn what_the_source_hides_is_not_guessed() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 1_000, &format!("'RPUSH', 'list', {}", uneven(400_000)));
    fill(&mut redis, "SETRANGE string 3000000 x; SADD set 1");
    leave_free(&mut redis, 1_800_000);
    for (rules, status, part) in [
        ("-config -memory", 0, "keys copied: 3\n"),
        ("-info", 3, "keys copied: 3\n"),
        ("-info -config", 3, "add --free-memory): 1\n  \"list\""),
        ("-@scripting", 3, "add --free-memory): 1\n  \"list\""),
    ] {
        fill(&mut redis, &format!("ACL SETUSER me on nopass ~* +@all {rules}"));
        let source = format!("redis://me:@{}", machine.address(REDIS));
        let mut import = import(&source, &machine.address(1));
        expect_harmless(&mut redis, import.arg("--replace"), status, &[part]);
    }
    fill(&mut redis, "CONFIG SET maxmemory 1gb; ACL SETUSER me -@all +@read");
    let mut import =
        import(&format!("redis://me:@{}", machine.address(REDIS)), &machine.address(1));
    expect(import.args(["--replace", "--free-memory", "1GB"]).spawn(), 3, &["keys copied: 3\n"]);
}

#[test]
#[ignore = "long"]
fn a_compressed_list_counts_with_the_size_of_its_elements() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--list-compress-depth", "1"]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 1_000, &format!("'RPUSH', 'list', {}", uneven(400_000)));
    leave_free(&mut redis, 1_800_000);
    expect_harmless(&mut redis, &mut plain_import(&machine), 0, &[]);
    fill(&mut redis, "ACL SETUSER default -@scripting");
    expect_harmless(&mut redis, plain_import(&machine).arg("--replace"), 3, &["allow EVAL_RO"]);
    fill(&mut redis, "ACL SETUSER default -config");
    expect_harmless(&mut redis, plain_import(&machine).arg("--replace"), 3, &["allow EVAL_RO"]);
}

#[test]
#[ignore = "long"]
fn long_names_are_not_sent_back() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 1, "'SET', string.rep('n', 1500000), 1");
    leave_free(&mut redis, 3_000_000);
    expect_harmless(&mut redis, &mut plain_import(&machine), 3, &["more than 64 KiB: 1\n"]);
    assert!(!redis.text("INFO commandstats").contains("cmdstat_pttl"));
}

#[test]
fn an_eviction_ends_the_import() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    fill(&mut redis, "SET a 1; CONFIG SET maxmemory 100mb maxmemory-policy allkeys-lru");
    let running = plain_import(&machine).spawn();
    // The import has read all counters before it reads the settings.
    assert!(wait_for(300, || redis.ask("INFO commandstats").contains("config|get")));
    fill(&mut redis, "CONFIG SET maxmemory 1");
    assert!(wait_for(300, || metric(&mut redis, "evicted_keys") == 1));
    fill(&mut redis, "CONFIG SET maxmemory 100mb");
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect(running, 1, &["has evicted 1 keys since the import began"]);
}

#[test]
#[ignore = "long"]
fn limits_for_clients_cost_only_the_keys_that_exceed_them() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 200, "'SET', i, string.rep('x', 10000)");
    repeat(&mut redis, 1_000, &format!("'RPUSH', 'list', {}", uneven(100_000)));
    repeat(&mut redis, 1, "'HSET', 'huge', 'f', string.rep('x', 2e6)");
    fill(&mut redis, "SETRANGE string 3000000 x; ACL SETUSER blind on nopass ~* +@all -config");
    for (limits, user) in [
        ("maxmemory-clients 700000", "default"),
        ("maxmemory-clients 0 client-output-buffer-limit \"normal 500000 0 0\"", "default"),
        ("maxmemory-clients 0", "blind"),
    ] {
        fill(&mut redis, &format!("CONFIG SET {limits}"));
        let source = format!("redis://{user}:any@{}", machine.address(REDIS));
        let parts = ["keys copied: 202\n", "maxmemory-clients): 1\n  \"huge\""];
        expect(import(&source, &machine.address(1)).arg("--replace").spawn(), 3, &parts);
        compare(&mut redis, machine.port(1), "LLEN list; STRLEN string");
    }
}
