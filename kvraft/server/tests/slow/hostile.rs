//! Clients that use up the memory or the files of a real server.

#![expect(clippy::disallowed_methods, reason = "real servers need real time")]

use crate::machine::{connect, converse, start_new, stop};
use std::fs;
use std::io::{Read, Write};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;
use support::deadline;

#[test]
fn a_client_that_never_reads_is_disconnected_and_the_log_says_why() {
    let (machine, port, server) = start_new(&["--max-output", "20000000"]);
    let mut client = connect(port);
    converse(&client, &format!("SET a {}\r\n", "x".repeat(60_000)), "+OK\r\n");
    client.write_all("GET a\r\n".repeat(8000).as_bytes()).unwrap();
    deadline::until(|| client.write_all(b"\n").is_err());
    converse(connect(port), "PING\r\n", "+PONG\r\n");
    let status = fs::read_to_string(format!("/proc/{}/status", server.id())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    let peak: u64 = peak.unwrap().trim().parse().unwrap();
    assert!(peak < 150_000, "{peak} kB");
    stop(server);
    let log = machine.log(1);
    assert_eq!(log.matches("--max-output is 20000000").count(), 1, "{log}");
}

/// The system reports a connection only once, and no other client may come.
#[test]
fn connections_that_cannot_be_accepted_are_accepted_later() {
    let (machine, port, server) = start_new(&[]);
    converse(connect(port), "PING\r\n", "+PONG\r\n");
    let limit_files = |limit: &str| {
        let process = server.id().to_string();
        let output = deadline::output(Command::new("prlimit").args(["--pid", &process, limit]));
        assert!(output.status.success(), "{output:?}");
    };
    limit_files("--nofile=1:");
    let (mut client, mut stranger) = (connect(port), connect(port + 10_000));
    deadline::until(|| machine.log(1).matches("can't accept a connection").count() >= 2);
    sleep(Duration::from_millis(100)); // It tries again, and logs nothing more.
    limit_files("--nofile=1000:");
    converse(&mut client, "PING\r\n", "+PONG\r\n");
    stranger.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    stranger.read_exact(&mut [0; 8]).unwrap();
    stop(server);
    assert_eq!(machine.log(1).matches("can't accept a connection").count(), 2);
}
