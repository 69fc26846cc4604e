//! An adversary that knows no design: many short runs on groups of three servers, in which the
//! seed chooses the load and the faults.
//!
//! The adversary sees who leads and who sends to whom, but never looks into a message or a state.
//! A run fails only if a monitor does, if the clients' history is wrong, if an invariant of the
//! chapter is broken, or if a client stays stuck after all faults have ended.
//!
//! | module | job |
//! |---|---|
//! | [`load`] | draws the keys, the values and the mix of operations |
//! | [`moves`] | draws large moves, such as deposing a leader, and nests them |
//! | [`step`], [`executor`] | the small steps of which moves consist |
//! | [`service`] | the clients and the invariants of each lab |
//! | [`tap`] | keeps the messages that can arrive again |
//! | [`story`] | says what has happened |
//!
//! The steps of a run are recorded. After a failure, the run is repeated with ever fewer of them.

mod executor;
mod load;
mod moves;
pub mod service;
mod step;
mod story;
mod tap;

use crate::suites::Scenario;
use executor::Executor;
use harness::internal::UNDECIDED;
use harness::property::{FailureKind, Rule};
use harness::run::{Options, Report, Testbed, run_script};
use harness::script::Script;
use harness::{ENDLESS, NOT_WRITTEN, Outcome};
use labrpc::Rng;
use load::{Load, Values};
use moves::Mover;
use service::Subject;
use std::rc::Rc;
use std::time::Duration;
use step::Numbered;
use story::Story;

/// After this many failures that aren't unsafe, the search for an unsafe one ends.
const MAX_FAILURES: usize = 5;

/// Shrinking ends after this many steps of the simulator, which take a few seconds.
const SHRINK_STEPS: u64 = 600_000;

/// Makes a single run. It is the script of the scenario, for which [`run`] makes many.
pub async fn one_run<C: Testbed>(lab: Script<C>, subject: Subject<C>) -> Outcome {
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
        Mover::new(&mut executor, rng).play().await;
    }
    executor.finish().await
}

/// Makes all runs of one seed.
pub fn run<C: Testbed>(
    scenario: Scenario,
    subject: Subject<C>,
    implementation: C::Implementation,
    seed: u64,
    options: &Options,
) -> Report {
    let run = |seed, steps| {
        let load = Rc::new(Load::draw(seed, subject.max_raft_states));
        let cluster = Scenario { max_raft_state: load.max_raft_state, ..scenario };
        let testbed = || C::of_scenario(implementation, &cluster, seed, options);
        let story = Rc::new(Story::new(load.max_raft_state));
        let report = run_script(scenario, seed, options, testbed, |lab| {
            Box::pin(script(lab, subject, load, steps, Rc::clone(&story)))
        });
        Run { report, story }
    };
    run_many(Report::empty(scenario, seed), subject.runs, &run)
}

/// Makes a run with a seed, and with these steps or random ones.
type Runner<'a> = &'a dyn Fn(u64, Option<Vec<Numbered>>) -> Run;

struct Run {
    report: Report,
    story: Rc<Story>,
}

impl Run {
    fn property(&self) -> Option<&str> {
        self.report.outcome.as_ref().err().map(|failure| failure.property.as_str())
    }

    /// Returns whether further runs would hang, or could show nothing new.
    fn is_final(&self) -> bool {
        matches!(self.property(), Some(ENDLESS | NOT_WRITTEN))
    }
}

/// Returns the report of a shrunk failure, or else the sums of all runs with the last one's trace.
fn run_many(mut sums: Report, runs: u64, runner: Runner<'_>) -> Report {
    let mut seeds = Rng::stream(sums.seed, [12, 2, 0]);
    let mut failed = Vec::new();
    for _ in 0..runs {
        let run = runner(seeds.next_u64(), None);
        if run.property() == Some(UNDECIDED) {
            continue;
        }
        let Some(property) = run.property() else {
            sums = add(&sums, run.report);
            continue;
        };
        sums.cpu += run.report.cpu;
        // A failure of another kind must not hide an unsafe one, which costs more points.
        if run.is_final() || FailureKind::of(property) == FailureKind::Unsafe {
            failed = vec![run];
            break;
        }
        failed.push(run);
        if failed.len() == MAX_FAILURES {
            break;
        }
    }
    let Some(first) = failed.into_iter().next() else { return sums };
    let Run { mut report, story } = shrink(first, runner);
    story.add_to(&mut report);
    Report { seed: sums.seed, cpu: sums.cpu + report.cpu, ..report }
}

/// Adds the figures of earlier runs to those of a run.
fn add(sums: &Report, mut run: Report) -> Report {
    run.seed = sums.seed;
    run.fingerprint ^= sums.fingerprint.rotate_left(7);
    run.cpu += sums.cpu;
    run.checking += sums.checking;
    run.commands += sums.commands;
    run.operations += sums.operations;
    run.totals.steps += sums.totals.steps;
    run.totals.rpcs += sums.totals.rpcs;
    run.totals.bytes += sums.totals.bytes;
    run.totals.delivered += sums.totals.delivered;
    run.totals.dropped += sums.totals.dropped;
    run.totals.crashes += sums.totals.crashes;
    // A page shows the last run, and ends with it.
    if run.states.is_none() {
        run.simulated += sums.simulated;
    }
    for (event, times) in &sums.events {
        *run.events.entry(event).or_default() += times;
    }
    run
}

/// Leaves out steps for as long as the run violates the same property: first many in a row, and
/// in the end single ones. The result has the CPU time of all attempts.
fn shrink(mut best: Run, runner: Runner<'_>) -> Run {
    let (mut work, mut cpu) = (0, Duration::ZERO);
    for length in [32, 16, 8, 4, 2, 1, 3, 2, 1, 1] {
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
            let run = runner(best.report.seed, Some(steps));
            work += run.report.totals.steps;
            cpu += run.report.cpu;
            if run.property() == best.property() || run.property() == Some(ENDLESS) {
                best = run;
            }
        }
    }
    best.report.cpu = cpu;
    best
}
