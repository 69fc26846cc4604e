//! The operator's commands, while servers are frozen or elect a leader.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "the servers are real")]

use crate::import::start_redis;
use crate::machine::{KillOnDrop, Machine, connect, fails, program, start_new, succeeds, wait_for};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use support::{deadline, or_skip};

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    /// All servers are frozen until each command has said that it waits.
    Freeze,
    /// The leader, whose address is the first, is frozen until the commands have ended. For
    /// commands that need all servers, it is frozen until another server leads.
    Election,
}

/// Commands that run at the same time, each with a part of its output. `DIR` is a directory,
/// `FOLLOWER` a server's number, `PEERS` the cluster, and `SPARE` a free address.
type Round<'a> = &'a [(&'a str, &'a str)];

fn signal(name: &str, servers: &[&KillOnDrop]) {
    let ids = servers.iter().map(|it| it.0.id().to_string());
    assert!(Command::new("kill").arg(name).args(ids).status().unwrap().success());
}

fn find_leader(machine: &Machine, asked: u16, except: u16) -> u16 {
    deadline::until_some(|| {
        let leader = u16::try_from(machine.client(asked).figure("leader_id")).unwrap();
        (leader != 0 && leader != except).then_some(leader)
    })
}

fn run_round(machine: &Machine, servers: &[KillOnDrop], fault: Fault, round: Round<'_>) {
    let leader = find_leader(machine, 1, 0);
    let follower = leader % 3 + 1;
    let peers = [leader, follower, follower % 3 + 1].map(|it| machine.address(it)).join(",");
    let frozen = match fault {
        Fault::Freeze => servers.iter().collect(),
        Fault::Election => vec![&servers[usize::from(leader) - 1]],
    };
    signal("-STOP", &frozen);
    let mut running = Vec::new();
    for (number, (line, expected)) in round.iter().enumerate() {
        let line = line.replace("PEERS", &peers).replace("SPARE", &machine.address(4));
        let line = line.replace("FOLLOWER", &follower.to_string());
        let path = format!("{}-{number}", machine.path("output"));
        let file = File::create(&path).unwrap();
        let mut command = program();
        command.args(line.split(' ').map(|it| it.replace("DIR", &machine.path(""))));
        command.env_remove("REDISCLI_AUTH").stdout(file.try_clone().unwrap()).stderr(file);
        running.push((KillOnDrop(command.spawn().unwrap()), line, path, *expected));
    }
    let expect = |line: &str, path: &str, part: &str| {
        let output = || fs::read_to_string(path).unwrap();
        assert!(wait_for(60, || output().contains(part)), "{line}: {}", output());
    };
    let needs_all = round.iter().any(|it| it.0.starts_with("shrink") || it.0.starts_with("status"));
    if fault == Fault::Freeze || needs_all {
        for (_, line, path, _) in &running {
            expect(line, path, "waits");
        }
        if fault == Fault::Election {
            find_leader(machine, follower, leader);
        }
        signal("-CONT", &frozen);
    }
    for (process, line, path, expected) in &mut running {
        expect(line, path, expected);
        if !line.starts_with("start") {
            let status = deadline::wait(&mut process.0);
            assert!(status.success(), "{line}: {}", fs::read_to_string(path).unwrap());
        }
    }
    signal("-CONT", &frozen);
    if fault == Fault::Election && !needs_all {
        // The next round must not take the deposed leader for the present one.
        find_leader(machine, leader, leader);
    }
}

