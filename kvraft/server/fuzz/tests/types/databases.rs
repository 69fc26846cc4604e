//! Clients that change their databases. The model doesn't know that, so these tests read the log.

use crate::case;
use serde_json::json;

#[test]
fn a_store_has_further_databases_only_after_its_operator_has_enabled_them() {
    case(&[])
        .at(0, 1, "SELECT 1;SET a 0|SELECT 64")
        .at(500, 0, "DATABASES ENABLE")
        .at(1_000, 2, "SELECT 1;MGET a;SET a 1;SELECT 0;GET a")
        .shows(&["has only database 0 until", "MGET a -> [nil]", "GET a -> \"0\""]);
}

#[test]
fn a_server_that_cannot_know_of_databases_lets_no_client_go_on_in_database_0() {
    case(&["0.1s partition n0 n1 | n2", "6s heal"])
        .at(0, 0, "SET job 1")
        .at(2_000, 0, "DATABASES ENABLE")
        .at(2_500, 2, "SELECT 1;FLUSHDB")
        .at(10_000, 2, "GET job")
        .shows(&["SELECT 1 -> -NOMAJORITY", "GET job -> \"1\""]);
}

#[test]
fn a_server_that_lags_asks_the_leader_for_databases() {
    case(&["0.1s crash n2", "6s restart n2"])
        .at(4_000, 0, "DATABASES ENABLE")
        .at(6_000, 2, "SELECT 1")
        .shows(&["SELECT 1 -> OK"]);
}

/// In both databases, the first watched key gets the same version.
#[test]
fn a_watched_key_counts_as_changed_in_another_database() {
    case(&[])
        .at(0, 0, "DATABASES ENABLE|SELECT 2;WATCH k")
        .at(500, 1, "SELECT 1;WATCH k;SET k new;SELECT 2;MULTI;SET done 1;EXEC")
        .shows(&["EXEC -> nil"]);
}

#[test]
fn what_was_popped_for_a_client_that_has_left_returns_to_its_database() {
    // The pop is committed, but its server hears that only after the client has left.
    case(&[
        "1000ms clog n0 -> n2",
        "1000ms clog n1 -> n2",
        "1200ms unclog n0 -> n2",
        "1200ms unclog n1 -> n2",
    ])
    .with("databases", json!([3]))
    .at(0, 2, "RPUSH q job")
    .between(1_010, 1_050, 2, "BLPOP q 0")
    .at(1_100, 0, "EXISTS q")
    .at(3_000, 0, "LRANGE q 0 -1")
    .passes(&["EXISTS q -> 0", r#"LRANGE q 0 -1 -> ["job"]"#]);
}

#[test]
fn flushall_clears_all_databases_at_once_but_no_script_or_transaction_leaves_its_own() {
    case(&[])
        .at(0, 0, "DATABASES ENABLE|SET a 1;SELECT 5;RPUSH b 1")
        .at(500, 1, "MULTI;SELECT 5;EXEC")
        .at(500, 1, "EVAL return%20redis.call('flushall') 0")
        .at(500, 1, "SELECT 5;EVAL return%20redis.call('select',0) 0;COPY b c DB 0;LLEN b")
        .at(1_000, 2, "MULTI;FLUSHALL;SET c 1;EXEC;EXISTS a c;SELECT 5;DBSIZE")
        .shows(&[
            "SELECT 5 -> -ERR a command, a script or a transaction can use only",
            "EXEC -> -EXECABORT",
            "flushall\\') 0 -> -ERR a command",
            ",0) 0 -> -ERR a command",
            "COPY b c DB 0 -> -ERR a command",
            "LLEN b -> 1",
            "EXISTS a c -> 1",
            "DBSIZE -> 0",
        ]);
}

#[test]
fn all_databases_share_the_limit_for_data() {
    case(&[])
        .with("limits", json!({"max_data": 1_000}))
        .at(0, 0, "DATABASES ENABLE|SELECT 1;RPUSH q a^1000")
        .at(500, 1, "SET a 1|SELECT 2;SET b 1|RPUSH c 1")
        .shows(&["SET a 1 -> -OOM", "SET b 1 -> -OOM", "RPUSH c 1 -> -OOM"]);
}

#[test]
fn flushall_makes_room_for_the_next_command_of_its_transaction() {
    case(&[])
        .with("limits", json!({"max_data": 1_000}))
        .at(0, 0, "DATABASES ENABLE|SELECT 1;RPUSH q a^1000")
        .at(500, 1, "MULTI;FLUSHALL;RPUSH l x;EXEC|LLEN l")
        .shows(&["LLEN l -> 1"]);
}
