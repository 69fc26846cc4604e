//! What the leader runs, and when.

use crate::{CaseBuilder, case};
use serde_json::json;

/// Lets each command come from a client of its own, while the leader can't commit.
fn one_round(commands: &[&str]) -> CaseBuilder {
    let case = case(&["400ms pause n1", "400ms pause n2", "500ms resume n1", "500ms resume n2"]);
    let case = case.at(0, 0, "RPUSH {a}q a").at(405, 0, "SET {a}0 5");
    (410..).step_by(10).zip(commands).fold(case, |case, (at, command)| case.at(at, 0, command))
}

#[test]
fn a_script_comes_between_plain_writes() {
    one_round(&["EVAL $append 1 {a}0 x", "APPEND {a}0 y"]).passes(&[r#"GET {a}0 -> "5xy""#]);
}

#[test]
fn plain_writes_do_not_starve_a_call() {
    let case = case(&[]).at(0, 0, "RPUSH q a").between(320, 360, 0, "RPOP q");
    let case = (0..30).fold(case, |case, number| case.at(300, number, &"SET a 1|".repeat(40)));
    case.passes(&[r#"RPOP q -> "a""#]);
}

#[test]
fn copies_of_a_write_share_no_round() {
    let copy = "ONCE 0-a 1 RPUSH {a}q b";
    one_round(&[copy, copy, "RPUSH {a}q c"]).passes(&["RPUSH {a}q c -> 3"]);
}

#[test]
fn a_round_ends_where_sessions_are_dropped() {
    for others in 0..6 {
        let case =
            one_round(&["RPUSH {a}q b", "RPUSH {a}q c", "ONCE 0-a 2 RPUSH {a}q d", "RPUSH {a}q e"]);
        let case = case.with("limits", json!({"sessions": 3})).at(200, 0, "ONCE 0-a 1 SET b 1");
        (0..others).fold(case, |case, number| case.at(250 + 10 * number, 0, "SET b 1")).passes(&[]);
    }
}

#[test]
fn a_round_ends_at_an_entry_that_does_not_fit() {
    let mut case = one_round(&["LPOP {a}q", "LPOP {a}q"]).at(200, 0, "LPUSH {a}q b^1100000");
    case.0["faults"].as_array_mut().unwrap().push("450ms fill-disk n0".into());
    case.passes(&[]);
}

#[test]
fn ids_of_a_stream_never_fall() {
    case(&[]).at(0, 0, "XADD x 9999999999999-0 f a|XADD x * f b").passes(&["9999999999999-1"]);
}

#[test]
fn the_write_of_a_client_that_has_left_delays_no_other() {
    let case = one_round(&[]).between(410, 420, 0, "RPOP {a}q");
    case.between(430, 600, 0, "EXISTS b").passes(&["EXISTS b -> 0"]);
}

#[test]
fn an_empty_pop_is_logged() {
    let case = one_round(&["RPOP {a}q", "ONCE 0-a 1 RPOP {a}q"]);
    case.at(600, 1, "RPUSH {a}q b|ONCE 0-a 1 RPOP {a}q").passes(&[r#"{a}q 0 -1 -> ["b"]"#]);
}

#[test]
fn a_transaction_sees_changes_in_its_round() {
    let mut case = one_round(&["RPUSH {a}q b"]).at(300, 0, "WATCH {a}q|MULTI;RPOP {a}q;EXEC");
    case.0["clients"][3][1]["at_ms"] = 450.into();
    case.passes(&["EXEC -> nil"]);
}

#[test]
fn a_key_expires_while_a_write_waits() {
    one_round(&["RPUSH {a}q b"]).at(380, 0, "PEXPIRE {a}q 70").passes(&["RPUSH {a}q b -> 1"]);
}

#[test]
fn a_read_sees_no_expired_collection() {
    let case = case(&[]).with("network", "reliable".into());
    case.at(0, 0, &"RPUSH q a;PEXPIRE q 1|LRANGE q 0 -1|".repeat(30)).passes(&[r#"!["a""#]);
}

#[test]
fn a_limit_undoes_only_its_script() {
    let case = one_round(&[
        "RPUSH {a}q b",
        "EVAL $greedy 2 {a}q c size",
        "RPUSH {a}q c",
        "EVAL $greedy 2 {a}q c time",
    ]);
    case.at(0, 1, "SUBSCRIBE c").passes(&[r#"["a", "b", "c"]"#, "!undone"]);
}

#[test]
fn limits_allow_long_scripts_but_no_huge_effects() {
    let eval = |text: &str| format!("EVAL {} 0", text.replace(' ', "%20"));
    let long = eval("for i = 1, 50000 do end return 7");
    let huge =
        eval("local job = ('x'):rep(2^20) for i = 1, 33 do redis.call('rpush', 'q', job) end");
    case(&[]).at(0, 0, &format!("{long}|{huge}|LLEN q")).shows(&[
        "-> 7",
        "transaction writes",
        "LLEN q -> 0",
    ]);
}

#[test]
fn a_full_store_can_be_emptied() {
    let commands = "RPUSH q a^1000 b^880|RPUSH q c|BLMOVE q r LEFT LEFT 1|RPOP r|RPUSH q d";
    let case = case(&[]).with("limits", json!({"max_data": 2_000}));
    case.at(0, 1, commands).passes(&["q c -> -OOM", "q d -> 2"]);
}

#[test]
fn commands_for_strings_leave_a_list_alone() {
    case(&[])
        .at(0, 1, "RPUSH q a|GETDEL q|MSETNX q 1|APPEND q 1|RPOP q")
        .passes(&[r#"RPOP q -> "a""#]);
}

#[test]
fn a_store_with_collections_gets_no_groups() {
    let case = case(&[]).with("groups", 2.into()).with("changes", json!([[300, {"join": 1}]]));
    case.at(0, 0, "RPUSH {a}q a").passes(&[r#"["a"]"#]);
}

#[test]
fn the_leader_asks_for_the_script_of_a_transaction() {
    let commands = "MULTI;EVAL $append 1 a x;DISCARD|MULTI;INCR b;EVALSHA #append 1 a xy;EXEC";
    case(&[]).at(0, 1, commands).passes(&["EXEC -> [1, 2]"]);
}
