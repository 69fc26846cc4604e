//! Servers that answer as Sentinels.

use crate::machine::{Machine, wait_for};

const WHERE: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME any-name";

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

/// Returns the number of the leader, without the command `SENTINEL`.
fn leader(machine: &Machine) -> u16 {
    let leads = |it: &u16| machine.client(*it).ask("INFO").contains(&format!("leader_id:{it}"));
    (1..=3).find(leads).unwrap()
}

#[test]
fn clients_find_the_leader_and_hear_of_the_next_one() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&["--master-names", "jobs, cache"]);
    let leader = leader(&machine);
    let follower = leader % 3 + 1;
    let mut sentinel = machine.client(follower);
    let masters = sentinel.ask("SENTINEL MASTERS");
    for part in ["name jobs ip 127.0.0.1 port", "name cache ", "flags master ", "sentinels 2"] {
        assert!(masters.contains(part), "{masters}");
    }
    assert_eq!(sentinel.ask("SENTINEL SENTINELS x").matches("flags sentinel").count(), 2);
    sentinel.expect(&[
        ("SENTINEL MASTER x", "name x ip 127.0.0.1"),
        ("PUBLISH +switch-master forged", "ERR only the servers"),
        ("SUBSCRIBE +switch-master", "subscribe"),
    ]);

    // This one is never asked for the master.
    let mut other = machine.client(follower % 3 + 1);
    other.expect(&[("SUBSCRIBE +switch-master", "subscribe")]);

    servers.remove(usize::from(leader) - 1);
    let port = machine.port(master(&machine, follower, leader));
    assert!(other.answer().starts_with("message +switch-master cache "));
    let expected = format!("x 127.0.0.1 {} 127.0.0.1 {port}", machine.port(leader));
    while !sentinel.answer().ends_with(&expected) {}
}

#[test]
fn a_leader_that_is_cut_off_disconnects_the_clients_that_were_sent_to_it() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&[]);
    let leader = leader(&machine);
    // The leader itself is never asked.
    master(&machine, leader % 3 + 1, 0);
    let (mut client, mut monitor) = (machine.client(leader), machine.client(leader));
    client.expect(&[("SET a 1", "OK")]);
    // The follower tells the leader with a call, which is the leader's first.
    assert!(wait_for(60, || !monitor.ask("INFO clients").contains("rounds:0")));

    let _leader = servers.remove(usize::from(leader) - 1);
    servers.clear();
    client.expect_end();
    monitor.expect(&[(WHERE, "nil"), ("SENTINEL MASTER x", "ERR No such master")]);
    assert_eq!(monitor.ask("SENTINEL MASTERS"), "");
}
