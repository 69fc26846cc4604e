//! Servers that answer as Sentinels.

use crate::machine::{Client, KillOnDrop, LONG_ELECTION_TIMEOUT, Machine, succeeds, wait_for};
use std::fs;

const WHERE: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";

/// What node-redis sends.
const LISTEN: &str = "PSUBSCRIBE [-+]sdown switch-master";

const USERS: &str = "[ops]\npassword = 'one'\nrole = 'admin'\n\
    [shop]\npassword = 'two'\nrole = 'write'\ndatabases = [1]\n";

/// Waits until a server names another master than `old`, and returns the number of that master.
fn master(machine: &Machine, asked: u16, old: u16) -> u16 {
    let mut found = None;
    assert!(wait_for(60, || {
        let answer = machine.client(asked).ask(WHERE);
        found = (1..=3).find(|it| answer == format!("127.0.0.1 {}", machine.port(*it)));
        found.is_some_and(|it| it != old)
    }));
    found.unwrap()
}

/// Waits for a leader, and returns its number. Doesn't use the command `SENTINEL`.
fn leader(machine: &Machine) -> u16 {
    let leads = |it: &u16| machine.client(*it).ask("INFO").contains(&format!("leader_id:{it}"));
    let mut found = None;
    assert!(wait_for(60, || {
        found = (1..=3).find(leads);
        found.is_some()
    }));
    found.unwrap()
}

/// Stops the leader, which hands over. After a crash, the election can take so long that the
/// subscribers at the port for clients are disconnected.
fn stop_leader(servers: &mut [KillOnDrop], leader: u16) {
    drop(servers[usize::from(leader) - 1].0.stdin.take());
}

#[test]
fn clients_find_the_leader_and_hear_of_the_next_one() {
    let machine = Machine::new();
    let mut servers =
        machine.start_three(&[LONG_ELECTION_TIMEOUT, "--master-names=mymaster, cache"]);
    let leader = leader(&machine);
    let follower = leader % 3 + 1;
    let mut sentinel = machine.client(follower);
    let masters = sentinel.ask("SENTINEL MASTERS");
    for part in ["name mymaster ip 127.0.0.1 port", "name cache ", "flags master ", "sentinels 2"] {
        assert!(masters.contains(part), "{masters}");
    }
    assert_eq!(sentinel.ask("SENTINEL SENTINELS mymaster").matches("flags sentinel").count(), 2);
    sentinel.expect(&[
        ("SENTINEL MASTER cache", "name cache ip 127.0.0.1"),
        ("SENTINEL MASTER x", "ERR No such master"),
        ("PUBLISH +switch-master forged", "ERR only the servers"),
        ("SUBSCRIBE +switch-master", "subscribe"),
    ]);

    // This one is never asked for the master.
    let mut other = machine.client(follower % 3 + 1);
    other.expect(&[("SUBSCRIBE +switch-master", "subscribe")]);

    stop_leader(&mut servers, leader);
    let port = machine.port(master(&machine, follower, leader));
    assert!(other.answer().starts_with("message +switch-master cache "));
    let expected = format!("mymaster 127.0.0.1 {} 127.0.0.1 {port}", machine.port(leader));
    while !sentinel.answer().ends_with(&expected) {}
}

#[test]
fn a_leader_that_is_cut_off_disconnects_the_clients_that_were_sent_to_it() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&[LONG_ELECTION_TIMEOUT]);
    let leader = leader(&machine);
    // The leader itself is never asked.
    master(&machine, leader % 3 + 1, 0);
    let (mut client, mut monitor) = (machine.client(leader), machine.client(leader));
    client.expect(&[("SET a 1", "OK")]);
    // The follower tells the leader with a call, which is the leader's first.
    assert!(wait_for(60, || monitor.figure("rounds") > 0));

    let _leader = servers.remove(usize::from(leader) - 1);
    servers.clear();
    client.expect_end();
    master(&machine, leader, leader);
    monitor.expect(&[("SENTINEL MASTERS", "name mymaster ip"), (LISTEN, "psubscribe")]);
}

#[test]
fn an_option_disconnects_clients_that_use_no_sentinel() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&["--disconnect-when-cut-off"]);
    let (mut client, mut subscriber) = (machine.client(1), machine.client(1));
    client.expect(&[("SET a 1", "OK")]);
    subscriber.expect(&[("SUBSCRIBE news", "subscribe")]);
    servers.truncate(1);
    client.expect_end();
    subscriber.expect_end();
}

#[test]
fn the_full_leader_of_a_group_is_not_named() {
    let machine = Machine::new();
    let _servers = machine.start_three(&[LONG_ELECTION_TIMEOUT, "--max-clients=8"]);
    let _second = KillOnDrop(machine.start_alone(4, &[]));
    assert!(wait_for(60, || machine.client(4).ask("DEL nothing") == "0"));
    succeeds(
        &format!("join {} --split --wait --store {}", machine.address(4), machine.peers()),
        "",
    );
    let leader = leader(&machine);
    let mut clients = Vec::new();
    // The leader may still count connections that have just been closed.
    assert!(wait_for(60, || {
        let mut client = machine.client(leader);
        if client.ask("EXISTS a") == "0" {
            clients.push(client);
        }
        clients.len() == 8
    }));
    let named = master(&machine, leader % 3 + 1, leader);
    machine.client(named).expect(&[("SET a 1", "OK")]);
}

