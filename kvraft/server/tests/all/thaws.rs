//! What a real server does with its connections after a freeze.

#![expect(clippy::disallowed_methods, reason = "the freeze is real")]

use crate::machine::{KillOnDrop, Machine, connect, converse, succeeds, wait_for};
use std::io::{Read, Write};
use std::net::Shutdown;
use std::process::Command;
use std::time::Duration;

fn signal(server: &KillOnDrop, name: &str) {
    let command = format!("kill -{name} {}", server.0.id());
    assert!(Command::new("/bin/sh").args(["-c", &command]).status().unwrap().success());
}

#[test]
fn a_thawed_server_serves_only_the_clients_that_still_wait() {
    let machine = Machine::new();
    let (certificates, password) = (machine.path("certificates"), machine.path("password"));
    succeeds(&format!("certificates --servers 1 --out {certificates}"), "");
    std::fs::write(&password, "a").unwrap();
    let options =
        ["--certificates", &certificates, "--password-file", &password, "--plain-clients"];
    let (server, port) = (KillOnDrop(machine.start_alone(1, &options)), machine.port(1));
    let mut patient = machine.client(1);
    patient.expect(&[("AUTH a", "OK")]);
    assert!(wait_for(60, || patient.ask("DEL a") == "0"));
    let (mut plain, mut long) = (connect(port), connect(port));
    let mut encrypted = runtime::connect_client(certificates.as_ref(), connect(port)).unwrap();
    converse(&mut plain, "AUTH a\r\n", "+OK\r\n");
    converse(&mut long, "AUTH a\r\n", "+OK\r\n");
    converse(&mut encrypted, "AUTH a\r\n", "+OK\r\n");

    signal(&server, "STOP");
    std::thread::sleep(Duration::from_secs(4));
    plain.write_all(b"SET plain 1\r\n").unwrap();
    encrypted.write_all(b"SET encrypted 1\r\n").unwrap();
    encrypted.flush().unwrap();
    // The end of this connection waits behind its input.
    long.set_nonblocking(true).unwrap();
    while long.write_all(&b"SET long 1\r\n".repeat(1_000)).is_ok() {}
    drop((plain, encrypted, long));
    for _ in 0..100 {
        connect(port).write_all(b"AUTH a\r\nSET unaccepted 1\r\n").unwrap();
    }
    patient.send("SET patient 1");
    signal(&server, "CONT");
    assert_eq!(patient.answer(), "OK");

    // As `nc` does it. A slow machine may freeze the server again.
    assert!(wait_for(60, || {
        let (mut client, mut answers) = (connect(port), String::new());
        client.write_all(b"AUTH a\r\nSET patient 2\r\n").unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        client.read_to_string(&mut answers).is_ok() && answers == "+OK\r\n+OK\r\n"
    }));
    assert_eq!(patient.ask("KEYS *"), "patient");
    assert!(machine.log(1).contains("this server was frozen for"), "{}", machine.log(1));
}
