//! Endless scripts at real servers.

#![expect(clippy::disallowed_types, reason = "the servers are real")]

use crate::machine::{
    Client, KillOnDrop, LONG_ELECTION_TIMEOUT, Machine, connect, converse, exchange, run,
    start_new, stop, succeeds, wait_for,
};
use crate::thaws::signal;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

pub const NO_LIMIT: &str = "--max-run-time=10m";
pub const ENDLESS: &str = "EVAL \"redis.call('SET', 'a', 'lost') \
    while true do pcall(redis.call, 'GET', 'a') end\" 0";
pub const KILLED: &str = "ERR nothing was done: Script killed by user with SCRIPT KILL";

const USERS: &str = r#"
[root]
passwords = ["root-1"]
role = "admin"
[owner]
passwords = ["owner-1"]
role = "write"
databases = [1]
flush = false
[other]
passwords = ["other-1"]
role = "write"
databases = [0]
[reader]
passwords = ["reader-1"]
role = "read"
"#;

/// Returns how many long scripts the log of a server names.
fn runs(machine: &Machine, server: u16) -> usize {
    let log = fs::read_to_string(machine.path(server) + "/log").unwrap_or_default();
    log.matches("and other clients wait. SCRIPT KILL ends it").count()
}

/// Sends a script, and returns the server that runs it, once it is long.
pub fn begin(machine: &Machine, client: &mut Client, script: &str) -> u16 {
    let before = [1, 2, 3].map(|server| (server, runs(machine, server)));
    client.send(script);
    let find = || before.iter().find(|(server, count)| runs(machine, *server) > *count);
    assert!(wait_for(60, || find().is_some()), "no log names the script");
    find().unwrap().0
}

fn expect_busy_status(arguments: &str) {
    let mut output = String::new();
    let is_named = wait_for(60, || {
        output = run(&format!("status --check {arguments}")).1;
        output.contains("busy: script ") && output.contains("Send SCRIPT KILL")
    });
    assert!(
        is_named && !output.contains("no majority") && !output.contains("NOMAJORITY"),
        "{output}"
    );
}

#[test]
#[ignore = "long"]
fn old_and_new_connections_kill_a_script_while_other_commands_wait() {
    let (machine, _, server) = start_new(&[NO_LIMIT]);
    let _server = KillOnDrop(server);
    let (mut client, mut old) = (machine.client(1), machine.client(1));
    old.expect(&[("SET a kept", "OK"), ("SCRIPT KILL", "NOTBUSY")]);
    let once = format!("ONCE {} 1 {ENDLESS}", client.ask("SESSION"));
    begin(&machine, &mut client, &once);
    let mut waiting = machine.client(1);
    waiting.send(&format!("CLIENT SETNAME x\r\nGET a\r\nAPPEND b {}", "x".repeat(9000)));
    assert_eq!(waiting.answer(), "OK");
    let mut impatient = machine.client(1);
    impatient.expect(&[("SELECT 0", "OK")]);
    impatient.send("SET a late");
    drop(impatient);
    expect_busy_status(&machine.address(1));
    old.expect(&[("SCRIPT KILL", "OK")]);
    assert_eq!([client.answer(), client.ask(&once)], [KILLED; 2]);
    assert_eq!([waiting.answer(), waiting.answer()], ["kept", "9000"]);

    client.expect(&[("MULTI", "OK"), ("DEL a", "QUEUED"), (ENDLESS, "QUEUED")]);
    begin(&machine, &mut client, "EXEC");
    machine.client(1).expect(&[("HELLO 2", "server"), ("SELECT 3", "OK"), ("SCRIPT KILL", "OK")]);
    assert_eq!([client.answer(), client.ask("GET a")], [KILLED, "kept"]);
    assert_eq!(runs(&machine, 1), 2);
}

#[test]
fn a_server_with_too_many_clients_takes_the_kill() {
    let (machine, port, server) = start_new(&[NO_LIMIT, "--max-clients=1"]);
    let _server = KillOnDrop(server);
    let mut client = machine.client(1);
    begin(&machine, &mut client, ENDLESS);
    let _idle: Vec<_> = (0..20).map(|_| connect(port)).collect();
    assert!(wait_for(60, || exchange(connect(port), "SCRIPT KILL\r\n", 3).is_ok()));
    assert_eq!(client.answer(), KILLED);
}

