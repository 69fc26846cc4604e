//! Random cases, and the tools around them.

use redis::{Case, Kind, campaign, count_puts, draw, run, shrink};
use std::ops::ControlFlow;
use std::time::Duration;
use support::long;

/// Planted bugs name this test.
#[test]
fn random_cases_pass_and_reach_every_answer() {
    let summary = campaign(0..long::cases(800), false, 1, |seed, outcome| match &outcome.failure {
        Some(failure) => panic!("cargo run --release -p redis -- --seed {seed}\n{failure}"),
        None => ControlFlow::Continue(()),
    });
    assert!(summary.undecided.len() <= long::cases(4), "not decided: {:?}", summary.undecided);
    if long::is_on() {
        assert_eq!(summary.missing_events(), [""; 0]);
    }
}

#[test]
fn clerks_do_each_write_once_and_never_guess() {
    let summary = campaign(0..80, Kind::Clerks, 1, |seed, outcome| match &outcome.failure {
        Some(it) => panic!("cargo run --release -p redis -- --clerks --seed {seed}\n{it}"),
        None => ControlFlow::Continue(()),
    });
    assert_eq!(summary.missing_events(), [""; 0]);
}

#[test]
fn clerks_spread_their_puts_over_the_groups() {
    let [one, two] = [1, 2].map(|groups| count_puts(groups, Duration::from_millis(250)).unwrap());
    assert!((450..=505).contains(&one), "one leader has time for 500 requests, and does {one}");
    // In so short a run, the logins of new connections still take a part of the time.
    assert!(10 * two >= 14 * one, "two groups do {two} puts, and one does {one}");
}

#[test]
fn the_number_of_jobs_changes_nothing() {
    let [one, three] =
        [1, 3].map(|jobs| campaign(0..24, false, jobs, |_, _| ControlFlow::Continue(())));
    assert_eq!(one, three);
}

/// The model expects an error for bytes that begin with `!`. These are a valid command, so the server seems to be wrong.
const FAILING: &str = r#"{
    "seed": 5, "groups": 2, "joined": 2, "servers": 3, "network": "reliable", "fault_phase_ms": 500,
    "limits": {"max_data": 400, "max_input": null, "log_limit": 2048, "sessions": null},
    "streams": {"cuts": 300, "stalls": 10, "breaks": 0},
    "faults": ["100ms crash n4", "200ms restart n4"],
    "changes": [[50, "balance"]],
    "clients": [
        [{"commands": ["SET a 1", "GET a"]}],
        [{"commands": ["INCR b"]}, {"at_ms": 300, "commands": ["GET b", "!PING%0d%0a", "DEL b"]}]
    ]
}"#;

#[test]
fn a_failure_shrinks_and_its_file_replays() {
    let case = Case::from_json(FAILING).unwrap();
    let failure = run(&case).failure.unwrap();
    let (small, failure) = shrink(case, failure);
    let text = small.to_json(&failure);
    let file: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(file["clients"], serde_json::json!([[{"at_ms": 300, "commands": ["!PING%0d%0a"]}]]));
    assert_eq!((&file["groups"], &file["faults"]), (&1.into(), &serde_json::json!([])));
    assert_eq!(run(&Case::from_json(&text).unwrap()).failure, Some(failure));
}

/// Redis gives the same replies. The stalls leave the oracle unsure about the clocks.
#[test]
fn a_time_in_the_past_deletes_a_key_within_a_transaction() {
    let case = r#"{
        "seed": 5, "groups": 1, "joined": 1, "servers": 1, "network": "reliable",
        "fault_phase_ms": 3000, "faults": [], "changes": [],
        "limits": {"max_data": null, "max_input": null, "log_limit": null, "sessions": null},
        "streams": {"cuts": 0, "stalls": 10, "breaks": 0},
        "clients": [[
            {"at_ms": 900, "commands": ["SET a 1"]},
            {"at_ms": 1000, "commands": ["MULTI", "GETEX a EXAT 1799999000", "GET a", "EXEC"]}
        ]]
    }"#;
    assert_eq!(run(&Case::from_json(case).unwrap()).failure, None);
}

#[test]
fn a_file_has_the_whole_case() {
    let failure = redis::Failure { property: "answer", facts: String::new() };
    for seed in 0..100 {
        let case = draw(seed, seed % 2 == 0);
        assert_eq!(Case::from_json(&case.to_json(&failure)), Ok(case));
        let case = draw(seed, Kind::Clerks);
        assert_eq!(Case::from_json(&case.to_json(&failure)), Ok(case));
    }
}

#[test]
fn a_file_that_cannot_run_is_refused() {
    for (old, new, why) in [
        ("crash n4", "crash n6", "`crash n6`: it names a server that doesn't exist"),
        ("crash n4", "drift n4 5ppm", "exact clocks"),
        ("\"joined\": 2", "\"joined\": 3", "3 of 2 groups"),
        ("\"balance\"", "{\"leave\": 2}", "Leave(2) names a group"),
        ("\"cuts\"", "\"cut\"", "unknown field `cut`"),
    ] {
        let error = Case::from_json(&FAILING.replace(old, new)).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}
