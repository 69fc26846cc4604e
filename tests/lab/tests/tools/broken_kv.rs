//! Checks that the scenarios of labs 3 and 4 find bugs in wrong solutions, and pass correct ones.
//!
//! [`Student`] shares only the Raft with the reference implementation. Where the labs leave a choice,
//! it differs from the reference: a new leader proposes no entry of its own, replies don't name the leader, clerks
//! choose their own timeouts, and servers don't show the state of their Raft. [`Bug`] lists the bugs that it can have.

mod bug;
mod sharded;
mod situations;
mod student;

use crate::plain_raft::PlainRaft;
use crate::{assert_contains, first_violation, run_seeds, with_preparation};
use bug::Bug;
use harness::NOT_DETERMINISTIC;
use harness::run::Options;
use kvraft::rsm::Reads;
use lab::{Catalogue, ReferenceKv};
use student::Student;

/// With how many seeds the solution without a bug runs each scenario.
const SEEDS: u64 = 3;

/// Returns the scenarios of lab 3 for a solution with this bug.
fn catalogue(bug: Bug) -> Catalogue {
    with_preparation(&Catalogue::of_kv::<Student>(), move || bug.activate())
}

/// Checks that all scenarios of some parts pass.
fn all_pass(catalogue: &Catalogue, parts: &[&str], seeds: u64) {
    let cases = catalogue.cases().iter().filter(|case| parts.contains(&case.scenario.part));
    let failures: Vec<String> =
        cases.filter_map(|case| run_seeds(catalogue, case.name(), 0..seeds).err()).collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// Checks that a scenario finds a violation of `property` within a few seeds, and that the solution without the bug
/// passes with the same seeds. Returns the description of the failure.
fn finds(bug: Bug, scenario: &str, property: &str) -> String {
    let (seed, text) = first_violation(&catalogue(bug), scenario, property, 10);
    // The tests `another_solution_passes_*` run the lower seeds.
    assert_eq!(run_seeds(&catalogue(Bug::None), scenario, SEEDS..=seed), Ok(()));
    text
}

// ---- correct solutions -----------------------------------------------------------------------------

#[test]
#[ignore = "long"]
fn another_solution_passes_3a() {
    all_pass(&catalogue(Bug::None), &["3a"], SEEDS);
}

#[test]
#[ignore = "long"]
fn another_solution_passes_3b() {
    all_pass(&catalogue(Bug::None), &["3b"], SEEDS);
}

#[test]
fn another_solution_passes_3x() {
    all_pass(&catalogue(Bug::None), &["3x"], SEEDS);
}

#[test]
#[ignore = "long"]
fn the_reference_servers_need_no_optional_part_of_a_raft() {
    for reads in [Reads::Log, Reads::Index] {
        let catalogue = Catalogue::of_kv::<ReferenceKv<PlainRaft>>().with_reads(reads);
        all_pass(&catalogue, &["3a", "3b", "3x"], 1);
    }
}

// ---- replies -----------------------------------------------------------------------------------

#[test]
fn finds_replies_that_ignore_the_term() {
    finds(Bug::IgnoresTerm, "promised_index_3x", "linearizability");
    finds(Bug::IgnoresTerm, "paused_leader_3x", "linearizability");
    finds(Bug::IgnoresTerm, "one_partition_3a", "linearizability");
}

#[test]
fn finds_replies_before_the_commit() {
    finds(Bug::RepliesBeforeCommit, "one_partition_3a", "no progress in a minority");
    finds(Bug::RepliesBeforeCommit, "promised_index_3x", "no progress in a minority");
}

#[test]
fn finds_reads_at_a_deposed_leader() {
    finds(Bug::ReadsAtLeader, "one_partition_3a", "no progress in a minority");
    finds(Bug::ReadsAtLeader, "crash_points_3x", "linearizability");
}

#[test]
fn finds_reads_at_followers() {
    finds(Bug::ReadsAnywhere, "basic_3a", "linearizability");
    finds(Bug::ReadsAnywhere, "paused_leader_3x", "linearizability");
}

#[test]
fn finds_requests_that_wait_for_a_lost_entry() {
    finds(Bug::WaitsForever, "many_partitions_many_clients_3a", "time limit");
}

// ---- exactly once --------------------------------------------------------------------------------------

#[test]
fn finds_duplicates_in_the_log_that_are_executed() {
    finds(Bug::ChecksOnlyRequests, "persist_one_client_3a", "linearizability");
    finds(Bug::ChecksOnlyRequests, "late_messages_3x", "linearizability");
}

#[test]
fn finds_late_duplicates_that_are_executed() {
    finds(Bug::KnowsOnlyTheLatest, "late_request_3x", "linearizability");
    finds(Bug::KnowsOnlyTheLatest, "late_messages_3x", "linearizability");
}

#[test]
fn finds_duplicates_with_an_empty_reply() {
    finds(Bug::ForgetsReplies, "unreliable_3a", "linearizability");
}

/// A put that is executed again overwrites what other clients have written in between.
#[test]
fn finds_repeated_puts() {
    finds(Bug::RepeatsPuts, "server_crashes_3x", "linearizability");
}

#[test]
fn finds_a_panic_at_a_duplicate() {
    let scenario = "many_partitions_one_client_3a";
    let text = finds(Bug::PanicsOnDuplicate, scenario, "panic");
    assert!(text.contains("student.rs") && text.contains("was executed before"), "{text}");
}

#[test]
fn finds_appends_that_replace_the_value() {
    finds(Bug::AppendsLikePut, "basic_3a", "linearizability");
}

// ---- snapshots ---------------------------------------------------------------------------------

#[test]
fn finds_missing_snapshots() {
    finds(Bug::NeverSnapshots, "snapshot_size_3b", "state size");
    finds(Bug::SnapshotsAsLeader, "snapshot_size_3b", "state size");
}

#[test]
fn finds_snapshots_without_the_clients_table() {
    finds(Bug::SavesNoTable, "lost_answer_3x", "linearizability");
}

#[test]
fn finds_snapshots_without_their_last_entry() {
    finds(Bug::SavesTooEarly, "snapshot_unreliable_3b", "linearizability");
    finds(Bug::SavesTooEarly, "crash_points_3x", "linearizability");
}

#[test]
fn finds_snapshots_whose_last_entry_is_repeated() {
    finds(Bug::SavesTableTooEarly, "snapshot_unreliable_recover_3b", "linearizability");
    finds(Bug::SavesTableTooEarly, "crash_points_3x", "linearizability");
}

#[test]
fn finds_snapshots_of_unapplied_entries() {
    let text = finds(Bug::LabelsTooHigh, "snapshot_size_3b", "panic");
    assert!(text.contains("snapshot up to ") && text.contains(" is applied"), "{text}");
}

/// Such a solution passes every run, but the grader compares two runs of each seed.
#[test]
fn graded_runs_find_snapshots_in_any_order() {
    let plain = catalogue(Bug::SavesInAnyOrder);
    let graded = plain.clone().graded();
    let run = |catalogue: &Catalogue, seed| {
        let case = catalogue.find("snapshot_unreliable_recover_3b").expect("a scenario");
        case.run(seed, &Options::default()).outcome
    };
    assert!((0..5).all(|seed| run(&plain, seed).is_ok()));
    assert!(
        (0..5).any(|seed| run(&graded, seed).is_err_and(|why| why.property == NOT_DETERMINISTIC))
    );
}

/// After a restart, the server replays the last entry of the snapshot, and recognizes it as a duplicate.
#[test]
#[ignore = "long"]
fn snapshots_may_contain_more_than_they_say() {
    all_pass(&catalogue(Bug::LabelsTooLow), &["3b"], 2);
}

#[test]
fn finds_snapshots_that_are_not_loaded() {
    finds(Bug::StartsEmpty, "snapshot_recover_3b", "linearizability");
    finds(Bug::IgnoresInstalled, "server_crashes_3x", "linearizability");
}

// ---- clerks ------------------------------------------------------------------------------------

#[test]
fn finds_retries_with_new_numbers() {
    finds(Bug::RenumbersRetries, "unreliable_one_key_3a", "linearizability");
}

#[test]
fn finds_timeouts_that_count_as_success() {
    finds(Bug::TreatsTimeoutAsSuccess, "unreliable_one_key_3a", "linearizability");
    finds(Bug::TreatsTimeoutAsSuccess, "promised_index_3x", "no progress in a minority");
}

#[test]
fn finds_clerks_with_the_same_id() {
    finds(Bug::SharesIds, "basic_3a", "linearizability");
    finds(Bug::SharesIds, "unreliable_one_key_3a", "linearizability");
}

#[test]
fn finds_clerks_that_accept_old_replies() {
    finds(Bug::AcceptsOldReplies, "late_messages_3x", "linearizability");
}

#[test]
fn finds_clerks_that_never_ask_one_server() {
    finds(Bug::SkipsOneServer, "promised_index_3x", "progress");
    finds(Bug::SkipsOneServer, "concurrent_3a", "time limit");
}

#[test]
fn finds_clerks_that_never_retry() {
    finds(Bug::NeverRetries, "cut_from_leader_3x", "progress");
    finds(Bug::NeverRetries, "unreliable_one_key_3a", "time limit");
}

// ---- messages and reports ------------------------------------------------------------------------------

/// The simulated network delays requests longer than replies, and delivers them even if the receiver is disconnected
/// while they are in transit. A correct solution works with both kinds of delivery.
#[test]
fn replies_may_be_sent_as_requests() {
    all_pass(&catalogue(Bug::RepliesAreRequests), &["3x"], 2);
}

/// The report shows an operation that fits into no order, the operations that it conflicts with, and a valid order
/// of the operations before it.
#[test]
fn a_violation_of_linearizability_is_explained() {
    let text = finds(Bug::IgnoresTerm, "paused_leader_3x", "linearizability");
    let lines = [
        "\n  reason:    linearizability: not linearizable (stale read) in the operations on \"x\"\n",
        "\n             does not fit into any order:\n               #",
        "\n             conflicts with:\n               #",
        "\n             valid order before it",
    ];
    assert_contains(&text, &lines);
}

#[test]
fn a_stale_read_is_not_called_a_missing_append() {
    let text = finds(Bug::ReadsAtLeader, "late_replies_3x", "linearizability");
    assert_contains(&text, &["reason:    linearizability: not linearizable (stale read)"]);
}