#[test]
#[ignore = "long"]
fn only_writers_of_its_database_kill_a_script_at_any_server_with_tls() {
    let machine = Machine::new();
    let [tls, users, password] = ["tls", "users", "password"].map(|name| machine.path(name));
    succeeds(&format!("certificates --servers 3 --out {tls}"), "");
    fs::write(&users, USERS).unwrap();
    fs::write(&password, "root-1").unwrap();
    let options = [NO_LIMIT, "--certificates", &tls, "--users-file", &users, "--plain-clients"];
    let options = [&options[..], &["--election-timeout=3s"]].concat();
    let _servers = [1, 2, 3].map(|id| KillOnDrop(machine.start(id, &options)));
    let mut client = machine.client(2);
    client.expect(&[("AUTH owner-1", "OK"), ("SELECT 1", "OK")]);
    assert!(wait_for(60, || client.ask("SET a kept") == "OK"));
    for (script, distance) in [(ENDLESS, 0), ("EVAL_RO 'while true do end' 0", 1)] {
        let server = (begin(&machine, &mut client, script) + distance - 1) % 3 + 1;
        machine.client(server).expect(&[
            ("SCRIPT KILL", "NOAUTH"),
            ("AUTH wrong", "WRONGPASS"),
            ("AUTH reader-1", "OK"),
            ("SCRIPT KILL", "NOPERM"),
            ("AUTH other-1", "OK"),
            ("SCRIPT KILL", "NOPERM"),
        ]);
        let address = machine.address(server);
        expect_busy_status(&format!("{address} --certificates {tls} --password-file {password}"));
        let owner = runtime::connect_client(tls.as_ref(), connect(machine.port(server))).unwrap();
        converse(owner, "AUTH owner-1\r\nSCRIPT KILL\r\n", &"+OK\r\n".repeat(2));
        assert_eq!([client.answer(), client.ask("GET a")], [KILLED, "kept"]);
    }
    assert_eq!((1..=3).map(|server| runs(&machine, server)).sum::<usize>(), 2);
}

#[test]
fn a_kill_is_passed_on_without_the_password() {
    let machine = Machine::new();
    fs::write(machine.path("password"), "secret").unwrap();
    let options = [NO_LIMIT, LONG_ELECTION_TIMEOUT, "--password-file", &machine.path("password")];
    let mut servers = Vec::from([1, 2, 3].map(|id| KillOnDrop(machine.start(id, &options))));
    let log_in = |server| {
        let mut client = machine.client(server);
        client.expect(&[("AUTH secret", "OK")]);
        client
    };
    let mut client = log_in(1);
    assert!(wait_for(60, || client.ask("SET a kept") == "OK"));
    let leader = begin(&machine, &mut client, ENDLESS);
    let follower = leader % 3 + 1;
    machine.client(leader).expect(&[("SCRIPT KILL HERE default guess", "WRONGPASS")]);
    log_in(follower).expect(&[("SCRIPT KILL", "OK")]);
    assert_eq!(client.answer(), KILLED);

    // Only the follower stays, so it asks at the addresses of both others.
    let _follower = servers.remove(usize::from(follower) - 1);
    drop(servers);
    let stranger = TcpListener::bind(machine.address(leader)).unwrap();
    stranger.set_nonblocking(true).unwrap();
    let mut client = log_in(follower);
    client.send("SCRIPT KILL");
    for answer in ["+challenge 1\r\n", "+OK\r\n"] {
        let (socket, _) = support::deadline::until_some(|| stranger.accept().ok());
        socket.set_nonblocking(false).unwrap();
        let (mut socket, mut request) = (support::deadline::socket(socket), Vec::new());
        socket.write_all(answer.as_bytes()).unwrap();
        let _ = socket.read_to_end(&mut request);
        let request = String::from_utf8_lossy(&request);
        assert!(request.contains("kill") && !request.contains("secret"), "{request}");
    }
}

