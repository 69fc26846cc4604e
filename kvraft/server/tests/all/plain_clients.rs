//! A server with certificates that also takes clients without TLS.

use crate::machine::{Machine, connect, converse, stop, succeeds};
use std::io::{Read, Write};

/// Returns the options for certificates and a password, which it makes.
fn access(machine: &Machine) -> [String; 4] {
    let (certificates, password) = (machine.path("certificates"), machine.path("password"));
    succeeds(&format!("certificates --servers 1 --out {certificates}"), "");
    std::fs::write(&password, "secret\n").unwrap();
    ["--certificates".into(), certificates, "--password-file".into(), password]
}

#[test]
fn one_port_serves_clients_with_and_without_tls_and_both_need_the_password() {
    let machine = Machine::new();
    let access = access(&machine);
    let mut options: Vec<_> = access.iter().map(String::as_str).collect();
    options.push("--plain-clients");
    let server = machine.start_alone(1, &options);
    let port = machine.port(1);
    // Neither a client that says nothing nor one that has left holds up the others.
    let _silent = connect(port);
    drop(connect(port));
    let refused = "-NOAUTH Authentication required.\r\n";
    converse(
        connect(port),
        "GET a\r\nAUTH secret\r\nPING\r\n",
        &format!("{refused}+OK\r\n+PONG\r\n"),
    );
    let encrypted = runtime::connect_client(access[1].as_ref(), connect(port)).unwrap();
    converse(encrypted, "GET a\r\nAUTH secret\r\nPING\r\n", &format!("{refused}+OK\r\n+PONG\r\n"));
    assert!(machine.log(1).contains("clients may connect without TLS"), "{}", machine.log(1));
    stop(server);
}

#[test]
fn without_the_option_a_client_needs_tls() {
    let machine = Machine::new();
    let access = access(&machine);
    let server = machine.start_alone(1, &access.each_ref().map(String::as_str));
    let (mut client, mut answer) = (connect(machine.port(1)), Vec::new());
    client.write_all(b"AUTH secret\r\n").unwrap();
    client.read_to_end(&mut answer).unwrap();
    assert!(answer.len() == 7 && answer[0] == 21, "not a TLS alert: {answer:?}");
    stop(server);
}

#[test]
fn the_option_needs_a_password() {
    let machine = Machine::new();
    let server = machine.start_alone(1, &["--plain-clients"]);
    machine.expect_failure(1, server, "--plain-clients needs a password");
}
