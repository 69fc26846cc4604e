//! A server is frozen, its clients go on elsewhere, and it thaws.

use crate::moves::two_groups;
use crate::{CaseBuilder, case};
use serde_json::json;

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
    case(&UNDER_WAY).at(0, 0, "SET {a}0 1").at(400, 1, "STRLEN {a}0").passes(&["!NOMAJORITY"]);
    case(&["300ms isolate n1", "500ms pause n1", "1900ms rejoin n1", "2000ms resume n1"])
        .at(400, 1, "SET {a}0 open")
        .passes(&[r#"GET {a}0 -> "open""#, "!UNKNOWN"]);
}
