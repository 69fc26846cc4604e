//! Large commands, long steps and bad disks, at shrunk sizes.

use crate::{CaseBuilder, case, check_random_cases};
use redis::{Case, Kind, run_with_log};
use serde_json::{Value, json};

const NO_ROOM: &str = "-OOM command not allowed: the disks";
const SLOW: &str = "** runs a slow script";

#[test]
fn random_cases_pass_and_combine_every_pair() {
    let summary = check_random_cases(Kind::Combined, 400);
    if support::long::is_on() {
        assert_eq!(summary.missing_pairs(), [""; 0]);
    }
}

/// Begins a case whose pieces have 64 bytes.
fn shrunk(faults: &[&str], mut limits: Value) -> CaseBuilder {
    limits["piece_bytes"] = 64.into();
    case(faults).with("limits", limits).with("fault_phase_ms", 4_000.into())
}

/// Begins a case with two groups. The servers 3 to 5 have database 1.
fn two_groups(limits: Value, layout: &str, databases: &[u8]) -> CaseBuilder {
    let groups = shrunk(&[], limits).with("groups", 2.into()).with("joined", 2.into());
    groups.with("layout", layout.into()).with("databases", databases.into())
}

/// Begins a case with a job that fits on the disks only once.
fn with_large_job() -> CaseBuilder {
    let limits = json!({"disk_bytes": [24_000, 24_000, 24_000], "log_limit": 4_096});
    shrunk(&[], limits).at(0, 0, "RPUSH {a}q a^8000")
}

/// Checks a saved case, and that it reaches its race: each text must be an event of the run, or
/// come next in its log. If a text has a server's note (`**`), the log begins with the trace.
pub fn replay(json: &str, texts: &[&str]) {
    let has_trace = texts.iter().any(|it| it.contains("**"));
    let (outcome, log) = run_with_log(&Case::from_json(json).unwrap(), has_trace);
    assert_eq!(outcome.failure, None);
    let mut rest = log.as_str();
    for text in texts.iter().filter(|it| !outcome.has_event(it)) {
        rest = rest.split_once(text).unwrap_or_else(|| panic!("the case misses {text}")).1;
    }
}

#[test]
fn abandoned_pieces_leave_the_log() {
    shrunk(&["300ms crash n0"], json!({"log_limit": 1_024}))
        .at(0, 0, "RPUSH {a}r a^200000")
        .at(3_000, 1, "TYPE {a}r|SET {a}0 b")
        .passes(&["!-> list", "SET {a}0 b -> OK"]);
}

#[test]
fn a_leader_whose_disk_hangs_during_a_long_reply_is_replaced() {
    shrunk(&["3050ms sync n0 36000000ms"], json!({"piece_ms": 20}))
        .at(0, 0, "SET {a}0 a^2000")
        .at(3_000, 1, "GET {a}0")
        .at(3_100, 0, "SET {a}1 b^2000")
        .passes(&["b^2000 -> no answer", "!UNKNOWN"]);
}

#[test]
fn a_command_is_refused_unless_it_fits_on_a_majority_of_the_disks() {
    for (third_disk, answer) in [(12_000, NO_ROOM), (240_000, "1 at")] {
        shrunk(&[], json!({"disk_bytes": [240_000, 12_000, third_disk], "log_limit": 4_096}))
            .at(100, 2, "RPUSH {a}r a^50000")
            .at(3_000, 2, "SET {a}0 b")
            .passes(&[&format!("a^50000 -> {answer}"), "SET {a}0 b -> OK"]);
    }
}

#[test]
fn a_command_is_abandoned_if_the_disks_fill_meanwhile() {
    shrunk(&["500ms fill-disk n1", "500ms fill-disk n2"], json!({"piece_ms": 5}))
        .at(0, 2, "RPUSH {a}q job|RPUSH {a}r a^50000|LPOP {a}q|DEL {a}r")
        .passes(&[&format!("a^50000 -> {NO_ROOM}"), "LPOP {a}q -> \"job\"", "DEL {a}r -> 0"]);
}

