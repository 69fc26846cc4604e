//! Tests of the program `kvraft serve`, with real processes.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "real servers need real time and sockets"
)]

mod names;
mod terminal;

use crate::machine::{Client, KillOnDrop, Machine, connect, converse, exchange, fails, program};
use crate::machine::{program_after, run, start_new, stop, succeeds, wait_for};
use kvraft_engine::Gateway;
use kvraft_engine::recorded::Setup;
use kvraft_server::ServerMessage;
use labrpc::recording::{Difference, Recording};
use labrpc::{Context, Disk, Persister};
use runtime::{Journal, JournalOptions};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;
use support::deadline;
use tempfile::TempDir;

#[test]
fn many_connections_leave_files_for_the_journal() {
    let machine = Machine::new();
    // The log is small, so the writes below need new files.
    let server =
        machine.start_after("ulimit -n 100", 1, &machine.address(1), &["--log-limit", "65536"]);
    let port = machine.port(1);
    let mut client = connect(port);
    let others: Vec<_> = (0..300).map(|number| connect(port + 10_000 * (number % 2))).collect();
    let value = "x".repeat(3000);
    for number in 0..100 {
        converse(&mut client, &format!("SET key{number} {value}\r\n"), "+OK\r\n");
    }
    drop(others);
    stop(server);
    let log = machine.log(1);
    assert!(log.contains("refused a client: the limit on open files"), "{log}");
}

#[test]
fn clients_that_never_log_in_make_room_for_others() {
    let machine = Machine::new();
    let (port, more) = (machine.port(1), ["--max-clients", "10"]);
    let server = machine.start_after("export KVRAFT_PASSWORD=a", 1, &machine.address(1), &more);
    let mut known = connect(port);
    converse(&known, "AUTH a\r\n", "+OK\r\n");
    let _silent: Vec<_> = (0..20).map(|_| connect(port)).collect();
    // A client that is refused may get an error, or its connection is reset.
    let logs_in =
        || exchange(connect(port), "AUTH a\r\nPING\r\n", 6).is_ok_and(|it| it == b"+OK\r\n+");
    assert!(wait_for(60, logs_in));
    converse(&mut known, "PING\r\n", "+PONG\r\n");
    stop(server);
}

#[test]
fn a_server_whose_log_was_deleted_does_not_start() {
    let (machine, port, server) = start_new(&[]);
    converse(connect(port), "SET a 1\r\n", "+OK\r\n");
    stop(server);
    for entry in fs::read_dir(machine.path(1)).unwrap().map(Result::unwrap) {
        if entry.file_name() != "cluster" {
            fs::remove_file(entry.path()).unwrap();
        }
    }
    machine.expect_failure(1, machine.start_alone(1, &[]), "the log of this server is missing");
}

#[test]
fn a_server_that_stops_sends_all_of_an_answer() {
    let (_machine, port, mut server) = start_new(&[]);
    let mut client = connect(port);
    // The system keeps less than this for a connection.
    let value = "x".repeat(7 << 20);
    let set = format!("*3\r\n$3\r\nSET\r\n$1\r\na\r\n${}\r\n{value}\r\n", value.len());
    converse(&client, &set, "+OK\r\n");
    converse(&client, "MGET a a\r\n", "*2");
    drop(server.stdin.take());
    // A server that stops closes its port first.
    deadline::until(|| TcpStream::connect(("127.0.0.1", port)).is_err());
    let mut rest = Vec::new();
    client.read_to_end(&mut rest).unwrap();
    assert!(rest.len() > 2 * value.len(), "{} bytes", rest.len());
    assert!(deadline::wait(&mut server).success());
}

/// Some clients then close their direction, as `nc -N` does.
#[test]
fn a_client_that_sends_everything_at_once_gets_all_answers() {
    let (_machine, port, server) = start_new(&[]);
    // The answers are larger than what a client gets in one turn.
    let (value, gets) = ("x".repeat(60_000), 100);
    let commands = format!("SET a {value}\r\n{}SET b 1\r\n", "GET a\r\n".repeat(gets));
    let values = format!("$60000\r\n{value}\r\n").repeat(gets);
    let answers = format!("+OK\r\n{values}+OK\r\n");
    let mut client = connect(port);
    converse(&client, &commands, &answers);
    client.write_all(format!("{commands}unfinished").as_bytes()).unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    let mut received = Vec::new();
    client.read_to_end(&mut received).unwrap();
    assert!(received == answers.as_bytes(), "{} of {} bytes", received.len(), answers.len());
    stop(server);
}

