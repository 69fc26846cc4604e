//! Servers with too many connections, or too many wrong logins.

use crate::machine::{Client, KillOnDrop, Machine, connect, run, succeeds, wait_for};
use std::io::{Read, Write};

const FULL: &str = "ERR max number of clients reached";

/// Starts a server with an admin and a writer. Also returns a connection of the admin.
fn start(machine: &Machine, more: &[&str]) -> (KillOnDrop, Client) {
    let users = machine.path("users");
    let text = "[root]\npasswords = ['root-1']\nrole = 'admin'\n\
                [app]\npasswords = ['app-1']\nrole = 'write'";
    std::fs::write(&users, text).unwrap();
    std::fs::write(machine.path("password"), "root-1").unwrap();
    let server = KillOnDrop(machine.start_alone(1, &[&["--users-file", &users], more].concat()));
    let mut admin = log_in(machine, "root-1");
    assert!(wait_for(60, || admin.ask("SET a 1") == "OK"));
    (server, admin)
}

fn log_in(machine: &Machine, password: &str) -> Client {
    let mut client = machine.client(1);
    client.expect(&[(&format!("AUTH {password}"), "OK")]);
    client
}

/// Sends a login and a command together, and returns the answer to the command.
fn ask_as(machine: &Machine, password: &str, command: &str) -> (String, Client) {
    let mut client = log_in(machine, &format!("{password}\r\n{command}"));
    (client.answer(), client)
}

fn metric(admin: &mut Client, name: &str) -> u64 {
    let info = admin.ask("INFO");
    let value = info.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap().parse().unwrap()
}

fn health(machine: &Machine) -> String {
    let (mut socket, mut page) = (connect(machine.port(2)), String::new());
    socket.write_all(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    socket.read_to_string(&mut page).unwrap();
    page
}

fn access(machine: &Machine) -> String {
    format!("{} --password-file {}", machine.address(1), machine.path("password"))
}

#[test]
fn a_full_server_says_so_and_serves_operators() {
    let machine = Machine::new();
    let (_server, mut admin) =
        start(&machine, &["--max-clients=2", "--metrics", &machine.address(2)]);
    let _leaked = log_in(&machine, "app-1");
    assert_eq!(ask_as(&machine, "app-1", "INFO").0, FULL);
    assert_eq!(ask_as(&machine, "root-1", "GET a").0, FULL);
    assert_eq!(metric(&mut admin, "rejected_connections"), 2);
    assert_eq!(metric(&mut admin, "maxclients"), 2);
    let page = health(&machine);
    assert!(page.contains(" 503 ") && page.contains("limit on clients"), "{page}");

    // Some libraries begin each connection as an operator does.
    let idle: Vec<_> = (0..260).map(|_| ask_as(&machine, "root-1", "SELECT 0")).collect();
    assert!(metric(&mut admin, "connected_clients") <= 2 + 256);
    let (is_success, output) = run(&format!("status --check {}", access(&machine)));
    assert!(!is_success && output.contains("its limit of 2 clients"), "{output}");
    assert!(!output.contains("majority"), "{output}");
    succeeds(&format!("backup {} {}", machine.path("backup"), access(&machine)), "");
    drop(idle);
    assert!(wait_for(60, || metric(&mut admin, "connected_clients") == 2));
    let (killed, mut operator) = ask_as(&machine, "root-1", "CLIENT KILL USER app");
    assert_eq!(killed, "1");
    assert!(wait_for(60, || metric(&mut admin, "connected_clients") == 2));
    operator.expect(&[("GET a", "1"), ("QUIT", "OK")]);
    assert!(wait_for(60, || health(&machine).contains(" 200 ")));

    // A connection that never logs in loses its place, although no new client asks for it.
    let mut stranger = machine.client(1);
    stranger.expect(&[("PING", "NOAUTH")]);
    assert!(health(&machine).contains(" 200 "));
    stranger.expect_end();
    assert_eq!(ask_as(&machine, "app-1", "GET a").0, "1");
}

#[test]
fn a_repeated_wrong_password_counts_once() {
    let machine = Machine::new();
    let (_server, mut admin) = start(&machine, &[]);
    // A failure that delays others would also close the connection.
    machine.client(1).expect(&[("AUTH old", "WRONGPASS"); 100]);
    assert_eq!(metric(&mut admin, "failed_logins"), 100);
}

#[test]
fn guesses_delay_logins_only_while_their_connections_are_open() {
    let machine = Machine::new();
    let (_server, mut admin) = start(&machine, &[]);
    let mut guessers: Vec<_> = (0..200).map(|_| machine.client(1)).collect();
    for (number, guesser) in guessers.iter_mut().enumerate() {
        guesser.send(&format!("AUTH guess-{number}"));
    }
    admin.expect(&[("GET a", "1")]);
    let (_, output) = run(&format!("status {}", access(&machine)));
    drop(guessers);
    log_in(&machine, "app-1");
    assert!(metric(&mut admin, "failed_logins") < 200);
    assert!(output.contains("delays the login"), "{output}");
}
