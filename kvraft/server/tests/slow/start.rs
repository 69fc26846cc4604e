//! `kvraft start` takes the same options through the life of a cluster.

use crate::machine::{KillOnDrop, Machine, fails, program, short_log, stop, succeeds, wait_for};
use crate::members::settle;
use std::fs::{self, File};
use std::process::{Child, Stdio};

/// Starts a server of three, with two spare ones.
fn start(machine: &Machine, number: u16, more: &[&str]) -> Child {
    start_in(machine, number, &machine.path(number), more)
}

fn start_in(machine: &Machine, number: u16, folder: &str, more: &[&str]) -> Child {
    let mut command = program();
    command.args(["start", "--stop-with-input", "--record", "--id", &number.to_string()]);
    command.args(["--data", folder]).args(more).env("KVRAFT_PEERS", machine.peers());
    command.args(short_log(more));
    command.env("KVRAFT_SPARE_PEERS", [4, 5].map(|it| machine.address(it)).join(","));
    let log = File::create(format!("{folder}.log")).unwrap();
    command.stdin(Stdio::piped()).stderr(log).spawn().unwrap()
}

fn expect_log(machine: &Machine, folder: &str, part: &str) {
    let log = || fs::read_to_string(machine.path(folder) + ".log").unwrap();
    assert!(wait_for(120, || log().contains(part)), "{}", log());
}

/// Founds a cluster that has the key `a`.
fn found(machine: &Machine) -> [Child; 3] {
    let servers = [1, 2, 3].map(|number| start(machine, number, &[]));
    succeeds(&format!("status --wait 2m {}", machine.peers()), "");
    assert!(wait_for(60, || machine.client(1).ask("SET a 1") == "OK"));
    servers
}

fn expect_data(machine: &Machine, number: u16) {
    settle(machine, number);
    assert!(wait_for(60, || machine.client(number).ask("GET a") == "1"));
}

fn lose_volume(machine: &Machine, number: u16, server: Child) {
    drop(KillOnDrop(server));
    fs::remove_dir_all(machine.path(number)).unwrap();
}

fn voters(machine: &Machine) -> usize {
    machine.client(1).ask("MEMBERS").matches("voter").count()
}

