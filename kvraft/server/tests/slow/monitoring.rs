//! What monitoring and load balancers ask, with real servers.

use crate::machine::{Machine, connect, stop, succeeds, wait_for};
use std::io::{Read, Write};
use support::ports::free_port;

/// Sends a request, and returns the answer, or nothing if the connection breaks.
pub fn get(mut client: impl Read + Write, page: &str) -> String {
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

#[test]
fn a_server_is_healthy_while_a_majority_answers() {
    let (machine, metrics) = (Machine::new(), free_port());
    let start = |id| machine.start(id, &["--metrics", &format!("127.0.0.1:{}", metrics + id - 1)]);
    let first = start(1);
    wait_for_health(metrics, Err(&["has a new directory"]));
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
    std::fs::remove_dir_all(machine.path(3)).unwrap();
    succeeds(&format!("rejoin {}", machine.path(3)), "");
    let third = start(3);
    wait_for_health(metrics + 2, Err(&["has a new directory"]));
    let second = start(2);
    wait_for_health(metrics + 2, Ok(()));
    [first, second, third].into_iter().for_each(stop);
}

#[test]
fn clients_that_send_nothing_do_not_keep_out_others() {
    let machine = Machine::new();
    let server = machine.start_alone(1, &["--metrics", &machine.address(2)]);
    connect(machine.port(1));
    let silent: Vec<_> = (0..100).map(|_| connect(machine.port(2))).collect();
    wait_for_health(machine.port(2), Ok(()));
    drop(silent);
    stop(server);
}

/// Programs on this machine need no password, and may use both.
#[test]
fn figures_are_there_with_and_without_encryption() {
    let machine = Machine::new();
    let (path, metrics) = (machine.path("certificates"), machine.port(2));
    succeeds(&format!("certificates --servers 1 --out {path}"), "");
    let server =
        machine.start_alone(1, &["--metrics", &machine.address(2), "--certificates", &path]);
    wait_for_health(metrics, Ok(()));
    let encrypted = || runtime::connect_client(path.as_ref(), connect(metrics)).unwrap();
    for answer in [get(connect(metrics), "/metrics"), get(encrypted(), "/metrics")] {
        let is_complete = answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.ends_with('\n');
        assert!(is_complete && answer.contains("\nkvraft_term "), "{answer}");
    }
    stop(server);
}