#[test]
fn sentinel_ports_name_each_other_and_carry_only_events() {
    let (machine, ports) = (Machine::new(), Machine::new());
    let option = |id| format!("--sentinel-port={}", ports.port(id));
    let start = |id| machine.start(id, &[LONG_ELECTION_TIMEOUT, &option(id)]);
    let mut servers = Vec::from([1, 2, 3].map(|id| KillOnDrop(start(id))));
    for id in 1..=3 {
        let next = format!("port {} ", ports.port(id % 3 + 1));
        assert!(wait_for(60, || ports
            .client(id)
            .ask("SENTINEL SENTINELS mymaster")
            .contains(&next)));
    }
    let leader = leader(&machine);
    let follower = leader % 3 + 1;
    let mut sentinel = ports.client(follower);
    assert!(sentinel.ask("INFO server").contains("redis_mode:sentinel"));
    assert!(sentinel.ask("HELLO 2").contains("mode sentinel"));
    sentinel.expect(&[(WHERE, "127.0.0.1")]);
    assert_eq!(sentinel.ask("ROLE"), "sentinel mymaster");
    let master = format!("master0:name=mymaster,status=ok,address={}", machine.address(leader));
    assert!(wait_for(60, || sentinel.ask("INFO").contains(&master)));
    let id = ports.client(leader).ask("SENTINEL MYID");
    assert!(sentinel.ask("SENTINEL SENTINELS mymaster").contains(&format!("runid {id} ")));
    sentinel.expect(&[("PSUBSCRIBE *", "psubscribe * 1"), ("PING", "pong")]);
    machine.client(follower).expect(&[("PUBLISH +sdown forged", "0")]);

    servers.remove(usize::from(leader) - 1);
    assert!(sentinel.answer().starts_with("pmessage * +sdown master mymaster 127."));
    assert!(sentinel.answer().starts_with("pmessage * +switch-master mymaster 127."));
}

/// Starts one server with users. Its Sentinel port is that of number 2.
fn start_with_users(option: &str) -> (Machine, KillOnDrop) {
    let machine = Machine::new();
    let (file, port) = (machine.path("users"), machine.port(2).to_string());
    fs::write(&file, USERS).unwrap();
    let server = machine.start_alone(1, &["--users-file", &file, "--sentinel-port", &port, option]);
    (machine, KillOnDrop(server))
}

fn expect_only_a_sentinel(client: &mut Client) {
    let others = "GET a,SET a 1,PUBLISH a b,MULTI,SELECT 1,RESET,CLIENT LIST,CLIENT KILL ID 1,\
        MEMBERS,GROUPLINK,BGSAVE,SNAPSHOTPART 1 1,SESSION,CONFIG GET *,SSUBSCRIBE a";
    for command in others.split(',') {
        client.expect(&[(command, "ERR unknown command")]);
    }
    let too_many = format!("SUBSCRIBE{}", " a".repeat(33));
    client.expect(&[(WHERE, "127.0.0.1"), ("CLIENT SETNAME a", "OK"), (&too_many, "ERR a client")]);
}

#[test]
fn the_sentinel_port_needs_a_login_and_has_its_own_limit() {
    let (machine, _server) = start_with_users("--max-sentinel-clients=2");
    let (mut stranger, mut admin) = (machine.client(2), machine.client(2));
    for command in [WHERE, LISTEN, "ROLE", "INFO", "HELLO 3", "PING"] {
        stranger.expect(&[(command, "NOAUTH")]);
    }
    admin.expect(&[("AUTH wrong", "WRONGPASS"), ("AUTH one", "OK")]);
    expect_only_a_sentinel(&mut admin);

    let mut shop = machine.client(2);
    shop.expect(&[("AUTH two", "OK"), (LISTEN, "psubscribe")]);
    stranger.expect_end();
    assert_eq!(machine.client(2).answer(), "ERR max number of clients reached");
    machine.client(1).expect(&[("AUTH two", "OK"), (LISTEN, "psubscribe")]);

    let password = machine.path("password");
    fs::write(&password, "one").unwrap();
    assert!(wait_for(60, || machine.log(1).contains("server 1 leads")));
    let check = format!("status --check {} --password-file {password}", machine.address(1));
    crate::machine::fails(&check, "raise --max-sentinel-clients");
    drop(admin);
    assert!(wait_for(60, || crate::machine::run(&check).0));
}

#[test]
fn an_option_opens_only_the_sentinel_port() {
    let (machine, _server) = start_with_users("--sentinel-without-login");
    let mut client = machine.client(2);
    expect_only_a_sentinel(&mut client);
    client.expect(&[("HELLO 2", "server redis"), (LISTEN, "psubscribe")]);
    machine.client(1).expect(&[(WHERE, "NOAUTH")]);

    let server = machine.start_alone(3, &["--sentinel-without-login"]);
    machine.expect_failure(3, server, "add --sentinel-port");
}
