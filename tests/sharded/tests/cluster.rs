//! Runs the solution of lab 4 as twelve processes.
//!
//! No check depends on speed: a command that times out counts as unknown, or is repeated.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![cfg(unix)]
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the servers are real")]

#[path = "../../handout/tests/cluster/running.rs"]
mod running;
#[path = "../../handout/tests/cluster/writers.rs"]
mod writers;

use running::{Cluster, ask, ask_until_answered, has_redis_cli, redis_cli, without_numbers};
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use support::deadline;
use support::ports::free_ports;
use tempfile::TempDir;
use writers::{Writer, check_appends};

const SERVERS: u16 = 12;

/// One key in each shard.
const KEYS: [&str; 10] = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"];

/// The directory and the ports of a cluster.
struct Machine {
    home: TempDir,
    port: u16,
    /// One test runs at a time. A starting process briefly holds the sockets of other threads, so
    /// their launchers could find a port in use.
    _turn: MutexGuard<'static, ()>,
}

impl Machine {
    fn new() -> Self {
        static TURN: Mutex<()> = Mutex::new(());
        let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        Self { home: tempfile::tempdir().unwrap(), port: free_ports(2 * SERVERS), _turn: turn }
    }

    fn data(&self) -> PathBuf {
        self.home.path().join(format!("cluster-{}", self.port))
    }

    /// Returns the command that starts the cluster. Its servers take many snapshots.
    fn launcher(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sharded"));
        command.current_dir(self.home.path());
        command.args(["--max-raft-state", "3000", "--port", &self.port.to_string()]);
        command
    }

    fn start(&self) -> Cluster {
        Cluster::start(self.launcher(), self.port, SERVERS.into())
    }

    /// Repeats a command until it is answered.
    fn ask(&self, command: &str) -> String {
        ask_until_answered(self.port, &command.split(' ').collect::<Vec<_>>())
    }

    /// Repeats a command until its reply has this text.
    fn wait_for(&self, command: &str, text: &str) {
        let words = command.split(' ').collect::<Vec<_>>();
        deadline::until(|| ask(self.port, &words).is_some_and(|reply| reply.contains(text)));
    }

    /// Changes the configuration. The master refuses the repetition of a change that has happened.
    fn change(&self, command: &str) {
        let reply = self.ask(command);
        assert!(reply.starts_with("+OK") || reply.starts_with("-ERR group"), "{command}: {reply}");
    }

    /// Kills the server that `SERVERS` names as the leader of a group or the master. Returns it.
    fn kill_leader(&self, cluster: &mut Cluster, of: &str) -> usize {
        let leader = deadline::until_some(|| {
            let reports = self.ask("SERVERS");
            (0..SERVERS.into()).find(|server| {
                let process = cluster.process_of(*server);
                reports.contains(&format!("n{server} ({of}): process {process}, leader"))
            })
        });
        cluster.kill(leader);
        leader
    }
}

/// Stops a cluster that must not have failed. Returns its output.
fn stop(mut cluster: Cluster) -> String {
    cluster.close_input();
    let (status, said) = cluster.wait();
    assert!(status.success(), "{said}");
    said
}

