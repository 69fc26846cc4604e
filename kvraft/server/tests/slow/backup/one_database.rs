//! `kvraft restore --database`.

use crate::machine::{KillOnDrop, Machine, fails, start_new, stop, succeeds};
use std::fs;

/// Makes a backup, and returns the command that restores from it, up to the number.
fn back_up(machine: &Machine) -> String {
    let (file, address) = (machine.path("file"), machine.address(1));
    succeeds(&format!("backup {file} {address}"), "");
    format!("restore {file} --cluster {address} --database")
}

#[test]
fn one_database_comes_back_and_the_others_keep_their_writes() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    fails(&format!("{} 1", back_up(&machine)), "no keys in any database");
    fs::remove_file(machine.path("file")).unwrap();
    client.expect(&[
        ("SET other old", "OK"),
        ("SELECT 1", "OK"),
        ("RPUSH jobs a b", "2"),
        ("SET token t EX 8999", "OK"),
        ("XADD x 1 f v", "1-0"),
        ("XGROUP CREATE x g 0", "OK"),
        ("XREADGROUP GROUP g c STREAMS x >", "x"),
    ]);
    let restore = back_up(&machine);
    client.expect(&[("FLUSHDB", "OK"), ("SET later 1", "OK")]);
    machine.client(1).expect(&[("SET other new", "OK")]);
    fails(&format!("{restore} 1"), "isn't empty");
    fails(&format!("{restore} 2 --into 1 --replace"), "Those with keys: [0, 1]");
    for (options, number) in [("--into 5", 5), ("--replace", 1), ("--replace", 1)] {
        succeeds(&format!("{restore} 1 {options}"), "keys copied: 3");
        client.expect(&[
            (&format!("SELECT {number}"), "OK"),
            ("DBSIZE", "3"),
            ("LLEN jobs", "2"),
            ("TTL token", "8"),
            ("XPENDING x g", "1 1-0 1-0 c 1"),
        ]);
    }
    assert_eq!(machine.client(1).ask("GET other"), "new");

    let mut bytes = fs::read(machine.path("file")).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(machine.path("file"), bytes).unwrap();
    fails(&format!("{restore} 1 --replace"), "it is damaged. Nothing has changed");
    assert_eq!(client.ask("DBSIZE"), "3");
    stop(server);
}

#[test]
fn the_room_is_checked_before_anything_is_deleted() {
    let (machine, _, server) = start_new(&["--max-data", "1MB"]);
    let mut client = machine.client(1);
    client.expect(&[("SETRANGE a 600000 x", "600001"), ("SELECT 1", "OK"), ("SET b 1", "OK")]);
    let restore = back_up(&machine);
    fails(&format!("{restore} 0 --into 1 --replace"), "raise --max-data");
    assert_eq!(client.ask("GET b"), "1");
    succeeds(&format!("{restore} 0 --replace"), "keys copied: 1");
    stop(server);
}

#[test]
#[ignore = "long"]
fn split_and_whole_databases_come_back_into_groups() {
    let machine = Machine::new();
    let _servers = machine.two_groups().map(KillOnDrop);
    let mut client = machine.client(2);
    client.expect(&[("SELECT 1", "OK"), ("SADD s x", "1"), ("EXPIRE s 8999", "1")]);
    let restore = back_up(&machine);
    fails(&format!("{restore} 1 --into 0 --replace"), "has only strings");
    succeeds(&format!("{restore} 1 --replace"), "keys copied: 1");
    client.expect(&[("SMEMBERS s", "x"), ("TTL s", "8"), ("SELECT 0", "OK"), ("SET foo 9", "OK")]);
    for number in [0, 2] {
        succeeds(&format!("{restore} 0 --into {number} --replace"), "keys copied: 2");
        client.expect(&[(&format!("SELECT {number}"), "OK"), ("GET bar", "1"), ("GET foo", "2")]);
    }
}

#[test]
fn the_limits_of_the_target_are_checked_before_anything_is_deleted() {
    let (machine, _, server) = start_new(&[]);
    let push = "EVAL \"return redis.call('RPUSH', 'list', string.rep('x', 9000000))\" 0";
    machine.client(1).expect(&[(push, "1")]);
    let restore = back_up(&machine);
    stop(server);
    let _server =
        KillOnDrop(machine.start_alone(1, &["--max-value=8MiB", "--database-limit=1=1MB"]));
    crate::groups::expect_soon(machine.port(1), "SET later 1", "OK");
    fails(&format!("{restore} 0 --replace"), "Nothing has changed");
    fails(&format!("{restore} 0 --into 1"), "raise its --database-limit");
    assert_eq!(machine.client(1).ask("DBSIZE"), "2");
}
