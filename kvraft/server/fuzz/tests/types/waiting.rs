//! Waiters and subscribers.

use crate::{CaseBuilder, case};
use serde_json::json;

const POPPED: &str = r#"-> ["{a}q", "a"]"#;
const KEPT: &str = r#"{a}q 0 -1 -> ["a"]"#;
const CLOSED: &str = "n2, which closes it";

/// Begins a case in which the cluster has raised its level before the faults.
fn ready(faults: &[&str]) -> CaseBuilder {
    case(faults).at(0, 2, "SADD s 1")
}

/// The third server hears its leader, but takes no entries from 300 ms until `end`.
fn lagging(end: u64) -> CaseBuilder {
    ready(&["300ms fill-disk n2", &format!("{end}ms free-disk n2")]).at(
        300,
        0,
        "PUBLISH long a^1100000",
    )
}

#[test]
fn followers_hear_of_a_push_at_once() {
    let pop = |case: CaseBuilder, at| {
        case.between(at, at + 50, 1, "BLPOP q 0").at(at + 30, 0, "RPUSH q a")
    };
    [300, 530, 760].into_iter().fold(ready(&[]), pop).passes(&["!no answer"]);
}

#[test]
fn a_waiter_catches_up_and_looks_again() {
    for pop in ["BLPOP {a}q 0.01", "BLPOP {a}q 0"] {
        lagging(600).at(350, 0, "RPUSH {a}q a").between(500, 2_400, 2, pop).passes(&[POPPED]);
    }
}

#[test]
fn readers_of_a_stream_get_the_next_entry() {
    let case = lagging(600).at(
        350,
        0,
        "XADD x * f a;XGROUP CREATE x g 0 MKSTREAM;XREADGROUP GROUP g c STREAMS x >",
    );
    let case = case.between(400, 2_050, 2, "XREAD BLOCK 0 STREAMS x $").between(
        400,
        2_050,
        2,
        "XREADGROUP GROUP g c BLOCK 0 STREAMS x >",
    );
    case.at(2_000, 0, "XADD x * f b").passes(&["!no answer", "!NOMAJORITY", "!UNKNOWN"]);
}

#[test]
fn idle_workers_write_nothing() {
    ready(&[]).at(300, 1, "BRPOP q 0.1|BRPOP q 0.1|SESSION").passes(&[r#"SESSION -> "1-"#]);
}

#[test]
fn a_pop_with_an_unknown_outcome_is_undone() {
    let case = ready(&["400ms cut n0 -> n2", "5000ms mend n0 -> n2"]).at(300, 0, "RPUSH {a}q a");
    case.at(410, 2, "BLPOP {a}q 0.1").at(500, 0, "EXISTS {a}q").passes(&[
        "-UNKNOWN",
        "EXISTS {a}q -> 0",
        KEPT,
    ]);
}

#[test]
fn a_client_whose_input_has_ended_takes_nothing() {
    let case = ready(&[]).ending(300, 2, "BLPOP {a}q 0", &json!({"half_close_after_ms": 50}));
    case.at(400, 0, "RPUSH {a}q a").at(500, 0, "SESSION").passes(&[
        CLOSED,
        KEPT,
        r#"SESSION -> "2-"#,
    ]);
}

#[test]
fn a_full_store_takes_back_the_element_of_a_client_that_has_left() {
    let case = ready(&["400ms clog n0 -> n2", "600ms unclog n0 -> n2"])
        .with("limits", json!({"max_data": 500}));
    let case = case.at(300, 0, "RPUSH {a}q a").between(410, 450, 2, "BLPOP {a}q 0");
    case.at(500, 0, "EXISTS {a}q|SET b 1^500").passes(&["EXISTS {a}q -> 0", KEPT]);
}

#[test]
fn a_pop_with_once_waits_although_its_request_was_repeated() {
    let pop = "ONCE 0-a 1 BLPOP {a}q 0";
    // The first call of a cluster is sent again until all servers have the level.
    case(&[]).at(0, 0, pop).at(500, 0, "RPUSH {a}q a").passes(&[POPPED]);

    let lost_refusal = ready(&["300ms cut n0 -> n2", "400ms mend n0 -> n2"]);
    lost_refusal.at(320, 2, pop).at(3_000, 0, "RPUSH {a}q a").passes(&[POPPED]);
}

#[test]
fn a_pop_with_once_gets_what_its_copy_has_taken() {
    let pop = "ONCE 0-a 1 BLPOP {a}q 0";
    let case = ready(&["300ms cut n0 -> n2", "400ms mend n0 -> n2"]);
    case.at(200, 0, pop).at(220, 2, pop).at(350, 0, "RPUSH {a}q a").passes(&["!no answer"]);
}

#[test]
fn a_pop_meets_the_first_join() {
    let case = lagging(3_000).with("groups", 2.into());
    let case = case.with("changes", json!([[400, {"join": 1}]])).at(0, 0, "RPUSH {a}q a").at(
        350,
        0,
        "DEL {a}q s",
    );
    case.at(2_500, 2, "BLPOP {a}q 1").passes(&["-ERR the store has just got groups"]);
}

#[test]
fn a_new_subscriber_gets_no_old_message() {
    let case = lagging(600).at(350, 0, "PUBLISH c old").at(400, 2, "SUBSCRIBE c");
    case.at(2_000, 0, "PUBLISH c new").passes(&["message c new", "!message c old"]);
}

#[test]
fn a_snapshot_ends_subscriptions() {
    let case = ready(&["300ms isolate n2", "5000ms rejoin n2"])
        .with("limits", json!({"log_limit": 2_048}));
    case.at(200, 2, "SUBSCRIBE c").at(4_000, 0, &"PUBLISH c a^300|".repeat(40)).passes(&[CLOSED]);
}

#[test]
fn a_server_that_takes_no_entries_closes_its_waiters_and_subscribers() {
    for command in ["SUBSCRIBE c", "BLPOP q 0"] {
        // By then, the command's own catch-up is over, so only a periodic check can notice the lag.
        let case = ready(&["3000ms fill-disk n2", "16000ms free-disk n2"]).at(200, 2, command);
        let mut case = case.at(3_000, 0, "PUBLISH long a^1100000");
        // In a pause of the writes, the leader would save a snapshot, which closes them too.
        for time in (3_100..17_000).step_by(500) {
            case = case.at(time, 0, "PUBLISH c a");
        }
        case.passes(&[CLOSED]);
    }
}

#[test]
fn a_long_message_reaches_all_subscribers_in_several_steps() {
    let mut case = ready(&[]).at(400, 0, "PUBLISH c a^1000000;PUBLISH c b");
    for _ in 0..12 {
        case = case.at(300, 1, "SUBSCRIBE c");
    }
    case.passes(&["message c b", "!closes"]);
}

#[test]
fn notifications_are_refused() {
    case(&[]).at(0, 0, "PSUBSCRIBE __keyspace@0__:*").shows(&["no keyspace notifications"]);
}
