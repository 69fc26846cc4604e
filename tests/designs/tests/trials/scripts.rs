//! Certain scripts catch certain mistakes, and accept harmless oddities.

use designs::harmless::{
    FIXED_RATE, HIDES_RAFT, REPLIES_ARE_REQUESTS, SNAPSHOT_INDEX_TOO_LOW, WAITS_LONG,
};
use designs::mistake::{Mistake, activate};
use designs::{DESIGNS, Design};
use lab::cli::testing::DEFAULT_TEST_SEEDS;
use lab::harness::property::FailureKind;
use lab::harness::run::Options;
use lab::harness::{Failure, NOT_DETERMINISTIC};
use lab::scenarios::catalogue::Case;
use std::ops::Range;

/// The designs whose mistakes are tested only here, because a trial of all scenarios takes long.
pub const WITHOUT_TRIAL: [&str; 3] = ["lab3_cache", "lab4b_push", "lab4b_parcels"];

/// A design, its mistake, a scenario, and the property that the scenario reports.
type Row = (&'static str, &'static str, &'static str, &'static str);

const LINEARIZABILITY: &str = "linearizability";
const MINORITY: &str = "no progress in a minority";

/// Each of these fails on at least one default seed.
const FOUND: &[Row] = &[
    ("lab3_cache", "kv_trusts_index", "promised_index_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_trusts_index", "paused_leader_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_trusts_index", "one_partition_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_replies_before_commit", "one_partition_3a", MINORITY),
    ("lab3_cache", "kv_replies_before_commit", "promised_index_3x", MINORITY),
    ("lab3_cache", "kv_leader_reads_alone", "one_partition_3a", MINORITY),
    ("lab3_cache", "kv_leader_reads_alone", "crash_points_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_followers_read", "basic_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_followers_read", "paused_leader_3x", LINEARIZABILITY),
    ("lab3_cache", "get_joins_any_entry", "late_replies_3x", LINEARIZABILITY),
    ("lab3_cache", "get_joins_get", "late_replies_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_repeats", "persist_one_client_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_repeats", "late_messages_3x", LINEARIZABILITY),
    ("lab3", "kv_skips_only_last_number", "late_request_3x", LINEARIZABILITY),
    ("lab3", "kv_skips_only_last_number", "late_messages_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_repeat_gets_nothing", "unreliable_3a", LINEARIZABILITY),
    ("lab3_single", "kv_puts_not_remembered", "server_crashes_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_panics_at_repeat", "many_partitions_one_client_3a", "panic"),
    ("lab3_cache", "kv_append_replaces", "basic_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_never_snapshots", "snapshot_size_3b", "state size"),
    ("lab3_cache", "kv_only_leader_snapshots", "snapshot_size_3b", "state size"),
    ("lab3_cache", "kv_saves_no_table", "lost_answer_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_saves_before_entry", "snapshot_unreliable_3b", LINEARIZABILITY),
    ("lab3_cache", "kv_saves_before_entry", "crash_points_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_saves_next_value", "snapshot_unreliable_recover_3b", LINEARIZABILITY),
    ("lab3_cache", "kv_saves_next_value", "crash_points_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_snapshot_index_too_high", "snapshot_size_3b", "panic"),
    ("lab3_cache", "kv_boots_empty", "snapshot_recover_3b", LINEARIZABILITY),
    ("lab3_cache", "kv_ignores_install", "server_crashes_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_renumbers_retries", "unreliable_one_key_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_timeout_is_success", "unreliable_one_key_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_timeout_is_success", "promised_index_3x", MINORITY),
    ("lab3_cache", "kv_same_id", "basic_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_same_id", "unreliable_one_key_3a", LINEARIZABILITY),
    ("lab3_cache", "kv_accepts_old_replies", "late_messages_3x", LINEARIZABILITY),
    ("lab3_cache", "kv_skips_last_server", "promised_index_3x", "progress"),
    ("lab3_cache", "kv_skips_last_server", "concurrent_3a", "time limit"),
    ("lab3_cache", "kv_no_timeout", "cut_from_leader_3x", "progress"),
    ("lab3_cache", "kv_no_timeout", "unreliable_one_key_3a", "time limit"),
    ("lab4b_parcels", "deletes_any_parcel", "late_deletion_4x", "no shard is lost"),
    ("lab4b_parcels", "reads_parcels", "stale_client_4x", "linearizability"),
    ("lab4b_parcels", "sends_once", "old_messages_4x", "progress"),
    ("lab4b_parcels", "packs_some_clerks", "adversary_4x", LINEARIZABILITY),
    ("lab4b_parcels", "installs_unchecked", "adversary_4x", LINEARIZABILITY),
    ("lab4b_parcels", "configures_once", "adversary_4x", "progress"),
    ("lab4b_parcels", "deletes_after_a_minute", "adversary_4x", "no shard is lost"),
    ("lab4b_parcels", "forgets_idle_clerks", "adversary_4x", LINEARIZABILITY),
];

