//! The import finds out first whether the keys fit.

use super::{REDIS, expect, fill, import, metric, repeat, start_redis};
use crate::groups::expect_soon;
use crate::machine::{KillOnDrop, fails, run, succeeds};
use support::or_skip;

#[test]
#[ignore = "long"]
fn the_estimate_is_within_a_percent_for_each_type() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    let line = format!("import {} --cluster {}", machine.address(REDIS), machine.address(1));
    for (words, then) in [
        ("'SET', i, i, 'EX', 90000", "PING"),
        ("'RPUSH', 'l', string.rep('x', i == 900 and 200000 or 1)", "PING"),
        ("'HSET', i % 100, i, -i", "PING"),
        ("'SADD', i % 10, i", "PING"),
        ("'ZADD', i % 10, i / 7, i", "PING"),
        ("'XADD', 'x', '*', 'field', i", "PING"),
        ("'XADD', 'x', '*', 'f', i", "XGROUP CREATE x all 0; XREADGROUP GROUP all me STREAMS x >"),
    ] {
        fill(&mut redis, "FLUSHALL");
        expect_soon(machine.port(1), "FLUSHALL", "OK");
        repeat(&mut redis, 1_000, words);
        fill(&mut redis, then);
        let (fits, output) = run(&format!("{line} --estimate"));
        assert!(fits && output.starts_with("database 0 needs "), "{output}");
        let estimate: u64 = output.split(' ').nth(3).unwrap().parse().unwrap();
        expect_soon(machine.port(1), "DBSIZE", "0");
        succeeds(&line, "");
        let real = metric(&mut machine.client(1), "data_bytes");
        assert!(estimate.abs_diff(real) <= real / 100, "{words}: {estimate} for {real}");
    }
}

#[test]
fn nothing_is_copied_unless_all_fits_and_present_keys_count_once() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &["--max-data", "250000"]));
    for database in 0..2 {
        fill(&mut redis, &format!("SELECT {database}; SETRANGE string 100000 x"));
        repeat(&mut redis, 1_000, "'ZADD', i % 20, i, i");
    }
    let mut import = import(&machine.address(REDIS), &machine.address(1));
    expect(import.spawn(), 1, &["needs about 390", "from 250000 bytes", "Nothing was copied"]);
    expect_soon(machine.port(1), "DBSIZE", "0");
    expect(import.args(["--database", "1"]).spawn(), 0, &["keys copied: 21\n"]);
    expect(import.spawn(), 3, &["overwrites them): 21\n"]);
    expect(import.arg("--replace").spawn(), 0, &["keys copied: 21\n"]);
}

#[test]
fn each_group_needs_room_for_its_own_keys() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _servers = [1, 2].map(|it| KillOnDrop(machine.start_group(it, &["--max-data", "1MB"])));
    for number in [1, 2] {
        expect_soon(machine.port(number), "DEL nothing", "0");
    }
    succeeds(&machine.split(2, 1), "");
    repeat(&mut redis, 120, "'SET', i, string.rep('x', 10000)");
    fill(&mut redis, "SELECT 1; SETRANGE a 600000 x");
    let line = format!("import {} --cluster {}", machine.address(REDIS), machine.address(1));
    fails(&line, "needs about 1.2 MB in group 2");
    for _ in 0..2 {
        succeeds(&format!("{line} --database 0 --replace"), "keys copied: 120\n");
    }
}

#[test]
fn an_import_that_would_evict_its_own_keys_is_refused() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &["--database-limit=0=50KB:allkeys-lru"]));
    repeat(&mut redis, 100, "'SET', i, string.rep('x', 1000)");
    let line = format!("import {} --cluster {}", machine.address(REDIS), machine.address(1));
    fails(&line, "raise its --database-limit");
}

#[test]
fn the_limit_of_another_group_counts_and_evicted_keys_are_reported() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _servers = machine.whole_groups(&["--database-limit=1=50KB:allkeys-lru"]);
    fill(&mut redis, "SELECT 1");
    repeat(&mut redis, 2_000, "'SET', i, i, 'EX', 90000");
    let mut import = import(&machine.address(REDIS), &machine.address(1));
    expect(import.spawn(), 1, &["raise its --database-limit", "Nothing was copied"]);
    expect(import.arg("--no-estimate").spawn(), 3, &["missing: keys of database 1"]);
}
