//! Runs the clusters of labs 3 and 4B in a hand-out, as a student does.
//!
//! No check depends on speed: a command that times out counts as unknown, or is repeated.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![cfg(unix)]
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the servers are real")]

#[path = "cluster/running.rs"]
mod running;
#[path = "cluster/student.rs"]
mod student;
#[path = "cluster/writers.rs"]
mod writers;

use handout::Course;
use running::{ask, ask_until_answered, connect, has_redis_cli, redis_cli, without_numbers};
use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use student::{LAB3, LAB4B, Student, root};
use support::deadline;
use writers::{Writer, check_appends};

/// One test, because all steps share one hand-out and its build.
#[test]
#[ignore = "takes half a minute, because it compiles a hand-out"]
fn a_hand_out_runs_the_students_own_cluster() {
    let student = Student::new(LAB3);
    tests_do_not_compile_the_cluster(&student);
    student.build();
    a_port_in_use_is_named(&student);
    let said = failure(&student, &["SET", "bug", "1"]);
    assert!(said.contains("not written yet: lab 3A: send the operation"), "{said}");
    assert!(said.contains("(src/clerk.rs:"), "{said}");

    student.copy_textbook();
    // This bug needs its own key, so one build serves all further steps.
    let put = "Op::Put { key, value } => {";
    student.edit("src/server.rs", put, &format!("{put} assert!(key != \"bug\", \"my own bug\");"));
    student.build();
    let said = failure(&student, &["SET", "bug", "1"]);
    assert!(said.contains("my own bug") && said.contains("has panicked"), "{said}");

    the_script_of_the_readme_passes(&student);
    the_chapter_quotes_real_output(&student);
    answered_appends_survive_kills(&student);
}

/// The package `sharded` tests this cluster with a solution.
#[test]
#[ignore = "takes half a minute, because it compiles a hand-out"]
fn a_hand_out_runs_the_students_own_master_and_groups() {
    let student = Student::new(LAB4B);
    tests_do_not_compile_the_cluster(&student);
    student.build();
    let said = failure(&student, &["JOIN", "100"]);
    assert!(said.contains("n0 (master): not written yet: lab 4A: send the operation"), "{said}");
    let said = failure(&student, &["GET", "key"]);
    assert!(said.contains("not written yet: lab 4B: send the operation"), "{said}");
}

#[test]
fn lab_4b_comes_with_the_cluster_without_lab_3() {
    let folder = tempfile::tempdir().unwrap();
    let course = Course::new(&["lab4b".into()], &["lab2".into(), "lab4a".into()]).unwrap();
    handout::write(&root(), &course, folder.path(), None).unwrap();
    for file in ["labrpc/runtime/src/lib.rs", "tests/lab/src/cluster/admin.rs"] {
        assert!(folder.path().join(file).exists(), "{file}");
    }
}

fn tests_do_not_compile_the_cluster(student: &Student) {
    let has_runtime = |more: &[&str]| {
        let tree = student.cargo(&[&["tree", "--prefix", "none"], more].concat());
        tree.lines().any(|line| line.starts_with("runtime "))
    };
    assert!(!has_runtime(&[]) && has_runtime(&["--features", "cluster"]));
}

fn the_script_of_the_readme_passes(student: &Student) {
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let script = readme.split("```").find(|it| it.contains("KvLab::test(")).unwrap();
    let own = "KvImpl::of::<lab3::Lab>()";
    assert!(readme.contains(own));
    let ours = "KvImpl::of::<lab::kvraft::server::Server<lab::raft::Raft>>()";
    let script = script.strip_prefix("rust").unwrap().replace(ours, own);
    student.write("tests/own.rs", &format!("#[test]\nfn own() {{{script}}}\n"));
    // With this feature, the libraries are compiled already.
    let said = student.cargo(&["test", "--test", "own", "--features", "cluster"]);
    assert!(said.contains(" 1 passed"), "{said}");
}

fn a_port_in_use_is_named(student: &Student) {
    let port = student.port + 4;
    let _other_program = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    let output = deadline::output(&mut student.launcher());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(&format!("port {port} is in use")), "{said}");
}

/// Repeats a command until the cluster fails. Returns its output, and deletes its data.
fn failure(student: &Student, command: &[&str]) -> String {
    let mut cluster = student.start_cluster();
    deadline::until(|| {
        ask(student.port, command);
        cluster.has_ended()
    });
    let (status, said) = cluster.wait();
    assert!(status.code() == Some(1) && said.contains("the cluster stops, because n"), "{said}");
    student.delete_data();
    said
}

fn the_chapter_quotes_real_output(student: &Student) {
    let chapter = fs::read_to_string(root().join("docs/labs/lab3.md")).unwrap();
    let (_, section) = chapter.split_once("\n## Run your own cluster\n").unwrap();
    let blocks: Vec<&str> = section.split("```").skip(1).step_by(2).collect();
    let [launch, session, kill, timeout, ..] = blocks[..] else { panic!("{blocks:?}") };
    assert!(launch.contains("$ cargo run --example cluster --features cluster\n"), "{launch}");

    let mut cluster = student.start_cluster();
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
    if !has_redis_cli() {
        return support::skip("there is no redis-cli");
    }
    for example in block.split("$ redis-cli -p 640").skip(1) {
        let (command, expected) = example.split_once('\n').unwrap();
        let (server, words) = command.split_once(' ').unwrap();
        let port = student.port + server.parse::<u16>().unwrap();
        let printed = redis_cli(port, words);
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

fn answered_appends_survive_kills(student: &Student) {
    let mut cluster = student.start_cluster();
    let writers = [0, 1, 2].map(|server| Writer::start(student.port + server, &["log"]));
    let wait_for = |servers: &[usize]| {
        for server in servers {
            writers[*server].wait_for_progress();
        }
    };
    wait_for(&[0, 1, 2]);
    for (victim, others) in [(0, [1, 2]), (1, [0, 2]), (2, [0, 1])] {
        cluster.kill(victim);
        wait_for(&others);
        cluster.restart(&[victim]);
        wait_for(&[victim]);
    }
    // The servers end with the launcher, in the middle of appends.
    for signal in ["-KILL", "-TERM"] {
        cluster.signal_launcher(signal);
        cluster.wait();
        cluster = student.start_cluster();
        wait_for(&[0, 1, 2]);
    }
    let answered = writers.map(Writer::stop);
    for reader in 0..3 {
        check_appends(student.port + reader, "log", &answered);
    }
}
