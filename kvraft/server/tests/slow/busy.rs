//! What each port of a busy server answers.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "the servers are real")]

use crate::machine::{KillOnDrop, Machine, connect, exchange, succeeds, wait_for};
use crate::script_kill::{ENDLESS, KILLED, NO_LIMIT};
use crate::thaws::signal;
use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use support::deadline;

/// Starts a transaction that repeats a command, and asks each port. `kill` is the answer to
/// `SCRIPT KILL`.
fn check_ports(command: &str, times: usize, shown: &str, kill: &str) {
    let machine = Machine::new();
    let (sentinel_port, metrics) = (machine.port(2).to_string(), machine.address(3));
    let options = [NO_LIMIT, "--sentinel-port", &sentinel_port, "--metrics", &metrics];
    let _server = KillOnDrop(machine.start_alone(1, &options));
    // Without a leader, a Sentinel disconnects its clients.
    assert!(wait_for(60, || machine.log(1).contains("server 1 leads")));
    let (mut client, mut old) = (machine.client(1), machine.client(2));
    client.expect(&[(&format!("RPUSH list{}", " a".repeat(30_000)), "30000")]);
    client.send(&format!("MULTI\r\n{}EXEC", format!("{command}\r\n").repeat(times)));
    assert!(wait_for(60, || machine.log(1).contains("other clients wait")), "{}", machine.log(1));

    let master = format!("127.0.0.1 {}", machine.port(1));
    for sentinel in [&mut old, &mut machine.client(2), &mut machine.client(1)] {
        sentinel.expect(&[
            ("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", &master),
            ("SENTINEL CKQUORUM mymaster", "OK 1 usable"),
        ]);
    }
    old.expect(&[("PING", "PONG"), ("SUBSCRIBE +switch-master", "subscribe")]);
    for page in ["metrics", "health"] {
        let request = format!("GET /{page} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let status = || exchange(connect(machine.port(3)), &request, 12).unwrap();
        assert!(wait_for(60, || status().ends_with(b" 200")), "{page}");
    }
    let info = machine.client(1).ask("INFO script");
    assert!(info.contains(shown), "{info}");
    machine.client(1).expect(&[("SCRIPT KILL", kill)]);
    if kill == "OK" {
        let answers: Vec<_> = (0..times + 2).map(|_| client.answer()).collect();
        assert_eq!(answers[times + 1], KILLED);
    }
}

#[test]
fn all_ports_answer_during_a_transaction_of_short_scripts() {
    check_ports("EVAL 'for i = 1, 1e6 do end' 0", 10_000, ":a transaction with script ", "OK");
}

#[test]
#[ignore = "long"]
fn all_ports_answer_during_a_script() {
    check_ports(ENDLESS, 1, ":script ", "OK");
}

#[test]
#[ignore = "long"]
fn all_ports_answer_during_commands_without_a_script() {
    check_ports("LPOS list b", 50_000, "without scripts", "NOTBUSY");
}

/// Passes on one connection to a port, and then stops listening. Returns that connection.
pub fn relay(from: &str, to: u16) -> TcpStream {
    let listener = TcpListener::bind(from).unwrap();
    listener.set_nonblocking(true).unwrap();
    let (near, far) = (deadline::until_some(|| listener.accept().ok()).0, connect(to));
    near.set_nonblocking(false).unwrap();
    for pair in [[&near, &far], [&far, &near]] {
        let [mut source, mut sink] = pair.map(|it| it.try_clone().unwrap());
        thread::spawn(move || io::copy(&mut source, &mut sink));
    }
    near
}

#[test]
#[ignore = "long"]
fn a_lost_read_is_repeated_when_the_link_to_a_busy_leader_is_back() {
    const SCRIPTS: usize = 40;
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.port(id) + 10_000);
    let through = format!("--through={},127.0.0.1:{second},127.0.0.1:{third}", machine.address(4));
    let options: [&[&str]; 3] = [&["--max-run-time=1s"], &[], &[&through]];
    let _servers: Vec<_> =
        (1..).zip(options).map(|(id, it)| KillOnDrop(machine.start(id, it))).collect();
    let link = relay(&machine.address(4), first);
    let (mut busy, mut reader) = (machine.client(1), machine.client(3));
    assert!(wait_for(60, || reader.ask("DEL a") == "0"));
    succeeds(&format!("lead 1 --cluster {}", machine.peers()), "");
    busy.send(&"EVAL_RO 'while true do end' 0\r\n".repeat(SCRIPTS));
    busy.answer();
    link.shutdown(Shutdown::Both).unwrap();
    reader.send("GET a");
    busy.answer();
    let _link = relay(&machine.address(4), first);
    assert_eq!(reader.answer(), "nil");
    assert!(machine.log(1).matches("other clients wait").count() < SCRIPTS);
}

/// The server gets all input at one moment, so the order of its answers shows who has waited.
#[test]
fn a_connected_client_does_not_wait_for_the_handshakes_of_others() {
    let machine = Machine::new();
    let (tls, password) = (machine.path("tls"), machine.path("password"));
    succeeds(&format!("certificates --servers 1 --out {tls}"), "");
    std::fs::write(&password, "a").unwrap();
    let options = ["--certificates", &tls, "--password-file", &password, "--plain-clients"];
    let (server, mut client) = (KillOnDrop(machine.start_alone(1, &options)), machine.client(1));
    client.expect(&[("AUTH a", "OK")]);
    // Until its first byte is read, a connection without TLS counts as a handshake too.
    let mut others: Vec<_> = (0..100).map(|_| connect(machine.port(1))).collect();
    assert!(wait_for(60, || client.ask("CLIENT LIST").matches(" name=").count() > 100));
    signal(&server, "STOP");
    for other in &mut others {
        other.write_all(b"AUTH a\r\nCLIENT SETNAME served\r\n").unwrap();
    }
    client.send("CLIENT LIST");
    signal(&server, "CONT");
    let list = client.answer();
    let count = |field| list.matches(field).count();
    assert!(count(" name=") > 100 && count(" name=served") < 100, "{list}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_burst_of_connections_fits_into_the_backlog() {
    let (machine, _, server) = crate::machine::start_new(&[]);
    let (server, address) = (KillOnDrop(server), machine.address(1).parse().unwrap());
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    signal(&server, "STOP");
    for _ in 0..allowed.trim().parse::<usize>().unwrap().min(500) {
        TcpStream::connect_timeout(&address, deadline::LIMIT).unwrap();
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_limit_on_open_files_that_is_high_enough_stays() {
    let machine = Machine::new();
    let server =
        machine.start_after("ulimit -Sn 987", 1, &machine.address(1), &["--max-clients=9"]);
    let server = KillOnDrop(server);
    machine.client(1).expect(&[("PING", "PONG")]);
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", server.0.id())).unwrap();
    assert!(limits.contains(" 987 "), "{limits}");
}
