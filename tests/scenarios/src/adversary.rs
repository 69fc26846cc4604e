//! An adversary that knows no design: many short runs on groups of three servers, in which the
//! seed chooses the load and the faults.
//!
//! The adversary sees who leads, who writes to its disk and who sends to whom. It can tell equal
//! messages from different ones, but never looks into a message or a state.
//! A run fails only if a monitor does, if the clients' history is wrong, if an invariant of the
//! chapter is broken, or if a client stays stuck after all faults have ended.
//!
//! | module | job |
//! |---|---|
//! | [`load`] | draws the keys, the values and the mix of operations |
//! | [`moves`] | draws round trips, such as that of a shard, and what is pending meanwhile |
//! | [`step`], [`executor`] | the small steps of which trips consist |
//! | [`service`] | the clients and the invariants of each lab |
//! | [`tap`] | keeps the messages that can arrive again |
//! | [`story`] | says what has happened |
//!
//! The steps of a run are recorded. If a failure is traced, the run is repeated with ever fewer of
//! them. Without a trace it isn't, so that nothing delays or replaces the verdict.

mod executor;
mod load;
mod moves;
pub(crate) mod service;
mod step;
mod story;
mod tap;

use crate::decided::{DECIDED_RUNS, PLANNED_RUNS};
use executor::Executor;
use harness::internal::{UNDECIDED, run_and_examine};
use harness::property::{FailureKind, NoProgress, Rule, Skipped};
use harness::run::{Options, Report, Testbed};
use harness::scenario::Scenario;
use harness::script::Script;
use harness::simulation::progress::ProgressCounter;
use harness::{ENDLESS, NOT_WRITTEN, Outcome};
use labrpc::{Rng, Trace};
use load::{Load, Values};
use moves::Mover;
use service::Subject;
use std::cell::Cell;
use std::rc::Rc;
use step::Numbered;
use story::Story;

/// After this many failures that aren't unsafe, the search for an unsafe one ends.
const MAX_FAILURES: usize = 5;

/// This many runs of a seed may have a history that takes too long to check.
const MAX_UNDECIDED: usize = 2;

/// The search and the shrinking end after this many steps of the simulator, which take a few
/// seconds. The reference solutions need a seventh of the search's steps.
const SEARCH_STEPS: u64 = 1_500_000;
const SHRINK_STEPS: u64 = 1_000_000;

/// Makes a single run. It is the script of the scenario, for which [`run`] makes many.
pub(crate) async fn one_run<C: Testbed>(lab: Script<C>, subject: Subject<C>) -> Outcome {
    let load = Load::draw(lab.simulation().world().seed(), &[None]);
    script(lab, subject, Rc::new(load), None, Rc::default()).await
}

/// Makes these steps, or else draws some. Then ends all faults, and checks the service.
async fn script<C: Testbed>(
    lab: Script<C>,
    subject: Subject<C>,
    load: Rc<Load>,
    steps: Option<Vec<Numbered>>,
    story: Rc<Story>,
) -> Outcome {
    let rng = Rng::stream(lab.simulation().world().seed(), [12, 1, 0]);
    let service = (subject.boot)(&lab, &load);
    // A few entries exceed the limit here, so a server that takes snapshots by a timer would fail.
    if load.values == Values::Large || load.max_raft_state < Some(1_000) {
        lab.cluster_mut().simulation_mut().tolerate(Rule::StateSize.name());
    }
    let mut executor = Executor::start(lab, service, load, story).await?;
    if let Some(steps) = steps {
        for step in steps {
            executor.execute(step).await;
        }
    } else {
        Mover::new(&mut executor, rng).play(subject.dimensions).await;
    }
    executor.finish().await
}

