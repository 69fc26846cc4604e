//! The results of a simulation.

use super::case::Case;
use super::command::SEEDS;
use super::outcome::Outcome;
use super::scope::{Deviation, Kinds, Scope};
use crate::Fingerprint;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// What the runs of a [`Simulation`](crate::Simulation) have covered. Its text has all of it.
#[derive(Clone, Debug)]
pub struct Report {
    pub(super) coverage: Coverage,
    /// When and where deviations could begin.
    scope: String,
    kinds: Kinds,
    runs: u64,
    pub(super) events: u64,
    delivered: u64,
    /// At how many points a deviation was possible.
    points: u64,
    deviations: [u64; Deviation::ALL.len()],
    /// The runs in which each `sometimes` has held.
    pub(super) reached: Vec<Tally>,
    /// The runs in which each property has failed.
    failed: Vec<Tally>,
    fingerprint: Fingerprint,
}

/// Counts the runs with the same result of a property.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    pub name: String,
    pub runs: u64,
    /// The first of them with the fewest deviations.
    shortest: Option<Case>,
}

impl Tally {
    fn new(name: &str) -> Self {
        Self { name: name.into(), runs: 0, shortest: None }
    }

    fn add(&mut self, case: &Case) {
        self.runs += 1;
        if self.shortest.as_ref().is_none_or(|it| case.choices.len() < it.choices.len()) {
            self.shortest = Some(case.clone());
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum Coverage {
    Random { seeds: Range<u64> },
    Search { seeds: Range<u64>, durations: Vec<Duration>, levels: Vec<Level> },
    Replay { deviations: usize, missed: Vec<String>, story: String },
}

/// The runs with a certain number of deviations.
#[derive(Clone, Copy, Debug)]
pub(super) struct Level {
    pub deviations: usize,
    pub made: u64,
    pub all: u64,
    /// Whether the time limit has ended it. Its runs are then the first ones, and not a sample.
    pub is_time_up: bool,
}

impl Report {
    #[inline]
    pub(super) fn new<'a>(
        scope: &Scope,
        has_filter: bool,
        sometimes: impl Iterator<Item = &'a str>,
    ) -> Self {
        Self {
            coverage: Coverage::Random { seeds: 0..0 },
            scope: scope.describe(has_filter),
            kinds: scope.kinds(),
            runs: 0,
            events: 0,
            delivered: 0,
            points: 0,
            deviations: [0; Deviation::ALL.len()],
            reached: sometimes.map(Tally::new).collect(),
            failed: Vec::new(),
            fingerprint: Fingerprint::default(),
        }
    }

    pub(super) fn add(&mut self, outcome: &Outcome) {
        self.runs += 1;
        self.events += outcome.events;
        self.delivered += outcome.delivered;
        self.points += outcome.points;
        for choice in &outcome.case.choices {
            self.deviations[choice.action.kind() as usize] += 1;
        }
        for (tally, reached) in self.reached.iter_mut().zip(&outcome.reached) {
            if reached.is_some() {
                tally.add(&outcome.case);
            }
        }
        if let Some(violation) = &outcome.violation {
            let name = violation.broken.property();
            let place = self.failed.iter().position(|it| it.name == name).unwrap_or_else(|| {
                self.failed.push(Tally::new(name));
                self.failed.len() - 1
            });
            self.failed[place].add(&outcome.case);
        }
        self.fingerprint.word(outcome.fingerprint);
    }

    /// Returns whether no deviation was possible.
    pub(super) fn had_no_choice(&self) -> bool {
        match &self.coverage {
            Coverage::Search { levels, .. } => levels.get(1).is_some_and(|level| level.all == 0),
            _ => self.points == 0,
        }
    }

    /// Says so if the runs lacked the faults that the test asks for.
    #[inline]
    pub(super) fn warning(&self) -> Option<String> {
        match &self.coverage {
            Coverage::Replay { missed, .. } if missed.is_empty() => return None,
            Coverage::Replay { missed, .. } => {
                return Some(format!(
                    "these deviations of the case haven't happened: {}. The protocol or the \
                     settings have changed, so save a new case",
                    missed.join(", ")
                ));
            }
            Coverage::Search { levels, .. }
                if levels.len() == 1 && self.searched_up_to().is_some() =>
            {
                return None;
            }
            _ => {}
        }
        // A clock can drift in any test, so that must not hide the lack of all other faults.
        let mut expected = self.kinds;
        expected.set(Deviation::Drift, self.kinds == Kinds::of(&[Deviation::Drift]));
        if expected.is_empty() || expected.iter().any(|it| self.deviations[it as usize] > 0) {
            return None;
        }
        let warning = "no run had a fault of a node or a message: make more runs, or widen \
            `deviations`, `during`, `faulty_nodes` or `faulty_messages`";
        Some(warning.into())
    }

    /// Turns a warning into a failure.
    #[inline]
    pub(super) fn without_warning(self) -> Result<Self, Box<Failure>> {
        match self.warning() {
            Some(reason) => Err(self.failure("faults happen", reason)),
            None => Ok(self),
        }
    }

    /// Returns a failure of all runs together.
    #[inline]
    pub(super) fn failure(&self, property: &str, reason: String) -> Box<Failure> {
        let mut details = String::from("Otherwise, ");
        let _ = self.write_coverage(&mut details);
        let runs = self.runs;
        Box::new(Failure { property: property.into(), reason, runs, details, ..Failure::default() })
    }

    /// Returns the number of runs, without those that were only repeated.
    pub fn runs(&self) -> u64 {
        self.runs
    }

    /// Returns how many runs have failed. That is 0 except after
    /// [`count_failures`](crate::Simulation::count_failures).
    pub fn failed_runs(&self) -> u64 {
        self.failed.iter().map(|it| it.runs).sum()
    }

    /// Returns the case of a run in which the `sometimes` of this name has held, or the property of
    /// this name has failed. [Replay](crate::Simulation::replay) it to get its story.
    pub fn example(&self, name: &str) -> Option<String> {
        let tally = self.reached.iter().chain(&self.failed).find(|it| it.name == name)?;
        tally.shortest.as_ref().map(Case::to_string)
    }

    /// Returns the whole story of a [replay](crate::Simulation::replay), or `None` for other runs.
    pub fn story(&self) -> Option<&str> {
        let Coverage::Replay { story, .. } = &self.coverage else { return None };
        Some(story)
    }

    /// Returns how many messages these runs have delivered.
    pub fn delivered(&self) -> u64 {
        self.delivered
    }

    /// Returns a hash of all events of these runs.
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.value()
    }

    /// Returns up to how many deviations a search has made *all* runs. That is less than you have
    /// asked for if its budget was spent. Returns `None` without a search.
    pub fn searched_up_to(&self) -> Option<usize> {
        let Coverage::Search { levels, .. } = &self.coverage else { return None };
        levels.iter().rfind(|level| level.made == level.all).map(|level| level.deviations)
    }
}

/// Returns a number with its noun, such as `2 runs`.
pub(super) fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

impl fmt::Display for Report {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(warning) = self.warning() {
            writeln!(f, "warning: {warning}")?;
        }
        self.write_coverage(f)
    }
}

