//! Makes runs, on one thread or several, and detects endless loops in the code under test.
//!
//! If a step takes longer than the timeout, the run is repeated and [stopped](harness::simulation::progress) before this
//! step, to get a trace for the failure. If the first run is then still in the same step, the step counts as an endless
//! loop: the repeat got as far in less time, so the machine isn't just slow. The thread is left hanging. Only single steps
//! have a time limit, not the whole run.

use super::explain::{LAST_RECORDS, ending};
use super::toolkit::{Stop, bad};
use crossbeam_channel::{Receiver, bounded, select, tick, unbounded};
use harness::run::{Options, Report};
use harness::simulation::progress::{Position, ProgressCounter};
use harness::{ENDLESS, Failure};
use labrpc::Trace;
use scenarios::catalogue::{Case, Catalogue};
use scenarios::fuzz::FuzzCase;
use std::io;
use std::ops::ControlFlow;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// After this time a step counts as an endless loop. Steps normally take microseconds.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(20);

/// A step counts as stuck when this many checks in a row see no progress. With a single check, a process that was
/// suspended, for example by a debugger, would look stuck.
const CHECKS: u32 = 10;

/// Notices that a run is stuck.
struct Stall {
    last: Position,
    checks: u32,
}

impl Stall {
    const NEW: Self = Self { last: Position::END, checks: 0 };

    /// Returns the position of the run if it is stuck there. Must be called [`CHECKS`] times in each timeout.
    fn check(&mut self, progress: &ProgressCounter) -> Option<Position> {
        let place = progress.position();
        self.checks = if place == self.last { self.checks + 1 } else { 0 };
        self.last = place;
        let is_stuck = self.checks >= CHECKS && ![Position::START, Position::END].contains(&place);
        is_stuck.then_some(place)
    }
}

/// A run with a time limit for each step.
#[derive(Clone)]
pub(crate) struct TimedRun {
    /// The report to return if the run hangs and there is no trace of it.
    empty: Report,
    run: Arc<dyn Fn(&Options) -> Report + Send + Sync>,
}

impl TimedRun {
    pub(crate) fn of(case: &Case, seed: u64) -> Self {
        let empty = Report::empty(case.scenario, seed);
        let case = case.clone();
        Self { empty, run: Arc::new(move |options| case.run(seed, options)) }
    }

    /// Returns `None` if the catalogue can't fuzz the case's system.
    pub(crate) fn of_fuzz_case(catalogue: &Catalogue, case: &FuzzCase) -> Option<Self> {
        let run = case.runner(catalogue)?;
        Some(Self { empty: Report::empty(case.subject.scenario(), case.seed), run })
    }

    /// Makes the run. It fails with [`ENDLESS`] if a step takes longer than `timeout`.
    pub(crate) fn run(&self, options: &Options, timeout: Duration) -> Report {
        let Ok(first) = self.start(options, ProgressCounter::default()) else {
            return (self.run)(options); // Without a second thread, steps have no time limit.
        };
        loop {
            let place = match first.wait(timeout) {
                Ok(report) => return report,
                Err(place) => place,
            };
            if let Some(report) = self.investigate(options, &first.progress, place, timeout) {
                return report;
            }
        }
    }

    /// Repeats a run that is stuck at `place`, and returns its report. Returns `None` if the first run has gone on.
    fn investigate(
        &self,
        options: &Options,
        first: &ProgressCounter,
        place: Position,
        timeout: Duration,
    ) -> Option<Report> {
        let trace =
            if options.trace.is_on() { options.trace.clone() } else { Trace::last(LAST_RECORDS) };
        let traced = Options { trace, ..options.clone() };
        let second = self.start(&traced, ProgressCounter::stopping_at(place)).ok()?;
        let again = second.wait(timeout);
        (first.position() == place).then(|| match again {
            // A step that hangs while a failure is shrunk or examined doesn't replace that failure.
            Ok(report) if report.outcome.is_err() && second.progress.has_stopped() => report,
            again => self.explain(again),
        })
    }

    /// Returns the report of a run that hangs. `again` is how a repeat of the run ended, which should have stopped before
    /// the step that hangs.
    fn explain(&self, again: Result<Report, Position>) -> Report {
        let (report, facts) = match again {
            Ok(report) if is_endless(&report) => return report,
            Ok(report) => {
                let end = ending(&report.outcome);
                let facts = format!(
                    "the run is not deterministic: a step hung, but a repeat of the run ended before that \
                     step; it {end}"
                );
                (report, facts)
            }
            Err(_) => {
                let facts = "a step hung, and a repeat of the run hung earlier: the run is not deterministic, or the \
                             `Debug` implementation of a message hangs";
                (self.empty.clone(), facts.to_string())
            }
        };
        Report { outcome: Err(Failure::new(ENDLESS, facts)), ..report }
    }

