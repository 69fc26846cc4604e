//! The methods that choose the runs of a simulation, and make them.

use super::case::Case;
use super::report::{Failure, Report};
use super::{Simulation, command, watchdog};
use crate::{Process, World};
use std::ops::Range;
use std::time::Duration;

#[derive(Clone, Debug)]
pub(super) enum Strategy {
    Random,
    Search { max_deviations: usize, max_runs: u64 },
    Replay(Case),
    ExactReplay(Case),
}

impl<'a, P: Process> Simulation<'a, P> {
    /// Sets the seeds. The default is `0..1000`, and `0..1` for a search. If your nodes have random
    /// timeouts, search several seeds: another one may fail with fewer deviations.
    ///
    /// The environment variable `LAB_SEEDS` raises the number of random runs, and never lowers it.
    ///
    /// # Panics
    /// If the range is empty.
    #[track_caller]
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        assert!(!seeds.is_empty(), "the seeds {seeds:?} are empty, so nothing would be tested");
        self.seeds = Some(seeds);
        self
    }

    /// Begins no further run after this much real time, also in a search. Without
    /// [`seeds`](Self::seeds), random runs go on until then. Shrinking a failure takes extra time.
    ///
    /// The number of runs then depends on the machine, but each run and each case still repeats.
    /// `LAB_SEEDS` gets its runs in any case. A search tries losses first and crashes later, so
    /// give it a `max_runs` that fits the time if you want an even sample.
    pub fn time_limit(mut self, time: Duration) -> Self {
        self.time_limit = Some(time);
        self
    }

    /// Replaces the random runs by a systematic search: the run without faults, then every run with
    /// one deviation, and so on up to `max_deviations`. Each message and each step has at most one.
    ///
    /// The search makes at most `max_runs`. It samples evenly the level that exceeds this budget.
    /// That isn't a failure, but the [`Report`] says so.
    ///
    /// ```
    /// use labrpc::{Deviation, Simulation};
    /// let report = Simulation::new(|world| {
    ///     let receiver = world.add(|_| ());
    ///     world.add(move |cx| (0..3).for_each(|_| cx.send(receiver, ())));
    /// })
    /// .deviations([Deviation::Lose])
    /// .search(2, 100_000)
    /// .check();
    /// assert_eq!(report.runs(), 1 + 3 + 3);
    /// assert_eq!(report.searched_up_to(), Some(2));
    /// ```
    ///
    /// # Panics
    /// If `max_runs` is 0.
    #[track_caller]
    pub fn search(mut self, max_deviations: usize, max_runs: u64) -> Self {
        assert!(max_runs > 0, "a search with 0 runs would test nothing");
        self.strategy = Strategy::Search { max_deviations, max_runs };
        self
    }

    /// Makes only the run of a [`Failure::case`], and ignores [`sometimes`](Self::sometimes). The
    /// [command](Failure::command) of a failure does the same through the variable `LABRPC_REPLAY`.
    ///
    /// A case names messages and steps by their numbers. After a change of the protocol, it may
    /// hit other events, or none. The report warns of each deviation that hasn't happened, and
    /// has the run's [story](Report::story).
    ///
    /// # Panics
    /// If the text isn't a case.
    #[track_caller]
    pub fn replay(mut self, case: &str) -> Self {
        match case.parse() {
            Ok(case) => self.strategy = Strategy::Replay(case),
            Err(why) => panic!("{why}"),
        }
        self
    }

    /// Like [`replay`](Self::replay), but fails unless all deviations of the case happen. Use it
    /// for a regression test.
    #[track_caller]
    pub fn replay_exactly(mut self, case: &str) -> Self {
        match case.parse() {
            Ok(case) => self.strategy = Strategy::ExactReplay(case),
            Err(why) => panic!("{why}"),
        }
        self
    }

    /// Sets the number of threads. By default, or with 0, there is one for each core.
    pub fn jobs(mut self, threads: usize) -> Self {
        self.jobs = (threads > 0).then_some(threads);
        self
    }

    /// Passes the world of the failing run to `report`, with its whole [trace](World::trace), and
    /// adds the result to the text of the failure. `.on_failure(viewer::page("run.html"))` draws
    /// it.
    pub fn on_failure(
        mut self,
        report: impl Fn(&World<P>, &Failure) -> String + Sync + 'a,
    ) -> Self {
        self.reporters.push(Box::new(report));
        self
    }

    /// Makes the runs, and prints what they have covered.
    ///
    /// # Panics
    /// With the story of a [failure](Self::run).
    #[track_caller]
    pub fn check(&self) -> Report {
        match self.run() {
            Ok(report) => {
                println!("{report}");
                if let (Some(test), Some(warning)) = (command::test_name(), report.warning()) {
                    watchdog::warn(&format!("{test}: {warning}"));
                }
                report
            }
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Makes the random runs of all seeds, and [counts](Report::failed_runs) those that fail. Use
    /// it to compare settings: it shrinks nothing, and fails no test.
    ///
    /// # Panics
    /// After [`search`](Self::search) or [`replay`](Self::replay).
    #[must_use = "only the report says that runs have failed"]
    #[track_caller]
    pub fn count_failures(&self) -> Report {
        let is_random = matches!(self.strategy, Strategy::Random);
        assert!(is_random, "`count_failures` makes random runs: leave out `search` or `replay`");
        self.watchdog.guard(|| self.run_all_seeds())
    }

    /// Makes the runs.
    ///
    /// # Errors
    /// If a property fails, if a process or a property panics, if a message can't be decoded, if
    /// the same run gives different events, or if no run has had a fault.
    pub fn run(&self) -> Result<Report, Box<Failure>> {
        self.watchdog.guard(|| match command::requested_case(&|| self.tags()) {
            Some(case) => self.run_with(&Strategy::Replay(case)),
            None => self.run_with(&self.strategy),
        })
    }
}
