//! `kvraft export`, and databases in both directions.

use super::{REDIS, expect, fill, import, repeat, start_redis};
use crate::groups::expect_soon;
use crate::machine::{DEFAULT_LOG_LIMIT, KillOnDrop, Machine, program, succeeds, wait_for};
use std::fs;
use std::process::{Command, Stdio};
use support::or_skip;

fn export(target: &str, machine: &Machine) -> Command {
    let mut command = program();
    command.args(["export", target, "--cluster", &machine.address(1), "--wait", "5m"]);
    command.env_remove("REDISCLI_AUTH").stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

#[test]
#[ignore = "long"]
fn redis_to_the_cluster_and_back_gives_equal_data() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--enable-debug-command", "local"]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    for database in [0, 15] {
        fill(&mut redis, &format!("SELECT {database}; SET number {database} EX 90000"));
        for words in [
            "'RPUSH', 'l', i",
            "'HSET', 'h', i, -i",
            "'SADD', 's', 'm' .. i",
            "'ZADD', 'z', i / 7, i",
            "'XADD', 'x', i, 'f', i",
            "'PFADD', 'visitors', i",
            "'SET', i, i",
        ] {
            repeat(&mut redis, 1_100 + database, words);
        }
        fill(
            &mut redis,
            r#"SET "\xff\r\n" "\x00"; SET "" ""; EXPIRE l 90000; ZADD z -inf low; XDEL x 1100;
            XGROUP CREATE x g 0; XREADGROUP GROUP g a COUNT 600 STREAMS x >; XACK x g 2;
            XCLAIM x g b 0 3 RETRYCOUNT 7; XGROUP CREATE empty g $ MKSTREAM"#,
        );
    }
    // The digest has all keys and values, and tells which have TTLs.
    let reads = ["DEBUG DIGEST", "XINFO GROUPS x", "XPENDING x g", "XINFO GROUPS empty"];
    let before = reads.map(|read| redis.ask(read));
    let address = machine.address(REDIS);
    expect(import(&address, &machine.address(1)).spawn(), 0, &["keys copied: 2235\n"]);

    fill(&mut redis, "FLUSHALL");
    expect(export(&address, &machine).spawn(), 0, &["keys copied: 2235\n"]);
    assert_eq!(reads.map(|read| redis.ask(read)), before);
    assert!(redis.ask("TTL l").parse::<u32>().unwrap() > 80_000);
    assert!(redis.ask("XPENDING x g 3 3 1").ends_with(" 7"));

    let mut cluster = machine.client(1);
    cluster.expect(&[("SELECT 15", "OK")]);
    for command in ["PFADD visitors x y z", "PFCOUNT visitors"] {
        assert_eq!(cluster.ask(command), redis.ask(command));
    }
}

#[test]
fn an_export_says_what_it_leaves_out() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--requirepass", "secret"]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect_soon(machine.port(1), "SET a new", "OK");
    fill(&mut machine.client(1), "SELECT 2; RPUSH b 1; SELECT 40; SET c 1");
    fill(&mut redis, "AUTH secret; SELECT 3; SET d 1; SELECT 2; SET b old");
    expect(export(&machine.address(REDIS), &machine).spawn(), 1, &["REDISCLI_AUTH"]);
    expect(export(&machine.address(1), &machine).spawn(), 1, &["is a kvraft server"]);

    let address = format!("redis://secret@{}", machine.address(REDIS));
    let parts = [
        "keys copied: 1\n",
        "keys that Redis has already (--replace overwrites them): 1\n  \"b\" in database 2",
        "keys of database 40, which Redis refuses as number 40 (ERR DB index is out of range): 1",
        "(the export deletes none), in database 3: 1",
    ];
    expect(export(&address, &machine).spawn(), 3, &parts);
    let mut chosen = export(&address, &machine);
    expect(chosen.args(["--database", "2", "--replace"]).spawn(), 0, &["40, which wasn't chosen"]);
    expect(export(&format!("{address}/9"), &machine).spawn(), 0, &["keys copied: 1\n"]);
    redis.expect(&[("LRANGE b 0 -1", "1"), ("SELECT 9", "OK"), ("GET a", "new")]);
}

#[test]
fn whole_databases_of_any_group_are_imported_and_exported() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _servers = machine.two_clusters();
    succeeds(&machine.split(2, 1), "");
    fill(&mut redis, "SET s 0; RPUSH l 0; SELECT 1; RPUSH l 1; SELECT 2; HSET h f 2");
    machine.client(1).expect(&[("SELECT 3", "OK"), ("SET own 3", "OK")]);
    let address = machine.address(REDIS);
    let report = ["keys copied: 3\n", "groups have split database 0", "in database 3: 1"];
    expect(import(&address, &machine.address(1)).spawn(), 3, &report);

    fill(&mut redis, "FLUSHALL");
    expect(export(&address, &machine).spawn(), 0, &["keys copied: 4\n"]);
    redis.expect(&[("HGET h f", "2"), ("SELECT 1", "OK"), ("LPOP l", "1")]);
}

