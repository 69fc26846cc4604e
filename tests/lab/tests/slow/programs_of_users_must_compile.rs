//! Programs that users of released versions have written for the libraries. If one doesn't compile
//! or fails, see `tests/released/README.md`.

/// Adds programs. They stay as users wrote them, whatever later compilers say.
macro_rules! programs {
    ($($file:literal $name:ident)*) => {
        $(
            #[path = $file]
            #[allow(warnings, clippy::all, clippy::pedantic)]
            pub mod $name;
        )*
    };
}
programs! {
    "../../../released/programs/any_raft.rs" any_raft
    "../../../released/programs/failed_calls.rs" failed_calls
    "../../../released/programs/freedoms.rs" freedoms
    "../../../released/programs/groups.rs" groups
    "../../../released/programs/heartbeats.rs" heartbeats
    "../../../released/programs/histories.rs" histories
    "../../../released/programs/lab_clusters.rs" lab_clusters
    "../../../released/programs/own_loop.rs" own_loop
    "../../../released/programs/protocol.rs" protocol
    "../../../released/programs/queue.rs" queue
    "../../../released/programs/queue_in_simulator.rs" queue_in_simulator
    "../../../released/programs/raft_by_hand.rs" raft_by_hand
    "../../../released/programs/student.rs" student
    "../../../released/programs/student_since_2024.rs" student_since_2024
    "../../../released/programs/token_ring.rs" token_ring
    "../../../released/programs/windows.rs" windows
}

use support::Promise;

#[test]
fn programs_on_labrpc() {
    let _promise = Promise("protocols of users compile, and can be tested and drawn");
    protocol::random_faults();
    protocol::a_failure_is_made_smaller_and_drawn();
    protocol::chosen_faults();
}

#[test]
fn simulations_of_protocols() {
    let _promise = Promise("a `Simulation` finds a bug, and replays the cases that users saved");
    token_ring::a_bug_is_found();
    token_ring::saved_cases_are_replayed();
}

/// A replay of 0.6.0 also passes if its faults don't happen. Only its output tells.
#[test]
fn the_faults_of_saved_cases_happen() {
    let mut test = std::process::Command::new(std::env::current_exe().unwrap());
    let output = test.args(["::simulations_of_protocols", "--nocapture"]).output();
    let text = String::from_utf8(output.unwrap().stdout).unwrap();
    assert!(text.contains("had 1 of 1 deviation") && text.contains("had 8 of 8 "), "{text}");
}

#[test]
fn simulations_with_all_faults() {
    let _promise = Promise("protocols of 0.7.0 compile, and their saved cases replay exactly");
    heartbeats::random_faults_are_survived();
    heartbeats::saved_cases_are_replayed_exactly();
    heartbeats::a_message_keeps_its_bytes();
}

#[test]
fn the_environment_raises_the_number_of_runs() {
    let _promise = Promise("`LAB_SEEDS` gives a `Simulation` more random runs");
    let mut test = std::process::Command::new(std::env::current_exe().unwrap());
    test.args(["::simulations_with_all_faults", "--nocapture"]).env("LAB_SEEDS", "7");
    let text = String::from_utf8(support::deadline::output(&mut test).stdout).unwrap();
    assert!(text.contains("no failure in 7 runs"), "{text}");
}

#[test]
fn simulations_with_chains_and_windows() {
    let _promise = Promise("saved cases of 0.8.0 replay exactly");
    windows::saved_cases_are_replayed_exactly();
}

#[test]
fn worlds_with_calls() {
    let _promise = Promise("a `World` can tell a caller that its call has failed");
    failed_calls::a_call_over_a_cut_link_fails();
}

#[test]
fn rafts_from_outside_the_lab() {
    let _promise = Promise("a Raft without a disk, snapshots and `Clone` can be tested");
    any_raft::scenarios_pass_or_are_skipped();
    any_raft::a_script_knows_whose_raft_it_tests();
}

#[test]
fn rafts_with_freedoms() {
    let _promise = Promise("a Raft can declare how it differs from lab 2");
    freedoms::a_script_sees_the_freedoms();
}

#[test]
fn scripts_on_test_clusters() {
    let _promise = Promise("scripts of users run on the labs' test clusters");
    lab_clusters::a_raft_is_partitioned();
    lab_clusters::a_store_loses_its_leader();
    lab_clusters::shards_move();
}

#[test]
fn programs_on_raft() {
    let _promise = Promise("programs that drive Raft themselves compile and work");
    raft_by_hand::an_election_a_command_and_a_snapshot();
    raft_by_hand::messages_and_disks_of_ones_own();
}

#[test]
fn loops_around_raft() {
    let _promise = Promise("loops of 0.8.0 around Raft work, with their messages and disks");
    own_loop::a_removed_server_stays_removed(own_loop::a_leader_is_removed());
    own_loop::a_removed_server_stays_removed(own_loop::saved_disk());
    own_loop::messages_keep_their_bytes();
    own_loop::a_forgetful_disk_is_found();
}

#[test]
fn recordings_of_services() {
    let _promise = Promise("the recording of a `Running` service of 0.8.0 replays");
    let file = "../released/data/recording-0.8.0/1/recording-1";
    let bytes = std::fs::read(std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).unwrap();
    let service = |_: &_| queue::Queue::default();
    let run = harness::recorded::replay(&[(file.into(), bytes)], service, None).unwrap();
    assert!(run.failure.is_none() && run.steps == 27, "{:?}: {:?}", run.lives, run.failure);
}

#[test]
fn services() {
    let _promise = Promise("replicated services of users compile and can be tested");
    queue_in_simulator::random_seeds();
    queue_in_simulator::a_crash_of_the_leader();
}

#[test]
fn histories_of_users() {
    let _promise = Promise("models and histories of users compile and can be checked");
    histories::a_model_of_ones_own();
    histories::keys_and_values();
    histories::a_register();
}

#[test]
fn solutions_of_students() {
    let _promise = Promise("solutions of students compile and can be tested");
    student::scenarios_run();
    student_since_2024::scenarios_run();
}

#[test]
fn programs_on_groups() {
    let _promise = Promise("the items of `shardkv::groups` keep their paths");
    groups::a_new_member_has_nothing_to_send();
}
