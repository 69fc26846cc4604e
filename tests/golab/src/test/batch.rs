//! Runs all tests with all seeds, several at a time, and reports them in order.

use super::results::{Results, Table};
use super::runner::{Job, Run, Runner};
use super::verdict::Verdict;
use super::{Test, gap};
use indicatif::{ProgressBar, ProgressStyle};
use process::workers::in_order;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The runs are numbered test by test.
pub(super) struct Batch<'a> {
    runner: &'a Runner<'a>,
    tests: &'a [Test],
    seeds: Vec<u64>,
    /// For each test, the last run that is wanted. A hang takes long, so no further seed follows it.
    last_wanted: Vec<AtomicUsize>,
    bar: ProgressBar,
}

impl<'a> Batch<'a> {
    pub(super) fn new(runner: &'a Runner<'a>, tests: &'a [Test]) -> Self {
        let seeds: Vec<u64> = runner.arguments.seeds().collect();
        let style = ProgressStyle::with_template("{bar:30} {pos} of {len} runs, {elapsed} {msg}");
        let bar = ProgressBar::new((tests.len() * seeds.len()) as u64);
        bar.set_style(style.expect("the template is valid"));
        let last_wanted = tests.iter().map(|_| usize::MAX.into()).collect();
        Self { runner, tests, seeds, last_wanted, bar }
    }

    pub(super) fn run(&self, results: &mut Results) -> io::Result<()> {
        let arguments = self.runner.arguments;
        let mut table = Table::new(arguments, self.tests);
        let finished = |number, run| {
            self.bar.inc(1);
            self.report(number, run, &mut table, results).inspect_err(|_| self.runner.stop())
        };
        let count = self.tests.len() * self.seeds.len();
        let written = in_order(arguments.jobs(), count, |number| self.work(number), finished);
        self.bar.finish_and_clear();
        written
    }

    fn test_of(&self, number: usize) -> usize {
        number / self.seeds.len()
    }

    fn job(&self, number: usize) -> Job<'a> {
        self.runner.job(&self.tests[self.test_of(number)], self.seeds[number % self.seeds.len()])
    }

    fn is_wanted(&self, number: usize) -> bool {
        number <= self.last_wanted[self.test_of(number)].load(Relaxed)
    }

    fn work(&self, number: usize) -> Result<Option<Run>, String> {
        if !self.is_wanted(number) {
            return Ok(None);
        }
        self.bar.set_message(self.job(number).test.name.clone());
        let run = self.runner.run(self.job(number))?;
        if run.as_ref().is_some_and(|it| it.verdict.has_hung()) {
            self.last_wanted[self.test_of(number)].fetch_min(number, Relaxed);
        }
        Ok(run)
    }

    fn report(
        &self,
        number: usize,
        run: Result<Option<Run>, String>,
        table: &mut Table<'_>,
        results: &mut Results,
    ) -> io::Result<()> {
        let (job, test) = (self.job(number), self.test_of(number));
        match run {
            Ok(Some(mut run)) if self.is_wanted(number) => {
                if let Verdict::Failed(failure) = &mut run.verdict {
                    if run.parks > 0 && failure.has_ended && table.is_new(failure) {
                        self.bar.set_message(format!("{}: looking for a race", job.test.name));
                        failure.causes.splice(..0, gap::find(self.runner, job));
                    }
                    if self.runner.arguments.failfast {
                        self.stop_after(number);
                    }
                }
                results.add_run(test, job.seed, &run);
                self.bar.suspend(|| table.add_run(job, &run))?;
            }
            Err(why) if self.is_wanted(number) => {
                self.stop_after(number);
                self.bar.suspend(|| results.add_error(why));
            }
            _ => {}
        }
        if self.test_of(number + 1) != test {
            self.bar.suspend(|| table.end_test(&results.tests[test]))?;
        }
        Ok(())
    }

    /// Also drops the later runs that have ended, so that the output doesn't depend on the cores.
    fn stop_after(&self, number: usize) {
        self.runner.stop();
        for last in &self.last_wanted {
            last.fetch_min(number, Relaxed);
        }
    }
}