/// Each of these fails on two default seeds, which costs all points of the scenario.
const COSTS_ALL_POINTS: &[Row] = &[
    ("lab3_cache", "kv_keeps_own_table", "repeated_requests_3x", "exactly once"),
    ("lab3_cache", "kv_keeps_older_sessions", "repeated_requests_3x", "exactly once"),
    ("lab3", "kv_get_sets_number", "repeated_requests_3x", "exactly once"),
    ("lab3_single", "kv_followers_keep_no_table", "repeated_requests_3x", "exactly once"),
    ("lab3_cache", "kv_saves_before_session", "repeated_requests_3x", "exactly once"),
    ("lab3_cache", "kv_saves_no_replies", "repeated_requests_3x", "get"),
    ("lab3_cache", "kv_trusts_index", "lost_entries_3x", "lost entry"),
    ("lab3_cache", "kv_matches_clerks", "lost_entries_3x", "lost entry"),
    ("lab3_cache", "kv_matches_numbers", "lost_entries_3x", "lost entry"),
    ("lab3_cache", "kv_matches_operations", "lost_entries_3x", "lost entry"),
    ("lab3_cache", "kv_snapshot_confirms_waiters", "lost_entries_3x", "lost entry"),
    ("lab3_cache", "kv_boots_empty", "snapshot_crashes_3x", "get"),
    ("lab3_cache", "kv_ignores_install", "snapshot_crashes_3x", "get"),
    ("lab3_cache", "get_joins_write", "late_replies_3x", "get"),
    ("lab3_cache", "get_joins_noop", "late_replies_3x", "get"),
    ("lab4a", "master_query_joins_query", "deposed_leader_4ax", LINEARIZABILITY),
    ("lab4a", "master_query_joins_change", "deposed_leader_4ax", LINEARIZABILITY),
    ("lab4b", "replies_by_index", "lost_entries_4x", "lost entry"),
    ("lab4b_push", "matches_clerks", "lost_entries_4x", "lost entry"),
    ("lab4b_push", "matches_numbers", "lost_entries_4x", "lost entry"),
    ("lab4b_push", "matches_operations", "lost_entries_4x", "lost entry"),
    ("lab4b_push", "snapshot_confirms_waiters", "lost_entries_4x", "lost entry"),
    ("lab4b_push", "get_joins_any_entry", "lost_entries_4x", "get"),
    ("lab4b_push", "get_joins_get", "lost_entries_4x", "get"),
    ("lab4b_push", "get_joins_write", "lost_entries_4x", "get"),
    ("lab4b_push", "get_joins_noop", "lost_entries_4x", "get"),
    ("lab4b_push", "get_joins_heartbeat", "lost_entries_4x", "get"),
    ("lab4b", "skips_only_last", "repeated_requests_4x", "exactly once"),
    ("lab4b_push", "keeps_own_table", "repeated_requests_4x", "exactly once"),
    ("lab4b_push", "keeps_older_sessions", "repeated_requests_4x", "exactly once"),
    ("lab4b_push", "shard_overwrites_sessions", "repeated_requests_4x", "exactly once"),
    ("lab4b_push", "install_old_config", "snapshot_phases_4x", "get"),
    ("lab4b_push", "keeps_shards_that_left", "snapshot_phases_4x", "get"),
    ("lab4b_push", "idle_group_loads_no_table", "snapshot_phases_4x", "get"),
    ("lab4b_push", "parks_no_sessions", "snapshot_phases_4x", "get"),
    ("lab4b_push", "remembers_refusals", "snapshot_phases_4x", "get"),
    ("lab4b_push", "installs_no_awaited", "snapshot_phases_4x", "progress"),
    ("lab4b_push", "installs_no_parked", "snapshot_phases_4x", "progress"),
    ("lab4b_push", "saves_no_leaving", "snapshot_phases_4x", "no shard is lost"),
    ("lab4b_push", "master_skips_only_last", "master_requests_4x", "exactly once"),
    ("lab4b_push", "master_repeats_moves", "master_requests_4x", "exactly once"),
    ("lab4b_push", "master_trusts_index", "master_requests_4x", "lost entry"),
];

/// Only a graded run notices this mistake of `lab3_cache`.
const HASH_ORDER: &str = "kv_saves_in_hash_order";

fn design(name: &str) -> &'static Design {
    DESIGNS.iter().find(|it| it.name == name).expect(name)
}

fn mistake(design_name: &str, name: &str) -> &'static Mistake {
    design(design_name).mistakes.iter().find(|it| it.name == name).expect(name)
}

fn run(case: &Case, mistake: Option<&'static Mistake>, seed: u64) -> Result<(), Failure> {
    activate(mistake);
    case.run(seed, &Options::default()).outcome
}