#[test]
fn a_server_shows_its_limits_and_logs_when_it_reaches_one() {
    let (machine, port, server) = start_new(&["--max-data", "100"]);
    let mut client = BufReader::new(connect(port));
    converse(client.get_mut(), &format!("SET a {}\r\n", "x".repeat(100)), "+OK\r\n");
    converse(client.get_mut(), "SET b 1\r\n", "-OOM command not allowed: the store");
    client.get_mut().write_all(b"INFO disk\r\n").unwrap();
    let lines: Vec<_> = client.lines().map(Result::unwrap).skip(3).take(3).collect();
    assert_eq!(lines[..2], ["data_bytes:165", "max_data_bytes:100"]);
    assert!(lines[2].starts_with("log_bytes:"), "{}", lines[2]);
    stop(server);
    let log = machine.log(1);
    assert_eq!(log.matches("writes are refused: the data has 165 bytes").count(), 1, "{log}");
}

#[test]
fn the_folder_shrinks_with_the_data_and_the_run_can_be_repeated() {
    let (machine, port, server) = start_new(&["--log-limit", "65536", "--record"]);
    let (mut client, value) = (Client::new(port), "x".repeat(20_000));
    for key in 0..100 {
        assert!(wait_for(60, || client.ask(&format!("SET {key} {value}")) == "OK"));
    }
    let folder = PathBuf::from(machine.path(1));
    let parts = || {
        let files = fs::read_dir(&folder).unwrap().map(Result::unwrap);
        let parts = files.filter(|file| file.file_name().to_string_lossy().starts_with("parts-"));
        parts.filter_map(|file| Some(file.metadata().ok()?.len())).sum::<u64>()
    };
    assert!(wait_for(60, || parts() > 1_000_000));
    assert_eq!(client.ask("FLUSHALL"), "OK");
    assert!(wait_for(60, || parts() < 100_000), "{} bytes", parts());
    stop(server);
    let (disk, difference) = replay(&folder.join("recording-1"));
    assert_eq!(difference, None);
    check_same(&folder, &disk);
}

#[test]
fn servers_that_refuse_each_other_log_it_once() {
    let machine = Machine::new();
    let two = format!("{},{}", machine.address(1), machine.address(2));
    let through = format!("--through={},{}", machine.address(5), machine.address(4));
    let servers = [machine.start_after(":", 1, &two, &[&through]), machine.start(2, &[])];
    for _attempt in 0..4 {
        crate::busy::relay(&machine.address(4), machine.port(2) + 10_000);
    }
    // Each server refuses, and is refused.
    let count = |id| machine.log(id).matches("was started with the servers").count();
    deadline::until(|| count(1) >= 2 && count(2) >= 2);
    servers.into_iter().for_each(stop);
    for (id, log) in [1, 2].map(|id| (id, machine.log(id))) {
        assert!(count(id) == 2 && log.lines().count() < 12, "{log}");
    }
}

#[test]
fn ports_that_are_needed_twice_are_refused() {
    let machine = Machine::new();
    for (peers, why) in [
        ("127.0.0.1:7001,127.0.0.1:7001", "127.0.0.1:7001 is needed twice"),
        ("127.0.0.1:7001,127.0.0.1:17001", "127.0.0.1:17001 is needed twice"),
        ("127.0.0.1:0", "needs a port"),
    ] {
        machine.expect_failure(1, machine.start_after(":", 1, peers, &[]), why);
    }
}

/// The servers of another cluster would answer there.
#[test]
fn a_cluster_on_this_machine_needs_free_ports() {
    let machine = Machine::new();
    let _other = TcpListener::bind(machine.address(2)).unwrap();
    let (port, data) = (machine.port(1), machine.path("data"));
    fails(&format!("--port {port} --data {data}"), &format!("can't use {}", machine.address(2)));
    assert!(!Path::new(&data).exists());
}

#[test]
fn servers_with_certificates_serve_clients_with_a_password() {
    let machine = Machine::new();
    let [certificates, password] = ["certificates", "password"].map(|name| machine.path(name));
    succeeds(&format!("certificates --peers {} --out {certificates}", machine.peers()), "");
    fs::write(&password, "open sesame\n").unwrap();
    let access = ["--certificates", &certificates, "--password-file", &password];
    let servers = [1, 2, 3].map(|id| machine.start(id, &access));
    let status = || run(&format!("status {} {}", machine.peers(), access.join(" "))).1;
    let is_complete = |it: &str| it.contains("leader") && it.matches("follower").count() == 2;
    assert!(wait_for(60, || is_complete(&status())), "{}", status());

    let encrypted =
        |id| runtime::connect_client(certificates.as_ref(), connect(machine.port(id))).unwrap();
    converse(encrypted(1), "GET greeting\r\n", "-NOAUTH Authentication required.\r\n");
    let login = "AUTH \"open sesame\"\r\n";
    converse(encrypted(1), &format!("{login}SET greeting hello\r\n"), "+OK\r\n+OK\r\n");
    converse(encrypted(2), &format!("{login}GET greeting\r\n"), "+OK\r\n$5\r\nhello\r\n");
    let large = "x".repeat(3 << 20);
    let append = format!("*3\r\n$6\r\nAPPEND\r\n$1\r\na\r\n${}\r\n{large}\r\n", large.len());
    let answers = format!("+OK\r\n:{0}\r\n${0}\r\n{large}\r\n", large.len());
    converse(encrypted(3), &format!("{login}{append}GET a\r\n"), &answers);
    servers.into_iter().for_each(stop);
}