#[test]
fn a_server_without_data_waits_for_a_cluster_that_is_down() {
    let machine = Machine::new();
    let [first, second, third] = found(&machine);
    stop(first);
    stop(second);
    lose_volume(&machine, 3, third);
    let third = start(&machine, 3, &[]);
    expect_log(&machine, "3", "needs all others to start");
    let others = [1, 2].map(|number| start(&machine, number, &[]));
    expect_log(&machine, "3", "joins the cluster as server 4");
    expect_data(&machine, 3);

    // A second container with the same options leaves the first alone.
    let copy = start_in(&machine, 3, &machine.path("copy"), &[]);
    expect_log(&machine, "copy", "another server runs at");
    stop(copy);
    assert!(machine.client(1).ask("MEMBERS").contains("highest 4"));
    stop(third);
    others.into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn two_empty_servers_found_no_second_cluster() {
    let machine = Machine::new();
    let [first, second, third] = found(&machine);
    stop(first);
    lose_volume(&machine, 2, second);
    lose_volume(&machine, 3, third);
    let empty = [2, 3].map(|number| start(&machine, number, &[]));
    for folder in ["2", "3"] {
        expect_log(&machine, folder, "founds a new cluster if all");
    }
    fails(&format!("status --wait 3s {}", machine.peers()), "");
    let first = start(&machine, 1, &[]);
    expect_log(&machine, "2", "If the majority is gone for good");
    empty.into_iter().for_each(stop);
    stop(first);
    for number in [2, 3] {
        let identity = fs::read_to_string(machine.path(number) + "/cluster").unwrap_or_default();
        assert!(!identity.starts_with("cluster"), "{identity}");
    }
}

#[test]
#[ignore = "long"]
fn spare_servers_come_and_go_with_their_old_directories() {
    let machine = Machine::new();
    let servers = found(&machine);
    let [fourth, fifth] = [4, 5].map(|number| start(&machine, number, &[]));
    expect_data(&machine, 4);
    expect_data(&machine, 5);
    assert!(wait_for(60, || voters(&machine) == 5));
    succeeds(&format!("backup {} {}", machine.path("file"), machine.address(4)), "");

    let shrink = format!("shrink --wait 2m {}", machine.peers());
    fails(&format!("{shrink},127.0.0.1:1"), "127.0.0.1:1 isn't a voter, so nothing is removed");
    // Only one of the two learns of its removal.
    stop(fifth);
    let hasty = shrink.replace("--wait 2m", "--wait 1s");
    fails(&format!("{hasty},{}", machine.address(5)), "is to stay, but doesn't answer");
    succeeds(&shrink, &format!("at {} is removed", machine.address(4)));
    expect_log(&machine, "4", "has been removed");
    stop(fourth);
    assert!(wait_for(60, || voters(&machine) == 3));
    succeeds(&shrink, "");

    let spares = [4, 5].map(|number| start(&machine, number, &[]));
    for number in [4, 5] {
        expect_log(&machine, &number.to_string(), "because the cluster has removed");
        expect_data(&machine, number);
    }
    spares.into_iter().chain(servers).for_each(stop);
}

#[test]
#[ignore = "long"]
fn servers_that_must_not_be_empty_wait_for_a_restore() {
    let (machine, file) = (Machine::new(), "file");
    let servers = found(&machine);
    succeeds(&format!("backup {} {}", machine.path(file), machine.peers()), "");
    for (number, server) in (1..).zip(servers) {
        lose_volume(&machine, number, server);
    }
    let servers = [1, 2, 3, 4].map(|number| start(&machine, number, &["--never-empty"]));
    for number in 1..=3 {
        expect_log(&machine, &number.to_string(), "it has --never-empty");
    }
    for number in 1..=3 {
        succeeds(&format!("restore {} {}", machine.path(file), machine.path(number)), "restored");
    }
    for number in 1..=4 {
        expect_data(&machine, number);
    }
    servers.into_iter().for_each(stop);
}

#[test]
fn only_the_first_installation_founds_a_cluster() {
    let machine = Machine::new();
    let (address, backups) = (Machine::new().address(1), machine.path("backups"));
    let start_all =
        || [1, 2, 3].map(|it| start(&machine, it, &["--never-empty", "--init-at", &address]));
    let init = format!("init --listen {address} --remember-in {backups} {}", machine.peers());
    fails(&init, "can't use");
    fs::create_dir(&backups).unwrap();
    let servers = start_all();
    expect_log(&machine, "1", "no 'kvraft init' at");
    succeeds(&init, "The cluster runs");
    assert!(wait_for(60, || machine.client(1).ask("SET a 1") == "OK"));
    let file = format!("{backups}/a.backup");
    succeeds(&format!("backup {file} {}", machine.peers()), "");

    for (number, server) in (1..).zip(servers) {
        lose_volume(&machine, number, server);
    }
    let servers = start_all();
    succeeds(&init, "shows that a cluster has run");
    // An installation of an earlier version has backups, but no marker.
    fs::remove_file(format!("{backups}/.kvraft-has-run")).unwrap();
    succeeds(&init, "a.backup shows that a cluster has run");
    for number in 1..=3 {
        expect_log(&machine, &number.to_string(), "no 'kvraft init' at");
    }
    for number in 1..=3 {
        succeeds(&format!("restore {file} {}", machine.path(number)), "restored");
    }
    expect_data(&machine, 1);
    servers.into_iter().for_each(stop);
}

#[test]
fn a_cluster_that_refuses_the_password_of_init_gets_no_more_permits() {
    let machine = Machine::new();
    let (address, password) = (Machine::new().address(1), machine.path("password"));
    fs::write(&password, "secret").unwrap();
    let _server = KillOnDrop(machine.start_alone(1, &["--password-file", &password]));
    let backups = machine.path("backups");
    fs::create_dir(&backups).unwrap();
    let init = format!("init --listen {address} --remember-in {backups} {}", machine.address(1));
    fails(&init, "password");
    succeeds(&init, "the servers get no new one");
}

#[test]
#[ignore = "long"]
fn a_restore_does_not_get_into_a_directory_that_is_being_filled() {
    let machine = Machine::new();
    let (file, folder) = (machine.path("file"), machine.path("new"));
    let [first, second, third] = found(&machine);
    succeeds(&format!("backup {file} {}", machine.peers()), "");
    let filled = runtime::fill_new_folder(folder.as_ref(), |_| {
        fails(&format!("restore {file} {folder}"), "another process is preparing");
        Ok(())
    });
    assert_eq!(filled, Ok(()));

    lose_volume(&machine, 3, third);
    succeeds(&format!("restore {file} {}", machine.path(3)), "restored");
    let _third = KillOnDrop(start(&machine, 3, &[]));
    expect_log(&machine, "3", "has a backup, but a cluster runs");
    [first, second].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_server_with_users_joins_with_the_password_of_an_admin() {
    let machine = Machine::new();
    let [users, password, wrong] = ["users", "password", "wrong"].map(|name| machine.path(name));
    fs::write(&users, "[ops]\npasswords = ['secret']\nrole = 'admin'").unwrap();
    fs::write(&password, "secret").unwrap();
    fs::write(&wrong, "guess").unwrap();
    let start_with = |number, password| {
        start(&machine, number, &["--users-file", &users, "--password-file", password])
    };
    let status = format!("status --wait 2m {} --password-file {password}", machine.peers());
    let [first, second, third] = [1, 2, 3].map(|number| start_with(number, &password));
    succeeds(&status, "");
    lose_volume(&machine, 3, third);
    let third = start_with(3, &wrong);
    expect_log(&machine, "3", "for a server that runs, but refuses it");
    stop(third);
    let third = start_with(3, &password);
    expect_log(&machine, "3", "joins the cluster as server 4");
    succeeds(&status, "");
    [first, second, third].into_iter().for_each(stop);
}

#[test]
fn options_that_could_mix_up_servers_are_refused() {
    let machine = Machine::new();
    let (folder, peers) = (machine.path(1), machine.peers());
    let start = format!("start --data {folder} --peers {peers}");
    fails(&format!("{start} --id 1 --spare-peers a:1,b:1,c:1"), "spare servers must be fewer");
    fails(&format!("{start} --id db9"), "in --peers or --spare-peers");
    let twice = format!("start --data {folder} --id a --peers a:1,b:1 --spare-peers a:1");
    fails(&twice, "'a' is the host of 2 servers");
    fails(&format!("{start} --id 1 --users-file users"), "the password of an admin");
    found(&machine).into_iter().for_each(stop);
    fails(&format!("{start} --id 2"), &format!("belongs to the server at {}", machine.address(1)));
}

#[test]
fn add_leaves_a_restored_directory_to_its_new_cluster() {
    let machine = Machine::new();
    let servers = found(&machine);
    let (file, folder) = (machine.path("file"), machine.path("restored"));
    succeeds(&format!("backup {file} {}", machine.peers()), "");
    succeeds(&format!("restore {file} {folder}"), "");
    let add = format!("add {} {folder} --cluster {}", machine.address(1), machine.peers());
    fails(&add, "isn't empty");
    servers.into_iter().for_each(stop);
    succeeds(&add, "no server is added");
}