impl Report {
    #[inline]
    fn write_coverage(&self, f: &mut dyn fmt::Write) -> fmt::Result {
        let runs = count(self.runs, "run");
        match &self.coverage {
            Coverage::Random { seeds } if !self.failed.is_empty() => {
                let failed = self.failed_runs();
                writeln!(f, "{failed} of {runs} with random faults failed, seeds {seeds:?}")?;
                for Tally { name, runs, .. } in &self.failed {
                    writeln!(f, "  {name:?}: in {}", count(*runs, "run"))?;
                }
            }
            Coverage::Random { seeds } => {
                writeln!(f, "no failure in {runs} with random faults, seeds {seeds:?}")?;
                let more = self.runs.saturating_mul(100);
                writeln!(f, "  rare bugs need more runs: set {SEEDS}={more}")?;
            }
            Coverage::Replay { deviations, .. } => {
                let happened: u64 = self.deviations.iter().sum();
                let planned = count(*deviations as u64, "deviation");
                return write!(
                    f,
                    "no failure in the replayed run, which had {happened} of {planned}"
                );
            }
            Coverage::Search { seeds, durations, levels } => {
                writeln!(f, "no failure in {runs} of a search, seeds {seeds:?}")?;
                for &Level { deviations, made, all, is_time_up } in levels {
                    let with = count(deviations as u64, "deviation");
                    if all == 0 {
                        writeln!(f, "  no run has more deviations")?;
                    } else if made == all {
                        writeln!(f, "  with {with}: {made} of {all}")?;
                    } else if is_time_up {
                        writeln!(
                            f,
                            "  with {with}: ONLY the first {made} of {all}, then the time was up"
                        )?;
                    } else {
                        writeln!(
                            f,
                            "  with {with}: ONLY {made} of {all}, then the budget was spent"
                        )?;
                    }
                }
                writeln!(
                    f,
                    "  durations: {durations:?}; other timings, and partitions, were not tried"
                )?;
            }
        }
        write!(f, "  deviations {}:", self.scope)?;
        let mut separator = " ";
        for (kind, number) in Deviation::ALL.iter().zip(self.deviations) {
            write!(f, "{separator}{number} {kind:?}")?;
            separator = ", ";
        }
        for Tally { name, runs, .. } in &self.reached {
            write!(f, "\n  sometimes {name:?}: in {}", count(*runs, "run"))?;
        }
        let messages = count(self.delivered, "message");
        write!(f, "\n  {messages} delivered, fingerprint {:016x}", self.fingerprint())
    }
}

/// Why a [`Simulation`](crate::Simulation) has failed. Its text has the story of the run.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Failure {
    /// The name of your property, or one of `no panic`, `determinism`, `the run ends`,
    /// `messages can be decoded`, `faults are possible` and `faults happen`.
    pub property: String,
    /// What has gone wrong, with the error of the property.
    pub reason: String,
    /// The text that [`replay`](crate::Simulation::replay) takes. `None` if no single run has
    /// failed, as for a `sometimes`.
    pub case: Option<String>,
    /// The command that replays the case. It lacks the `--features` that you may have used.
    pub command: Option<String>,
    /// The number of deviations in the case.
    pub deviations: usize,
    /// The number of lines in its whole story.
    pub story_lines: usize,
    /// The [number](crate::Record::number) of the event after which the run has failed, or 0. For
    /// a `finally`, that can be long before its end.
    pub event: u64,
    /// How many runs were made until one failed.
    pub runs: u64,
    /// The text after the reason.
    pub(super) details: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}", self.reason, self.details)
    }
}

/// Writes the same text as `Display`, because `unwrap` and `main` show this one.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}
