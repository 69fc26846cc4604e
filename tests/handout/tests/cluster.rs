//! Runs the cluster of lab 3 in a hand-out, as a student does.
//!
//! No check depends on speed: a command that times out counts as unknown, or is repeated.

#![cfg(unix)]
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the servers are real")]

#[path = "cluster/student.rs"]
mod student;

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use student::{Cluster, Student, ask, ask_until_answered, connect, root};
use support::deadline;

/// One test, because all steps share one hand-out and its build.
#[test]
#[ignore = "takes half a minute, because it compiles a hand-out"]
fn a_hand_out_runs_the_students_own_cluster() {
    let student = Student::new();
    tests_do_not_compile_the_cluster(&student);
    student.build();
    a_port_in_use_is_named(&student);
    let said = failure(&student);
    assert!(said.contains("not written yet: lab 3A: send the operation"), "{said}");
    assert!(said.contains("(src/clerk.rs:"), "{said}");

    student.copy_textbook();
    // This bug needs its own key, so one build serves all further steps.
    let put = "Op::Put { key, value } => {";
    student.edit("src/server.rs", put, &format!("{put} assert!(key != \"bug\", \"my own bug\");"));
    student.build();
    let said = failure(&student);
    assert!(said.contains("my own bug") && said.contains("has panicked"), "{said}");

    the_chapter_quotes_real_output(&student);
    answered_appends_survive_kills(&student);
}

fn tests_do_not_compile_the_cluster(student: &Student) {
    let has_runtime = |more: &[&str]| {
        let tree = student.cargo(&[&["tree", "--prefix", "none"], more].concat());
        tree.lines().any(|line| line.starts_with("runtime "))
    };
    assert!(!has_runtime(&[]) && has_runtime(&["--features", "cluster"]));
}

fn a_port_in_use_is_named(student: &Student) {
    let port = student.port + 4;
    let _other_program = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    let output = deadline::output(&mut student.launcher());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(&format!("port {port} is in use")), "{said}");
}

/// Sets the key `bug` until the cluster fails. Returns its output, and deletes its data.
fn failure(student: &Student) -> String {
    let mut cluster = Cluster::start(student);
    deadline::until(|| {
        ask(student.port, &["SET", "bug", "1"]);
        cluster.has_ended()
    });
    let (status, said) = cluster.wait();
    assert!(status.code() == Some(1) && said.contains("the cluster stops, because n"), "{said}");
    student.delete_data();
    said
}

/// Returns a line without its digits, which are ports, process IDs, terms and servers.
fn without_numbers(line: &str) -> String {
    line.replace(|it: char| it.is_ascii_digit(), "")
}

fn the_chapter_quotes_real_output(student: &Student) {
    let chapter = fs::read_to_string(root().join("docs/labs/lab3.md")).unwrap();
    let (_, section) = chapter.split_once("\n## Run your own cluster\n").unwrap();
    let blocks: Vec<&str> = section.split("```").skip(1).step_by(2).collect();
    let [launch, session, kill, timeout, ..] = blocks[..] else { panic!("{blocks:?}") };
    assert!(launch.contains("$ cargo run --example cluster --features cluster\n"), "{launch}");

    let mut cluster = Cluster::start(student);
    ask_until_answered(student.port, &["GET", "greeting"]);
    run_redis_cli(student, session);
    other_input_gets_an_error(student.port);

    cluster.kill(1);
    cluster.kill(2);
    let refusal = ask(student.port, &["APPEND", "greeting", "!"]).unwrap();
    assert!(timeout.contains(&format!("(error) {}\n", &refusal[1..])), "{refusal}");
    cluster.restart(&[1, 2]);
    ask_until_answered(student.port, &["GET", "greeting"]);

    cluster.close_input();
    let (status, said) = cluster.wait();
    assert!(status.success(), "{said}");
    let printed: Vec<String> = said.lines().map(without_numbers).collect();
    for line in launch.lines().skip(2).chain(kill.lines().skip(1)) {
        assert!(printed.contains(&without_numbers(line)), "`{line}` is missing in:\n{said}");
    }
    student.delete_data();
}

