//! Checks that the directed scenarios about sessions and snapshots find typical mistakes with the
//! default seeds, and that correct solutions of other designs pass them.

use super::bug::Bug;
use super::catalogue;
use super::sharded::ShardedStudent;
use crate::{assert_contains, run_seeds, with_preparation};
use harness::property::FailureKind;
use harness::run::Options;
use lab::Catalogue;
use lab::cli::testing::DEFAULT_TEST_SEEDS;

const OF_LAB_4: [&str; 5] = [
    "repeated_requests_4x",
    "snapshot_phases_4x",
    "lost_entries_4x",
    "snapshot_crashes_4x",
    "master_requests_4x",
];

fn sharded(bug: Bug) -> Catalogue {
    with_preparation(&Catalogue::of_shards::<ShardedStudent>(), move || bug.activate())
}

/// Checks that a bug costs all points of a scenario, which two failing seeds of ten do.
#[track_caller]
fn costs_all_points(bug: Bug, scenario: &str, property: &str) {
    let catalogue = if scenario.ends_with("3x") { catalogue(bug) } else { sharded(bug) };
    let case = catalogue.find(scenario).expect("a scenario");
    let mut failures = 0;
    for seed in 0..DEFAULT_TEST_SEEDS {
        let Err(failure) = case.run(seed, &Options::default()).outcome else { continue };
        assert_eq!(failure.kind(), FailureKind::of(property), "{bug:?}, seed {seed}: {failure}");
        assert_contains(&failure.to_string(), &[&format!("{property}: "), "Likely cause: "]);
        failures += 1;
        if failures == 2 {
            return;
        }
    }
    panic!("{scenario} finds {bug:?} with {failures} of {DEFAULT_TEST_SEEDS} seeds");
}

#[test]
fn clerks_may_wait_long() {
    for scenario in ["repeated_requests_3x", "lost_entries_3x", "snapshot_crashes_3x"] {
        assert_eq!(run_seeds(&catalogue(Bug::WaitsLong), scenario, 0..2), Ok(()));
    }
}

#[test]
#[ignore = "long"]
fn groups_may_send_or_pull_shards_and_wait_long() {
    for design in [Bug::None, Bug::PullsShards, Bug::WaitsLong] {
        for scenario in OF_LAB_4 {
            assert_eq!(run_seeds(&sharded(design), scenario, 0..2), Ok(()), "{design:?}");
        }
    }
}

#[test]
fn finds_wrong_sessions_of_a_service() {
    for bug in [
        Bug::KeepsOwnTable,
        Bug::KeepsOlderSessions,
        Bug::OldReadsResetSessions,
        Bug::RemembersOnlyOwnClients,
        Bug::SavesBetweenValueAndTable,
    ] {
        costs_all_points(bug, "repeated_requests_3x", "exactly once");
    }
    costs_all_points(Bug::SavesNoReplies, "repeated_requests_3x", "get");
}

#[test]
fn finds_replies_for_lost_entries() {
    for bug in [
        Bug::IgnoresTerm,
        Bug::ComparesOnlyClients,
        Bug::ComparesOnlyNumbers,
        Bug::ComparesOnlyOperations,
        Bug::SnapshotCompletesRequests,
    ] {
        costs_all_points(bug, "lost_entries_3x", "lost entry");
        costs_all_points(bug, "lost_entries_4x", "lost entry");
    }
}

#[test]
fn finds_wrong_states_after_a_crash() {
    for bug in [Bug::StartsEmpty, Bug::IgnoresInstalled] {
        costs_all_points(bug, "snapshot_crashes_3x", "get");
    }
}

#[test]
fn finds_wrong_sessions_of_a_group() {
    for bug in [
        Bug::KnowsOnlyTheLatest,
        Bug::KeepsOwnTable,
        Bug::KeepsOlderSessions,
        Bug::ShardOverwritesSessions,
    ] {
        costs_all_points(bug, "repeated_requests_4x", "exactly once");
    }
}

#[test]
#[ignore = "long"]
fn finds_wrong_phases_after_a_snapshot() {
    for bug in [
        Bug::InstallsOldShards,
        Bug::KeepsShardsThatLeft,
        Bug::IdleGroupLoadsNoTable,
        Bug::ParksNoSessions,
        Bug::RemembersRefusals,
    ] {
        costs_all_points(bug, "snapshot_phases_4x", "get");
    }
    for bug in [Bug::KeepsOwnAwaited, Bug::KeepsOwnParked, Bug::SavesNoLeavingShards] {
        costs_all_points(bug, "snapshot_phases_4x", "progress");
    }
}

#[test]
fn finds_wrong_sessions_of_the_master() {
    for bug in [Bug::MasterKnowsOnlyTheLatest, Bug::MasterRepeatsMoves] {
        costs_all_points(bug, "master_requests_4x", "exactly once");
    }
    costs_all_points(Bug::MasterIgnoresTerm, "master_requests_4x", "lost entry");
}