/// Runs the rounds through each fault, with a cluster of its own. `prepare` returns what else runs.
fn run_rounds<T>(rounds: &[Round<'_>], prepare: impl Fn(&Machine) -> T + Sync) {
    thread::scope(|scope| {
        for fault in [Fault::Freeze, Fault::Election] {
            let prepare = &prepare;
            scope.spawn(move || {
                let machine = Machine::new();
                let servers = machine.start_three(&[]);
                let _others = prepare(&machine);
                for round in rounds {
                    run_round(&machine, &servers, fault, round);
                }
            });
        }
    });
}

#[test]
fn changes_of_the_membership_outlast_a_freeze_and_an_election() {
    let start = "start --id 4 --peers PEERS --spare-peers SPARE --data DIR/c --log-limit 1MiB";
    let rounds: [Round<'_>; 6] = [
        &[("status --wait 2m PEERS", "leader")],
        &[("add SPARE DIR/a --cluster PEERS", "server 4")],
        &[("remove 4 --cluster PEERS", "is removed"), ("lead FOLLOWER --cluster PEERS", "leads")],
        &[("add SPARE DIR/b --cluster PEERS", "server 5")],
        &[("shrink PEERS", "Server 5 at")],
        &[(start, "joins the cluster as server 6")],
    ];
    run_rounds(&rounds, |_| ());
}

#[test]
fn changes_of_the_groups_outlast_a_freeze_and_an_election() {
    let rounds: [Round<'_>; 4] = [
        &[("join SPARE --split --cluster PEERS --wait", "All slots are in their places")],
        &[
            ("move 0-99 --to 2 --cluster PEERS", "slots 0-99,"),
            ("balance --cluster PEERS", "group 2"),
        ],
        &[("backup DIR/file PEERS", " MB")],
        &[("leave 2 --cluster PEERS", "Group 2 has left")],
    ];
    run_rounds(&rounds, |machine| KillOnDrop(machine.start_alone(4, &[])));
}

#[test]
fn a_backup_and_a_restore_outlast_a_freeze_and_an_election() {
    let restore = "restore DIR/old --database 0 --into 1 --cluster PEERS";
    run_rounds(&[&[("backup DIR/new --verify PEERS", " MB"), (restore, "copied: 1")]], |machine| {
        deadline::until(|| machine.client(1).ask("SET a 1") == "OK");
        succeeds(&format!("backup {} {}", machine.path("old"), machine.peers()), "");
    });
}

#[test]
fn an_import_and_an_export_outlast_a_freeze_and_an_election() {
    let (other, _redis, mut redis) = or_skip!(start_redis(&[]));
    redis.expect(&[("SELECT 1", "OK"), ("RPUSH list a b", "2")]);
    let import = format!("import {} --database 1 --cluster PEERS", other.address(5));
    let export = format!("export {} --database 0 --replace --cluster PEERS", other.address(5));
    // An import would warn of the writes of an export.
    run_rounds(&[&[(&import, "copied: 1")]], |_| ());
    run_rounds(&[&[(&export, "copied: 1")]], |machine| {
        deadline::until(|| machine.client(1).ask("SET a 1") == "OK");
    });
    redis.expect(&[("SELECT 0", "OK"), ("GET a", "1")]);
}

#[test]
fn a_command_gives_up_at_its_timeout() {
    let (machine, _, server) = start_new(&[]);
    let server = KillOnDrop(server);
    signal("-STOP", &[&server]);
    for command in [&format!("backup {}", machine.path("file")), "lead 1", "balance"] {
        let line = format!("{command} --timeout 500ms --cluster {}", machine.address(1));
        fails(&line, "gave up after 500ms");
    }
}

/// Returns the address of a relay to a port. It closes the connection that sends a word for the
/// second time, after it has called `on_failure`. Also returns how often the word was sent.
fn relay_that_fails_once(
    port: u16,
    word: &'static str,
    on_failure: impl Fn() + Clone + Send + 'static,
) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, count) = (listener.local_addr().unwrap().to_string(), Arc::default());
    let shared: Arc<AtomicUsize> = Arc::clone(&count);
    thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let (mut server, count) = (connect(port), shared.clone());
            let (mut from, mut to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut to));
            let on_failure = on_failure.clone();
            thread::spawn(move || {
                let mut bytes = [0; 4096];
                while let Ok(length @ 1..) = client.read(&mut bytes) {
                    let has_word = String::from_utf8_lossy(&bytes[..length]).contains(word);
                    let fails = has_word && count.fetch_add(1, Ordering::Relaxed) == 1;
                    if fails {
                        on_failure();
                    }
                    if fails || server.write_all(&bytes[..length]).is_err() {
                        break;
                    }
                }
                [client, server].map(|it| it.shutdown(Shutdown::Both))
            });
        }
    });
    (address, count)
}

