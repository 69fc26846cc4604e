//! Adds its likely causes to a failure. A hint fails no run, because the course's tests may not.

use crate::places;
use crate::shown::{STATUS, detail_of};
use harness::Failure;
use harness::property::{FailureKind, Unsafe};
use labrpc::Record;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;

/// The property of a failure that may be golab's fault, because it relies on the course's skeleton.
pub(crate) const CHANGED_SKELETON: &str = "changed skeleton";

/// The property of a failure if a function such as `Make` doesn't return.
pub(crate) const START_UP: &str = "start-up";

/// The property of a failure if a Raft skips or repeats an entry where the course forbids that.
pub(crate) const APPLY_ORDER: &str = "apply order";

/// After this many elections that begin at the same moment, the timeouts can't be random.
const MAX_TIES: usize = 6;

/// The first hint of each kind.
#[derive(Default)]
pub(crate) struct Hints(RefCell<BTreeMap<String, String>>);

impl Hints {
    pub(crate) fn add(&self, kind: &str, hint: String) {
        self.0.borrow_mut().entry(kind.to_string()).or_insert(hint);
    }

    /// Keeps a printed line if it is a warning of the course's `labgob`.
    pub(crate) fn add_if_of_labgob(&self, line: &str) {
        if line.starts_with("labgob warning") || line.starts_with("labgob error") {
            self.add(line, line.to_string());
        }
    }

    /// Adds a field that the student has added to the `Persister`.
    pub(crate) fn add_unsaved_field(&self, name: &str) {
        let hint = format!(
            "In golab, a crash keeps only the state and the snapshot of the Persister, not its \
             field `{name}`. Restore the course's persister.go"
        );
        self.add(CHANGED_SKELETON, hint);
    }

    /// Adds the hints to a failure, with those that its trace gives.
    pub(crate) fn explain(&self, failure: &mut Failure, trace: &[Record]) {
        if failure.property == START_UP {
            return;
        }
        if has_equal_timeouts(trace) {
            let hint = "The servers begin their elections at the same moment, so they draw the \
                        same timeouts. Draw them with rand.Int63n, not from a generator of your \
                        own: in golab, each server has its own copy of that";
            self.add("timeouts", hint.to_string());
        }
        let (places, hints) = (suspect_places(failure, trace), self.0.take());
        if hints.contains_key(CHANGED_SKELETON) && failure.kind() == FailureKind::Unsafe {
            failure.property = CHANGED_SKELETON.to_string();
        }
        for hint in hints.values().chain(&places) {
            let _ = write!(failure.facts, "\n{hint}");
        }
    }
}

/// Returns a paragraph for each kind of place in the code that may have caused a failure.
fn suspect_places(failure: &Failure, trace: &[Record]) -> Vec<String> {
    let trace = &trace[..trace.partition_point(|it| it.number <= failure.event)];
    let mut found = Vec::new();
    if failure.property == APPLY_ORDER {
        found.extend(places::senders(failure, trace));
    } else if failure.property == Unsafe::SameOnAllServers.name() {
        found.extend(places::loops_over_maps(trace));
    } else if failure.property == Unsafe::ElectionSafety.name() {
        found.extend(places::unsaved_vote(trace));
    } else if failure.property == Unsafe::StateMachineSafety.name() {
        found.extend(places::unsaved_entries(trace));
    }
    found.extend(places::save_without_snapshot(trace));
    found.extend(places::outdated_gaps(trace));
    found.extend(places::latest_parks(failure, trace));
    found
}

fn has_equal_timeouts(trace: &[Record]) -> bool {
    if trace.iter().any(|it| detail_of(it, "became leader").is_some()) {
        return false;
    }
    let mut changes = Vec::new();
    for record in trace {
        changes.extend(detail_of(record, STATUS).map(|status| (status, record.at)));
    }
    // A message needs longer to tell its term to another server.
    let ties = changes.chunk_by(|a, b| a.0 == b.0 && b.1.since(a.1).as_millis() == 0);
    ties.filter(|it| it.len() > 2).count() > MAX_TIES
}
