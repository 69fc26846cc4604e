//! The data that released versions have stored. See `tests/released/README.md`.

#![expect(clippy::disallowed_types, reason = "the servers are real")]

mod collections;
mod databases;
mod eviction;
mod machines;
mod store;
mod time_of_day;

use crate::answers;
use crate::machine::{
    Client, KillOnDrop, Machine, connect, converse, program, run, start, stop, succeeds, wait_for,
};
use ring::digest::{SHA256, digest};
use std::fs::{self, File};
use std::net::TcpListener;
use std::ops::Range;
use std::path::Path;
use std::process::{Child, Stdio};
use support::deadline;
use support::ports::{self, free_port};
use tempfile::TempDir;

/// A session of `ONCE` in `stopped.tar.gz`.
const SESSION: &str = "58-d469c803bad1bd5a";

/// The ports of a released store with groups, whose log names them, and one more.
const GROUPS_SAMPLE: Range<u16> = 21_430..21_437;

/// The ports of a released cluster that has replaced a server, whose log names them, and one more.
const MEMBERS_SAMPLE: Range<u16> = 21_444..21_449;

/// The ports of a released store with whole databases, and one more.
const DATABASES_SAMPLE: Range<u16> = 21_450..21_453;

/// The port of a released server, the Sentinel port in its configuration file, and one more.
const EVICTION_SAMPLE: Range<u16> = 21_460..21_463;

/// The ports of a released cluster whose founder is gone, and one more.
const CONTACTS_SAMPLE: Range<u16> = 21_463..21_467;

/// The port of a server of 0.7.0, its Sentinel port, and one more.
const STORE_SAMPLE: Range<u16> = 21_470..21_473;

/// The ports of a server and two groups of 0.9.0, and one more.
const TIME_SAMPLE: Range<u16> = 21_474..21_478;

/// Unpacks stored data in a new folder.
fn unpack(name: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    support::released::unpack(name, folder.path());
    folder
}

/// Waits until the ports of a sample are free, and keeps other test processes from taking them
/// until the result is dropped. The last port is the lock.
fn reserve(sample: Range<u16>) -> TcpListener {
    let last = sample.end - 1;
    let mut lock = None;
    let is_free = wait_for(120, || {
        lock = TcpListener::bind(("127.0.0.1", last)).ok();
        lock.is_some() && (sample.start..last).all(ports::is_free)
    });
    assert!(is_free, "another program uses the ports {sample:?}");
    lock.unwrap()
}

fn peers(port: u16) -> [String; 3] {
    [port, port + 1, port + 2].map(|port| format!("127.0.0.1:{port}"))
}

/// Starts three servers with the folders of released ones. The old ports may be in use, so the servers get others.
fn start_all(folder: &Path, port: u16) -> [Child; 3] {
    let others = peers(port + 10_000).join(" ");
    [1, 2, 3].map(|id| {
        let data = folder.join(id.to_string());
        let cluster = fs::read_to_string(data.join("cluster")).unwrap();
        let (before, old) = cluster.split_once("\nservers ").unwrap();
        let (_, after) = old.split_once('\n').unwrap();
        fs::write(data.join("cluster"), format!("{before}\nservers {others}\n{after}")).unwrap();
        start(&data, ":", id, &peers(port).join(","), &["--log-limit", "65536"])
    })
}

/// Returns the value of a key, as soon as there is a leader.
fn get(port: u16, key: &str) -> String {
    let mut answer = Ok(Vec::new());
    let has_value = wait_for(60, || {
        let mut client = Client::new(port);
        client.send(&format!("GET {key}"));
        answer = client.value();
        answer.is_ok()
    });
    assert!(has_value, "no value of {key}: {answer:?}");
    String::from_utf8_lossy(&answer.unwrap()).into()
}

/// Checks the values in `stopped.tar.gz`.
fn check_values(port: u16) {
    assert_eq!(get(port, "large-4"), "49".repeat(1500));
    converse(
        connect(port),
        "GET greeting\r\nMGET a b c d empty\r\nGET \"\\x00\\xff\"\r\nDBSIZE\r\n",
        "$12\r\nhello world!\r\n*5\r\n$3\r\n142\r\n$-1\r\n$1\r\n4\r\n$1\r\n5\r\n$0\r\n\r\n$3\r\n\0\r\n\r\n:11\r\n",
    );
}