/// Makes all runs of one seed. Returns the report of a failure, or else the sums of all runs with
/// the trace of the last.
pub(crate) fn run<C: Testbed>(
    scenario: Scenario,
    subject: Subject<C>,
    implementation: C::Implementation,
    seed: u64,
    options: &Options,
) -> Report {
    let run = |load: Rc<Load>, steps: Option<Vec<Numbered>>, options: &Options| {
        let seed = load.seed;
        let cluster = Scenario { max_raft_state: load.max_raft_state, ..scenario };
        let testbed = |options: &Options| C::of_scenario(implementation, &cluster, seed, options);
        let story = Rc::new(Story::new(load.max_raft_state));
        // A twin of the run gets a story of its own.
        let untold = Cell::new(Some(Rc::clone(&story)));
        let report = run_and_examine(scenario, seed, options, &testbed, &|lab| {
            let story = untold.take().unwrap_or_default();
            Box::pin(script(lab, subject, Rc::clone(&load), steps.clone(), story))
        });
        Run { report, load, story }
    };
    // Only the run that is shown needs a trace. But a run that hangs can't be repeated.
    let mut untraced = options.clone();
    if !options.progress.as_ref().is_some_and(ProgressCounter::will_stop) {
        (untraced.trace, untraced.record_states) = (Trace::off(), false);
    }
    let runner = |load, steps| run(load, steps, &untraced);
    let mut sums = Report::empty(scenario, seed);
    let mut shown = search(&mut sums, subject.loads(seed), &runner);
    if (options.trace.is_on() || options.record_states) && shown.property() != Some(ENDLESS) {
        if shown.property().is_some() {
            shown = shrink(&mut sums, shown, &runner);
        }
        let traced = run(Rc::clone(&shown.load), Some(shown.story.steps()), options);
        if traced.property() == shown.property() {
            shown = traced;
        }
    }
    let Run { mut report, story, .. } = shown;
    if report.outcome.is_err() {
        story.add_to(&mut report);
        Report { seed, cpu: sums.cpu, fingerprint: sums.fingerprint, ..report }
    } else if options.record_states {
        // A page has the figures of the run that it shows.
        Report { seed, fingerprint: sums.fingerprint, ..report }
    } else {
        Report { trace: report.trace, history: report.history, ..sums }
    }
}

/// Makes a run with a load, and with these steps or random ones.
type Runner<'a> = &'a dyn Fn(Rc<Load>, Option<Vec<Numbered>>) -> Run;

struct Run {
    report: Report,
    load: Rc<Load>,
    story: Rc<Story>,
}

impl Run {
    fn property(&self) -> Option<&str> {
        self.report.outcome.as_ref().err().map(|failure| failure.property.as_str())
    }

    /// Returns whether further runs would hang, or could show nothing new.
    fn is_final(&self) -> bool {
        let finals = [ENDLESS, NoProgress::StepLimit.name(), NOT_WRITTEN];
        self.property().is_some_and(|it| finals.contains(&it))
    }
}

/// Makes random runs. Returns an unsafe one, or else the first that fails, or else the last.
fn search(sums: &mut Report, loads: Vec<Load>, runner: Runner<'_>) -> Run {
    let (mut failed, mut passed, mut undecided) = (Vec::new(), None, 0);
    sums.events.insert(PLANNED_RUNS, loads.len() as u64);
    for load in loads {
        let mut run = runner(Rc::new(load), None);
        add(sums, &run.report);
        if run.property() == Some(UNDECIDED) && undecided < MAX_UNDECIDED {
            undecided += 1;
            run.report.outcome = Ok(());
        } else {
            *sums.events.entry(DECIDED_RUNS).or_default() += 1;
        }
        match &run.report.outcome {
            Ok(()) => passed = Some(run),
            Err(failure) if failure.kind() == FailureKind::Unsafe || run.is_final() => return run,
            Err(_) => failed.push(run),
        }
        if failed.len() == MAX_FAILURES || sums.totals.steps > SEARCH_STEPS {
            sums.events.insert(Skipped::NotReached.name(), 1);
            break;
        }
    }
    failed.into_iter().next().or(passed).expect("each lab has some runs")
}

fn add(sums: &mut Report, run: &Report) {
    sums.fingerprint = sums.fingerprint.rotate_left(7) ^ run.fingerprint;
    sums.simulated += run.simulated;
    sums.cpu += run.cpu;
    sums.checking += run.checking;
    sums.commands += run.commands;
    sums.operations += run.operations;
    sums.totals.steps += run.totals.steps;
    sums.totals.rpcs += run.totals.rpcs;
    sums.totals.bytes += run.totals.bytes;
    sums.totals.delivered += run.totals.delivered;
    sums.totals.dropped += run.totals.dropped;
    sums.totals.crashes += run.totals.crashes;
    for (event, times) in &run.events {
        *sums.events.entry(event).or_default() += times;
    }
}

/// Leaves out steps for as long as the run violates the same property: first many in a row, and
/// in the end single ones.
fn shrink(sums: &mut Report, mut best: Run, runner: Runner<'_>) -> Run {
    let mut work = 0;
    for length in [128, 64, 32, 16, 8, 4, 2, 1, 3, 2, 1, 1] {
        // Later steps go first, because that doesn't change what the earlier ones do.
        let mut end = usize::MAX;
        while work < SHRINK_STEPS && !best.is_final() {
            let mut steps = best.story.steps();
            end = end.min(steps.len());
            if end == 0 {
                break;
            }
            let start = end.saturating_sub(length);
            steps.drain(start..end);
            end = start;
            let run = runner(Rc::clone(&best.load), Some(steps));
            work += run.report.totals.steps;
            sums.cpu += run.report.cpu;
            if run.property() == best.property() {
                best = run;
            } else if run.property() == Some(ENDLESS) {
                return best;
            }
        }
    }
    best
}
