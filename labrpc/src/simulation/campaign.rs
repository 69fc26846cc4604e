//! Makes many runs on several threads, and takes their outcomes in a fixed order.

use super::case::Case;
use super::chooser::Chooser;
use super::dice::Dice;
use super::offer::Census;
use super::outcome::{Broken, Outcome, Violation};
use super::report::{Coverage, Failure, Report};
use super::run::Detail;
use super::sequels::Sequels;
use super::story::Story;
use super::{Simulation, Strategy, command};
use crate::{Process, Rng};
use std::io::{IsTerminal, stderr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

/// How many runs the threads get at a time.
pub(super) const BATCH: usize = 1_024;

/// To check determinism, this many first runs are made twice, and later one run in this many. It
/// is odd, so that both kinds of random runs are among them.
const REPEATED: u64 = 31;

/// A terminal shows the progress after this many events.
const LONG: u64 = 2_000_000;

/// The stack of a main thread on Linux.
const STACK_BYTES: usize = 8 << 20;

/// The first run that has failed.
pub(super) type Found = Box<Outcome>;

/// Which failure ends the runs.
pub(super) enum Stop {
    AtAny,
    /// Only this failure counts, because it is being shrunk.
    At(Broken),
    Never,
}

#[expect(clippy::disallowed_types, reason = "it decides how many runs are made, and changes none")]
type RealTime = std::time::Instant;

pub(super) struct Campaign<'t, 'a, P: Process> {
    pub test: &'t Simulation<'a, P>,
    pub report: Report,
    pub stop: Stop,
    /// When the runs have begun, and for how long they may go on.
    time_limit: Option<(RealTime, Duration)>,
    /// How many runs are made even if the time is up.
    min_runs: u64,
    jobs: usize,
}

impl<P: Process> Simulation<'_, P> {
    pub(super) fn run_with(&self, strategy: &Strategy) -> Result<Report, Box<Failure>> {
        let mut campaign = Campaign::timed(self);
        let result = match strategy {
            Strategy::Random => campaign.try_random(),
            &Strategy::Search { max_deviations, max_runs } => {
                campaign.search(self.seeds.clone().unwrap_or(0..1), max_deviations, max_runs)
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

    pub(super) fn run_all_seeds(&self) -> Report {
        let mut campaign = Campaign { stop: Stop::Never, ..Campaign::timed(self) };
        let Ok(()) = campaign.try_random() else { unreachable!("no failure stops these runs") };
        campaign.show_progress("");
        campaign.report
    }

    pub(super) fn census(&self) -> Census {
        let mut census = Census::default();
        self.execute(&mut Chooser::counting(&self.scope, &mut census), Detail::None);
        census
    }
}

impl<'t, 'a, P: Process> Campaign<'t, 'a, P> {
    pub(crate) fn new(test: &'t Simulation<'a, P>) -> Self {
        let names = test.sometimes.iter().map(|it| it.name.as_str());
        let report = Report::new(&test.scope, test.filter.is_some(), names);
        let cores = || thread::available_parallelism().map_or(1, usize::from);
        let jobs = test.jobs.unwrap_or_else(cores);
        Self { test, report, stop: Stop::AtAny, time_limit: None, min_runs: 1, jobs }
    }

    fn timed(test: &'t Simulation<'a, P>) -> Self {
        Self { time_limit: test.time_limit.map(|it| (RealTime::now(), it)), ..Self::new(test) }
    }

    /// Returns whether it is too late for the run at this place of a batch.
    fn is_time_up(&self, at: usize) -> bool {
        let is_owed = self.report.runs() + (at as u64) < self.min_runs;
        !is_owed && self.time_limit.is_some_and(|(start, limit)| start.elapsed() >= limit)
    }

    fn try_random(&mut self) -> Result<(), Found> {
        let usual = if self.time_limit.is_some() { 0..u64::MAX } else { 0..1_000 };
        let mut seeds = self.test.seeds.clone().unwrap_or(usual);
        self.min_runs = command::requested_runs().max(1);
        seeds.end = seeds.end.max(seeds.start.saturating_add(self.min_runs));
        let (test, census) = (self.test, self.test.census());
        let mut sequels = Sequels::new(test.sometimes.len());
        // Counted runs must not depend on each other.
        let has_sequels = !test.sometimes.is_empty() && !matches!(self.stop, Stop::Never);
        let batch = if has_sequels { BATCH / 4 } else { BATCH };
        for first in seeds.clone().step_by(batch) {
            let count = (seeds.end - first).min(batch as u64) as usize;
            let run = |at| {
                let (scope, seed) = (&test.scope, first + at as u64);
                let mut rng = Rng::new(seed);
                if at % 2 == 1
                    && let Some((case, time)) = sequels.draw(&mut rng)
                {
                    let rules = if rng.chance(1, 2) { case.seed } else { seed };
                    let dice = Dice::new(scope, rules, seed, &census);
                    return test.outcome(Chooser::continuing(scope, case, *time, dice));
                }
                test.outcome(Chooser::random(scope, seed, Dice::new(scope, seed, 0, &census)))
            };
            let outcomes = self.run_batch(count, &run)?;
            if outcomes.len() < count {
                break;
            }
            if has_sequels {
                for outcome in outcomes.iter().step_by(2) {
                    sequels.add(outcome);
                }
            }
        }
        let seeds = seeds.start..seeds.start + self.report.runs();
        self.report.coverage = Coverage::Random { seeds };
        Ok(())
    }

    fn replay(&mut self, case: &Case) -> Result<(), Found> {
        let test = self.test;
        let outcomes = self.run_batch(1, &|_| test.outcome_of(case))?;
        let missed = case.missed_in(&outcomes[0].case);
        let (traced, world) = test.execute_case(case, Detail::Trace);
        let story = Story::of(&world, &traced.effects.unwrap_or_default(), case.is_real).whole();
        if command::is_replay_requested() {
            println!("The whole run, without idle steps:\n{story}");
        }
        self.report.coverage = Coverage::Replay { deviations: case.choices.len(), missed, story };
        Ok(())
    }

    /// Makes the runs `0..count`, and adds them to the report up to the first one that fails.
    /// Returns fewer outcomes if the time is up.
    pub(crate) fn run_batch(
        &mut self,
        count: usize,
        run: &(dyn Fn(usize) -> Outcome + Sync),
    ) -> Result<Vec<Outcome>, Found> {
        let slots: Vec<OnceLock<Outcome>> = (0..count).map(|_| OnceLock::new()).collect();
        let next = AtomicUsize::new(0);
        let work = || {
            while !self.is_time_up(next.load(Relaxed)) {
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
        for outcome in slots.into_iter().map_while(OnceLock::into_inner) {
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
        match &self.stop {
            Stop::AtAny => true,
            Stop::At(wanted) => *wanted == violation.broken,
            Stop::Never => false,
        }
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
        let is_long = !matches!(self.stop, Stop::At(_)) && self.report.events >= LONG;
        if is_long && stderr().is_terminal() && command::test_name().is_none() {
            eprint!("\r\x1b[K{text}");
        }
    }
}
