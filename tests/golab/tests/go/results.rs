//! What `golab run` selects, and what it tells a user and a script at its end.

use crate::common::{assert_has, assert_lacks, copy_of_course, course, edit, golab};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use support::or_skip;

fn results_in(folder: &Path) -> Value {
    serde_json::from_slice(&fs::read(folder.join("results.json")).unwrap()).unwrap()
}

#[test]
fn a_part_that_cannot_run_is_named_and_stops_no_other() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "kvraft/server.go", "command.(Op)", "command.(Opp)");
    edit(
        &copy,
        "raft/raft.go",
        ") Snapshot(",
        ") Snapshot(int, []byte) {}\nfunc (rf *Raft) unused(",
    );
    let text = golab(copy.path(), &[], "run InitialElection 3a --seeds 1 --json results.json", 2);
    assert_has(&text, &["1 run: none failed\nNot tested: 3A. kvraft doesn't", "undefined: Opp"]);
    assert_lacks(&text, &["_test.go"]);
    let results = results_in(copy.path());
    assert_eq!((&results["status"], &results["year"]), (&json!("error"), &json!(2023)));
    assert_has(results["error"].as_str().unwrap(), &["undefined: Opp"]);
    assert_eq!(results["runs"][0]["go"], json!(["TestInitialElection2A"]));
    assert_lacks(&results.to_string(), &["election_timeout"]);

    let text = golab(copy.path(), &[], "run basic_agree_2b _basic_2d --seeds 1", 2);
    assert_has(&text, &["error: Raft's snapshots aren't written yet"]);
    let text = golab(copy.path(), &[], "run basic2 --year 2020 --json results.json", 2);
    assert_has(&text, &["no part, scenario or Go test"]);
    assert_eq!(results_in(copy.path())["runs"], json!([]));

    let text = golab(copy.path(), &[], "run init --seeds 1 --json results.json", 0);
    assert_has(&text, &["Not tested: 2D. Raft's snapshots aren't written yet"]);
    assert_lacks(&text, &["all passed"]);
    let results = results_in(copy.path());
    assert_eq!(results["status"], "incomplete");
    assert_eq!(results["left_out"][0]["scenario"], "snapshot_init_2d");
}

#[test]
fn a_signal_keeps_what_was_found() {
    let (course, folder) = (or_skip!(course()), tempfile::tempdir().unwrap());
    let mut command = Command::new(env!("CARGO_BIN_EXE_golab"));
    command.args(["run", "fail_agree_2b", "--seeds", "100", "--json"]);
    command.arg(folder.path().join("results.json")).current_dir(course).env("MISTAKE", "panics");
    let mut child = command.process_group(0).stdout(Stdio::piped()).spawn().unwrap();
    let (mut output, mut text) = (BufReader::new(child.stdout.take().unwrap()), String::new());
    while !text.contains("of the trace") && output.read_line(&mut text).unwrap() > 0 {}
    kill_process_group(Pid::from_child(&child), Signal::TERM).unwrap();
    output.read_to_string(&mut text).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130), "{text}");
    let after = text.split_once("Interrupted").unwrap().1;
    assert_has(after, &["index out of range", "golab replay fail_agree_2b --seed 0"]);
    let results = results_in(folder.path());
    assert_eq!(results["status"], "interrupted");
    assert_eq!(results["runs"][0]["passed"], false);
    assert_lacks(&format!("{text}{results}"), &["SIGTERM"]);
}

#[test]
fn the_figures_of_a_seed_count_only_the_seeds_that_ran() {
    let arguments = "run lost_answer_3x --fail-fast";
    let text = golab(&or_skip!(course()), &[("MISTAKE", "no_sessions")], arguments, 1);
    let row = text.lines().find(|it| it.starts_with("lost_answer_3x ") && it.contains("FAILED"));
    let operations = row.unwrap().split_whitespace().nth(5).unwrap();
    assert_has(&text, &[&format!("\n{operations} client operations")]);
}

#[test]
fn the_habits_of_go_test_work_or_get_advice() {
    let (course, empty) = (or_skip!(course()), tempfile::tempdir().unwrap());
    assert_has(&golab(&course, &[], "list src/raft/", 0), &["\n44 scenarios"]);
    assert_has(&golab(&course, &[], "run 2a -race", 2), &["`golab test -race`"]);
    fs::write(empty.path().join("trace.txt"), "one line\n").unwrap();
    golab(empty.path(), &[], "diff trace.txt trace.txt", 0);
}
