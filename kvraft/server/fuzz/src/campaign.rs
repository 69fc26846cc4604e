//! Runs and checks cases.

use crate::case::{Case, Kind};
use crate::cluster::{self, Run};
use crate::events::{self, Counts};
use crate::excuses::Excuse;
use crate::features::Pairs;
use crate::history::{Failure, Request};
use crate::{draw, oracle};
use labrpc::{Fingerprint, Trace};
use std::cell::RefCell;
use std::fmt::{self, Write};
use std::ops::{ControlFlow, Range};

/// The result of a case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The promise that the servers have broken, if any.
    pub failure: Option<Failure>,
    /// Whether the search for an order of the commands has ended without a result.
    pub is_undecided: bool,
    /// A hash of all that has happened.
    pub fingerprint: u64,
    events: Counts,
    pairs: Pairs,
}

impl Outcome {
    /// Returns whether an event has occurred whose name begins with these words.
    pub fn has_event(&self, words: &str) -> bool {
        self.events.keys().any(|it| it.starts_with(words))
    }
}

/// Runs a case, and checks it.
pub fn run(case: &Case) -> Outcome {
    checked(case, Trace::off(), |_| {})
}

/// Does what [`run`] does. Also returns all commands with their answers, and if `has_trace` is set,
/// the steps of the servers.
pub fn run_with_log(case: &Case, has_trace: bool) -> (Outcome, String) {
    let mut log = String::new();
    let outcome = checked(case, if has_trace { Trace::all() } else { Trace::off() }, |run| {
        log.clone_from(&run.trace);
        for conversation in &run.history {
            let note = if conversation.is_closed { ", which closes it" } else { "" };
            let _ = writeln!(log, "a connection to {}{note}:", conversation.server);
            for request in &conversation.requests {
                let _ = writeln!(log, "  {request}");
            }
        }
    });
    (outcome, log)
}

fn checked(case: &Case, trace: Trace, look: impl FnOnce(&Run)) -> Outcome {
    let outcome = Failure::of_panic(|| {
        let mut run = cluster::run(case, trace);
        if let Some(bug) = &case.planted {
            bug.apply(&mut run.history);
        }
        look(&run);
        let mut fingerprint = Fingerprint::default();
        fingerprint.word(run.fingerprint);
        for reply in run.history.iter().flat_map(|it| &it.requests).filter_map(Request::reply) {
            fingerprint.bytes(reply.to_string().as_bytes());
        }
        let events = RefCell::new(events::count(&run.history, &run.notes, case.has_types));
        // A wrong answer can be the reason why there is no progress.
        let result = oracle::check(case, &run, &events);
        let result = result.and_then(|is_decided| run.result.map(|()| is_decided));
        Outcome {
            is_undecided: result == Ok(false),
            failure: result.err(),
            fingerprint: fingerprint.value(),
            events: events.into_inner(),
            pairs: run.pairs,
        }
    });
    outcome.unwrap_or_else(|failure| Outcome { failure: Some(failure), ..Outcome::default() })
}

/// The results of many cases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// How many cases have run.
    pub cases: u64,
    /// The seeds of those that have failed.
    pub failed: Vec<u64>,
    /// The seeds of those that are [undecided](Outcome::is_undecided).
    pub undecided: Vec<u64>,
    kind: Kind,
    fingerprint: Fingerprint,
    events: Counts,
    pairs: Pairs,
}

impl Summary {
    /// Returns the pairs of features and faults that were never active at once. Only
    /// [combined](Kind::Combined) cases count these.
    pub fn missing_pairs(&self) -> Vec<String> {
        self.pairs.missing()
    }

    /// Returns the answers and other events that never occurred.
    pub fn missing_events(&self) -> Vec<&'static str> {
        let mut events = events::all(self.kind);
        if self.kind == Kind::Clerks {
            let excuses = Excuse::ALL.iter().map(|it| it.event());
            events.extend(excuses.filter(|it| it.starts_with("a clerk")));
        }
        events.retain(|event| !self.events.contains_key(event));
        events
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for event in events::all(self.kind) {
            let count = self.events.get(event).map_or("NEVER".into(), u64::to_string);
            writeln!(f, "{count:>10}  {event}")?;
        }
        writeln!(f, "what the oracle has excused, and why:")?;
        for excuse in Excuse::ALL {
            if let Some(count) = self.events.get(excuse.event()) {
                writeln!(f, "{count:>10}  {}", excuse.event())?;
            }
        }
        if self.kind == Kind::Combined {
            self.pairs.fmt(f)?;
        }
        let (failed, undecided) = (self.failed.len(), self.undecided.len());
        if undecided > 0 {
            writeln!(f, "seeds that are not decided: {:?}", self.undecided)?;
        }
        writeln!(f, "{} cases, {failed} failed, {undecided} not decided", self.cases)?;
        write!(f, "fingerprint {:016x}", self.fingerprint.value())
    }
}

/// Runs the cases of some seeds on `jobs` threads. `report` gets the outcomes in the order of the
/// seeds, and can end the campaign.
pub fn campaign(
    seeds: Range<u64>,
    kind: impl Into<Kind>,
    jobs: usize,
    mut report: impl FnMut(u64, &Outcome) -> ControlFlow<()>,
) -> Summary {
    let kind = kind.into();
    let mut summary = Summary { kind, ..Summary::default() };
    let seed = |number| seeds.start + number as u64;
    let count = seeds.end.saturating_sub(seeds.start) as usize;
    let work = |number| run(&draw(seed(number), kind));
    let _ = process::workers::in_order(jobs, count, work, |number, outcome: Outcome| {
        summary.cases += 1;
        summary.failed.extend(outcome.failure.as_ref().map(|_| seed(number)));
        summary.undecided.extend(outcome.is_undecided.then(|| seed(number)));
        summary.fingerprint.word(outcome.fingerprint);
        for (event, count) in &outcome.events {
            *summary.events.entry(event).or_default() += count;
        }
        summary.pairs.add(&outcome.pairs);
        report(seed(number), &outcome).continue_value().ok_or(())
    });
    summary
}
