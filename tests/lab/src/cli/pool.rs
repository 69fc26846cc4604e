//! Runs scenarios on several threads, and returns the results in order.

use super::toolkit::{Stop, bar};
use super::watchdog::{TimedRun, is_endless, run_all};
use harness::run::{Options, Report};
use indicatif::ProgressBar;
use scenarios::catalogue::Case;
use std::cell::Cell;
use std::collections::BTreeMap;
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
        let mut runs = Vec::new();
        self.run_in_order(fail_fast, progress, |case, run, ends_case| {
            runs.push(run);
            if !ends_case {
                return Ok(());
            }
            runs.sort_unstable_by_key(|run| run.seed);
            progress.suspend(|| finished(case, std::mem::take(&mut runs)))
        })
    }

    /// Does what [`run`](Self::run) does, but passes on each run as soon as those before it have
    /// ended. The last argument of `done` says whether no more runs of the case follow.
    pub(crate) fn run_in_order(
        &self,
        fail_fast: bool,
        progress: &Progress,
        mut done: impl FnMut(&Case, Report, bool) -> Result<(), Stop>,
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
        let (mut early, mut next) = (BTreeMap::new(), 0);
        progress.wait_for(self.cases.first());
        run_all(threads, &Options::default(), Box::new(run_at), &mut |number, mut run| {
            run.history = Vec::new(); // Thousands of runs may fail, and only `replay` shows a history.
            progress.add(&run);
            early.insert(number, run);
            while let Some(run) = early.remove(&next) {
                let case = (next / per_case) as usize;
                next += 1;
                let is_last = is_endless(&run) || (fail_fast && run.outcome.is_err());
                let ends_case = is_last || next % per_case == 0;
                done(self.cases[case], run, ends_case)?;
                if is_last {
                    return Ok(ControlFlow::Break(()));
                }
                if ends_case {
                    progress.wait_for(self.cases.get(case + 1));
                }
            }
            Ok(ControlFlow::Continue(()))
        })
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

    /// Hides the bar during a call that prints.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    /// Shows the name of the case whose results come next.
    fn wait_for(&self, case: Option<&&Case>) {
        self.bar.set_message(case.map_or_default(|case| case.name()));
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
