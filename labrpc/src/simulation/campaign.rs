//! Makes many runs on several threads, and takes their outcomes in a fixed order.

use super::case::Case;
use super::chooser::Chooser;
use super::dice::{Census, Dice};
use super::report::{Coverage, Failure, Report};
use super::run::{Broken, Detail, Outcome, Violation};
use super::{Simulation, Strategy, command};
use crate::Process;
use std::io::{IsTerminal, stderr};
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

/// How many runs the threads get at a time.
pub(super) const BATCH: usize = 1_024;

/// To check determinism, this many first runs are made twice, and later one run in this many.
const REPEATED: u64 = 32;

/// A terminal shows the progress after this many events.
const LONG: u64 = 2_000_000;

/// The stack of a main thread on Linux.
const STACK_BYTES: usize = 8 << 20;

/// The first run that has failed.
pub(super) type Found = Box<Outcome>;

pub(super) struct Campaign<'t, 'a, P: Process> {
    pub test: &'t Simulation<'a, P>,
    pub report: Report,
    /// The only failure that counts, while a failure is shrunk.
    pub wanted: Option<Broken>,
    jobs: usize,
}

impl<P: Process> Simulation<'_, P> {
    pub(super) fn run_with(&self, strategy: &Strategy) -> Result<Report, Box<Failure>> {
        let seeds = |usual| self.seeds.clone().unwrap_or(usual);
        let mut campaign = Campaign::new(self);
        let result = match strategy {
            Strategy::Random => campaign.try_random(seeds(0..1_000)),
            &Strategy::Search { max_deviations, max_runs } => {
                campaign.search(seeds(0..1), max_deviations, max_runs)
            }
            Strategy::Replay(case) | Strategy::ExactReplay(case) => campaign.replay(case),
        };
        campaign.show_progress("");
        let report = campaign.report;
        match result {
            Err(found) => Err(self.explain(*found, strategy, report.runs())),
            Ok(()) if matches!(strategy, Strategy::Replay(_)) => Ok(report),
            Ok(()) if matches!(strategy, Strategy::ExactReplay(_)) => report.without_warning(),
            Ok(()) => self.check_coverage(report),
        }
    }

    pub(super) fn census(&self) -> Census {
        let mut census = Census::default();
        self.execute(&mut Chooser::counting(&self.scope, &mut census), Detail::None);
        census
    }
}

impl<'t, 'a, P: Process> Campaign<'t, 'a, P> {
    pub(crate) fn new(test: &'t Simulation<'a, P>) -> Self {
        let reached = test.sometimes.iter().map(|it| (it.name.clone(), 0)).collect();
        let report = Report::new(&test.scope, test.filter.is_some(), reached);
        let cores = || thread::available_parallelism().map_or(1, usize::from);
        Self { test, report, wanted: None, jobs: test.jobs.unwrap_or_else(cores) }
    }

    fn try_random(&mut self, mut seeds: Range<u64>) -> Result<(), Found> {
        seeds.end = seeds.end.max(seeds.start.saturating_add(command::requested_runs()));
        let (test, census) = (self.test, self.test.census());
        for first in seeds.clone().step_by(BATCH) {
            let count = (seeds.end - first).min(BATCH as u64) as usize;
            let run = |at| {
                let seed = first + at as u64;
                let dice = Dice::new(&test.scope, seed, 0, &census);
                test.outcome(Chooser::random(&test.scope, seed, dice))
            };
            self.run_batch(count, &run)?;
        }
        self.report.coverage = Coverage::Random { seeds };
        Ok(())
    }

    fn replay(&mut self, case: &Case) -> Result<(), Found> {
        let test = self.test;
        let outcomes = self.run_batch(1, &|_| test.outcome_of(case))?;
        let missed = case.missed_in(&outcomes[0].case);
        self.report.coverage = Coverage::Replay { deviations: case.choices.len(), missed };
        Ok(())
    }

    /// Makes the runs `0..count`, and adds them to the report up to the first one that fails.
    pub(crate) fn run_batch(
        &mut self,
        count: usize,
        run: &(dyn Fn(usize) -> Outcome + Sync),
    ) -> Result<Vec<Outcome>, Found> {
        let slots: Vec<OnceLock<Outcome>> = (0..count).map(|_| OnceLock::new()).collect();
        let next = AtomicUsize::new(0);
        let work = || {
            loop {
                let at = next.fetch_add(1, Relaxed);
                let Some(slot) = slots.get(at) else { return };
                let outcome = slot.get_or_init(|| self.maybe_repeat(at, run(at)));
                if self.has_failed(outcome) {
                    next.store(count, Relaxed);
                }
            }
        };
        thread::scope(|scope| {
            for _ in 1..self.jobs.min(count) {
                // Without further threads, this one does all the work.
                let _ = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
            }
            work();
        });
        let mut outcomes = Vec::with_capacity(count);
        for slot in slots {
            let outcome = slot.into_inner().expect("all runs before a failure are made");
            self.report.add(&outcome);
            if self.has_failed(&outcome) {
                return Err(outcome.into());
            }
            outcomes.push(outcome);
        }
        self.show_progress(&format!("{} runs", self.report.runs()));
        Ok(outcomes)
    }

    fn has_failed(&self, outcome: &Outcome) -> bool {
        let Some(violation) = &outcome.violation else { return false };
        self.wanted.as_ref().is_none_or(|wanted| *wanted == violation.broken)
    }

    /// Checks some runs of a batch for determinism.
    fn maybe_repeat(&self, at: usize, mut outcome: Outcome) -> Outcome {
        let number = self.report.runs() + at as u64;
        if outcome.violation.is_none()
            && (number < REPEATED || number.is_multiple_of(REPEATED))
            && self.test.outcome_of(&outcome.case).fingerprint != outcome.fingerprint
        {
            outcome.violation = Some(Violation::NOT_DETERMINISTIC);
        }
        outcome
    }

    fn show_progress(&self, text: &str) {
        let is_long = self.wanted.is_none() && self.report.events >= LONG;
        if is_long && stderr().is_terminal() && command::test_name().is_none() {
            eprint!("\r\x1b[K{text}");
        }
    }
}
