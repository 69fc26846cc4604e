//! Status 0 means that the cluster equals the source, and a warning has a cause.

use super::{
    LOW_LIMITS, REDIS, compare, expect, fill, import, max_value, metric, repeat, start_redis,
    start_redis_from,
};
use crate::groups::expect_soon;
use crate::machine::{KillOnDrop, wait_for};
use support::{or_skip, skip};

#[test]
fn keys_that_only_the_cluster_has_are_named_and_stay() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 1_500, "'SET', i, i");
    fill(&mut redis, "RPUSH queue job");
    let mut import = import(&machine.address(REDIS), &machine.address(1));
    expect(import.spawn(), 0, &[]);
    fill(&mut redis, "LPOP queue");
    expect(import.arg("--replace").spawn(), 3, &["only in the cluster", ": 1\n  \"queue\""]);
    expect_soon(machine.port(1), "LPOP queue", "job");
    expect(import.spawn(), 0, &[]);
}

#[test]
fn a_save_neither_hides_a_write_nor_counts_as_one() {
    for (meanwhile, status, part) in [
        ("SAVE", 0, "keys copied: 1\n"),
        ("SET a 2; SAVE", 3, "was written to"),
        ("EXPIRE a 9000 XX; SAVE", 3, "Clients have sent EXPIRE"),
    ] {
        let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
        fill(&mut redis, "SET a 1; CONFIG RESETSTAT");
        let running = import(&machine.address(REDIS), &machine.address(1)).spawn();
        // The import has read all counters before it reads the settings.
        assert!(wait_for(300, || redis.ask("INFO commandstats").contains("config|get")));
        fill(&mut redis, meanwhile);
        let _server = KillOnDrop(machine.start_alone(1, &[]));
        expect(running, status, &[part]);
    }
}

#[test]
fn a_long_save_is_no_write() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    fill(&mut redis, "SET a 1; CONFIG SET rdb-key-save-delay 900000000");
    let running = import(&machine.address(REDIS), &machine.address(1)).spawn();
    assert!(wait_for(300, || redis.ask("CLIENT LIST").contains("cmd=info")));
    fill(&mut redis, "BGSAVE");
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    let output = support::deadline::wait_with_output(running.unwrap());
    // This also ends the process that saves.
    fill(&mut redis, "FLUSHALL");
    assert!(wait_for(300, || metric(&mut redis, "rdb_bgsave_in_progress") == 0));
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn ttls_of_fields_are_reported() {
    let path = std::env::var("NEW_REDIS_SERVER").unwrap_or_else(|_| "redis-server".into());
    let (machine, _redis, mut redis) = or_skip!(start_redis_from(&path, &[]));
    if redis.ask("HEXPIRE").starts_with("ERR unknown command") {
        return skip("TTLs of fields need Redis 7.4: set NEW_REDIS_SERVER to its absolute path");
    }
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    repeat(&mut redis, 2_000, "'HSET', 'large', i, i");
    fill(&mut redis, "HSET plain a 1; HSET small a 1 b 2");
    let mut import = import(&machine.address(REDIS), &machine.address(1));
    fill(&mut redis, "HEXPIRE small 9000 FIELDS 1 b; HEXPIRE large 9000 FIELDS 1 1234");
    expect(import.spawn(), 3, &["copied: 3\n", "never expire): 2\n", "\"small\"", "\"large\""]);
}

#[test]
#[ignore = "long"]
fn a_key_that_the_cluster_refuses_is_named_and_leaves_nothing_behind() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &LOW_LIMITS));
    fill(&mut redis, "RPUSH a 1; RPUSH b 1; RPUSH c 1; XADD wide 1 f v");
    // Each value is allowed, but together they exceed the limit for a command.
    let value = format!("local v = string.rep('x', {})", max_value(&machine));
    let add = "redis.call('XADD', 'wide', 2, 1, v, 2, v, 3, v, 4, v, 5, v)";
    fill(&mut redis, &format!("EVAL \"{value} {add}\" 0; XADD wide 3 f v"));
    let parts = ["keys copied: 3\n", "the cluster refuses (ERR", ": 1\n  \"wide\""];
    expect(import(&machine.address(REDIS), &machine.address(1)).spawn(), 3, &parts);
    expect_soon(machine.port(1), "DBSIZE", "3");
}

#[test]
#[ignore = "long"]
fn keys_at_the_limits_arrive() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &LOW_LIMITS));
    let value = format!("string.rep('x', {})", max_value(&machine));
    repeat(&mut redis, 1, &format!("'HSET', 'hash', 'field', {value}"));
    repeat(&mut redis, 1, "'RPUSH', 'list', 'first', string.rep('x', 3e6), 'last'");
    repeat(&mut redis, 1, "'PEXPIREAT', 'list', '9223372036854775807'");
    fill(&mut redis, &format!("XADD wide 1{}", " f v".repeat(4_500)));
    expect(import(&machine.address(REDIS), &machine.address(1)).spawn(), 0, &[]);
    let reads = "DBSIZE; HSTRLEN hash field; TTL hash; LLEN list; LINDEX list 2; XRANGE wide - +";
    compare(&mut redis, machine.port(1), reads);
}