#[test]
fn folders_of_stopped_servers() {
    let folder = unpack("stopped.tar.gz");
    let port = free_port();
    let servers = start_all(folder.path(), port);
    (port..port + 3).for_each(check_values);
    let once = |number, command: &str| format!("ONCE {SESSION} {number} {command}\r\n");
    converse(connect(port), &once(2, "INCRBY a 100"), ":142\r\n");
    converse(connect(port), &once(1, "APPEND greeting !"), "-ERR the session has already done");
    check_values(port);
    converse(connect(port), &once(3, "INCR a"), ":143\r\n");
    servers.into_iter().for_each(stop);
}

#[test]
fn folders_of_killed_servers() {
    let folder = unpack("killed.tar.gz");
    let port = free_port();
    let servers = start_all(folder.path(), port);
    for client in 1..=3 {
        let file = folder.path().join(format!("acknowledged-{client}"));
        let acknowledged: u64 = fs::read_to_string(file).unwrap().trim().parse().unwrap();
        let count = get(port, &format!("count-{client}")).parse().unwrap();
        assert!([acknowledged, acknowledged + 1].contains(&count), "{count}, not {acknowledged}");
    }
    servers.into_iter().for_each(stop);
}

#[test]
fn backups() {
    let folder = unpack("stopped.tar.gz");
    let port = free_port();
    let servers = start_restored(&folder.path().join("backup"), &[port]);
    check_values(port);
    let once = format!("ONCE {SESSION} 2 INCRBY a 100\r\n");
    converse(connect(port), &once, "-UNKNOWN outcome: the servers remember");
    servers.into_iter().for_each(stop);
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|it| format!("{it:02x}")).collect::<Vec<_>>().concat()
}

/// Checks all keys of a sample of 0.3.0: their values, and the time that they have left.
fn check_expected(folder: &Path, port: u16) {
    let expected = fs::read(folder.join("expected.json")).unwrap();
    let expected: serde_json::Value = serde_json::from_slice(&expected).unwrap();
    let [values, left] = ["values", "left"].map(|name| expected[name].as_object().unwrap());
    // With groups, each has one of these keys.
    get(port, "session/0");
    get(port, "session/2");
    let mut client = Client::new(port);
    let keys: Vec<&str> = values.keys().map(String::as_str).collect();
    client.send(&format!("GET {}", keys.join("\r\nGET ")));
    for (key, expected) in values {
        let value = client.value().unwrap_or_else(|line| panic!("{key}: {line}"));
        let length = value.len();
        let found = match expected.as_str().unwrap().split_once(':') {
            Some(("hex", _)) => format!("hex:{}", hex(&value)),
            Some(_) => format!("sha256:{length}:{}", hex(digest(&SHA256, &value).as_ref())),
            None => String::from_utf8(value).unwrap(),
        };
        assert_eq!(found, *expected, "{key}");
    }
    let mut number = |command: &str| -> i64 {
        client.send(command);
        let answer = answers::read(&mut client.0);
        answer[1..].parse().unwrap_or_else(|_| panic!("{command}: {answer}"))
    };
    assert_eq!(usize::try_from(number("DBSIZE")), Ok(values.len()));
    for (key, most) in left {
        let (left, most) = (number(&format!("TTL {key}")), most.as_i64().unwrap());
        let least = if most < 0 { most } else { most - 600 };
        assert!((least..=most).contains(&left), "{key} has {left} s instead of {most}");
    }
}

/// Restores a backup with one server for each group, and starts them.
fn start_restored(backup: &Path, ports: &[u16]) -> Vec<Child> {
    let folder = |port: &u16| backup.with_extension(port.to_string()).display().to_string();
    let folders: Vec<String> = ports.iter().map(folder).collect();
    succeeds(&format!("verify {}", backup.display()), "good, with");
    succeeds(&format!("restore {} {}", backup.display(), folders.join(" ")), "");
    let start = |port| start(folder(port).as_ref(), ":", 1, &format!("127.0.0.1:{port}"), &[]);
    ports.iter().map(start).collect()
}

