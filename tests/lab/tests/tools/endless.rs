//! Checks that an endless loop in the code under test fails the run, and that the failure names the call.

use crate::broken_raft::{Bug, catalogue};
use crate::plain_raft::HangingRaft;
use crate::{assert_contains, expect, lab_with, path_in};
use lab::Catalogue;
use lab::cli::FAILED;
use lab::cli::testing::run_seeds;
use labrpc::Record;
use std::fs;
use std::time::Duration;

/// Replays a run that hangs. The replay must fail, and print nothing on standard error.
fn replay(bug: Bug, options: &str) -> String {
    let line = format!("replay basic_agree_2b --seed 2 --step-timeout 1 {options}");
    let words: Vec<&str> = line.split_whitespace().collect();
    let out = expect(FAILED, lab_with(&catalogue(bug), &words));
    assert!(out.contains("basic_agree_2b with seed 2: FAILED\n"), "{out}");
    out
}

fn reason(text: &str) -> &str {
    let line = text.lines().find_map(|line| line.strip_prefix("  reason:    endless loop: "));
    line.unwrap_or_else(|| panic!("no reason in:\n{text}"))
}

#[test]
fn a_test_shows_the_endless_loop_and_runs_no_other_seed() {
    for (bug, expected) in [
        (Bug::HangsAtStart, "a server hangs while it starts"),
        (
            Bug::HangsAtEntry3,
            "n1 never returned from `on_message` with a message from n2: AppendEntries {",
        ),
        (Bug::HangsInStatus, "a call between two steps never returned"),
        (
            Bug::HangsOnce,
            "the run is not deterministic: a step hung, but a repeat of the run ended before that step; it failed: \
             panic: ",
        ),
    ] {
        let timeout = Duration::from_secs(1);
        let text = run_seeds(&catalogue(bug), "basic_agree_2b", 0..3, timeout).unwrap_err();
        let head = "basic_agree_2b failed 1 of 1 run\n  endless loop: seed 0\n";
        assert!(text.starts_with(head), "{text}");
        assert!(reason(&text).starts_with(expected), "{text}");
    }
}

#[test]
#[ignore = "long"]
fn every_trace_ends_with_the_step_that_hangs() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = |name: &str| path_in(&folder, name);
    let written = |name: &str| fs::read_to_string(file(name)).expect("a file");
    let [text, json, html] = ["trace.txt", "trace.json", "run.html"].map(file);
    let out =
        replay(Bug::HangsAtEntry3, &format!("--trace {text} --json-trace {json} --html {html}"));

    let (step, place) = reason(&out).rsplit_once(" (event ").expect("a place");
    let event = place.split_once(',').expect("a time").0;
    let (node, step) =
        step.split_once(" never returned from `on_message` with a message from ").expect("a step");
    let (from, message) = step.split_once(": ").expect("a message");
    let trace = written("trace.txt");
    let last = trace.lines().last().expect("a record");
    assert!(message.starts_with("AppendEntries {"), "{message}");
    assert!(last.contains(&format!(" {node}   <- {from}   {message}  (sent ")), "{last}");
    assert_eq!(last.split_whitespace().next(), Some(event));
    let from_json = written("trace.json").lines().fold(String::new(), |text, line| {
        let record: Record = serde_json::from_str(line).expect("a record");
        text + &record.to_string() + "\n"
    });
    assert_eq!(from_json, trace);
    assert!(written("run.html").contains(" never returned from `on_message` with a message from "));

    let out = replay(Bug::HangsAtEntry3, "--until 0.01");
    let shown: Vec<&str> = out.lines().take_while(|line| !line.is_empty()).collect();
    let before: Vec<&str> = trace.lines().take(shown.len()).collect();
    assert!(shown.len() >= 3 && shown.len() < trace.lines().count() && shown == before, "{out}");
}

#[test]
fn a_call_outside_of_steps_may_hang_too() {
    let folder = tempfile::tempdir().expect("a folder");
    let [text, html] = ["trace.txt", "run.html"].map(|name| path_in(&folder, name));
    for (bug, expected, last) in [
        (Bug::HangsAtStart, "a server hangs while it starts", None),
        (
            Bug::HangsInStatus,
            "a call between two steps never returned",
            Some("** committed: up to 3"),
        ),
    ] {
        let out = replay(bug, &format!("--trace {text} --html {html}"));
        assert!(reason(&out).starts_with(expected), "{out}");
        let trace = fs::read_to_string(&text).expect("a file");
        let end = trace.lines().last().and_then(|line| line.get(line.find("** ")?..));
        assert_eq!(end, last, "{trace}");
        assert!(fs::read_to_string(&html).expect("a file").contains(expected));
    }
}

#[test]
#[ignore = "long"]
fn every_command_ends_at_an_endless_loop() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().display().to_string();
    let catalogue = &Catalogue::of_raft::<HangingRaft>();
    let fuzz = ["fuzz", "--seeds", "100", "--keep-going", "--out", &out];
    let commands: [(&[&str], &str); 3] = [
        (&["run", "2a", "2b", "--jobs", "2"], "basic_agree_2b failed 1 of "),
        (&fuzz, "raft with seed "),
        (&["determinism", "2b"], "basic_agree_2b failed 1 of "),
    ];
    // Each of them waits for 20 s.
    std::thread::scope(|scope| {
        for (words, expected) in commands {
            scope.spawn(move || {
                let out = expect(FAILED, lab_with(catalogue, words));
                let call = "never returned from a call by the script, such as `propose`";
                assert_contains(&out, &[expected, call]);
                assert!(!out.contains("shrunk from"), "{out}");
            });
        }
    });
}

/// If the step were endless, the repeated run would get there before the first one goes on.
#[test]
fn a_slow_machine_is_not_an_endless_loop() {
    let timeout = Duration::from_millis(100);
    assert_eq!(run_seeds(&catalogue(Bug::Slow), "basic_agree_2b", 0..1, timeout), Ok(()));
}
