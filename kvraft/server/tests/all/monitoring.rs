//! What monitoring and load balancers ask, with real servers.

#![expect(clippy::disallowed_types, reason = "the servers are real")]

use crate::program::{connect, free_port, run, start, stop, wait_for};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Child;
use tempfile::TempDir;

/// Sends a request, and returns the answer, or nothing if the connection breaks.
fn get(mut client: impl Read + Write, page: &str) -> String {
    let mut answer = String::new();
    let request = format!("GET {page} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let _ = client.write_all(request.as_bytes()).and_then(|()| client.read_to_string(&mut answer));
    answer
}

/// Asks until a server is healthy, or until the reason contains this. Until then, others are possible, for example
/// while there is an election.
fn wait_for_health(port: u16, expected: Result<(), &[&str]>) {
    let mut answer = String::new();
    let is_expected = wait_for(60, || {
        answer = get(connect(port), "/health");
        match expected {
            Ok(()) => answer.starts_with("HTTP/1.1 200 OK\r\n"),
            Err(parts) => {
                answer.starts_with("HTTP/1.1 503 Service Unavailable\r\n")
                    && parts.iter().any(|part| answer.contains(part))
            }
        }
    });
    assert!(is_expected, "the last answer is {answer}");
}

fn start_alone(folder: &TempDir, port: u16, more: &[&str]) -> Child {
    let metrics = format!("127.0.0.1:{}", port + 1);
    let more = [&["--metrics", &metrics], more].concat();
    start(folder.path(), ":", 1, &format!("127.0.0.1:{port}"), &more)
}

#[test]
fn a_server_is_healthy_while_a_majority_answers() {
    let folder = TempDir::new().unwrap();
    let (port, metrics) = (free_port(), free_port());
    let peers = [0, 1, 2].map(|server| format!("127.0.0.1:{}", port + server)).join(",");
    let start = |id: u16| {
        let address = format!("127.0.0.1:{}", metrics + id - 1);
        let data = folder.path().join(id.to_string());
        start(&data, ":", id, &peers, &["--metrics", &address])
    };
    let first = start(1);
    wait_for_health(metrics, Err(&["has a new folder"]));
    let others = [2, 3].map(start);
    for server in 0..3 {
        wait_for_health(metrics + server, Ok(()));
    }
    others.into_iter().for_each(stop);
    wait_for_health(metrics, Err(&["knows no leader", "no majority"]));
    let second = start(2);
    wait_for_health(metrics, Ok(()));
    wait_for_health(metrics + 1, Ok(()));

    // After the loss of its folder, the third server needs both others.
    stop(second);
    std::fs::remove_dir_all(folder.path().join("3")).unwrap();
    assert!(run(&["rejoin", folder.path().join("3").to_str().unwrap()]).0);
    let third = start(3);
    wait_for_health(metrics + 2, Err(&["has a new folder"]));
    let second = start(2);
    wait_for_health(metrics + 2, Ok(()));
    [first, second, third].into_iter().for_each(stop);
}

#[test]
fn clients_that_send_nothing_do_not_keep_out_others() {
    let folder = TempDir::new().unwrap();
    let port = free_port();
    let server = start_alone(&folder, port, &[]);
    connect(port);
    let silent: Vec<_> = (0..100).map(|_| connect(port + 1)).collect();
    wait_for_health(port + 1, Ok(()));
    drop(silent);
    stop(server);
}

/// Programs on this machine need no password, and may use both.
#[test]
fn figures_are_there_with_and_without_encryption() {
    let folder = TempDir::new().unwrap();
    let certificates = folder.path().join("certificates");
    let path = certificates.to_str().unwrap();
    assert!(run(&["certificates", "--servers", "1", "--out", path]).0);
    let port = free_port();
    let server = start_alone(&folder, port, &["--certificates", path]);
    wait_for_health(port + 1, Ok(()));
    let encrypted = |socket: TcpStream| runtime::connect_client(&certificates, socket).unwrap();
    for answer in
        [get(connect(port + 1), "/metrics"), get(encrypted(connect(port + 1)), "/metrics")]
    {
        let is_complete = answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.ends_with('\n');
        assert!(is_complete && answer.contains("\nkvraft_term "), "{answer}");
    }
    stop(server);
}