#[test]
fn answered_appends_survive_kills_while_groups_join_and_leave() {
    let machine = Machine::new();
    let mut cluster = machine.start();
    machine.change("JOIN 100");
    let hosts = [1, 3, 7, 11];
    let writers = hosts.map(|server| Writer::start(machine.port + server, &KEYS));
    let wait_for_writers = |down: &[usize]| {
        for (host, writer) in hosts.into_iter().zip(&writers) {
            if !down.contains(&host.into()) {
                writer.wait_for_progress();
            }
        }
    };
    wait_for_writers(&[]);
    for (change, victims, groups) in [
        ("JOIN 101", ["group 100", "master"], 2),
        ("JOIN 102", ["group 102", "group 101"], 3),
        ("LEAVE 100", ["group 100", "master"], 2),
        ("MOVE 0 102", ["group 101", "group 102"], 2),
        ("LEAVE 101", ["group 102", "master"], 1),
        ("JOIN 100 101", ["group 102", "group 100"], 3),
    ] {
        machine.change(change);
        let down = victims.map(|of| machine.kill_leader(&mut cluster, of));
        wait_for_writers(&down);
        cluster.restart(&down);
        assert_eq!(machine.ask("QUERY").matches("shards").count(), groups, "{change}");
    }
    // The servers end with the launcher, in the middle of appends and a change.
    machine.change("LEAVE 102");
    cluster.signal_launcher("-KILL");
    cluster.wait();
    let cluster = machine.start();
    wait_for_writers(&[]);
    assert!(machine.ask("QUERY").ends_with("group 102: not joined"));

    let answered = writers.map(Writer::stop);
    for (reader, key) in (machine.port..).zip(KEYS) {
        check_appends(reader, key, &answered);
    }
    stop(cluster);
}

#[test]
fn errors_say_what_to_do() {
    let machine = Machine::new();
    let mut cluster = machine.start();
    for (command, expected) in [
        ("SET a 1", "-CLUSTERDOWN configuration 0 has no groups. Add one with JOIN 100"),
        ("LEAVE 101", "-ERR group 101 hasn't joined"),
        ("MOVE 3 102", "-ERR group 102 hasn't joined"),
        ("JOIN 100 103", "-ERR there is no group '103': use 100 to 102"),
        ("JOIN \r\n+OK", "-ERR there is no group '\\r\\n+OK'"),
        ("MOVE 10 100", "-ERR there is no shard '10': use 0 to 9"),
        ("QUERY 99999999999999999999", "-ERR invalid configuration '99999999999999999999'"),
        ("JOIN", "-ERR wrong number of arguments: use JOIN group"),
        ("DEL a", "-ERR unknown command 'DEL': use GET, SET, APPEND, JOIN"),
    ] {
        let reply = machine.ask(command);
        assert!(reply.starts_with(expected), "{command}: {reply}");
    }
    machine.change("JOIN 100");
    assert!(machine.ask("JOIN 100").starts_with("-ERR group 100 has already joined"));
    assert_eq!(machine.ask("MOVE 0 100"), "+OK still configuration 1");
    assert!(machine.ask("QUERY 0").starts_with("configuration 0\ngroup 100: not joined"));
    assert_eq!(machine.ask("GET a"), "");
    assert_eq!(machine.ask("SET a 2"), "+OK");

    machine.change("LEAVE 100");
    machine.wait_for("SERVERS", "configuration 2, keeps 0 1 2");
    machine.wait_for("GET a", "-CLUSTERDOWN configuration 2 has no groups");
    machine.change("JOIN 101");
    assert_eq!(machine.ask("GET a"), "2");

    cluster.kill(6);
    cluster.kill(7);
    machine.wait_for("SERVERS", "n7 (group 101): no reply");
    machine.wait_for("SET a 3", "may still happen. Configuration 3 gives shard 7 to group 101.");
    cluster.kill(1);
    cluster.kill(2);
    machine.wait_for("QUERY", "-TIMEOUT no reply in 5 s. Are two servers of the master running?");
    stop(cluster);
}

#[test]
fn a_key_or_a_value_that_is_too_large_gets_an_error() {
    let machine = Machine::new();
    let cluster = machine.start();
    machine.change("JOIN 100");
    let reply = machine.ask(&format!("SET {} 1", "k".repeat(70_000)));
    assert!(reply.starts_with("-ERR too large: a key can have 64 KiB"), "{reply}");
    assert_eq!(machine.ask("SET a 1"), "+OK");
    stop(cluster);
}

