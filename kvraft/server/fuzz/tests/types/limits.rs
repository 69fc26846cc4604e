//! `--max-data` counts the writes that are under way, and `--max-value` the stated lengths.

use crate::{CaseBuilder, case};
use serde_json::json;

/// Begins a case whose store is full after four values of 100 kB.
fn small_store() -> CaseBuilder {
    case(&[]).with("limits", json!({"max_data": 350_000}))
}

#[test]
fn only_one_write_of_many_clients_crosses_the_limit() {
    for write in ["SETRANGE # 100000 x", "SET # v^100000", "APPEND # v^100000"] {
        let mut case = small_store();
        for client in 0..12 {
            case = case.at(1_000, client % 3, &write.replace('#', &format!("k{client}")));
        }
        case.at(3_000, 1, "DBSIZE").shows(&["DBSIZE -> 4", "-OOM"]);
    }
}

#[test]
fn only_one_write_of_a_pipeline_crosses_the_limit() {
    let writes: Vec<_> = (0..12).map(|it| format!("SETRANGE k{it} 100000 x")).collect();
    small_store().at(1_000, 1, &format!("{}|DBSIZE", writes.join(";"))).passes(&["DBSIZE -> 4"]);
}

#[test]
fn writes_that_replace_values_are_not_refused() {
    let mut case = small_store();
    for client in 0..6 {
        case = case.at(1_000, client % 3, "SETRANGE k 100000 x");
    }
    case.passes(&["!OOM"]);
}

#[test]
fn a_value_beyond_the_limit_aborts_its_transaction() {
    case(&[]).at(0, 1, "MULTI;SET a 1;SET b v^8388609 NX;EXEC;EXISTS a b").passes(&[
        "-ERR the value has 8388609 bytes",
        "EXECABORT",
        "EXISTS a b -> 0",
    ]);
}