#[test]
#[ignore = "long"]
fn a_server_of_another_group_passes_the_kill_on() {
    let machine = Machine::new();
    let _servers = machine.two_clusters();
    succeeds(&format!("{} --whole", machine.join(2, 1)), "");
    // A group with one server can't tell other groups to keep waiting.
    let mut client = machine.client(1);
    client.expect(&[("SET a kept", "OK")]);
    let other = 3 - begin(&machine, &mut client, ENDLESS);
    expect_busy_status(&machine.address(other));
    machine.client(other).expect(&[("SCRIPT KILL", "OK")]);
    assert_eq!([client.answer(), client.ask("GET a")], [KILLED, "kept"]);
    assert_eq!(runs(&machine, 1) + runs(&machine, 2), 1);
}

#[test]
#[ignore = "long"]
fn a_thawed_leader_gives_up_its_script_and_follows_its_successor() {
    let machine = Machine::new();
    let servers = [1, 2, 3].map(|id| KillOnDrop(machine.start(id, &[NO_LIMIT])));
    assert!(wait_for(60, || machine.client(1).ask("SET a 1") == "OK"));
    let leader = machine.client(1).figure("leader_id") as u16;
    let mut client = machine.client(leader);
    let old = begin(&machine, &mut client, ENDLESS);
    let server = &servers[usize::from(old) - 1];
    signal(server, "STOP");
    // Otherwise the script would be sent to the successor.
    drop(client);
    assert!(wait_for(60, || machine.client(old % 3 + 1).ask("SET a 2") == "OK"));
    signal(server, "CONT");
    assert!(wait_for(60, || machine.log(old).contains("but this server was frozen")));
    assert!(wait_for(60, || machine.client(old).ask("GET a") == "2"));
    assert_eq!(runs(&machine, old), 1);
}

/// Freezes a server during its script, and lets it notice that.
#[expect(clippy::disallowed_methods, reason = "the freeze is real")]
fn freeze_briefly(server: &KillOnDrop) {
    signal(server, "STOP");
    sleep(Duration::from_millis(700));
    signal(server, "CONT");
    sleep(Duration::from_millis(500));
}

#[test]
#[ignore = "long"]
fn a_single_server_goes_on_with_its_script_after_a_freeze() {
    let (machine, _, server) = start_new(&[NO_LIMIT]);
    let (server, mut client) = (KillOnDrop(server), machine.client(1));
    begin(&machine, &mut client, ENDLESS);
    freeze_briefly(&server);
    assert!(!machine.log(1).contains("but this server was frozen"));
    machine.client(1).expect(&[("SCRIPT KILL", "OK")]);
}

#[test]
#[ignore = "long"]
fn a_leader_that_is_frozen_again_goes_on_with_the_repeated_script() {
    let machine = Machine::new();
    let servers = machine.start_three(&[NO_LIMIT, LONG_ELECTION_TIMEOUT]);
    let mut client = machine.client(machine.client(1).figure("leader_id") as u16);
    let leader = begin(&machine, &mut client, ENDLESS);
    let server = &servers[usize::from(leader) - 1];
    freeze_briefly(server);
    assert!(wait_for(60, || (1..=3).map(|it| runs(&machine, it)).sum::<usize>() > 1));
    freeze_briefly(server);
    assert_eq!(machine.log(leader).matches("but this server was frozen").count(), 1);
}

#[test]
fn sigterm_ends_a_script() {
    let (machine, _, server) = start_new(&[NO_LIMIT]);
    let (mut server, mut client) = (KillOnDrop(server), machine.client(1));
    begin(&machine, &mut client, ENDLESS);
    let kill = format!("kill {}", server.0.id());
    assert!(Command::new("/bin/sh").args(["-c", &kill]).status().unwrap().success());
    let ended = "ERR nothing was done: the script was ended, because the leader stops";
    assert_eq!(client.answer(), ended);
    assert!(support::deadline::wait(&mut server.0).success());
    let server = machine.start_alone(1, &[]);
    assert!(wait_for(60, || machine.client(1).ask("GET a") == "nil"));
    stop(server);
}