    /// Starts the run on another thread.
    fn start(&self, options: &Options, progress: ProgressCounter) -> io::Result<Attempt> {
        let options = Options { progress: Some(progress.clone()), ..options.clone() };
        let (sender, result) = bounded(1);
        let run = Arc::clone(&self.run);
        thread::Builder::new().name("run".into()).spawn(move || {
            let result = panic::catch_unwind(AssertUnwindSafe(|| run(&options)));
            let _ = sender.send(result); // Fails if the run took too long and nothing waits for it.
        })?;
        Ok(Attempt { result, progress })
    }
}

/// A run on a thread of its own.
struct Attempt {
    result: Receiver<thread::Result<Report>>,
    progress: ProgressCounter,
}

impl Attempt {
    /// Waits for the report. Returns the position of the run if a step takes longer than `timeout`.
    fn wait(&self, timeout: Duration) -> Result<Report, Position> {
        let mut stall = Stall::NEW;
        loop {
            match self.result.recv_timeout(timeout / CHECKS) {
                Ok(Ok(report)) => return Ok(report),
                Ok(Err(panicked)) => panic::resume_unwind(panicked),
                Err(_) => {
                    if let Some(place) = stall.check(&self.progress) {
                        return Err(place);
                    }
                }
            }
        }
    }
}

/// A run that a worker thread is making.
struct Active {
    number: u64,
    run: TimedRun,
    progress: ProgressCounter,
    stall: Stall,
}

/// The run of a worker thread. The worker takes it out when the run ends, and [`run_all`] if it never ends.
type Slot = Arc<Mutex<Option<Active>>>;

fn lock(slot: &Slot) -> MutexGuard<'_, Option<Active>> {
    slot.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes the runs 0, 1, 2 and so on, which `run_at` returns, on several threads. Passes their
/// numbers and reports to `done` on this thread. Ends when `run_at` has returned `None` on all
/// threads, or when `done` breaks or fails.
pub(crate) fn run_all(
    threads: usize,
    options: &Options,
    run_at: Box<dyn Fn(u64) -> Option<TimedRun> + Send + Sync>,
    done: &mut dyn FnMut(u64, Report) -> Result<ControlFlow<()>, Stop>,
) -> Result<(), Stop> {
    let (sender, results) = unbounded();
    let started = AtomicU64::new(0);
    let next = Arc::new(move || {
        let number = started.fetch_add(1, Ordering::Relaxed);
        Some((number, run_at(number)?))
    });
    let mut slots = Vec::new();
    for _ in 0..threads {
        let slot: Slot = Arc::default();
        let (options, next, sender) = (options.clone(), Arc::clone(&next), sender.clone());
        let own_slot = Arc::clone(&slot);
        let work = move || {
            while let Some((number, run)) = next() {
                let progress = ProgressCounter::default();
                let options = Options { progress: Some(progress.clone()), ..options.clone() };
                let active = Active { number, run: run.clone(), progress, stall: Stall::NEW };
                *lock(&own_slot) = Some(active);
                let result = panic::catch_unwind(AssertUnwindSafe(|| (run.run)(&options)));
                let is_needed = lock(&own_slot).take().is_some();
                if !is_needed || sender.send(Some((number, result))).is_err() {
                    return;
                }
            }
            let _ = sender.send(None); // Fails if no more reports are needed.
        };
        match thread::Builder::new().name("worker".into()).spawn(work) {
            Ok(_) => slots.push(slot),
            Err(error) if slots.is_empty() => {
                return Err(bad(format!("cannot start a thread: {error}")));
            }
            Err(_) => break, // The threads that have started do all the work.
        }
    }
    let (mut working, checks) = (slots.len(), tick(STEP_TIMEOUT / CHECKS));
    while working > 0 {
        select! {
            recv(results) -> result => match result.expect("this function has a sender") {
                None => working -= 1,
                Some((_, Err(panicked))) => panic::resume_unwind(panicked),
                Some((number, Ok(report))) => if done(number, report)?.is_break() { return Ok(()) },
            },
            recv(checks) -> _ => for slot in &slots {
                let Some((number, report)) = find_endless(slot, options) else { continue };
                working -= 1;
                if done(number, report)?.is_break() { return Ok(()) }
            },
        }
    }
    Ok(())
}

/// Returns the report of a worker's run if it is in an endless loop.
fn find_endless(slot: &Slot, options: &Options) -> Option<(u64, Report)> {
    let (number, run, progress, place) = {
        let mut slot = lock(slot);
        let Active { number, run, progress, stall } = slot.as_mut()?;
        let place = stall.check(progress)?;
        (*number, run.clone(), progress.clone(), place)
    };
    let report = run.investigate(options, &progress, place, STEP_TIMEOUT)?;
    lock(slot).take_if(|active| active.number == number).map(|_| (number, report))
}

/// Whether a run was stopped because a step didn't return.
pub(crate) fn is_endless(report: &Report) -> bool {
    report.outcome.as_ref().is_err_and(|why| why.property == ENDLESS)
}
