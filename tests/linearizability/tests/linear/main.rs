//! Compares the checker with the definition of linearizability, and its two methods with each other.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod brute;
mod directed;
mod json;
mod random;
mod repeated;
mod rng;
mod search;
mod simulate;
mod spoil;

use linearizability::{KvOp, KvOperation, Operation, Report, Verdict, Violation};

/// A search limit that is high enough for all tests that expect a verdict.
const LIMIT: u64 = 1_000_000;

fn get(client: u64, call: u64, returned: u64, output: &str) -> KvOperation {
    Operation::completed(client, KvOp::get("k"), call, returned, output.to_string())
}

fn put(client: u64, call: u64, returned: u64, value: &str) -> KvOperation {
    Operation::completed(client, KvOp::put("k", value), call, returned, String::new())
}

fn append(client: u64, call: u64, returned: u64, value: &str) -> KvOperation {
    Operation::completed(client, KvOp::append("k", value), call, returned, String::new())
}

fn violation(report: &Report) -> &Violation {
    match &report.verdict {
        Verdict::NotLinearizable(violation) => violation,
        other => panic!("expected a violation, not {other:?}"),
    }
}
