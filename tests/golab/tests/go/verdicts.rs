//! The correct solution passes, its mistakes are found, and runs repeat.

use crate::common::{assert_has, course, golab, package, path_with_oldest_go};
use std::env;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;
use support::or_skip;

/// Each mistake, scenarios that find it, and parts of the report. Few seeds find `start_gap`.
const MISTAKES: [(&str, &str, &[&str]); 14] = [
    (
        "stale_win",
        "late_messages_2x restless_links_2x any_order_2x",
        &[
            "election safety",
            "between two critical sections:",
            "raft/election.go:64: (*Raft).countVote",
        ],
    ),
    (
        "start_gap",
        "any_order_2x --seed-range 10..50",
        &["leader of t", "raft/raft.go:92: (*Raft).Start"],
    ),
    (
        "two_appliers",
        "unreliable_agree_2c",
        &["apply order", "last parked:", "raft/apply.go:23: (*Raft).commit"],
    ),
    ("snapshot_overtakes", "crash_points_2x", &["apply order", "raft/follower.go:66:"]),
    ("heartbeat_gap", "persist2_2c", &["persist2_2c failed", "from raft/leader.go:40:"]),
    ("late_waiter", "snapshot_size_3b", &["time limit", "addWaiter, from rsm/server.go:81:"]),
    (
        "forgets_vote",
        "double_vote_2x",
        &["election safety", "RequestVote {Term:1 ", "at raft/raft.go:139: (*Raft).persist"],
    ),
    ("two_saves", "snapshot_crashes_3x", &["linearizability", "from raft/raft.go:120:"]),
    ("holds_lock", "snapshot_basic_2d", &["(*Raft).Snapshot [sync.Mutex.Lock]", "[chan send]"]),
    (
        "panics",
        "fail_agree_2b",
        &["panics: runtime error: index out of range", "raft/follower.go:"],
    ),
    (
        "fatal",
        "rejoin_2b",
        &["has ended (exit status: 1). Its last output:", "at raft/follower.go:100:"],
    ),
    ("no_sessions", "lost_answer_3x", &["linearizability"]),
    ("map_order", "multi_4a", &["same on all servers", "server.go:109: (*Config).balance"]),
    ("drops_sessions", "lost_answer_4x", &["linearizability"]),
];

#[test]
fn the_correct_raft_passes() {
    let text = golab(&or_skip!(course()), &[], "run raft --seeds 1", 0);
    assert_has(&text, &["44 scenarios, 44 runs: all passed"]);
}

#[test]
fn the_correct_services_pass() {
    // The controller's clerks get their IDs from a global counter.
    let scenarios = "one_partition_3a snapshot_rpc_3b snapshot_unreliable_recover_3b \
                     paused_leader_3x lost_entries_3x adversary_3x 4a random_changes_4ax \
                     adversary_4ax snapshot_4b challenge1_delete_4b concurrent_moves_4x";
    let text = golab(&or_skip!(course()), &[], &format!("run {scenarios} --seeds 1"), 0);
    assert_has(&text, &["14 scenarios, 14 runs: all passed"]);
}

#[test]
fn mistakes_are_found_and_explained() {
    let course = or_skip!(course());
    for (mistake, scenario, parts) in MISTAKES {
        let arguments = format!("run {scenario} --fail-fast");
        assert_has(&golab(&course, &[("MISTAKE", mistake)], &arguments, 1), parts);
    }
}

#[test]
fn an_endless_loop_is_found_and_its_place_is_named() {
    let arguments = "run initial_election_2a --fail-fast";
    let text = golab(&or_skip!(course()), &[("MISTAKE", "spins")], arguments, 1);
    // If the process gets little CPU time, the limit by the clock comes first. It names the step.
    let places = [": (*Raft).becomeLeader", "never returned from `on_message` with a message"];
    assert!(text.contains("endless loop") && places.iter().any(|it| text.contains(it)), "{text}");
}

#[test]
fn runs_repeat_with_the_newest_and_the_oldest_go() {
    let course = or_skip!(course());
    for path in [env::var("PATH").unwrap(), or_skip!(path_with_oldest_go())] {
        let arguments = "determinism 2a persist1_2c snapshot_init_2d one_partition_3a --seeds 4";
        let text = golab(&course, &[("PATH", &path)], arguments, 0);
        assert_has(&text, &["24 runs: the same both times"]);
        assert!(!text.contains("FAILED"), "{text}");
    }
}

#[test]
fn a_go_that_has_moved_gives_the_same_run() {
    let course = or_skip!(course());
    let root = Command::new("go").args(["env", "GOROOT"]).output().unwrap().stdout;
    let folder = tempfile::tempdir().unwrap();
    let moved = folder.path().join("go");
    symlink(str::from_utf8(&root).unwrap().trim(), &moved).unwrap();
    let arguments = "replay initial_election_2a --seed 0";
    let before = golab(&course, &[], arguments, 0);
    assert_eq!(golab(&course, &[("GOROOT", moved.to_str().unwrap())], arguments, 0), before);
}

#[test]
fn printing_is_traced_and_changes_no_run() {
    let course = or_skip!(course());
    let arguments = "replay TestReElection2A --seed 2";
    let [quiet, chatty] = ["0", "1"].map(|it| golab(&course, &[("DEBUG", it)], arguments, 0));
    assert_has(
        &chatty,
        &["** printed: 2026/01/01 00:00:00 server ", " becomes leader in term 1\n"],
    );
    assert_has(&quiet, &["** Call returns false: Raft.RequestVote to n"]);
    assert!(!quiet.contains("lost the connection"), "{quiet}");
    let fingerprint = |text: &str| text.rsplit_once("fingerprint").unwrap().1.to_string();
    assert_eq!(fingerprint(&quiet), fingerprint(&chatty));
}

#[test]
fn the_manual_quotes_real_output() {
    let course = or_skip!(course());
    let page = fs::read_to_string(package().join("../../docs/learn/GO.md")).unwrap();
    let examples: Vec<&str> = page.split("```console\n$ golab ").skip(1).collect();
    assert!(!examples.is_empty());
    for example in examples {
        let (arguments, quoted) = example.split_once("\n```").unwrap().0.split_once('\n').unwrap();
        let mistake = if arguments.starts_with("test") { "two_appliers" } else { "forgets_vote" };
        let text = golab(&course, &[("MISTAKE", mistake)], arguments, 1);
        assert_has(&text, &quoted.lines().filter(|line| *line != "...").collect::<Vec<_>>());
    }
}
