//! What clients and commands experience when a group is down, full, emptied or overloaded, with real servers.

use crate::groups::{BOTH, expect_soon};
use crate::machine::{Client, Machine, connect, fails, run, stop, succeeds, wait_for};
use crate::monitoring::get;
use kvraft_engine::slots::slot_of;
use std::fs;
use std::io::BufRead;

impl Client {
    pub fn figure(&mut self, name: &str) -> u64 {
        let info = self.ask("INFO");
        let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.unwrap_or_else(|| panic!("{name} isn't in {info}")).parse().unwrap()
    }
}

#[test]
fn an_emptied_group_is_no_success() {
    let machine = Machine::new();
    let [first, second] = machine.two_groups();
    stop(second);
    fs::remove_dir_all(machine.path(2)).unwrap();
    let second = machine.start_group(2, &["--metrics", &machine.address(3)]);
    assert!(wait_for(60, || machine.client(2).figure("taken_for_group") == 1));
    fails(&format!("status --check {}", machine.address(1)), "not all servers are up");
    fails(&format!("status --wait 1s {}", machine.address(1)), "not all servers are up");
    let why = "the servers of a store take it for one of theirs";
    assert!(wait_for(60, || get(connect(machine.port(3)), "/health").contains(why)));
    assert!(get(connect(machine.port(3)), "/health").starts_with("HTTP/1.1 503"));
    fails(&format!("status --check {}", machine.address(2)), why);
    assert!(machine.log(2).contains(why));
    [first, second].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_silent_group_fails_at_once_and_serves_at_once_when_it_is_back() {
    let machine = Machine::new();
    let first = machine.start_group(1, &["--metrics", &machine.address(3)]);
    let second = machine.start_group(2, &[]);
    succeeds(&machine.split(2, 1), "");
    let mut client = machine.client(1);
    assert_eq!([client.ask("SET bar 1"), client.ask("SET foo 2")], ["OK", "OK"]);
    stop(second);
    assert!(wait_for(60, || client.figure("unreachable_groups") == 1));
    // If each waited for three seconds, these would take an hour.
    for _ in 0..600 {
        assert!(client.ask("GET foo").starts_with("NOMAJORITY"));
        assert!(client.ask("SET foo 3").starts_with("UNKNOWN"));
        assert_eq!(client.figure("unreachable_groups"), 1);
    }
    assert!(client.ask("FLUSHALL").contains("no key was deleted"));
    assert_eq!(client.ask("GET bar"), "1");
    let health = get(connect(machine.port(3)), "/health");
    assert!(
        health.starts_with("HTTP/1.1 200") && health.contains("but not for all keys"),
        "{health}"
    );
    succeeds(&format!("status {}", machine.address(1)), "gets no answer from another group");

    let second = machine.start_group(2, &[]);
    succeeds(&format!("status --wait 5m {}", machine.address(1)), "");
    assert_eq!(client.ask(BOTH), "1 2");
    [first, second].into_iter().for_each(stop);
}

#[test]
fn a_group_with_too_many_clients_takes_links() {
    let machine = Machine::new();
    let [first, second] = machine.two_groups();
    [first, second].into_iter().for_each(stop);
    let second = machine.start_group(2, &["--max-clients", "3"]);
    expect_soon(machine.port(2), "GET foo", "2");
    let mut clients = Vec::new();
    assert!(wait_for(60, || {
        let mut client = machine.client(2);
        clients.extend((client.ask("PING") == "PONG").then_some(client));
        clients.len() == 3
    }));
    let first = machine.start_group(1, &[]);
    expect_soon(machine.port(1), BOTH, "1 2");
    assert_eq!(machine.client(2).ask("GET foo"), "ERR max number of clients reached");
    let mut line = String::new();
    machine.client(2).0.read_line(&mut line).unwrap();
    assert_eq!(
        line, "-ERR max number of clients reached\r\n",
        "also for a client that sends nothing"
    );
    let backup = format!("backup {} {}", machine.path("backup"), machine.address(2));
    succeeds(&backup, "");
    clients.pop();
    expect_soon(machine.port(2), "PING", "PONG");
    [first, second].into_iter().for_each(stop);
}

#[test]
fn slots_are_refused_before_they_fill_a_group() {
    let machine = Machine::new();
    let servers = [(1, "3MB"), (2, "3MB"), (3, "1MB")];
    let servers =
        servers.map(|(number, limit)| machine.start_group(number, &["--max-data", limit]));
    succeeds(&machine.split(2, 1), "");
    let (mut client, store) = (machine.client(1), format!("--store {}", machine.address(1)));
    for command in ["SETRANGE bar 1499999 x", "SETRANGE {foo}\\x01 1399999 x"] {
        assert!(client.ask(command).ends_with("00000"), "{command}");
    }
    let version = client.figure("plan_version");
    let why = "group 1 has no room: it would grow from 1.5 MB to 2.9 MB, but";
    fails(&format!("leave 2 {store}"), why);
    fails(&format!("move 12182 --to 1 {store}"), why);
    succeeds(
        &format!("status --slots=1 {store}"),
        "one of its keys\n5061   1                1      1500067  bar\n",
    );
    assert!(run(&format!("status --slots --json {store}")).1.contains("\"slot\": 12182"));
    assert_eq!(client.figure("plan_version"), version);
    succeeds(&format!("move 12183-16383 --to 1 --wait {store}"), "in their places");
    assert_eq!(client.ask("SETRANGE {bar}2 999999 x"), "1000000");

    let [large, small] = [4, 5].map(|number| machine.start_group(number, &["--max-data", "1MB"]));
    assert_eq!(machine.client(4).ask("SETRANGE bar 1999999 x"), "2000000");
    fails(&machine.split(5, 4), "the new group has no room");
    // Half of the data would fit, but all of it is in one slot.
    assert_eq!(machine.client(4).ask("DEL bar"), "1");
    assert_eq!(machine.client(4).ask("SETRANGE foo 1499999 x"), "1500000");
    fails(&machine.split(5, 4), "from 0 bytes to 1.5 MB");
    assert!(!machine.client(4).text("INFO").contains("plan_version"));
    servers.into_iter().chain([large, small]).for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_long_value_is_passed_on_once_for_each_read() {
    const CLIENTS: u64 = 40;
    let machine = Machine::new();
    let servers = machine.two_groups();
    let mut client = machine.client(1);
    assert_eq!(client.ask("SETRANGE foo 3999999 x"), "4000000");
    let before = client.figure("forwarded_requests");
    let mut readers: Vec<_> = (0..CLIENTS).map(|_| machine.client(1)).collect();
    for reader in &mut readers {
        reader.send("GET foo");
    }
    let served = readers.iter_mut().filter_map(|it| it.value().ok()).count() as u64;
    // On a very slow machine, the other group may not answer for seconds. Its reads then fail, and are repeated.
    assert!(served < CLIENTS || client.figure("forwarded_requests") - before == CLIENTS);
    servers.into_iter().for_each(stop);
}

#[test]
fn random_keys_come_from_all_groups() {
    let machine = Machine::new();
    let servers = machine.two_groups();
    let mut client = machine.client(1);
    client.send(&(0..5_000).map(|it| format!("SET {it} 1")).collect::<Vec<_>>().join("\r\n"));
    assert!((0..5_000).all(|_| client.answer() == "OK"));
    let second = (0..200).filter(|_| slot_of(client.ask("RANDOMKEY").as_bytes()) >= 8_192).count();
    assert!((50..150).contains(&second), "{second} of 200");
    servers.into_iter().for_each(stop);
}

#[test]
fn a_write_that_has_never_left_finds_the_new_owner_of_its_slot() {
    let machine = Machine::new();
    let [first, second] = machine.two_groups();
    let third = machine.start_group(3, &[]);
    succeeds(&machine.split(3, 1), "");
    let [mut near, mut new] = [1, 3].map(|number| machine.client(number));
    let served = new.figure("served_slots");
    succeeds(&format!("move 12182 --to 3 --store {}", machine.address(1)), "");
    assert!(wait_for(60, || new.figure("served_slots") > served));
    stop(second);
    // After this, the first server knows that its link has ended.
    assert_eq!(near.ask("GET bar"), "1");
    assert_eq!(near.ask("INCR foo"), "3");
    [first, third].into_iter().for_each(stop);
}

#[test]
fn a_wait_fails_if_another_command_undoes_its_change() {
    let machine = Machine::new();
    let [first, second] = machine.two_groups();
    let (mut client, store) = (machine.client(1), format!("--store {}", machine.address(1)));
    let version = client.figure("plan_version");
    // No move ends until it is back.
    stop(second);
    let second = std::thread::scope(|scope| {
        scope.spawn(|| fails(&format!("move 5061 --to 2 --wait {store}"), "undoes this command"));
        assert!(wait_for(60, || client.figure("plan_version") > version));
        succeeds(&format!("move 5061 --to 1 {store}"), "");
        assert_eq!(client.figure("plan_version"), version + 2);
        machine.start_group(2, &[])
    });
    expect_soon(machine.port(2), BOTH, "1 2");
    [first, second].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn each_wait_fails_if_a_group_is_given_up_meanwhile() {
    let machine = Machine::new();
    let [first, second] = machine.two_groups();
    let third = machine.start_group(3, &[]);
    let (mut client, store) = (machine.client(1), format!("--store {}", machine.address(1)));
    // No command ends until it is given up.
    stop(second);
    let commands =
        [machine.split(3, 1), format!("leave 2 {store}"), format!("move 0 --to 3 --wait {store}")];
    std::thread::scope(|scope| {
        for command in &commands {
            let version = client.figure("plan_version");
            scope.spawn(move || fails(command, "are LOST"));
            assert!(wait_for(60, || client.figure("plan_version") > version), "{command}");
        }
        succeeds(&format!("leave 2 --lost {store}"), "Never start its servers again");
    });
    assert_eq!(client.ask(BOTH), "1 nil");
    succeeds(&format!("leave 2 {store}"), "If it was given up");
    [first, third].into_iter().for_each(stop);
}
