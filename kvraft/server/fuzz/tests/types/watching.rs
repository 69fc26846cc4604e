//! Transactions of collections whose watched key expires.

use crate::{CaseBuilder, case};

/// Watches a list that expires at 450 ms, and sends a transaction at this time.
fn exec_at(at_ms: u64, faults: &[&str], command: &str) -> CaseBuilder {
    let mut case = case(faults).at(300, 0, &format!("WATCH {{a}}q|MULTI;{command};EXEC"));
    case.0["clients"][0][1]["at_ms"] = at_ms.into();
    case.at(0, 0, "RPUSH {a}q a").at(250, 0, "PEXPIRE {a}q 200")
}

#[test]
fn a_transaction_fails_if_its_key_expires_while_it_waits_for_its_round() {
    // The uncommitted `SET` delays the round, and the waiting transaction holds back the tick.
    let faults = ["400ms pause n1", "400ms pause n2", "500ms resume n1", "500ms resume n2"];
    exec_at(410, &faults, "RPUSH {a}r b").at(405, 0, "SET {a}0 5").passes(&["EXEC -> nil"]);
}

#[test]
fn a_transaction_is_done_only_before_its_key_expires() {
    for command in ["RPUSH {a}r b", "LRANGE {a}r 0 -1"] {
        exec_at(440, &[], command).passes(&["EXEC -> ["]);
        exec_at(460, &[], command).passes(&["EXEC -> nil"]);
    }
}
