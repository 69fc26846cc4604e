//! Keys end at their time, through outages and restores, and with a wrong clock.

use super::{CaseBuilder, case, check_random_cases};
use redis::{EPOCH_MS, Kind};
use serde_json::json;

const OUTAGE: [&str; 6] = [
    "1s crash n0",
    "1s crash n1",
    "1s crash n2",
    "9s restart n0",
    "9s restart n1",
    "9s restart n2",
];

fn with_wrong_clock(case: CaseBuilder, server: usize, ahead_ms: i64, from_ms: u64) -> CaseBuilder {
    let clock = json!({"server": server, "ahead_ms": ahead_ms, "from_ms": from_ms});
    case.with("limits", json!({"wrong_clock": clock}))
}

#[test]
fn random_cases_keep_their_deadlines() {
    check_random_cases(Kind::Time, 300);
}

#[test]
fn an_outage_or_a_restore_extends_no_ttl() {
    for restores in [json!([]), json!([9_000])] {
        let case = case(&OUTAGE).with("restores_ms", restores);
        let case = case.at(900, 1, "SET {a}0 short EX 5;SET {a}1 long EX 100");
        case.at(11_000, 2, "GET {a}0;GET {a}1").at(12_000, 0, "TTL {a}1").passes(&[
            "GET {a}0 -> nil",
            r#"GET {a}1 -> "long""#,
            "TTL {a}1 -> 89",
        ]);
    }
}

/// The read waits at a server for the new leader, and reaches it before the time of day.
#[test]
fn the_first_read_of_a_new_leader_sees_no_expired_key() {
    let faults = ["1s pause n1", "1s pause n2", "1.1s crash n0", "9s resume n1", "9s resume n2"];
    for server in [1, 2] {
        let case = case(&faults).at(500, server, "SET {a}0 1 EX 5").at(9_001, server, "GET {a}0");
        case.passes(&["GET {a}0 -> nil"]);
    }
}

#[test]
fn one_wrong_clock_changes_no_deadline() {
    for server in 0..3 {
        for (ahead_ms, from_ms) in [(3_600_000, 0), (3_600_000, 5_000), (-3_600_000, 0)] {
            let end = EPOCH_MS + 100_000;
            let set = format!("SET {{a}}0 1 EX 100;SET {{a}}1 1 PXAT {end};SET {{a}}2 1 EX 5");
            let case = with_wrong_clock(case(&OUTAGE), server, ahead_ms, from_ms);
            let case = case.at(500, server, &set).at(12_000, server, "TTL {a}0;EXISTS {a}1 {a}2");
            case.passes(&["TTL {a}0 -> 89", "EXISTS {a}1 {a}2 -> 1"]);
        }
    }
}

/// With server 2 down, the others can't tell whose clock is right.
#[test]
fn a_server_that_breaks_a_tie_ends_no_key_early() {
    let faults = ["0s crash n0", "8s restart n0"];
    for ahead_ms in [3_600_000, -3_600_000] {
        let case = with_wrong_clock(case(&faults), 1, ahead_ms, 0);
        let case = case.at(5_000, 2, "SET {a}0 1 EX 60").at(14_000, 2, "TTL {a}0");
        case.passes(&["TTL {a}0 -> 51"]);
    }
}

#[test]
fn a_time_of_day_is_exact_at_each_server() {
    let end = EPOCH_MS + 100_000;
    let later = end + 1;
    for server in 0..3 {
        let commands = format!(
            "SET k 1 PXAT {end}|PEXPIREAT k {end} GT|PEXPIREAT k {end} LT|PEXPIRETIME k|\
             MULTI;PEXPIREAT k {later} GT|TYPE q|EXEC|PEXPIRETIME k"
        );
        let case = with_wrong_clock(case(&[]), 2, 200_000, 0).at(300, server, &commands);
        case.passes(&[
            "GT -> 0",
            "LT -> 0",
            &format!("PEXPIRETIME k -> {end}"),
            "EXEC -> [1, ",
            &format!("PEXPIRETIME k -> {later}"),
        ]);
    }
}

#[test]
fn a_list_that_is_put_back_keeps_its_deadline() {
    let end = EPOCH_MS + 100_000;
    let faults = ["1s pause n1", "1s pause n2", "1.3s resume n1", "1.3s resume n2"];
    let case = case(&faults).at(0, 0, &format!("RPUSH q a;PEXPIREAT q {end}"));
    let case = case.between(1_001, 1_100, 0, "BLPOP r q 0").at(3_000, 0, "EXISTS q;PEXPIRETIME q");
    case.passes(&["EXISTS q -> 1", &format!("PEXPIRETIME q -> {end}")]);
}

#[test]
fn floats_are_added_exactly() {
    let commands = "SET k 10000000000000000|INCRBYFLOAT k 1|INCRBYFLOAT k -0.125e-1|\
        HINCRBYFLOAT h f 9007199254740993|INCRBYFLOAT n -5e-18|INCRBYFLOAT m 1e300|\
        SET t 9000000000000000001|INCRBYFLOAT t 1e-30";
    case(&[]).at(0, 1, commands).shows(&[
        r#"k 1 -> "10000000000000001""#,
        r#"-> "10000000000000000.9875""#,
        r#"-> "9007199254740993""#,
        r#"-> "-0.00000000000000001""#,
        r#"1e300 -> "1000000000000000"#,
        r#"1e-30 -> "9000000000000000001""#,
    ]);
}
