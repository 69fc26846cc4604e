//! A failure of `golab run` names its cause, and claims nothing that golab can't know.

use crate::common::{assert_has, assert_lacks, copy_of_course, course, edit, golab};
use std::fs;
use support::or_skip;

#[test]
fn a_make_that_does_not_return_is_reported_once() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/raft.go", "go rf.ticker()", "rf.ticker()");
    let text = golab(copy.path(), &[], "run 2a basic_agree_2b --seeds 1", 1);
    assert_has(&text, &[" hasn't returned. It waits [sleep] at", ": (*Raft).ticker\n"]);
    assert_has(&text, &["3 more scenarios failed like initial_election_2a:"]);
    assert_eq!(text.matches("reason:    start-up: `Make` of n").count(), 1, "{text}");
}

#[test]
fn a_server_or_a_clerk_of_a_service_must_start_too() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "kvraft/server.go", "return &KVServer", "<-make(chan int); return &KVServer");
    edit(&copy, "shardctrler/client.go", "return &Clerk", "<-make(chan int); return &Clerk");
    let text = golab(copy.path(), &[], "run basic_3a basic_4a --seeds 1", 1);
    assert_has(&text, &["start-up: `StartKVServer` of n", "start-up: `MakeClerk` of n"]);
}

#[test]
fn wrong_results_of_start_are_named() {
    let copy = or_skip!(copy_of_course());
    let wrong = "if command == 99 { return -1, -1, true }
        if command == 101 { select {} }
        return rf.log.lastIndex() - 1, 0, true";
    edit(&copy, "raft/raft.go", "return rf.log.lastIndex(), rf.term, true", wrong);
    let text = golab(copy.path(), &[], "run basic_agree_2b rpc_bytes_2b rejoin_2b --seeds 1", 1);
    assert_has(
        &text,
        &[
            "but no server applied it at that index",
            "`Start` returned index 0 for the command 100, but n",
            " applied it at index 1\n",
            "returned term 0, but `GetState` 1",
            "its `Start` returned index -1 for the command 99",
            "hasn't returned within 1s",
        ],
    );
}

#[test]
fn an_invalid_message_and_a_warning_of_labgob_are_repeated() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/apply.go", "CommandValid: true, ", "");
    let warning = "println(\"labgob warning: used again\"); go rf.ticker()";
    edit(&copy, "raft/raft.go", "go rf.ticker()", warning);
    // Each wake-up of this ticker would be a record.
    let pause = "min(time.Until(rf.deadline), heartbeatInterval)";
    edit(&copy, "raft/raft.go", pause, "2 * time.Millisecond");
    let text = golab(copy.path(), &[], "run basic_agree_2b --seeds 1", 1);
    assert_has(&text, &["on applyCh with neither CommandValid nor", "(last applied 0, "]);
    assert_eq!(text.matches("labgob warning: used again").count(), 1, "{text}");
    assert!(text.matches(" wake\n").count() <= 4, "{text}");
}

#[test]
fn equal_timeouts_are_named() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/raft.go", "rand.Int63n(", "random.Int63n(");
    edit(&copy, "raft/raft.go", "var debug", "var random = rand.New(rand.NewSource(7))\nvar debug");
    let text = golab(copy.path(), &[], "run initial_election_2a --seeds 1", 1);
    assert_has(&text, &["so they draw the same timeouts"]);
}

#[test]
fn a_changed_skeleton_is_not_unsafe() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/persister.go", "snapshot  []byte", "snapshot  []byte; vote int");
    edit(&copy, "shardctrler/server.go", "NShards = 10", "NShards = 12");
    let arguments = "run double_vote_2x basic_4a --seeds 1";
    let text = golab(copy.path(), &[("MISTAKE", "forgets_vote")], arguments, 1);
    assert_has(&text, &["not its field `vote`", "`Shards` has 12 items instead of 10"]);
    assert_lacks(&text, &["election safety", "lineariz"]);
}

#[test]
fn after_lost_entries_the_last_saves_are_shown() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/follower.go", "\t\trf.persist()", "");
    let text = golab(copy.path(), &[], "run persist1_2c persist2_2c persist3_2c --seeds 4", 1);
    assert_has(&text, &["state machine safety", "They saved last here", "(*Raft).persist, from"]);
}

#[test]
fn the_trace_has_plain_words() {
    let text = golab(&or_skip!(course()), &[], "replay double_vote_2x --seed 0", 0);
    assert_has(&text, &["clock stands still", "holds messages back"]);
    assert_lacks(&text, &["ppm", "clogged", "** clue", "** idle", "** status"]);
}

#[test]
fn the_timeline_of_a_service_has_terms_and_leaders() {
    let (course, folder) = (or_skip!(course()), tempfile::tempdir().unwrap());
    let file = folder.path().join("run.html");
    golab(&course, &[], &format!("replay lost_answer_3x --seed 0 --html {}", file.display()), 0);
    let page = fs::read_to_string(file).unwrap();
    let data = page.split_once("id=\"data\">").unwrap().1.split_once("</script>").unwrap().0;
    let run: serde_json::Value = serde_json::from_str(data).unwrap();
    let has_leader = run["states"].as_array().unwrap().iter().any(|state| state[1][1] == 2);
    assert!(has_leader && run["opaque"] == true, "{}", run["states"]);
}