#[test]
fn a_blocking_pop_of_a_large_job_names_the_full_disks() {
    shrunk(&["300ms fill-disk n0", "300ms fill-disk n1", "300ms fill-disk n2"], json!({}))
        .at(0, 0, "RPUSH {a}q job^2000")
        .at(600, 1, "BLPOP {a}q 0.1")
        .passes(&[&format!("BLPOP {{a}}q 0.1 -> {NO_ROOM}")]);
}

#[test]
fn writes_that_are_held_behind_a_large_one_are_all_answered() {
    shrunk(&[], json!({"script_ms": 300}))
        .at(0, 0, "SET {a}0 a^500")
        .at(200, 0, "EVAL_RO $slow_peek 1 {a}q")
        .at(250, 1, "SET {a}0 b^500")
        .at(260, 1, "APPEND {a}1 c")
        .at(270, 1, "SET {a}2 d")
        .passes(&["APPEND {a}1 c -> 1", "SET {a}2 d -> OK"]);
}

#[test]
fn a_killed_script_runs_once_and_changes_nothing() {
    two_groups(json!({"script_ms": 1_500}), "whole", &[1])
        .at(0, 3, "RPUSH {a}q job")
        .at(500, 1, &"EVAL $greedy 2 {a}q unheard time|LRANGE {a}q 0 -1|".repeat(8))
        .passes(&["Script killed by user"]);
}

#[test]
fn script_kill_asks_the_leaders_of_all_groups() {
    for (faults, answer) in [(json!([]), "NOTBUSY"), (json!(["100ms pause n4"]), "ERR can")] {
        let case = two_groups(json!({}), "whole", &[1]).with("faults", faults);
        let log = case.with("fault_phase_ms", 9_000.into()).at(500, 1, "SCRIPT KILL").log();
        assert!(log.contains(&format!("SCRIPT KILL -> -{answer}")), "{log}");
    }
}

#[test]
fn a_large_job_reaches_a_worker_at_another_group() {
    two_groups(json!({"piece_ms": 5, "reply_bytes": 384, "script_ms": 1_500}), "whole", &[1])
        .at(0, 3, "RPUSH {a}q job^2000")
        .at(2_000, 3, "EVAL_RO $slow_peek 1 {a}r")
        .at(2_100, 1, "LPOP {a}q")
        .passes(&["LPOP {a}q -> \"job^2000\""]);
}

#[test]
fn the_clients_of_all_groups_wait_for_a_long_script() {
    two_groups(json!({"script_ms": 70_000}), "split", &[1, 1, 1, 0])
        .at(0, 1, "HELLO 3|SUBSCRIBE c")
        .at(500, 4, "EVAL_RO $slow_peek 1 {a}r|PUBLISH c done")
        .at(900, 0, "APPEND {a}0 x")
        .at(900, 2, "APPEND {a}0 y")
        .passes(&["message c done", "{a}0 x -> 1", "{a}0 y -> 1"]);
}

#[test]
fn a_database_moves_although_one_value_makes_the_log_too_long() {
    two_groups(json!({"log_limit": 1_024}), "whole", &[1])
        .with("changes", json!([[2_000, {"move_database": {"database": 1, "to": 0}}]]))
        .at(0, 3, "SET {a}0 a^20000")
        .passes(&["a^20000 -> OK"]);
}

#[test]
fn a_parcel_that_does_not_fit_fills_no_disk() {
    let limits = json!({"disk_bytes": [60_000, 60_000, 60_000], "log_limit": 4_096});
    let trace = two_groups(limits, "whole", &[1, 0])
        .with("changes", json!([[2_000, {"move_database": {"database": 1, "to": 0}}]]))
        .at(0, 3, "SET {a}0 a^20000")
        .at(0, 0, "SET {a}0 b^20000")
        .trace();
    assert!(trace.contains("move waits") && !trace.contains("abandons pieces"));
}

