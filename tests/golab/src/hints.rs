//! Adds its likely causes to a failure. A hint fails no run, because the course's tests may not.

use crate::shown::{GOES_ON, PARKED, STATUS, detail_of};
use harness::Failure;
use harness::property::FailureKind;
use labrpc::{NodeId, Record};
use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The property of a failure that may be golab's fault, because it relies on the course's skeleton.
pub(crate) const CHANGED_SKELETON: &str = "changed skeleton";

/// The property of a failure if a function such as `Make` doesn't return.
pub(crate) const START_UP: &str = "start-up";

/// How many parks a failure shows.
const MAX_PARKS: usize = 5;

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
        let (parks, hints) = (latest_parks(failure, trace), self.0.take());
        if hints.contains_key(CHANGED_SKELETON) && failure.kind() == FailureKind::Unsafe {
            failure.property = CHANGED_SKELETON.to_string();
        }
        for hint in hints.values() {
            let _ = write!(failure.facts, "\n{hint}");
        }
        if !parks.is_empty() {
            failure.facts +=
                "\nIf this is a race, its gap may be where a goroutine was last parked:";
            failure.facts += &parks;
        }
    }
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

/// Returns a line for each of the parks that have begun or ended last, the latest first. If the
/// failure names nodes that have parked goroutines, these are theirs.
fn latest_parks(failure: &Failure, trace: &[Record]) -> String {
    // Each place at which a node has parked: its latest record, and its latest park.
    let mut places = BTreeMap::new();
    for (at, record) in trace.iter().enumerate().filter(|(_, it)| it.number <= failure.event) {
        let Some(node) = record.node else { continue };
        if let Some(detail) = detail_of(record, PARKED)
            && let Some((_, place)) = detail.split_once(" at ")
        {
            places.insert((node, place), (at, record.number, detail));
        } else if let Some(place) = detail_of(record, GOES_ON).and_then(|it| it.strip_prefix("at "))
            && let Some((latest, ..)) = places.get_mut(&(node, place))
        {
            *latest = at;
        }
    }
    let first_line = failure.facts.lines().next().unwrap_or_default();
    let words: BTreeSet<&str> = first_line.split(|it: char| !it.is_alphanumeric()).collect();
    let is_named = |node: &NodeId| words.contains(node.to_string().as_str());
    if places.keys().any(|(node, _)| is_named(node)) {
        places.retain(|(node, _), _| is_named(node));
    }
    let mut parks = Vec::from_iter(places);
    parks.sort_by_key(|(_, (latest, ..))| Reverse(*latest));
    let mut text = String::new();
    for ((node, _), (_, event, detail)) in parks.iter().take(MAX_PARKS) {
        let _ = write!(text, "\n  {node} at event {event}, {detail}");
    }
    text
}
