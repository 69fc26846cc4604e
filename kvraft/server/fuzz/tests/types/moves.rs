//! Whole databases in a store with groups. Servers 0 to 2 have the even databases, and servers 3 to
//! 5 the odd ones.

use crate::combined::replay;
use crate::{CaseBuilder, case, check_random_cases};
use redis::{Case, Kind, run};
use serde_json::{Value, json};

const POPPED: &str = r#"-> ["{a}q", "a"]"#;

pub fn two_groups(faults: &[&str]) -> CaseBuilder {
    case(faults).with("groups", 2.into()).with("joined", 2.into()).with("layout", "whole".into())
}

/// Begins a case in which database 0 moves to the second group, soon after 300 ms.
fn moving(faults: &[&str]) -> CaseBuilder {
    two_groups(faults).with("changes", json!([[300, {"move_database": {"database": 0, "to": 1}}]]))
}

#[test]
fn random_cases_pass_and_reach_every_event() {
    check_random_cases(Kind::Moves, 100);
}

#[test]
fn a_server_with_an_old_route_reads_no_old_collection() {
    moving(&["250ms isolate n2", "1500ms rejoin n2"])
        .at(0, 0, "RPUSH {a}q a")
        .at(1_000, 3, "RPUSH {a}q b")
        .at(1_400, 2, "LRANGE {a}q 0 -1")
        .passes(&[r#"-> ["a", "b"]"#]);
}

#[test]
fn a_call_works_after_its_server_has_heard_of_a_busier_group() {
    two_groups(&[])
        .at(0, 0, &"INCR n|".repeat(50))
        .at(1_000, 0, "SELECT 1;RPUSH q a;LPOP q|RPUSH q b|LRANGE q 0 -1")
        .shows(&[r#"0 -1 -> ["b"]"#, "!UNKNOWN"]);
}

#[test]
fn an_element_is_put_back_where_its_database_is_by_then() {
    moving(&["200ms clog n0 -> n2", "2000ms unclog n0 -> n2"])
        .at(0, 2, "RPUSH {a}q a")
        .between(210, 250, 2, "BLPOP {a}q 0")
        .at(1_000, 3, "EXISTS {a}q")
        .passes(&["EXISTS {a}q -> 0", r#"{a}q 0 -1 -> ["a"]"#]);
}

#[test]
fn a_waiter_follows_its_database() {
    for server in [1, 4] {
        moving(&[])
            .between(100, 1_600, server, "BLPOP {a}q 0")
            .at(1_500, 3, "RPUSH {a}q a")
            .passes(&[POPPED]);
    }
}

#[test]
fn a_reader_at_another_group_keeps_its_start_during_a_move() {
    moving(&["250ms isolate n4", "1500ms rejoin n4"])
        .at(100, 4, "XREAD BLOCK 5000 STREAMS x $")
        .at(1_000, 3, "XADD x 1-1 f v")
        .shows(&[r#"x $ -> [["x", [["1-1""#]);
}

#[test]
fn a_subscriber_stays_connected_while_its_database_moves() {
    for server in [1, 4] {
        moving(&[])
            .at(100, server, "SUBSCRIBE c")
            .at(200, 0, "PUBLISH c before")
            .at(1_500, 3, "PUBLISH c after")
            .passes(&["message c before", "message c after", "!closes"]);
    }
}

#[test]
fn a_subscriber_misses_no_message_of_the_handover() {
    for server in [1, 4] {
        let mut case = moving(&[]).at(100, server, "SUBSCRIBE c");
        for at_ms in (290..900).step_by(5) {
            case = case.at(at_ms, at_ms as usize % 6, &format!("PUBLISH c m{at_ms}"));
        }
        // The oracle demands all messages in between.
        case.passes(&["message c m290", "message c m895", "!closes"]);
    }
}

#[test]
fn channels_belong_to_their_database() {
    two_groups(&[])
        .at(0, 0, "SELECT 1;HELLO 3;SUBSCRIBE c|SELECT 2;SUBSCRIBE d")
        .at(500, 4, "PUBLISH c zero;SELECT 3;PUBLISH c three;SELECT 1;PUBLISH c one")
        .at(1_000, 5, "SELECT 1;PUBSUB NUMSUB c")
        .shows(&[
            "message c one",
            "!message c zero",
            "!message c three",
            "SUBSCRIBE d -> -ERR this store has several groups",
            r#"NUMSUB c -> ["c", 1]"#,
        ]);
}

#[test]
fn waiters_leave_their_link_free_for_a_push() {
    let mut case = two_groups(&[]);
    for _ in 0..100 {
        case = case.between(100, 900, 3, "BLPOP q 0");
    }
    case.between(400, 450, 3, "RPUSH q a").shows(&["RPUSH q a -> 1"]);
}

#[test]
fn a_split_store_moves_a_database_with_the_strings_of_its_slot() {
    let key = (0..).map(|it| format!("k{it}"));
    let key =
        key.into_iter().find(|it| kvraft_engine::slots::slot_of(it.as_bytes()) == 4096).unwrap();
    two_groups(&[])
        .with("layout", "split".into())
        .with("changes", json!([[300, {"move_database": {"database": 2, "to": 1}}]]))
        .at(0, 0, &format!("SET {key} zero;LPUSH q a;SELECT 2;RPUSH {key} two"))
        .at(2_000, 1, &format!("GET {key};SELECT 2;LPOP {key};RPUSH q a;FLUSHALL;DBSIZE"))
        .shows(&["LPUSH q a -> -ERR unknown", r#"-> "zero""#, r#"-> "two""#, "DBSIZE -> 0"]);
}

#[test]
fn a_database_that_does_not_fit_holds_up_no_other() {
    // Database 4 would move first. Its receiver fills up after the plan is made.
    let moves = [4, 2].map(|it| json!([300, {"move_database": {"database": it, "to": 1}}]));
    let log = two_groups(&[])
        .with("limits", json!({"max_data": 6_000, "parcel_bytes": 1}))
        .with("changes", moves.into_iter().collect())
        .at(0, 0, &format!("SELECT 4;RPUSH q{};SELECT 2;SET a 1", " a".repeat(100)))
        .at(420, 3, "SELECT 1;SET ballast a^3000")
        .at(10_000, 0, "INFO keyspace")
        .log();
    assert!(log.contains(r"Keyspace\r\ndb4:") && !log.contains("db2:"), "{log}");
}

#[test]
fn an_abandoned_copy_does_not_fill_its_receiver_for_ever() {
    replay(include_str!("abandoned-copy.json"), &["copy begins again", "database is copied"]);
}

#[test]
fn a_group_that_has_left_forgets_its_database() {
    let texts = ["** database is copied", "n3   crash", "** copies a database that is given"];
    replay(include_str!("left-before-forget.json"), &texts);
}

#[test]
fn only_a_clerk_without_any_way_to_a_group_that_has_left_stays_in_doubt() {
    let text = include_str!("forwarder-restarts-after-leave.json");
    for (reach, is_in_doubt) in [("others_are_silent", true), ("all", false)] {
        let outcome = run(&Case::from_json(&text.replace("others_are_silent", reach)).unwrap());
        assert_eq!(outcome.failure, None);
        assert_eq!(outcome.has_event(redis::Excuse::ClerkGroupGone.event()), is_in_doubt);
    }
}

#[test]
fn calls_that_are_often_resumed_leave_retries_for_a_patient_one() {
    let texts = ["a write in doubt is resumed after a timeout", "group is silent"];
    replay(include_str!("resumed-calls-take-all-retries.json"), &texts);
}

#[test]
fn a_store_from_before_the_databases_gets_them_in_all_groups_or_in_none() {
    let old_store = |faults| two_groups(faults).with("layout", "strings".into());
    old_store(&["0ms crash n0", "0ms crash n1", "9s restart n0", "9s restart n1"])
        .at(500, 3, "DATABASES ENABLE|SELECT 1")
        .shows(&["ENABLE -> -UNKNOWN outcome: a group is down", "has only database 0"]);
    old_store(&[])
        .at(0, 3, "DATABASES ENABLE")
        .at(5_000, 0, "SELECT 2;RPUSH q a")
        .shows(&["ENABLE -> OK", "RPUSH q a -> 1"]);
}

/// Returns how many pushes some groups do in a simulated second. Each message takes a server 0.25
/// ms. The clients are at the followers, so each push is a message to its leader.
fn pushes_per_second(groups: usize, clients: usize) -> f64 {
    const PUSHES: usize = 8;
    let busy: Vec<_> = (0..3 * groups).map(|it| format!("0ms service n{it} 0.25ms")).collect();
    let moves = (0..groups).map(|it| json!([0, {"move_database": {"database": it, "to": it}}]));
    let mut case = two_groups(&busy.iter().map(String::as_str).collect::<Vec<_>>())
        .with("groups", groups.into())
        .with("joined", groups.into())
        .with("changes", if groups > 1 { moves.collect() } else { Value::Array(Vec::new()) });
    // Before its first call, a follower asks its leader for its level.
    for server in 0..3 * groups {
        case = case.at(8_000, server, &format!("SELECT {}|SADD s 1", server / 3));
    }
    for client in 0..clients {
        let (database, server) = (client % groups, 1 + client / groups % 2);
        let commands = format!("SELECT {database}|{}", "RPUSH q a|".repeat(PUSHES));
        case = case.at(10_000, 3 * database + server, &commands);
    }
    let log = case.log();
    let pushes = log.lines().filter(|it| it.contains("RPUSH q a -> "));
    let seconds = |word: &str| word.trim_end_matches("ms").parse::<f64>().unwrap() / 1e3;
    let (mut first, mut last, mut count) = (f64::MAX, 0.0_f64, 0.0);
    for push in pushes {
        let words: Vec<_> = push.split_whitespace().collect();
        assert!(words[5].parse::<u32>().is_ok(), "{push}");
        (first, last) = (first.min(seconds(words[0])), last.max(seconds(words[7])));
        count += 1.0;
    }
    count / (last - first)
}

/// `--nocapture` shows the figures.
#[test]
fn eight_groups_do_seven_times_the_work_of_one() {
    let [one, eight] = [1, 8].map(|groups| pushes_per_second(groups, 256));
    println!("pushes per second: {one:.0} in one group, {eight:.0} in eight");
    assert!(eight >= 7.0 * one);
}
