//! Clients that send their commands, and leave without the replies.

use crate::machine::{Client, KillOnDrop, Machine, connect, converse, succeeds, wait_for};
use std::io::{Read, Write};

/// Starts a server with the password `a`, for clients with and without TLS. Also returns a client
/// that has logged in.
pub fn start_with_optional_tls(machine: &Machine) -> (KillOnDrop, Client) {
    let (certificates, password) = (machine.path("certificates"), machine.path("password"));
    succeeds(&format!("certificates --servers 1 --out {certificates}"), "");
    std::fs::write(&password, "a").unwrap();
    let options =
        ["--certificates", &certificates, "--password-file", &password, "--plain-clients"];
    let server = KillOnDrop(machine.start_alone(1, &options));
    let mut client = machine.client(1);
    client.expect(&[("AUTH a", "OK")]);
    assert!(wait_for(60, || client.ask("DEL a") == "0"));
    (server, client)
}

/// Each `HELLO` waits for the write before it, so the pipeline has several batches.
fn send(mut client: impl Write, key: &str) {
    client.write_all(format!("INCR {key}\r\nHELLO 2\r\n").repeat(20).as_bytes()).unwrap();
    client.flush().unwrap();
}

fn log_in<S: Read + Write>(mut client: S) -> S {
    converse(&mut client, "AUTH a\r\n", "+OK\r\n");
    client
}

#[test]
fn all_commands_run_that_arrive_before_the_end_of_a_connection() {
    let machine = Machine::new();
    let (_server, mut observer) = start_with_optional_tls(&machine);
    let (certificates, port) = (machine.path("certificates"), machine.port(1));

    let closes = |key: &str| send(log_in(connect(port)), key);
    let lacks_close_notify = |key: &str| {
        send(log_in(runtime::connect_client(certificates.as_ref(), connect(port)).unwrap()), key);
    };
    // A socket with unread input ends with a reset.
    let resets = |key: &str| {
        let mut client = connect(port);
        client.write_all(b"AUTH a\r\n").unwrap();
        client.peek(&mut [0]).unwrap();
        send(client, key);
    };
    let endings: [&dyn Fn(&str); 3] = [&closes, &lacks_close_notify, &resets];
    for (name, leave) in ["close", "tls", "reset"].into_iter().zip(endings) {
        // A slow machine can stall the server, which then rightly drops the commands.
        let has_run_all = (0..10).any(|attempt| {
            let key = format!("{name}-{attempt}");
            leave(&key);
            wait_for(2, || observer.ask(&format!("GET {key}")) == "20")
        });
        assert!(has_run_all, "commands are dropped after this ending: {name}");
    }
}

#[test]
fn a_reset_ends_a_blocking_pop_behind_which_much_input_waits() {
    let machine = Machine::new();
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    let mut observer = machine.client(1);
    assert!(wait_for(60, || observer.ask("DEL a") == "0"));
    let mut worker = connect(machine.port(1));
    worker.write_all(b"PING\r\nBLPOP jobs 0\r\n").unwrap();
    assert!(wait_for(60, || observer.figure("blocked_clients") == 1));
    worker.set_write_timeout(Some(std::time::Duration::from_millis(500))).unwrap();
    while worker.write_all(&b"PING\r\n".repeat(100_000)).is_ok() {}
    drop(worker);
    assert!(wait_for(20, || observer.figure("blocked_clients") == 0));
}