#[test]
fn a_reply_that_does_not_fit_fills_no_disk() {
    let trace = with_large_job().at(2_500, 1, "EVAL $peek 1 {a}q").trace();
    assert!(trace.contains(NO_ROOM) && !trace.contains("abandons pieces"));
}

#[test]
fn a_deletion_and_a_long_read_in_one_pipeline_need_no_room() {
    with_large_job().at(2_500, 1, "DEL {a}0;LRANGE {a}q 0 -1").passes(&["!OOM"]);
}

#[test]
fn a_plain_write_that_does_not_fit_is_refused() {
    case(&[])
        .with("limits", json!({"disk_bytes": [4_000_000, 4_000_000, 4_000_000]}))
        .at(0, 1, "SET {a}0 a^3000000|SET {a}0 b")
        .passes(&[&format!("a^3000000 -> {NO_ROOM}"), "SET {a}0 b -> OK"]);
}

#[test]
fn the_room_on_a_hanging_disk_does_not_count() {
    let limits = json!({"disk_bytes": [240_000, 12_000, 240_000], "log_limit": 4_096});
    shrunk(&["0ms sync n2 36000000ms"], limits)
        .with("databases", json!([1]))
        .at(100, 0, "RPUSH {a}r a^50000")
        .passes(&[&format!("a^50000 -> {NO_ROOM}")]);
}

#[test]
fn a_leader_whose_disk_fills_just_before_the_others_leaves_no_write_in_doubt() {
    replay(include_str!("all-disks-fill.json"), &["** makes way", "n0   <- n2   HasRoom(false)"]);
    let texts = ["** makes way", "n0   <- n2   HasRoom(false)"];
    replay(include_str!("deposed-while-full.json"), &texts);
}

/// The reply to the transaction waits behind a long reply, while its server applies the join.
#[test]
fn a_transaction_that_is_done_before_the_first_join_gets_its_replies() {
    shrunk(&[], json!({"piece_ms": 20}))
        .with("groups", 2.into())
        .with("changes", json!([[100, {"join": 1}]]))
        .at(60, 1, "MULTI;SET {a}0 v;SCAN 0;EXEC")
        .at(0, 1, &format!("SET {{a}}1 a^100|MGET{}", " {a}1".repeat(20)))
        .shows(&["EXEC -> [OK, -ERR the store has just got groups, which changes"]);
}

#[test]
fn a_leader_that_makes_way_leaves_no_write_in_doubt() {
    let disks = [24_000, 240_000, 240_000];
    shrunk(&[], json!({"disk_bytes": disks, "log_limit": 8_192, "piece_ms": 1}))
        .with("network", "reliable".into())
        .with("databases", json!([1]))
        .at(895, 1, "SET {a}0 a^10000")
        .at(1_800, 2, "EVAL $slow_append 1 {a}0 b")
        .at(1_802, 0, "RPUSH {a}r c^2000")
        .passes(&["a^10000 -> OK", "!UNKNOWN"]);
}

#[test]
fn a_large_job_goes_back_when_the_disks_have_room_again() {
    shrunk(&["1005ms fill-disk n0", "1005ms fill-disk n1", "1005ms fill-disk n2"], json!({}))
        .with("fault_phase_ms", 400_000.into())
        .at(0, 0, "RPUSH {a}q job^2000")
        .between(1_000, 1_002, 1, "BLPOP {a}q 0")
        .passes(&["BLPOP {a}q 0 -> no answer", "DBSIZE -> 1"]);
}

#[test]
fn a_long_script_during_a_sync_is_no_hanging_disk() {
    shrunk(&[], json!({"script_ms": 4_000}))
        .at(0, 0, "RPUSH {a}q job")
        .at(500, 1, "EVAL_RO $slow_peek 1 {a}q")
        .at(500, 0, "EVAL $slow_append 1 {a}0 b")
        .passes(&["{a}0 b -> 1", "{a}q -> [\"job\"]"]);
}