/// Returns the default seeds on which a row's scenario fails, with the failures. Runs them lazily.
fn failures(&(name, mistake_name, scenario, _): &Row) -> impl Iterator<Item = (u64, Failure)> {
    let case = (design(name).catalogue)().find(scenario).expect(scenario).clone();
    let mistake = Some(mistake(name, mistake_name));
    (0..DEFAULT_TEST_SEEDS).filter_map(move |seed| Some((seed, run(&case, mistake, seed).err()?)))
}

/// Checks that a design passes some scenarios or parts.
#[track_caller]
fn passes(name: &str, oddity: Option<&'static Mistake>, scenarios: &[&str], seeds: Range<u64>) {
    let catalogue = (design(name).catalogue)();
    for case in &catalogue.resolve(scenarios).unwrap().cases {
        for seed in seeds.clone() {
            assert_eq!(run(case, oddity, seed), Ok(()), "{name}, {case:?}, seed {seed}");
        }
    }
}

#[test]
fn each_mistake_without_a_trial_has_a_test() {
    for name in WITHOUT_TRIAL {
        for Mistake { name: mistake, .. } in design(name).mistakes {
            let mut rows = FOUND.iter().chain(COSTS_ALL_POINTS);
            let has_row = rows.any(|row| (row.0, row.1) == (name, mistake));
            assert!(has_row || *mistake == HASH_ORDER, "{mistake} of {name} needs a row");
        }
    }
}

#[test]
fn scripts_find_mistakes() {
    for row @ &(name, _, scenario, property) in FOUND {
        let found = failures(row).find(|(_, failure)| failure.property == property);
        let (seed, _) = found.unwrap_or_else(|| panic!("no seed finds {row:?}"));
        // `Trial::new` runs seed 0 without a mistake.
        if seed > 0 {
            passes(name, None, &[scenario], seed..seed + 1);
        }
    }
}

#[test]
fn mistakes_in_sessions_and_snapshots_cost_all_points_and_get_a_hint() {
    for row @ &(.., property) in COSTS_ALL_POINTS {
        let failures: Vec<_> = failures(row).take(2).collect();
        assert_eq!(failures.len(), 2, "{row:?}");
        for (seed, failure) in failures {
            // If the history isn't linearizable either, the script's check is only in the text.
            let text = failure.to_string();
            let has_hint =
                text.contains(&format!("{property}: ")) && text.contains("Likely cause: ");
            let has_kind = failure.kind() == FailureKind::of(property);
            assert!(has_hint && has_kind, "{row:?}, seed {seed}: {text}");
        }
    }
}

/// The grader compares two runs of each seed.
#[test]
fn only_a_graded_run_finds_a_snapshot_in_hash_order() {
    let (plain, scenario) = ((design("lab3_cache").catalogue)(), "snapshot_unreliable_recover_3b");
    let mistake = Some(mistake("lab3_cache", HASH_ORDER));
    passes("lab3_cache", mistake, &[scenario], 0..5);
    let graded = plain.graded();
    let case = graded.find(scenario).unwrap();
    let mut failures = (0..5).filter_map(|seed| run(case, mistake, seed).err());
    assert!(failures.any(|failure| failure.property == NOT_DETERMINISTIC));
}

#[test]
fn a_server_may_cache_replies_and_hide_its_raft() {
    passes("lab3_cache", Some(&HIDES_RAFT), &["3a", "3b", "3x"], 0..3);
}

#[test]
fn a_snapshot_may_contain_more_than_its_index_says() {
    passes("lab3_cache", Some(&SNAPSHOT_INDEX_TOO_LOW), &["3b"], 0..2);
}

#[test]
fn replies_may_be_sent_as_requests() {
    passes("lab3_cache", Some(&REPLIES_ARE_REQUESTS), &["3x"], 0..2);
}

#[test]
fn a_timer_may_catch_up_after_a_jump_of_the_clock() {
    passes("lab4b_parcels", Some(&FIXED_RATE), &["adversary_4x"], 0..2);
}

#[test]
fn clerks_may_wait_long() {
    let scenarios =
        ["late_replies_3x", "repeated_requests_3x", "lost_entries_3x", "snapshot_crashes_3x"];
    passes("lab3_cache", Some(&WAITS_LONG), &scenarios, 0..2);
}

#[test]
fn groups_may_push_or_pull_shards_and_wait_long() {
    let scenarios = [
        "repeated_requests_4x",
        "snapshot_phases_4x",
        "lost_entries_4x",
        "snapshot_crashes_4x",
        "master_requests_4x",
    ];
    passes("lab4b", None, &scenarios, 0..2);
    passes("lab4b_push", Some(&HIDES_RAFT), &scenarios, 0..2);
    passes("lab4b_push", Some(&WAITS_LONG), &scenarios, 0..2);
}
