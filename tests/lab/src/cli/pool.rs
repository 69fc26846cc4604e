//! Runs scenarios on several threads, and returns the results in order.

use super::toolkit::{Stop, bar};
use super::watchdog::{TimedRun, is_endless, run_all};
use harness::run::{Options, Report};
use indicatif::ProgressBar;
use scenarios::catalogue::Case;
use std::cell::Cell;
use std::ops::{ControlFlow, Range};

/// The order in which the seeds of a scenario are run. The results are always in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Ascending,
    Descending,
}

/// What to run, and on how many threads.
pub(crate) struct Plan<'a> {
    pub cases: &'a [&'a Case],
    pub seeds: Range<u64>,
    pub jobs: usize,
    pub order: Order,
}

impl Plan<'_> {
    pub(crate) fn seeds_per_case(&self) -> u64 {
        self.seeds.end - self.seeds.start
    }

    /// Returns the number of runs.
    pub(crate) fn runs(&self) -> u64 {
        self.seeds_per_case().saturating_mul(self.cases.len() as u64)
    }

    /// Runs all seeds of all cases. Calls `finished` with the runs of each case, in order. If `finished` fails, no more
    /// cases are run. It gets no runs after one in an endless loop, which keeps a core busy until the program ends, and
    /// with `fail_fast` none after the first failure. So the result doesn't depend on the number of threads.
    pub(crate) fn run(
        &self,
        fail_fast: bool,
        progress: &Progress,
        mut finished: impl FnMut(&Case, Vec<Report>) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let cases: Vec<Case> = self.cases.iter().map(|case| (*case).clone()).collect();
        let (seeds, per_case, order) = (self.seeds.clone(), self.seeds_per_case(), self.order);
        let run_at = move |number: u64| {
            let (case, offset) = (usize::try_from(number / per_case).ok()?, number % per_case);
            let seed = match order {
                Order::Ascending => seeds.start + offset,
                Order::Descending => seeds.end - 1 - offset,
            };
            Some(TimedRun::of(cases.get(case)?, seed))
        };
        let threads = self.runs().min(self.jobs as u64) as usize;
        let mut open: Vec<OpenCase> = self.cases.iter().map(|_| OpenCase::new(per_case)).collect();
        let mut next_case = 0;
        progress.wait_for(self.cases.first());
        run_all(threads, &Options::default(), Box::new(run_at), &mut |number, mut run| {
            run.history = Vec::new(); // Thousands of runs may fail, and only `replay` shows a history.
            progress.add(&run);
            let is_last = is_endless(&run) || (fail_fast && run.outcome.is_err());
            open[(number / per_case) as usize].add(number % per_case, run, is_last);
            while let Some((runs, is_last)) = open.get_mut(next_case).and_then(OpenCase::finish) {
                progress.bar.suspend(|| finished(self.cases[next_case], runs))?;
                if is_last {
                    return Ok(ControlFlow::Break(()));
                }
                next_case += 1;
                progress.wait_for(self.cases.get(next_case));
            }
            Ok(ControlFlow::Continue(()))
        })
    }
}

/// The runs of a case that isn't finished, each with its place in the order of the runs.
struct OpenCase {
    runs: Vec<(u64, Report)>,
    /// How many runs are needed.
    needed: u64,
    /// Whether no other case is needed.
    is_last: bool,
}

impl OpenCase {
    fn new(needed: u64) -> Self {
        Self { runs: Vec::new(), needed, is_last: false }
    }

    /// Adds a run. If it `is_last`, the runs after it are not needed.
    fn add(&mut self, place: u64, run: Report, is_last: bool) {
        self.runs.push((place, run));
        if is_last {
            (self.needed, self.is_last) = (self.needed.min(place + 1), true);
        }
    }

    /// Returns the needed runs in the order of their seeds, and whether they are the last ones. Returns `None` if some
    /// are missing.
    fn finish(&mut self) -> Option<(Vec<Report>, bool)> {
        let is_needed = |(place, _): &(u64, Report)| *place < self.needed;
        let is_complete = self.runs.len() as u64 >= self.needed
            && self.runs.iter().filter(|it| is_needed(it)).count() as u64 == self.needed;
        if !is_complete {
            return None;
        }
        let runs = std::mem::take(&mut self.runs).into_iter().filter(is_needed);
        let mut runs: Vec<Report> = runs.map(|(_, run)| run).collect();
        runs.sort_unstable_by_key(|run| run.seed);
        Some((runs, self.is_last))
    }
}

/// A progress bar that counts runs and failures.
pub(crate) struct Progress {
    bar: ProgressBar,
    failed: Cell<usize>,
}

impl Progress {
    pub(crate) fn new(runs: u64, visible: bool) -> Self {
        let template =
            "{elapsed:>4} [{bar:30}] {human_pos} of {human_len} runs{prefix}, {eta} left; {msg}";
        Self { bar: bar(Some(runs), template, visible), failed: Cell::new(0) }
    }

    fn add(&self, run: &Report) {
        self.bar.inc(1);
        if run.outcome.is_err() {
            self.failed.set(self.failed.get() + 1);
            self.bar.set_prefix(format!(", {} failed", self.failed.get()));
        }
    }

    /// Shows the name of the case whose results come next.
    fn wait_for(&self, case: Option<&&Case>) {
        self.bar.set_message(case.map(|case| case.name()).unwrap_or_default());
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios::catalogue::Catalogue;

    #[test]
    fn a_case_is_finished_when_all_needed_runs_are_there() {
        let catalogue = Catalogue::reference();
        let case = &catalogue.cases()[0];
        let run = |seed| Report::empty(case.scenario, seed);
        let mut open = OpenCase::new(4);
        let seeds = |open: &mut OpenCase| {
            let (runs, is_last) = open.finish()?;
            Some((runs.iter().map(|run| run.seed).collect::<Vec<_>>(), is_last))
        };
        // In descending order, the run of seed 9 comes first.
        open.add(3, run(6), false);
        open.add(1, run(8), true);
        assert_eq!(seeds(&mut open), None);
        open.add(0, run(9), false);
        assert_eq!(seeds(&mut open), Some((vec![8, 9], true)));
    }

    #[test]
    fn every_seed_is_run_once() {
        let catalogue = Catalogue::reference();
        let cases: Vec<&Case> = catalogue.cases()[..2].iter().collect();
        for (seeds, jobs) in [(3..9, 2), (0..1, 5), (u64::MAX - 4..u64::MAX, 1)] {
            for order in [Order::Ascending, Order::Descending] {
                let plan = Plan { cases: &cases, seeds: seeds.clone(), jobs, order };
                let mut all = Vec::new();
                let finished = |case: &Case, runs: Vec<Report>| {
                    all.push((case.name(), runs.iter().map(|run| run.seed).collect()));
                    Ok(())
                };
                assert!(plan.run(false, &Progress::new(0, false), finished).is_ok());
                let seeds: Vec<u64> = seeds.clone().collect();
                let expected: Vec<_> =
                    cases.iter().map(|case| (case.name(), seeds.clone())).collect();
                assert_eq!(all, expected);
            }
        }
    }
}