#[test]
fn keys_that_expire() {
    let folder = unpack("expiry-0.3.0.tar.xz");
    let port = free_port();
    let mut servers = start_restored(&folder.path().join("expiry.backup"), &[port + 3]);
    servers.extend(start_all(folder.path(), port));
    check_expected(folder.path(), port + 2);
    check_expected(folder.path(), port + 3);
    servers.into_iter().for_each(stop);
}

#[test]
fn groups_in_the_middle_of_a_move() {
    let folder = unpack("groups-0.3.0.tar.xz");
    let _lock = reserve(GROUPS_SAMPLE);
    let (port, last) = (GROUPS_SAMPLE.start, GROUPS_SAMPLE.end - 1);
    let servers = [("group-1", port), ("group-2", port + 3)]
        .map(|(name, port)| start_all(&folder.path().join(name), port));
    let store = peers(port).join(",");
    (port..last).for_each(|port| drop(get(port, "persisted")));
    succeeds(&format!("status {store} --wait 60s"), "");
    // The same wish as before, only faster.
    succeeds(&format!("move 0-8191 --to 2 --speed 32MB --wait --store {store}"), "");
    check_expected(folder.path(), port + 5);
    servers.into_iter().flatten().for_each(stop);
}

#[test]
fn backups_of_groups() {
    let folder = unpack("groups-0.3.0.tar.xz");
    let port = free_port();
    let servers = start_restored(&folder.path().join("groups.backup"), &[port, port + 1]);
    let [first, second, _] = peers(port);
    // Until the groups have joined, each serves only its own keys.
    get(port, "session/0");
    get(port + 1, "session/2");
    succeeds(&format!("join {second} --store {first}"), "");
    check_expected(folder.path(), port + 1);
    servers.into_iter().for_each(stop);
}

#[test]
fn contacts_of_an_added_server() {
    let _lock = reserve(CONTACTS_SAMPLE);
    let machine = Machine(unpack("contacts-0.6.0.tar.xz"), CONTACTS_SAMPLE.start);
    let _servers = [2, 3].map(|id| {
        let log = File::create(machine.path(id) + "/log").unwrap();
        let mut command = program();
        command.args(["serve", "--stop-with-input", "--log-limit=65536", "--data"]);
        KillOnDrop(command.arg(machine.path(id)).stdin(Stdio::piped()).stderr(log).spawn().unwrap())
    });
    assert_eq!(get(machine.port(2), "a"), "1");
    // No member calls a removed server, so server 3 can learn this only from its contacts.
    assert!(wait_for(60, || machine.log(3).contains("has been removed")), "{}", machine.log(3));
}

#[test]
fn lines_of_the_log() {
    let machine = Machine::new();
    let server = machine.start_after("unset RUST_LOG", 1, &machine.address(1), &[]);
    converse(connect(machine.port(1)), "SET a 1\r\n", "+OK\r\n");
    stop(server);
    let log = machine.log(1).replace(|it: char| it.is_ascii_digit(), "0");
    for end in ["replicated::server] server 0 leads", "kvraft_server::serve] stopped"] {
        let line = format!("[0000-00-00T00:00:00Z INFO  {end}");
        assert!(log.lines().any(|it| it == line), "{log}");
    }
}

#[test]
fn certificates_and_configuration_files() {
    let machine = Machine(unpack("access.tar.gz"), free_port());
    let (port, peers) = (machine.port(1), machine.peers());
    let before = format!("cd '{}'", machine.path(""));
    let servers =
        [1, 2, 3].map(|id| machine.start_after(&before, id, &peers, &["--config", "server.toml"]));
    let [certificates, password] = ["certificates", "password"].map(|name| machine.path(name));
    let status = format!("status {peers} --certificates {certificates} --password-file {password}");
    connect(port);
    deadline::until(|| run(&status).1.contains("leader"));
    let ask = |commands: &str, expected: &str| {
        let client = runtime::connect_client(certificates.as_ref(), connect(port)).unwrap();
        converse(client, commands, expected);
    };
    ask("GET a\r\n", "-NOAUTH");
    let login = "AUTH 'only for tests'\r\n";
    // The limit is in the file.
    ask(&format!("{login}SET a {}\r\n", "x".repeat(1_000)), "+OK\r\n+OK\r\n");
    ask(&format!("{login}SET b 1\r\n"), "+OK\r\n-OOM");
    servers.into_iter().for_each(stop);
}