#[test]
fn a_command_with_once_that_meets_the_first_join_must_have_one_slot() {
    case(&["300ms clog n2 -> n0", "700ms unclog n2 -> n0"])
        .with("groups", 2.into())
        .with("changes", json!([[100, {"join": 1}]]))
        .with("network", "reliable".into())
        .at(300, 2, "SESSION|ONCE $session 1 DEL {a}0 {b}0")
        .passes(&["{b}0 -> -CROSSSLOT"]);
}

#[test]
fn no_command_that_meets_the_first_join_ends_unknown() {
    let commands = ["LPOP {a}q", "BLPOP {a}q 0.02", "SET {a}0 v", "PUBLISH c v", "SCAN 0"];
    for layout in ["strings", "whole"] {
        for at_ms in (0..400).step_by(10) {
            let mut joining = case(&[]).with("groups", 2.into()).with("layout", layout.into());
            joining = joining.with("changes", json!([[100, {"join": 1}]]));
            for command in commands {
                joining = joining.at(at_ms, 2, &format!("{command}|").repeat(3));
            }
            let joining = joining.with("network", "reliable".into());
            joining.with("fault_phase_ms", 500.into()).passes(&["!UNKNOWN", "!NOMAJORITY"]);
        }
    }
}

/// The database arrives at the subscriber's server while the last message is still on a slow link.
#[test]
fn a_subscriber_waits_for_the_last_messages_of_the_old_group() {
    let subscriber = json!([
        {"at_ms": 0, "server": 3, "commands": ["PING"]},
        {"at_ms": 19, "commands": ["HELLO 3", "SUBSCRIBE c", "RPUSH {a}r v65 v66"]},
        {"at_ms": 356, "commands": ["LPUSH {a}r v83 v84", "RENAME {a}r {a}q"]},
        {"at_ms": 791, "commands": [
            "GET {a}0", "HINCRBY {a}h 2 1", "PUBLISH d v90", "PUBLISH d v92", "PUBLISH c v94",
            "RPOP {a}r", "LRANGE {a}q 0 -1", "PUBLISH c v98",
        ]},
    ]);
    let pusher =
        json!([{"server": 4, "commands": ["PING"]}, {"commands": ["RPUSH {a}q a^768 b^768"]}]);
    let script = json!([
        {"server": 0, "commands": ["PING"]},
        {"at_ms": 796, "commands": ["EVAL $slow_append 1 {a}0 w4.1.4"]},
    ]);
    two_groups(json!({"piece_ms": 20, "script_ms": 300}), "whole", &[0])
        .with("seed", 0.into())
        .with("changes", json!([[263, {"move_database": {"database": 0, "to": 1}}]]))
        .with("clients", json!([subscriber, pusher, script]))
        .passes(&["message c v94", "message c v98"]);
}

#[test]
fn a_read_beside_a_forgotten_write_is_not_in_doubt() {
    shrunk(&[], json!({"sessions": 1}))
        .with("seed", 9.into())
        .with("network", "reliable".into())
        .at(40, 0, "RPOP {a}q;SCARD {a}s")
        .at(33, 1, "PEXPIRE {a}h 900")
        .at(60, 2, "SET {a}2 a")
        .at(2, 0, "SET {a}0 b^192")
        .passes(&["SCARD {a}s -> -NOMAJORITY"]);
}

/// The gateway repeats the short push during the script, and then the leader makes way.
#[test]
fn a_leader_that_makes_way_declines_each_copy_of_a_write() {
    let disks = [24_000; 3];
    let script = json!([
        {"server": 2, "commands": ["PING"]},
        {"at_ms": 1_230, "commands": ["EVAL_RO $slow_peek 1 {a}q"]},
    ]);
    shrunk(&[], json!({"disk_bytes": disks, "piece_ms": 5, "script_ms": 65_000}))
        .with("seed", 0.into())
        .with("clients", json!([script]))
        .at(1_232, 1, "RPUSH {a}r a^5000")
        .at(1_230, 2, "RPUSH {a}r b^10000")
        .passes(&[&format!("a^5000 -> {NO_ROOM}")]);
}

