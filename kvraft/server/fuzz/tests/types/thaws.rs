//! Clients give up during a stall, and go on elsewhere.

use crate::moves::two_groups;
use crate::{CaseBuilder, case};
use labrpc::{Fault, NodeId};
use serde_json::{Value, json};
use std::time::Duration;

/// Lets a server take a later write before the thaw, and checks that this write stays.
fn keeps_later_write(case: CaseBuilder, server: usize) {
    case.at(6_000, server, "SET {a}0 paid")
        .at(14_000, server, "GET {a}0")
        .passes(&[r#"GET {a}0 -> "paid""#, r#"!-> "open""#]);
}

#[test]
fn the_input_of_a_client_that_has_left_is_dropped() {
    for server in [0, 1] {
        let faults = [format!("500ms pause n{server}"), format!("9000ms resume n{server}")];
        let client = json!([
            {"server": server, "commands": ["PING"]},
            {"at_ms": 600, "ending": {"half_close_after_ms": 1_000}, "commands": ["SET {a}0 open"]},
        ]);
        keeps_later_write(case(&[&faults[0], &faults[1]]).with("clients", json!([client])), 2);
    }
}

/// A follower takes a write that reaches no other server, and freezes.
const UNDER_WAY: [&str; 4] =
    ["300ms isolate n1", "500ms pause n1", "8000ms rejoin n1", "9000ms resume n1"];

#[test]
fn the_rest_of_a_pipeline_is_dropped() {
    let pipeline = "SET {a}1 1;HELLO 2;SET {a}0 open";
    let ending = json!({"half_close_after_ms": 1_000});
    keeps_later_write(case(&UNDER_WAY).ending(400, 1, pipeline, &ending), 2);
}

#[test]
fn a_gateway_repeats_no_write_past_its_deadline() {
    keeps_later_write(case(&UNDER_WAY).at(400, 1, "SET {a}0 open"), 2);
}

#[test]
fn a_router_repeats_no_write_past_its_deadline() {
    keeps_later_write(two_groups(&UNDER_WAY).at(400, 1, "SET {a}0 open"), 2);
}

#[test]
fn requests_that_have_waited_in_a_link_are_dropped() {
    for server in 0..3 {
        let faults = [format!("500ms pause n{server}"), format!("9000ms resume n{server}")];
        let case = two_groups(&[&faults[0], &faults[1]]).at(0, 3, "SET {a}1 1|SET {a}1 2");
        keeps_later_write(case.between(510, 600, 3, "SET {a}0 open"), 4);
    }
}

#[test]
fn a_read_is_repeated_and_a_short_freeze_fails_no_write() {
    case(&UNDER_WAY).at(0, 0, "SET {a}0 1").at(400, 1, "STRLEN {a}0").passes(&["STRLEN {a}0 -> 1"]);
    case(&["300ms isolate n1", "500ms pause n1", "1900ms rejoin n1", "2000ms resume n1"])
        .at(400, 1, "SET {a}0 open")
        .passes(&[r#"GET {a}0 -> "open""#, "!UNKNOWN"]);
}

const SLOW_WRITE: &str = "EVAL $slow_append 1 {a}1 s";
const SLOW_READ: &str = "EVAL_RO $slow_peek 1 {a}r";

/// Adds a client that connects early, and then sends one pipeline.
fn sends(case: CaseBuilder, at_ms: u64, server: usize, text: &str, ending: &Value) -> CaseBuilder {
    then_sends(case.at(0, server, "EXISTS {a}0"), at_ms, text, ending)
}

/// Adds a pipeline to the latest client.
fn then_sends(mut case: CaseBuilder, at_ms: u64, text: &str, ending: &Value) -> CaseBuilder {
    let commands: Vec<_> = text.split(';').collect();
    let client = case.0["clients"].as_array_mut().unwrap().last_mut().unwrap();
    let pipeline = json!({"at_ms": at_ms, "ending": ending, "commands": commands});
    client.as_array_mut().unwrap().push(pipeline);
    case
}

/// Returns a case with a job for each kind of server: a leader, a follower, and a server of another
/// group. Its slow scripts take this long.
fn at_each_server(script_ms: u64) -> impl Iterator<Item = (CaseBuilder, usize)> {
    let alone = [0, 1].map(|server| (case(&[]), server));
    let with_groups = [0, 1, 3].map(|server| (two_groups(&[]), server));
    alone.into_iter().chain(with_groups).map(move |(case, server)| {
        let case = case.with("limits", json!({"script_ms": script_ms}));
        (case.with("fault_phase_ms", json!(1_000)).at(0, 2, "RPUSH {a}q job"), server)
    })
}

fn changes_nothing(case: CaseBuilder) {
    case.at(7_000, 2, "STRLEN {a}0").passes(&["STRLEN {a}0 -> 0", r#"{a}q 0 -1 -> ["job"]"#]);
}

#[test]
fn no_kind_of_write_is_started_after_a_script_if_its_client_has_given_up() {
    let writes = [
        "SET {a}0 open",
        "LPOP {a}q",
        "MULTI;SET {a}0 open;LPOP {a}q;EXEC",
        "SET {a}0 open;HELLO 2;LPOP {a}q",
        "EVAL $append 1 {a}0 open",
        "BLPOP {a}q 0",
        "BLMOVE {a}q {a}r LEFT LEFT 0",
    ];
    for (script, ending) in [(SLOW_WRITE, "half_close_after_ms"), (SLOW_READ, "leave_after_ms")] {
        for (case, server) in at_each_server(2_000) {
            let mut case = case.at(500, 2, script);
            for write in writes {
                case = sends(case, 600, server, write, &json!({ending: 500}));
            }
            changes_nothing(case);
        }
    }
}

/// A list that is emptied and put back would lose its TTL.
#[test]
fn a_blocking_pop_that_was_given_up_leaves_its_list_untouched() {
    for ending in ["half_close_after_ms", "leave_after_ms"] {
        for (case, server) in at_each_server(2_000) {
            let case = case.at(400, 2, "EXPIRE {a}q 1000").at(500, 2, SLOW_WRITE);
            sends(case, 600, server, "BLPOP {a}q 0", &json!({ending: 500}))
                .at(7_000, 2, "PERSIST {a}q")
                .passes(&["PERSIST {a}q -> 1"]);
        }
    }
}

#[test]
fn without_a_stall_all_commands_before_the_end_of_a_connection_run() {
    let pipeline = "APPEND {a}0 a;HELLO 3;LPOP {a}q;SUBSCRIBE c;UNSUBSCRIBE c;APPEND {a}0 b";
    for ending in [json!("half_close"), json!({"leave_after_ms": 0})] {
        for (case, server) in at_each_server(0) {
            sends(case, 500, server, pipeline, &ending)
                .at(2_000, 2, "GET {a}0")
                .passes(&[r#"GET {a}0 -> "ab""#]);
        }
    }
}

#[test]
fn a_subscription_that_was_given_up_during_a_script_ends_its_pipeline() {
    for (case, server) in at_each_server(2_000) {
        let (case, pipeline) = (case.at(500, 2, SLOW_WRITE), "HELLO 3;SUBSCRIBE c;SET {a}0 open");
        changes_nothing(sends(case, 600, server, pipeline, &json!({"half_close_after_ms": 10})));
    }
}

#[test]
fn neither_a_slow_read_nor_the_poll_of_an_idle_worker_is_started() {
    for (case, server) in at_each_server(2_000) {
        let case = case.at(400, 2, "RPUSH {a}r next").at(500, 2, SLOW_WRITE);
        let case = sends(case, 600, server, SLOW_READ, &json!("half_close"));
        let case = case.at(0, server, "LPOP {a}r|LPOP {a}r|LPOP {a}r");
        then_sends(case, 600, "LPOP {a}r", &json!("half_close"))
            .passes(&["1 {a}r -> no answer", r#"{a}r 0 -1 -> ["next"]"#]);
    }
}

#[test]
fn writes_that_wait_behind_several_scripts_are_dropped() {
    let ending = json!({"half_close_after_ms": 1_600});
    for (script_ms, scripts) in [(1_500, 2), (400, 10)] {
        for (mut case, server) in at_each_server(script_ms) {
            for _ in 0..scripts {
                case = sends(case, 500, 2, SLOW_WRITE, &Value::Null);
            }
            changes_nothing(sends(case, 950, server, "EVAL $append 1 {a}0 open", &ending));
        }
    }
}

#[test]
fn more_writes_than_a_link_has_under_way_are_dropped() {
    for (case, server) in at_each_server(2_000).filter(|(_, server)| *server == 3) {
        let mut case = case.at(500, 2, SLOW_WRITE);
        for _ in 0..70 {
            case = sends(case, 600, server, "RPUSH {a}q late", &json!("half_close"));
        }
        changes_nothing(case);
    }
}

#[test]
fn a_pop_that_has_waited_for_the_disks_is_dropped() {
    let slow =
        [0, 1, 2].map(|it| Fault::SyncTime { node: NodeId::new(it), each: Duration::from_secs(2) });
    let faults = slow.map(|it| format!("400ms {it}"));
    for (case, server) in at_each_server(0) {
        let case = case.with("faults", json!(faults)).at(500, 2, "SET {a}1 first");
        changes_nothing(sends(case, 600, server, "LPOP {a}q", &json!("half_close")));
    }
}

#[test]
fn a_write_that_has_waited_for_a_leader_or_another_group_is_dropped() {
    let cut_off = two_groups(&["300ms isolate n4", "2500ms rejoin n4"]).at(0, 2, "RPUSH {a}q job");
    changes_nothing(sends(cut_off, 400, 4, "SET {a}0 open", &json!("half_close")));
    let faults = ["300ms isolate n1", "2500ms rejoin n1"];
    for case in [case(&faults), two_groups(&faults)] {
        let case = case.at(0, 2, "RPUSH {a}q job");
        changes_nothing(sends(case, 400, 1, "SET {a}0 open", &json!("half_close")));
    }
}

#[test]
fn a_client_that_has_closed_its_direction_is_served_after_its_own_slow_commands() {
    let pipeline = format!("{SLOW_WRITE};{SLOW_READ};HELLO 2;{SLOW_READ};APPEND {{a}}0 end");
    for (case, server) in at_each_server(2_000) {
        sends(case, 500, server, &pipeline, &json!("half_close")).passes(&["end -> 3"]);
    }
}

#[test]
fn a_short_wait_drops_nothing_and_a_patient_client_outlasts_a_long_one() {
    let cut_off = two_groups(&["300ms isolate n4", "1250ms rejoin n4"]);
    sends(cut_off, 400, 4, "APPEND {a}0 end", &json!("half_close")).passes(&["end -> 3"]);
    for (script_ms, ending) in [(700, json!("half_close")), (5_000, Value::Null)] {
        for (case, server) in at_each_server(script_ms) {
            let case = case.at(500, 2, SLOW_WRITE);
            sends(case, 600, server, "APPEND {a}0 end", &ending).passes(&["end -> 3"]);
        }
    }
}
