//! Killed servers of 0.9.0, whose leaders have logged the time of day.

use super::{TIME_SAMPLE, reserve, start_restored, unpack};
use crate::groups::expect_soon;
use crate::machine::{Client, Machine, start, start_from, stop, wait_for};
use std::fs;
use std::time::{Duration, UNIX_EPOCH};
use support::ports::free_port;

const SAMPLE: &str = "store-0.9.0.tar.xz";
const PORT: u16 = TIME_SAMPLE.start;

/// When the sample was written, and when its TTLs end (in the year 3000). Both count from 1970.
const WRITTEN: Duration = Duration::from_secs(1_799_428_203);
const DEADLINE: Duration = Duration::from_hours(9_028_800);

/// Returns the time of day that a store reaches. A clock before `WRITTEN` extends no TTL.
fn time_of_day() -> Duration {
    UNIX_EPOCH.elapsed().unwrap().max(WRITTEN)
}

fn check_deadline(client: &mut Client, key: &str) {
    let left = Duration::from_secs(client.ask(&format!("TTL {key}")).parse().unwrap());
    assert!((time_of_day() + left).abs_diff(DEADLINE).as_secs() < 120, "{key} has {left:?}");
}

/// Checks the keys that are `saved` in the snapshot, and those that are `logged` after it.
fn check_keys(client: &mut Client) {
    for place in ["saved", "logged"] {
        let values = client.ask(&format!("MGET {place}:sum {place}:lock {place}:runs"));
        assert_eq!(values, "9007199254740993 owner 1");
        assert_eq!(client.ask(&format!("LRANGE {place}:jobs 0 -1")), "b c");
        check_deadline(client, &format!("{place}:jobs"));
        check_deadline(client, &format!("{place}:lock"));
    }
    // Two more keys had 45 s left.
    if time_of_day() > WRITTEN + Duration::from_mins(1) {
        assert_eq!(client.ask("KEYS *").split(' ').count(), 8);
    }
}

#[test]
fn deadlines_access_and_sessions() {
    let (machine, _lock) = (Machine(unpack(SAMPLE), PORT), reserve(TIME_SAMPLE));
    let (data, users) = (machine.path("data"), machine.path("users.toml"));
    let cluster = || fs::read_to_string(format!("{data}/cluster")).unwrap();
    let stored = cluster();
    let server = start_from(data.as_ref(), &["--log-limit=65536", "--users-file", &users]);
    let log_in = |login: &str| {
        let mut client = Client::new(PORT);
        client.expect(&[(&format!("AUTH {login}"), "OK")]);
        client
    };
    assert!(wait_for(60, || log_in("ops 'only for tests'").ask("DEL nothing") == "0"));
    let [mut admin, mut shop] = ["ops 'only for tests'", "shop 'also only for tests'"].map(log_in);
    for retry in fs::read_to_string(machine.path("retries")).unwrap().lines() {
        assert_eq!(shop.ask(retry), "1");
        admin.expect(&[(retry, "UNKNOWN outcome: the session belongs to another")]);
    }
    check_keys(&mut shop);
    stop(server);
    assert_eq!(cluster(), stored, "the same password must give the same secret key");

    fs::rename(&data, machine.path(3)).unwrap();
    let open = start_from(machine.path(3).as_ref(), &[]);
    machine.expect_failure(3, open, "with a users file, and now has no");
}

#[test]
fn backups_with_the_time_of_day() {
    let (folder, port) = (unpack(SAMPLE), free_port());
    let servers = start_restored(&folder.path().join("backup"), &[port]);
    expect_soon(port, "GET saved:lock", "owner");
    check_keys(&mut Client::new(port));
    servers.into_iter().for_each(stop);
}

#[test]
fn groups_with_pub_sub_in_one_database() {
    let (folder, _lock) = (unpack(SAMPLE), reserve(TIME_SAMPLE));
    let servers = [("1", PORT + 1), ("2", PORT + 2)].map(|(name, port)| {
        start(&folder.path().join(name), ":", 1, &format!("127.0.0.1:{port}"), &[])
    });
    for port in [PORT + 1, PORT + 2] {
        expect_soon(port, "LRANGE jobs 0 -1", "a b");
    }
    let (mut client, refusal) = (Client::new(PORT + 2), "ERR this store has several groups");
    client.expect(&[("FLUSHALL", refusal), ("PUBLISH news a", "0"), ("DBSIZE", "1")]);
    client.expect(&[("SELECT 1", "OK"), ("PUBLISH news a", refusal), ("DBSIZE", "1")]);
    assert_eq!(client.ask("GET lock"), "owner");
    check_deadline(&mut client, "lock");
    servers.into_iter().for_each(stop);
}

/// Version 0.9.0 leaves these empty files in a data directory that must not serve its keys.
#[test]
fn markers_of_invalid_directories() {
    let (machine, _lock) = (Machine(unpack(SAMPLE), PORT + 1), reserve(TIME_SAMPLE));
    fs::write(machine.path("1/superseded"), "").unwrap();
    machine.expect_failure(1, machine.start_alone(1, &[]), "the cluster exists already");

    let machine = Machine::new();
    stop(machine.start_group(1, &[]));
    fs::write(machine.path("1/taken-for-group"), "").unwrap();
    let server = machine.start_group(1, &[]);
    assert!(wait_for(60, || machine.client(1).ask("GET a").contains("take it for one of theirs")));
    stop(server);
}
