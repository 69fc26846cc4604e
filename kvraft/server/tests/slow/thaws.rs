//! What a real server does with its connections after a stall.

#![expect(clippy::disallowed_methods, reason = "the freeze is real")]

use crate::endings::start_with_optional_tls;
use crate::machine::{
    DEFAULT_LOG_LIMIT, KillOnDrop, Machine, connect, converse, start_new, wait_for,
};
use crate::program::replay;
use crate::script_kill::{ENDLESS, KILLED, NO_LIMIT, begin};
use std::io::{Read, Write};
use std::net::Shutdown;
use std::process::Command;
use std::time::Duration;
use support::deadline;

/// Sends a signal. After `STOP`, waits until the server has stopped.
pub fn signal(server: &KillOnDrop, name: &str) {
    let command = format!("kill -{name} {}", server.0.id());
    assert!(Command::new("/bin/sh").args(["-c", &command]).status().unwrap().success());
    if name == "STOP" {
        let mut state = Command::new("ps");
        state.args(["-o", "state=", "-p", &server.0.id().to_string()]);
        deadline::until(|| deadline::output(&mut state).stdout.contains(&b'T'));
    }
}

#[test]
fn a_thawed_server_serves_only_the_clients_that_still_wait() {
    let machine = Machine::new();
    let (server, mut patient) = start_with_optional_tls(&machine);
    let (certificates, port) = (machine.path("certificates"), machine.port(1));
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

/// Sends as much of the commands as the system takes, and closes the connection.
fn give_up(port: u16, commands: &str) {
    let mut client = connect(port);
    client.set_write_timeout(Some(Duration::from_millis(100))).unwrap();
    let _ = client.write_all(commands.as_bytes());
}

/// Sends as much of the commands as the system takes, thaws the server, and sends the rest.
fn converse_across_thaw(server: &KillOnDrop, port: u16, commands: &str, expected: &str) {
    let mut client = connect(port);
    client.set_nonblocking(true).unwrap();
    let sent = client.write(commands.as_bytes()).unwrap();
    client.set_nonblocking(false).unwrap();
    signal(server, "CONT");
    converse(client, &commands[sent..], expected);
}

fn long_set(key: &str) -> String {
    let value = "x".repeat(400_000);
    format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${}\r\n{value}\r\n", key.len(), value.len())
}

#[test]
fn after_a_short_freeze_only_the_long_write_of_a_patient_client_is_done() {
    let (machine, port, server) = start_new(&[]);
    let (server, mut patient) = (KillOnDrop(server), machine.client(1));
    patient.expect(&[("DEL a", "0")]);
    signal(&server, "STOP");
    std::thread::sleep(Duration::from_millis(1_200));
    give_up(port, &long_set("late"));
    converse_across_thaw(&server, port, &long_set("patient"), "+OK\r\n");
    assert_eq!(patient.ask("KEYS *"), "patient");
}

#[test]
fn the_search_for_the_end_of_a_pipeline_stays_below_the_limit_on_input() {
    let (machine, port, server) = start_new(&[DEFAULT_LOG_LIMIT, "--max-input=16MiB"]);
    let server = KillOnDrop(server);
    machine.client(1).expect(&[("DEL a", "0")]);
    signal(&server, "STOP");
    std::thread::sleep(Duration::from_millis(1_200));
    converse_across_thaw(&server, port, &long_set("a").repeat(45), &"+OK\r\n".repeat(45));
}

#[test]
#[ignore = "long"]
fn a_pipeline_that_was_given_up_ends_after_a_long_wait_for_a_master() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&[]);
    servers.truncate(1);
    machine.client(1).expect(&[("GET a", "NOMAJORITY")]);
    let mut client = machine.client(1);
    client.send("SENTINEL MASTERS\r\nECHO started");
    client.0.get_ref().shutdown(Shutdown::Write).unwrap();
    assert!(client.answer().starts_with("name mymaster "));
    client.expect_end();
}

#[test]
#[ignore = "long"]
fn no_server_starts_what_was_given_up_during_a_script() {
    let machine = Machine::new();
    let servers = machine.start_three(&[NO_LIMIT, "--election-timeout=3s", "--record"]);
    let mut owner = machine.client(1);
    owner.expect(&[("RPUSH jobs job", "1")]);
    let leader = begin(&machine, &mut owner, &format!("{ENDLESS}\r\nHELLO 2\r\nSET own 1"));
    owner.0.get_ref().shutdown(Shutdown::Write).unwrap();
    let mut patient = Vec::new();
    for server in [leader, leader % 3 + 1] {
        let port = machine.port(server);
        give_up(port, "RPOP jobs\r\n");
        give_up(port, "GET a\r\nHELLO 2\r\nSET behind 1\r\n");
        give_up(port, "CLIENT LIST\r\nSET behind 1\r\n");
        give_up(port, &long_set("long"));
        give_up(port, &long_set("pipeline").repeat(8));
        patient.push(machine.client(server));
        patient.last_mut().unwrap().send("SET patient 1");
    }
    std::thread::sleep(Duration::from_secs(3));
    machine.client(leader).expect(&[("SCRIPT KILL", "OK")]);
    assert_eq!(owner.answer(), KILLED);
    assert!(owner.answer().starts_with("server"));
    for mut client in patient.into_iter().chain([owner]) {
        assert_eq!(client.answer(), "OK");
    }
    machine.client(1).expect(&[("EXISTS behind long pipeline", "0"), ("LLEN jobs", "1")]);

    drop(servers);
    for server in 1..=3 {
        assert_eq!(replay((machine.path(server) + "/recording-1").as_ref()).1, None);
    }
}
