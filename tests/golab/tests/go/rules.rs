//! `golab run` applies the rules of the course's year, and no stricter ones.

use crate::common::{assert_has, assert_lacks, assert_passes, copy_of_course, course, edit, golab};
use support::or_skip;

#[test]
fn only_in_2020_may_make_send_on_the_channel() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/raft.go", "go rf.ticker()", "applyCh <- ApplyMsg{}; go rf.ticker()");
    edit(&copy, "raft/raft.go", "len(data) > 0", "data != nil");
    assert_passes(&copy, "initial_election_2a --seeds 1 --year 2020");
    let text = golab(copy.path(), &[], "run initial_election_2a --seeds 1 --year=2021", 1);
    assert_has(&text, &["It waits [chan send]", "golab --year 2021 replay initial_election_2a"]);
}

#[test]
fn a_year_has_only_its_own_tests() {
    let course = or_skip!(course());
    let text = golab(&course, &[], "list --year 2020", 0);
    assert_has(
        &text,
        &["Go: TestBasic\n", "Go: TestChallenge1Concurrent\n", "Go: TestJoinLeave\n"],
    );
    assert_lacks(&text, &["speed_3", "rejection", "TestManyElections", "TestInitialElection,"]);
    assert_has(&golab(&course, &[], "list --year 1999", 2), &["knows only 2020 to 2026"]);
}

#[test]
fn a_group_must_serve_its_own_keys_to_a_misled_clerk() {
    let copy = or_skip!(copy_of_course());
    let refusal = "exists && len(ck.groups) > 1 {";
    edit(&copy, "shardkv/client.go", "exists {", refusal);
    let text = golab(copy.path(), &[], "run TestRejection5A --seeds 1 --year 2024", 1);
    assert_has(&text, &["got 0 of ten keys"]);
}

#[test]
fn a_new_term_without_a_fault_is_a_warning() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/raft.go", "minElectionTimeout + jitter", "50*time.Millisecond + jitter");
    let text = golab(copy.path(), &[], "run initial_election_2a --seeds 2", 0);
    assert_has(&text, &["the term changed although nothing failed"]);
}

#[test]
fn what_the_course_allows_passes() {
    let copy = or_skip!(copy_of_course());
    // The ten commands need more than 195,000 bytes.
    edit(&copy, "raft/log.go", "type Entry struct {", "type Entry struct { Padding [4150]byte");
    edit(
        &copy,
        "raft/raft.go",
        "Entry{rf.term, command}",
        "Entry{Term: rf.term, Command: command}",
    );
    edit(&copy, "raft/persister.go", "raftstate", "raftState");
    edit(
        &copy,
        "raft/election.go",
        "reply *RequestVoteReply) {",
        "reply *RequestVoteReply) error {",
    );
    edit(
        &copy,
        "raft/election.go",
        "}\n\nfunc (rf *Raft) startE",
        "return nil }\nfunc (rf *Raft) startE",
    );
    edit(&copy, "raft/raft.go", "rand.Int63n(", "random.Int63n(");
    let random = "var random = rand.New(rand.NewSource(time.Now().Unix()))\nvar debug";
    edit(&copy, "raft/raft.go", "var debug", random);
    edit(&copy, "shardctrler/server.go", "Shards [NShards]int", "Shards []int");
    edit(&copy, "shardctrler/server.go", "[NShards]int{}", "make([]int, NShards)");
    let shards = "1, append(slices.Clone(latest.Shards), make([]int, NShards)...)[:NShards],";
    edit(&copy, "shardctrler/server.go", "1, latest.Shards,", shards);
    assert_passes(&copy, "rpc_bytes_2b persist1_2c random_changes_4ax --seeds 1");
}

#[test]
fn a_kill_that_does_not_return_fails() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/raft.go", "rf.committed.Signal()", "rf.GetState()");
    let text = golab(copy.path(), &[], "run initial_election_2a --seeds 1", 1);
    assert_has(&text, &["`Kill` of n0 hasn't returned", "(*Raft).GetState [sync.Mutex.Lock]"]);
}