/// The long reply to the first script waits for the end of the second, so its gateway repeats it.
#[test]
fn a_copy_that_arrives_during_a_long_script_does_not_run_again() {
    let trace = shrunk(&[], json!({"piece_ms": 1, "script_ms": 65_000}))
        .with("network", "reliable".into())
        .at(0, 2, "RPUSH {a}q a^896 b^384")
        .at(570, 1, "EVAL_RO $slow_peek 1 {a}q")
        .at(1_373, 2, "EVAL_RO $slow_peek 1 {a}q")
        .trace();
    assert!(trace.matches("[b\"EVAL_RO\"").count() > 4 && !trace.contains("UNKNOWN"));
}

#[test]
fn a_put_back_reaches_a_group_that_has_left_two_plans_ago() {
    let texts = ["** database is copied", "arrived: 16128..16129", "BRPOP {a}r 0 -> [\"{a}r\""];
    replay(include_str!("put-back-after-leave.json"), &texts);
}

#[test]
fn a_refused_write_waits_for_its_other_copy_during_a_long_script() {
    let texts = [SLOW, "Refused(Ok(Failed(Full)))", SLOW, "Refused(", "w19.1.2 -> -OOM"];
    replay(include_str!("refused-between-scripts.json"), &texts);
}

#[test]
fn the_wait_before_a_refusal_does_not_shorten_the_wait_for_the_other_copies() {
    let texts = [SLOW, SLOW, "Refused(", "Refused(", "Refused(", "LPOP {a}q -> -OOM"];
    replay(include_str!("refused-after-a-long-wait.json"), &texts);
}

#[test]
fn a_slow_read_does_not_run_again_while_its_reply_is_on_its_way() {
    replay(include_str!("late-copy-of-a-read.json"), &["EVAL_RO", SLOW, "{a}q -> [\"w2.1.2^768\""]);
}

#[test]
fn a_refused_script_does_not_run_again_after_its_leader_has_made_way() {
    let texts = [SLOW, "w7.1.4", "** makes way", "w7.1.4 -> -OOM"];
    replay(include_str!("refused-before-making-way.json"), &texts);
}

#[test]
fn the_read_of_a_client_that_has_left_takes_no_reply_from_the_next_one() {
    let texts = ["Get { key: b\"{a}0\"", "ZADD", "** reads after a tick", "GET {a}0 -> no answer"];
    replay(include_str!("read-of-a-client-that-left.json"), &texts);
}

#[test]
fn a_command_follows_its_database_after_a_long_sync_of_its_server() {
    let texts = ["has stalled", "database is copied", "w9.3.2 -> -OOM"];
    replay(include_str!("moved-during-a-sync.json"), &texts);
}