#[test]
fn keys_are_secret_and_never_overwritten() {
    let folder = TempDir::new().unwrap();
    let make = format!("certificates --servers 2 --out {}", folder.path().display());
    succeeds(&make, "");
    let read =
        || [1, 2].map(|it| fs::read(folder.path().join(format!("server-{it}.key"))).unwrap());
    let keys = read();
    fails(&make, "exists already");
    assert!(keys == read() && keys[0] != keys[1]);
    let key = fs::metadata(folder.path().join("server-1.key")).unwrap();
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
}

/// Repeats a recorded life of a server. Returns the disk, and the first difference.
pub fn replay(recording: &Path) -> (Disk, Option<Difference>) {
    let bytes = fs::read(recording).unwrap();
    let recording = Recording::read(&bytes).unwrap();
    assert_eq!(recording.start.program, kvraft_store::recorded::program());
    let setup: Setup = labgob::decode(&recording.start.setup).unwrap();
    let mut replay = recording.replay(
        |cx: &mut Context<'_, ServerMessage>, memory| {
            let store = kvraft_redis::Driver::store(setup.max_data);
            setup.replay(cx, memory, store.with_recorded_limits(setup.service_flags()))
        },
        Gateway::repeat,
    );
    let difference = loop {
        match replay.next_step() {
            Some(Ok(_)) => {}
            end => break end.and_then(Result::err),
        }
    };
    (replay.disk().clone(), difference)
}

/// Opens the journal of a stopped server. That creates a spare segment, so segments are small.
pub fn open_journal(folder: &Path) -> Journal {
    Journal::open(folder, JournalOptions { segment_bytes: 4096 }).unwrap()
}

/// Checks that a journal has the same contents as a disk.
pub fn check_same(folder: &Path, disk: &Disk) {
    let journal = open_journal(folder);
    assert_eq!((journal.state(), journal.snapshot()), (disk.state(), disk.snapshot()));
    assert_eq!(journal.log(), disk.log());
    assert!(disk.log().all(|index| journal.record(index) == disk.record(index)));
}

#[test]
fn a_recorded_run_can_be_repeated_to_the_same_disk() {
    let machine = Machine::new();
    let ports = [1, 2, 3].map(|id| machine.port(id));
    // The log is small, so the servers take snapshots, and the one that was down fetches one. The limit
    // is small, so each recording goes on in several files.
    let start = |id| machine.start(id, &["--record=1500000", "--log-limit", "65536"]);
    let mut servers = [1, 2, 3].map(start);
    let set = format!("SET a {}\r\nAPPEND b 1\r\n", "x".repeat(5000));
    for number in 1..=30 {
        converse(connect(ports[number % 3]), &set, &format!("+OK\r\n:{number}\r\n"));
    }
    servers[2].kill().unwrap();
    deadline::wait(&mut servers[2]);
    for number in 31..=60 {
        converse(connect(ports[number % 2]), &set, &format!("+OK\r\n:{number}\r\n"));
    }
    servers[2] = start(3);
    for number in 61..=90 {
        converse(connect(ports[2]), &set, &format!("+OK\r\n:{number}\r\n"));
    }
    // No file begins for a second after a slow answer, such as one that has waited for an election.
    let folders = [1, 2, 3].map(|id| PathBuf::from(machine.path(id)));
    wait_for(60, || folders.iter().all(|it| it.join("recording-2").exists()));
    servers.into_iter().for_each(stop);
    for folder in folders {
        let recordings: Vec<PathBuf> = (1..20)
            .map(|number| folder.join(format!("recording-{number}")))
            .filter(|path| path.exists())
            .collect();
        assert!(recordings.len() > 1, "{recordings:?}");
        let mut last = None;
        for recording in &recordings {
            let (disk, difference) = replay(recording);
            assert_eq!(difference, None, "{}", recording.display());
            last = Some(disk);
        }
        check_same(&folder, &last.unwrap());
    }
}
