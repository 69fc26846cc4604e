//! A lost shard is told from a late one, and both have a story.

use crate::verdicts::says;
use designs::harmless::{NUMBERS_REQUESTS, SENDS_IN_PARTS};
use designs::lab4b::parcels;
use designs::mistake::activate;
use lab::harness::run::Options;

#[test]
fn a_deleted_parcel_is_a_loss_with_or_without_the_status_of_groups() {
    let run = "lab4b_parcels --mistake deletes_any_parcel run late_deletion_4x";
    says(&format!("{run} --graded --seeds 3"), &["no shard is lost: seeds 0-2", "violates safety"]);
    says(
        &format!("{run} --seed 0"),
        &["reason:    no shard is lost: ", "g100 deleted s8 before another group had committed it"],
    );
}

#[test]
fn the_story_of_a_loss_has_the_parcel_that_came_again_after_the_restart() {
    let output = says(
        "lab4b_parcels --mistake deletes_any_parcel run late_deletion_4x --graded --seed 0",
        &["What happened (to \"0\" in s8; "],
    );
    let (_, after_restart) = output.split_once("restart of n3-n5").expect(&output);
    let (story, _) = after_restart.split_once("The check fails").expect(&output);
    assert!(story.contains("of group 100: Parcel(") && story.contains(": Confirmed("), "{output}");
    assert!(!story.contains("Raft("), "{output}");
}

#[test]
fn a_packed_parcel_that_is_only_stuck_is_no_loss() {
    let output = says(
        "lab4b_parcels --mistake sends_once run --graded --seeds 2 old_messages_4x cut_off_4x \
         phase_restarts_4x adversary_4x",
        &["reason:    progress: "],
    );
    assert!(!output.contains("violates safety"), "{output}");
}

#[test]
fn the_adversary_proves_a_loss() {
    let run = "lab4b --mistake delete_after_timeout run adversary_4x --graded --seeds 3";
    says(run, &["violates safety (no shard is lost"]);
}

/// The move is stuck before the shard is deleted.
#[test]
fn the_story_of_a_loss_goes_on_after_the_move_is_stuck() {
    says(
        "lab4b_parcels --mistake deletes_after_a_minute run adversary_4x --seed 0",
        &["no shard is lost", " s ahead", "from here on, there is no fault"],
    );
}

#[test]
fn shards_may_travel_in_parts_and_requests_may_have_a_configuration() {
    for oddity in [&SENDS_IN_PARTS, &NUMBERS_REQUESTS] {
        activate(Some(oddity));
        for case in &parcels::catalogue().resolve(&["4b"]).unwrap().cases {
            let outcome = case.run(0, &Options::default()).outcome;
            assert_eq!(outcome, Ok(()), "{}, {case:?}", oddity.name);
        }
    }
}

#[test]
fn a_wrong_reply_names_the_group_that_has_given_the_shard_away() {
    says(
        "lab4b_parcels --mistake reads_parcels run adversary_4x --seeds 2",
        &["the reply came from g10", ", which gave s"],
    );
}
