//! What is atomic or delivered in Redis is so here, or is refused. A reply that says "nothing was
//! done" stays true.

use crate::moves::two_groups;
use crate::{CaseBuilder, case};
use serde_json::json;

/// Lets one client list a key that another one renames across more keys than a page has.
fn list_during_renames(case: CaseBuilder, server: usize) {
    let fill: Vec<_> = (0..40).map(|it| format!("SET k{it}^60000 1")).collect();
    let log = case
        .at(0, 0, &format!("{}|SET a:job 1", fill.join("|")))
        .at(5_000, 0, &"RENAME a:job z:job|RENAME z:job a:job|".repeat(60))
        .at(5_000, server, &"KEYS ?:job|".repeat(20))
        .log();
    let count = |name| log.matches(&format!("KEYS ?:job -> [\"{name}:job\"]")).count();
    assert!(count("a") > 0 && count("z") > 0 && count("a") + count("z") == 20, "{log}");
}

#[test]
fn keys_lists_a_renamed_key_once() {
    list_during_renames(case(&[]), 1);
    list_during_renames(two_groups(&[]), 4);
}

#[test]
fn a_cursor_works_only_in_its_database() {
    let in_script = "EVAL return%20redis.call('scan',ARGV[1]) 0 $cursor";
    let log = case(&[])
        .at(0, 0, "DATABASES ENABLE|MSET a 1 b 2 c 3|SELECT 1;MSET a 1 b 2 c 3")
        .at(500, 0, &format!("SCAN 0 COUNT 1|SELECT 1|{in_script}|SCAN $cursor"))
        .log();
    assert_eq!(log.matches("is unknown to this server").count(), 2, "{log}");
}

fn one_channel_database(layout: &str) -> CaseBuilder {
    two_groups(&[]).with("layout", layout.into()).with("has_one_channel_database", true.into())
}

#[test]
fn with_groups_no_message_is_lost_between_databases() {
    const SCRIPT: &str = "EVAL return%20redis.call('publish','c','script') 0";
    for (layout, only, other) in [("whole", 0, 1), ("split", 1, 2)] {
        let log = one_channel_database(layout)
            .between(0, 3_000, 0, &format!("SELECT {only}|SUBSCRIBE c"))
            .at(1_000, 4, &format!("SELECT {only}|PUBLISH c delivered"))
            .at(1_000, 1, &format!("SELECT {other}|PUBLISH c a|{SCRIPT}|MULTI;SPUBLISH c b;EXEC"))
            .at(1_000, 3, &format!("SELECT {other}|PSUBSCRIBE *|PUBSUB NUMSUB c"))
            .log();
        assert!(log.contains("message c delivered"), "{log}");
        assert_eq!(log.matches("ERR this store has several groups").count(), 5, "{log}");
    }
}

#[test]
fn flushall_is_refused_where_it_would_clear_one_database_after_the_other() {
    one_channel_database("whole")
        .at(0, 0, "SET a 1|FLUSHALL|EXISTS a")
        .shows(&["FLUSHALL -> -ERR this store has several groups", "EXISTS a -> 1"]);
}

#[test]
fn a_kill_that_a_server_has_missed_does_not_reply_0() {
    case(&["1000ms isolate n2", "4000ms rejoin n2"])
        .between(0, 9_000, 2, "SUBSCRIBE c")
        .at(500, 0, "CLIENT KILL USER nobody")
        .at(2_000, 0, "CLIENT KILL TYPE pubsub")
        .shows(&["USER nobody -> 0", "TYPE pubsub -> -UNKNOWN outcome: 0 clients"]);
}

#[test]
fn a_kill_that_has_replied_0_does_not_act_after_a_restart() {
    case(&["1100ms crash n2", "1110ms restart n2", "1110ms isolate n2", "1500ms rejoin n2"])
        .at(1_000, 0, "CLIENT KILL TYPE pubsub")
        .between(1_200, 9_000, 2, "SUBSCRIBE +sdown")
        .at(4_000, 0, "PUBSUB NUMSUB +sdown")
        .shows(&["TYPE pubsub -> 0", r#"+sdown -> ["+sdown", 1]"#]);
}

#[test]
fn a_transaction_that_aborts_leaves_the_connection_and_the_server_alone() {
    let commands = "MULTI;CLIENT SETNAME new;CLIENT SETINFO LIB-NAME new;EXEC;CLIENT INFO";
    case(&[])
        .at(0, 1, &format!("CLIENT SETNAME old;WATCH a|SET a 1|{commands}|CLIENT GETNAME"))
        .shows(&["EXEC -> nil", r#"GETNAME -> "old""#, "!=new"]);
    case(&[])
        .at(0, 1, &format!("WATCH a|{commands}|CLIENT GETNAME"))
        .shows(&["EXEC -> [OK, OK]", r#"GETNAME -> "new""#]);
    for command in ["SCRIPT FLUSH", "SLOWLOG RESET", "BGSAVE", "BACKUPDONE", "MEMBERS"] {
        case(&[]).at(0, 1, &format!("MULTI;{command};EXEC")).shows(&["EXEC -> -EXECABORT"]);
    }
}

#[test]
fn another_command_under_a_used_number_is_refused() {
    let once = |command| format!("ONCE $session 1 {command}");
    let [first, other, pop] = ["INCRBY a 19", "INCRBY a 91", "BLPOP q 1"].map(once);
    case(&[])
        .with("databases", json!([1]))
        .at(
            0,
            1,
            &format!("SESSION|{first}|{other}|{pop}|{}|SELECT 2;{first}", once("incrby a 19")),
        )
        .shows(&[
            "a 91 -> -ERR the session has used this number",
            "q 1 -> -ERR the session has used this number",
            "incrby a 19 -> 19",
            "INCRBY a 19 -> -ERR the session has used this number",
        ]);
    // A script is the same by its text and by its hash.
    let [by_text, by_hash] = ["EVAL $append 1 k v", "EVALSHA #append 1 k v"].map(once);
    let trace = case(&[]).at(0, 1, &format!("SESSION|{by_text}|{by_hash}")).trace();
    assert!(!trace.contains("-ERR"), "{trace}");
    // Only the timeout of a command that blocks may differ, although its keys look like one.
    let [first, shorter, other] = ["BLPOP 1 9", "BLPOP 1 8", "BLPOP 2 9"].map(once);
    case(&[]).at(0, 1, &format!("RPUSH 1 a b|SESSION|{first}|{shorter}|{other}")).shows(&[
        r#"BLPOP 1 8 -> ["1", "a"]"#,
        "BLPOP 2 9 -> -ERR the session has used this number",
    ]);
}