#[test]
fn the_data_of_version_0_8_0_is_opened() {
    // The data names the ports of its servers.
    let machine = Machine { port: 24_500, ..Machine::new() };
    deadline::until(|| (machine.port..machine.port + 2 * SERVERS).all(support::ports::is_free));
    support::released::unpack("labs-0.8.0.tar.xz", machine.home.path());
    fs::rename(machine.home.path().join("lab4"), machine.data()).unwrap();
    let sample = fs::read(format!("{}/labs-0.8.0.json", support::released::DATA)).unwrap();
    let sample: serde_json::Value = serde_json::from_slice(&sample).unwrap();
    let cluster = machine.start();
    for (key, value) in sample["values"]["lab4"].as_object().unwrap() {
        assert_eq!(machine.ask(&format!("GET {key}")), *value, "{key}");
    }
    stop(cluster);
}

/// Checks that the launcher starts no server, and prints one error.
fn expect_refusal(launcher: &mut Command, expected: &str) {
    let output = deadline::output(launcher);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{output:?}");
    assert!(said.contains(expected) && said.lines().count() == 1, "{said}");
}

#[test]
fn a_port_in_use_is_named() {
    let machine = Machine::new();
    let last = machine.port + 2 * SERVERS - 1;
    let _other_program = TcpListener::bind((Ipv4Addr::LOCALHOST, last)).unwrap();
    expect_refusal(&mut machine.launcher(), &format!("port {last} is in use"));
}

#[test]
fn the_data_of_another_cluster_is_refused() {
    let mut machine = Machine::new();
    let cluster = machine.start();
    machine.ask("PING");
    stop(cluster);
    let (data, port) = (machine.data(), machine.port);
    machine.port = free_ports(2 * SERVERS);
    expect_refusal(
        machine.launcher().arg("--data").arg(&data),
        &format!("with --port {port}, not"),
    );

    let file = data.join("n0/cluster");
    let of_lab3 = "cluster 1\nserver 1\nservers a:1 b:1 c:1\ncomplete true\nfolders 0 0 0\n";
    fs::write(&file, of_lab3).unwrap();
    expect_refusal(machine.launcher().arg("--data").arg(&data), "3 servers, but lab 4B has 12");
    expect_refusal(machine.launcher().arg("--data").arg(file), "Choose another directory");
}

/// Runs a block of the chapter. Returns false after a timeout, which leaves later output unknown.
fn run_session(machine: &Machine, block: &str) -> bool {
    machine.ask("QUERY");
    for example in block.split("$ redis-cli -p 6600 ").skip(1) {
        let (command, expected) = example.split_once('\n').unwrap();
        let printed = redis_cli(machine.port, command);
        if printed.starts_with("(error) TIMEOUT") {
            return false;
        }
        assert_eq!(printed, expected, "{command}");
    }
    true
}

#[test]
fn the_chapter_quotes_real_output() {
    // First, because the next line starts a process too.
    let machine = Machine::new();
    if !has_redis_cli() {
        return support::skip("there is no redis-cli");
    }
    let chapter = include_str!("../../../docs/labs/lab4b.md");
    let (_, section) = chapter.split_once("\n## Run your own cluster\n").unwrap();
    let blocks: Vec<&str> = section.split("```").skip(1).step_by(2).collect();
    let [launch, session, leaders, ..] = blocks[..] else { panic!("{blocks:?}") };

    let cluster = deadline::until_some(|| {
        let cluster = machine.start();
        if run_session(&machine, session) {
            Some(cluster)
        } else {
            stop(cluster);
            fs::remove_dir_all(machine.data()).unwrap();
            None
        }
    });
    let quoted: Vec<String> = leaders.lines().skip(2).map(without_numbers).collect();
    deadline::until(|| {
        let reports = without_numbers(&machine.ask("SERVERS"));
        reports.lines().filter(|line| line.contains("leader")).eq(&quoted)
    });
    let said = without_numbers(&stop(cluster));
    for line in launch.lines().skip(2).filter(|line| *line != "...") {
        assert!(said.contains(&without_numbers(line)), "`{line}` is missing in:\n{said}");
    }
}
