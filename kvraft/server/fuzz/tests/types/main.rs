//! Collections, scripts, waiters and subscribers: random cases, and sequences that these rarely reach. Planted bugs name these tests.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod combined;
mod databases;
mod eviction;
mod excuses;
mod failover;
mod gaps;
mod limits;
mod meaning;
mod moves;
mod paths;
mod protocols;
mod rounds;
mod rows;
mod thaws;
mod time;
mod waiting;
mod wakeups;
mod watching;
mod workers;

use redis::{Case, Kind, Summary, campaign, run_with_log};
use serde_json::{Value, json};
use std::ops::ControlFlow;
use support::long;

#[test]
fn random_cases_pass_and_reach_every_event() {
    check_random_cases(Kind::Types, 500);
}

/// Runs `count` cases if long tests are on. Otherwise it runs a tenth, which misses rare events.
fn check_random_cases(kind: Kind, count: u64) -> Summary {
    let option = format!("--{kind:?}").to_lowercase();
    let summary =
        campaign(0..long::cases(count), kind, 1, |seed, outcome| match &outcome.failure {
            Some(it) => panic!("cargo run --release -p redis -- {option} --seed {seed}\n{it}"),
            None => ControlFlow::Continue(()),
        });
    assert!(summary.undecided.len() <= long::cases(4), "not decided: {:?}", summary.undecided);
    if long::is_on() {
        assert_eq!(summary.missing_events(), [""; 0]);
    }
    summary
}

/// A case with three servers, of which the first one leads.
#[derive(Clone)]
struct CaseBuilder(Value);

/// Begins a case with these faults.
fn case(faults: &[&str]) -> CaseBuilder {
    CaseBuilder(json!({
        "seed": 1, "has_types": true, "groups": 1, "joined": 1, "servers": 3, "network": "reliable delay=0.1ms..1ms", "fault_phase_ms": 15_000,
        "limits": {}, "streams": {"cuts": 0, "stalls": 0, "breaks": 0}, "faults": faults, "changes": [], "clients": [],
    }))
}

impl CaseBuilder {
    fn with(mut self, name: &str, value: Value) -> Self {
        self.0[name] = value;
        self
    }

    /// Adds a client. `|` separates its pipelines, and `;` their commands.
    fn at(self, at_ms: u64, server: usize, text: &str) -> Self {
        self.ending(at_ms, server, text, &Value::Null)
    }

    /// Adds a client that waits only until the time `end`.
    fn between(self, at_ms: u64, end: u64, server: usize, text: &str) -> Self {
        self.ending(at_ms, server, text, &json!({"leave_after_ms": end - at_ms}))
    }

    fn ending(mut self, at_ms: u64, server: usize, text: &str, ending: &Value) -> Self {
        let pipeline = |it: &str| json!({"at_ms": at_ms, "ending": ending, "commands": it.split(';').collect::<Vec<_>>()});
        let mut client: Value = text.split_terminator('|').map(pipeline).collect();
        client[0]["server"] = server.into();
        self.0["clients"].as_array_mut().unwrap().push(client);
        self
    }

    /// Checks that nothing panics, and that the log has these texts, and none of those that begin with `!`. Returns what the oracle has found.
    fn shows(self, texts: &[&str]) -> Option<String> {
        let (outcome, log) = run_with_log(&Case::from_json(&self.0.to_string()).unwrap(), false);
        for text in texts {
            assert!(
                log.contains(text.trim_start_matches('!')) != text.starts_with('!'),
                "expected {text}\n{log}"
            );
        }
        assert!(outcome.failure.as_ref().is_none_or(|it| it.property != "panic"), "{log}");
        outcome.failure.map(|failure| format!("{failure}\n{log}"))
    }

    /// Checks that nothing panics, and returns the log.
    fn log(self) -> String {
        let (outcome, log) = run_with_log(&Case::from_json(&self.0.to_string()).unwrap(), false);
        assert!(outcome.failure.is_none_or(|it| it.property != "panic"), "{log}");
        log
    }

    /// Checks all properties, and returns the steps of the servers and the log.
    fn trace(self) -> String {
        let (outcome, trace) = run_with_log(&Case::from_json(&self.0.to_string()).unwrap(), true);
        assert_eq!(outcome.failure, None);
        trace
    }

    /// Also checks all properties. The model must know the commands.
    fn passes(self, texts: &[&str]) {
        if let Some(failure) = self.shows(texts) {
            panic!("{failure}");
        }
    }
}