#[test]
fn a_forgotten_write_is_called_so_although_a_server_still_owes_its_answer() {
    let texts = ["group doesn't answer", "v84 -> -UNKNOWN outcome: the servers remember"];
    let json = include_str!("forgotten-beside-a-slow-sync.json");
    replay(&json.replace(r#""seed": 7024782"#, r#""seed": 66"#), &texts);
}

#[test]
fn a_forgotten_write_is_called_so_although_a_full_disk_refuses_its_other_copy() {
    let json = include_str!("forgotten-beside-a-slow-sync.json");
    let texts = ["has stalled", "w10.1.2^2000 -> -UNKNOWN outcome: the servers remember"];
    replay(&json.replace(r#""seed": 7024782"#, r#""seed": 2"#), &texts);
}

#[test]
fn a_read_is_not_repeated_while_its_long_reply_is_on_its_way() {
    let texts =
        ["copy begins again", "GET {a}0 -> \"w8.1.2^50000\"", "GET {a}0 -> \"w8.1.2^50000\""];
    replay(include_str!("long_reply_during_move.json"), &texts);
}

#[test]
fn a_new_subscriber_waits_behind_a_long_reply_of_another_group() {
    let texts = ["a reply occupies a link", "PSUBSCRIBE c -> [\"psubscribe\""];
    replay(include_str!("subscriber_behind_long_reply.json"), &texts);
}

#[test]
fn no_command_runs_behind_a_subscription_that_gets_loading() {
    let texts = ["PSUBSCRIBE c1 -> -LOADING", "LPOP {a}q -> no answer"];
    replay(include_str!("subscriber-at-a-loading-server.json"), &texts);
}

#[test]
fn a_write_that_waits_for_the_time_of_day_does_not_keep_a_level_from_a_large_one() {
    let texts = ["** begins to use level: 4", "w6.1.2^5000 -> OK"];
    replay(include_str!("first-writes-at-a-new-leader.json"), &texts);
}

#[test]
fn a_save_begins_again_after_a_needless_fetch() {
    replay(include_str!("needless_fetch.json"), &["fetches snapshot"]);
}

/// Otherwise the write behind the `SELECT` would go to the wrong database.
#[test]
fn a_select_without_a_majority_may_close_a_connection_that_is_in_use() {
    let texts = ["v60 -> 3", "SELECT 1 -> -NOMAJORITY", "v72 -> no answer"];
    replay(include_str!("failed_select.json"), &texts);
}

#[test]
fn two_outages_in_a_row_do_not_make_the_first_large_value_too_large() {
    let texts =
        ["n0   pause", "n2   isolate", "n2   rejoin", "** begins to use level", "^2000 -> 1"];
    replay(include_str!("two_outages.json"), &texts);
}

#[test]
fn a_repeated_getdel_has_the_protocol_of_its_connection() {
    replay(include_str!("other_protocol.json"), &["null of RESP3", "ONCE repeats an answer"]);
}

#[test]
fn a_getdel_that_is_repeated_after_a_split_gets_its_first_reply() {
    let texts = ["GETDEL {b}0 -> nil", "{b}1 a -> 1", "-> -CROSSSLOT", "GETDEL {b}0 -> nil"];
    replay(include_str!("getdel_across_split.json"), &texts);
}

#[test]
fn a_transaction_on_one_key_gets_no_crossslot_if_a_split_comes_before_its_exec() {
    let texts = ["UNWATCH -> QUEUED", "EXEC -> -ERR the store has just got groups"];
    replay(include_str!("split_before_exec.json"), &texts);
}

#[test]
fn a_long_sync_disconnects_no_subscriber() {
    let texts = ["n2   ** waits for a sync: of 32", "** has stalled", "d7 -> [\"unsubscribe\""];
    replay(include_str!("subscriber-during-a-long-sync.json"), &texts);
}

#[test]
fn a_refused_transaction_publishes_nothing() {
    let texts = ["c v12 -> QUEUED", "EXEC -> [-OOM", "message c v18"];
    replay(include_str!("refused-with-a-message.json"), &texts);
}

#[test]
fn the_room_on_a_hanging_disk_of_the_leader_does_not_count() {
    let texts = ["** committed without own disk", "** abandons pieces", "^50000 -> -OOM"];
    replay(include_str!("leader-hangs-beside-a-full-disk.json"), &texts);
}

#[test]
fn a_script_whose_refusal_waits_behind_a_long_reply_runs_once() {
    let texts = [SLOW, "w11.1.4", "Refused(Ok(Failed(Full)))", "w11.1.4 -> -OOM"];
    replay(include_str!("refusal-behind-a-long-reply.json"), &texts);
}

#[test]
fn the_script_of_a_refused_once_command_is_not_remembered() {
    shrunk(&[], json!({}))
        .at(0, 0, "ONCE none 1 EVAL $append 1 {a}0 a|EVALSHA #append 1 {a}0 b")
        .passes(&["ERR unknown session", "NOSCRIPT"]);
    shrunk(&[], json!({}))
        .at(0, 0, "MULTI|ONCE 1 1 EVAL $append 1 {a}0 a|DISCARD|EVALSHA #append 1 {a}0 b")
        .passes(&["ERR ONCE is not possible", "NOSCRIPT"]);
}