#[test]
fn an_export_of_groups_is_incomplete_if_its_user_may_not_read_all_databases() {
    let (machine, _redis, _) = or_skip!(start_redis(&[]));
    let [users, admin] = ["users", "admin"].map(|name| machine.path(name));
    let text = "[ops]\npasswords = ['a']\nrole = 'admin'\n\
        [shop]\npasswords = ['b']\nrole = 'write'\ndatabases = [0]";
    fs::write(&users, text).unwrap();
    fs::write(&admin, "a").unwrap();
    let _servers = [1, 2].map(|it| KillOnDrop(machine.start_group(it, &["--users-file", &users])));
    succeeds(&format!("{} --whole --password-file {admin}", machine.join(2, 1)), "");
    let as_user = |password| {
        let mut command = export(&machine.address(REDIS), &machine);
        command.env("KVRAFT_PASSWORD", password);
        command
    };
    expect(as_user("b").spawn(), 3, &["databases that this user may not read"]);
    expect(as_user("b").arg("--database=0").spawn(), 0, &[]);
    expect(as_user("a").spawn(), 0, &[]);
}

/// Without requests, a group hears only once a second how many writes the others have done.
#[test]
fn an_export_of_groups_does_not_warn_of_the_writes_before_it() {
    let (machine, _redis, _) = or_skip!(start_redis(&[]));
    let _servers = [1, 2].map(|it| KillOnDrop(machine.start_group(it, &[])));
    succeeds(&format!("{} --whole", machine.join(2, 1)), "");
    for database in 0..4 {
        fill(&mut machine.client(2), &format!("SELECT {database}; SET a 1; SET a 2"));
        expect(export(&machine.address(REDIS), &machine).arg("--replace").spawn(), 0, &[]);
    }
}

#[test]
fn a_master_in_cluster_mode_needs_all_slots() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--cluster-enabled", "yes"]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect_soon(machine.port(1), "MSET a 1 b 2", "OK");
    fill(&mut machine.client(1), "SADD {t}s 1; HSET }{ f 1; XADD {}x 1 f 1");
    repeat(&mut machine.client(1), 3_000, "'RPUSH', 'list', i");
    let mut export = export(&machine.address(REDIS), &machine);
    fill(&mut redis, "CLUSTER ADDSLOTSRANGE 1 16383");
    expect(export.spawn(), 1, &["Give it all slots"]);
    fill(&mut redis, "CLUSTER ADDSLOTS 0");
    assert!(wait_for(300, || redis.ask("DEL a") == "0"));
    expect(export.spawn(), 0, &["keys copied: 6\n"]);
    redis.expect(&[("DBSIZE", "6"), ("LLEN list", "3000"), ("HGET }{ f", "1"), ("XLEN {}x", "1")]);
}

#[test]
fn the_script_of_an_export_declares_its_keys() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect_soon(machine.port(1), "RPUSH jobs a", "1");
    fill(&mut redis, "CONFIG SET slowlog-log-slower-than 0");
    expect(export(&machine.address(REDIS), &machine).spawn(), 0, &[]);
    let log = redis.ask("SLOWLOG GET 100");
    assert!(log.contains(") 3 kvraft-export:") && log.contains(" jobs 0 0 3 RPUSH "), "{log}");
}

#[test]
fn an_export_copies_what_fits_and_stops_before_redis_evicts() {
    let options = ["--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"];
    let (machine, _redis, mut redis) = or_skip!(start_redis(&options));
    let _server = KillOnDrop(machine.start_alone(1, &[DEFAULT_LOG_LIMIT]));
    expect_soon(machine.port(1), "SETRANGE large 2500000 x", "2500001");
    expect(export(&machine.address(REDIS), &machine).spawn(), 0, &["keys copied: 1"]);
    for (count, words) in [
        (1, "'SETRANGE', i, 2500000, 'x'"),
        (1, "'RPUSH', i, string.rep('x', 2500000)"),
        (600, "'SETRANGE', i, 10000, 'x'"),
    ] {
        fill(&mut machine.client(1), "FLUSHDB");
        repeat(&mut machine.client(1), count, words);
        expect(export(&machine.address(REDIS), &machine).spawn(), 1, &["Raise its maxmemory"]);
        assert_eq!(super::metric(&mut redis, "evicted_keys"), 0, "{words}");
    }
}