#[test]
fn a_backup_and_an_export_go_on_if_their_server_fails_in_the_middle() {
    let machine = Machine::new();
    let _servers = machine.start_three(&["--log-limit=8MiB"]);
    let fill = "EVAL \"for i = 1, 3000 do redis.call('SETRANGE', i, 999, 'x') end\" 0";
    deadline::until(|| machine.client(1).ask(fill) == "nil");
    let leader = find_leader(&machine, 1, 0);
    let follower = leader % 3 + 1;

    let (relay, parts) = relay_that_fails_once(machine.port(follower), "SNAPSHOTPART", || ());
    succeeds(&format!("backup {} {relay}", machine.path("file")), "waits up to 30s");
    assert!(parts.load(Ordering::Relaxed) > 2);
    succeeds(&format!("verify {}", machine.path("file")), "3000 keys");

    let (other, _redis, mut redis) = or_skip!(start_redis(&[]));
    let (relay, _) = relay_that_fails_once(machine.port(follower), "SCAN", || ());
    let cluster = format!("--cluster {relay},{}", machine.address(leader));
    succeeds(&format!("export {} {cluster}", other.address(5)), "waits up to 30s");
    redis.expect(&[("DBSIZE", "3000")]);
}

/// A new leader answers a waiting read before its follower knows that the last write is committed.
#[test]
fn an_export_that_begins_in_an_election_does_not_warn_of_the_write_before_it() {
    let (other, _redis, _) = or_skip!(start_redis(&[]));
    let machine = Machine::new();
    let servers = machine.start_three(&[]);
    let leader = find_leader(&machine, 1, 0);
    let mut client = machine.client(leader);
    deadline::until(|| client.ask("SET a 1") == "OK");
    signal("-STOP", &[&servers[usize::from(leader) - 1]]);
    thread::scope(|scope| {
        for follower in (1..=3).filter(|it| *it != leader) {
            let (redis, cluster) = (other.address(5), machine.address(follower));
            let export = format!("export {redis} --replace --cluster {cluster}");
            scope.spawn(move || succeeds(&export, "copied: 1"));
        }
    });
}

#[test]
fn an_import_at_a_follower_that_lags_does_not_warn_of_deleted_keys() {
    let (other, _redis, _) = or_skip!(start_redis(&[]));
    let machine = Machine::new();
    let servers = machine.start_three(&[]);
    let leader = find_leader(&machine, 1, 0);
    let follower = leader % 3 + 1;
    let mut client = machine.client(leader);
    deadline::until(|| client.ask("SELECT 1") == "OK" && client.ask("SET a 1") == "OK");
    deadline::until(|| machine.client(follower).ask("INFO").contains("db1:"));
    signal("-STOP", &[&servers[usize::from(follower) - 1]]);
    let write = format!("SET a {}", "x".repeat(60_000));
    for _ in 0..500 {
        client.ask(&write);
    }
    deadline::until(|| client.ask("FLUSHALL") == "OK");
    signal("-CONT", &[&servers[usize::from(follower) - 1]]);
    let (redis, cluster) = (other.address(5), machine.address(follower));
    succeeds(&format!("import {redis} --cluster {cluster}"), "copied: 0");
}

#[test]
fn a_restore_waits_for_a_server_that_freezes_during_its_checks() {
    let (machine, port, server) = start_new(&[]);
    let server = Arc::new(KillOnDrop(server));
    deadline::until(|| machine.client(1).ask("SET a 1") == "OK");
    let (file, output) = (machine.path("file"), machine.path("output"));
    succeeds(&format!("backup {file} {}", machine.address(1)), "");

    let to_freeze = Arc::downgrade(&server);
    let freeze = move || signal("-STOP", &[&to_freeze.upgrade().unwrap()]);
    let (relay, _) = relay_that_fails_once(port, "proto-max-bulk-len", freeze);
    let mut command = program();
    command.args(["restore", &file, "--database=0", "--replace", "--cluster", &relay]);
    let mut restore = KillOnDrop(command.stderr(File::create(&output).unwrap()).spawn().unwrap());
    let output = || fs::read_to_string(&output).unwrap();
    assert!(wait_for(60, || output().contains("no majority of the cluster")), "{}", output());
    signal("-CONT", &[&server]);
    assert!(deadline::wait(&mut restore.0).success(), "{}", output());
}