/// Runs the commands in a block of the chapter, and compares their output.
fn run_redis_cli(student: &Student, block: &str) {
    if Command::new("redis-cli").arg("--version").output().is_err() {
        return support::skip("there is no redis-cli");
    }
    for example in block.split("$ redis-cli -p 640").skip(1) {
        let (command, expected) = example.split_once('\n').unwrap();
        let (server, words) = command.split_once(' ').unwrap();
        let port = student.port + server.parse::<u16>().unwrap();
        ask_until_answered(port, &["PING"]);
        let mut cli = Command::new("redis-cli");
        cli.args(["--no-raw", "-h", "127.0.0.1", "-p", &port.to_string()]).args(words.split(' '));
        let printed = String::from_utf8(deadline::output(&mut cli).stdout).unwrap();
        if printed.starts_with("(error) TIMEOUT") {
            // The values that the next commands read are unknown.
            return support::skip(&format!("the chapter's commands after a timeout of `{words}`"));
        }
        assert_eq!(printed, expected, "{command}");
    }
}

fn other_input_gets_an_error(port: u16) {
    let mut socket = connect(port).unwrap();
    let requests = "*2\r\n$7\r\nCOMMAND\r\n$4\r\nDOCS\r\n*1\r\n$3\r\nDEL\r\n*1\r\n$4\r\nping\r\n\0";
    socket.write_all(requests.as_bytes()).unwrap();
    let mut replies = String::new();
    socket.read_to_string(&mut replies).unwrap();
    let expected = [
        "*0",
        "-ERR unknown command 'DEL': use GET, SET, APPEND or PING",
        "+PONG",
        "-ERR Protocol error: expected '*', got '\\x00'. This port is for redis-cli",
    ];
    assert_eq!(replies.lines().collect::<Vec<_>>(), expected);
}

/// What the test and its writers share.
#[derive(Default)]
struct Progress {
    /// How many appends each server has answered.
    answered: [AtomicUsize; 3],
    is_over: AtomicBool,
}

impl Progress {
    /// Waits until each of these servers has answered more appends.
    fn wait_for(&self, servers: &[usize]) {
        for server in servers {
            let goal = self.answered[*server].load(SeqCst) + 10;
            deadline::until(|| self.answered[*server].load(SeqCst) >= goal);
        }
    }
}

/// Appends numbered tokens through one server. Returns the numbers that got the reply OK.
fn write(port: u16, server: usize, progress: &Progress) -> Vec<usize> {
    let (mut answered, mut number) = (Vec::new(), 0);
    while !progress.is_over.load(SeqCst) {
        number += 1;
        let token = format!("{server}.{number},");
        match ask(port + server as u16, &["APPEND", "log", &token]).as_deref() {
            Some("+OK") => {
                answered.push(number);
                progress.answered[server].fetch_add(1, SeqCst);
            }
            Some(reply) => assert!(reply.starts_with("-TIMEOUT"), "{reply}"),
            None => thread::sleep(std::time::Duration::from_millis(20)),
        }
    }
    answered
}

fn answered_appends_survive_kills(student: &Student) {
    let mut cluster = Cluster::start(student);
    let (port, progress) = (student.port, Arc::new(Progress::default()));
    let writers = [0, 1, 2].map(|server| {
        let progress = Arc::clone(&progress);
        thread::spawn(move || write(port, server, &progress))
    });
    progress.wait_for(&[0, 1, 2]);
    for (victim, others) in [(0, [1, 2]), (1, [0, 2]), (2, [0, 1])] {
        cluster.kill(victim);
        progress.wait_for(&others);
        cluster.restart(&[victim]);
        progress.wait_for(&[victim]);
    }
    // The servers end with the launcher, in the middle of appends.
    for signal in ["-KILL", "-TERM"] {
        cluster.signal_launcher(signal);
        cluster.wait();
        cluster = Cluster::start(student);
        progress.wait_for(&[0, 1, 2]);
    }
    progress.is_over.store(true, SeqCst);
    let answered = writers.map(|writer| writer.join().unwrap());

    for reader in 0..3 {
        let value = ask_until_answered(port + reader, &["GET", "log"]);
        let tokens: Vec<&str> = value.split_terminator(',').collect();
        let distinct: BTreeSet<&str> = tokens.iter().copied().collect();
        assert_eq!(distinct.len(), tokens.len(), "an append was applied twice: {value}");
        for (server, numbers) in answered.iter().enumerate() {
            let mut rest = tokens.iter();
            for number in numbers {
                let token = format!("{server}.{number}");
                assert!(rest.any(|it| *it == token), "{token} is lost or out of order: {value}");
            }
        }
    }
}
