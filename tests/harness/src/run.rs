//! Runs one scenario with one seed, and reports the result.

use crate::internal::note_at_end;
use crate::monitor::Durability;
use crate::panics::{catch_panic, catch_panic_with_calls};
use crate::property::{FailureKind, Skipped, Unsafe};
use crate::scenario::{Scenario, ScenarioScript, ScriptFuture};
use crate::script::Script;
use crate::simulation::progress::{ProgressCounter, endless_start};
use crate::simulation::state_history::{ClientCall, StateHistory};
use crate::simulation::{EventCounts, Simulation};
use crate::story::Story;
use crate::{ENDLESS, Failure, Outcome};
#[cfg(not(target_family = "wasm"))]
use cpu_time::ThreadTime;
use kvraft::rsm::Reads;
use labrpc::{Record, Totals, Trace, World};
use linearizability::KvOperation;
use std::time::Duration;
// A web page has no clock for CPU time. It can use a `Simulation`, but not `run`.
#[cfg(target_family = "wasm")]
use std::time::Instant as ThreadTime;

/// How to run a scenario.
#[derive(Clone, Debug)]
pub struct Options {
    /// The checks that monitors make.
    pub monitors: Monitors,
    /// Which trace to keep.
    pub trace: Trace,
    /// How the servers of labs 3 and 4 serve reads.
    pub reads: Reads,
    /// Whether to count rare events.
    pub count_events: bool,
    /// Whether to record the servers' states, for the [trace viewer](crate::viewer).
    pub record_states: bool,
    /// Whether to check durability after every step, not only after a random sample of steps: see
    /// [`Durability`].
    pub check_durability_every_step: bool,
    /// Counts the progress of the run, so that another thread can notice if the run hangs. Each run
    /// needs its own counter.
    pub progress: Option<ProgressCounter>,
}

/// The checks that monitors make after every step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Monitors {
    /// No checks.
    Off,
    /// All checks for which the servers show enough of their state.
    On,
    /// The same checks for every submission, so that grades are fair. Servers must show the state
    /// of their Rafts ([`Consensus::view`](raft::Consensus::view)). Other optional information
    /// ([`LabServer::group_status`](crate::node::LabServer::group_status)) is ignored. Durability
    /// is checked from part 2C on, the first part in which servers crash.
    Graded,
}

impl Monitors {
    /// Returns whether there are any checks.
    pub fn are_on(self) -> bool {
        self != Self::Off
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            monitors: Monitors::On,
            trace: Trace::off(),
            reads: Reads::Log,
            count_events: false,
            record_states: false,
            check_durability_every_step: false,
            progress: None,
        }
    }
}

/// A simulated cluster that scenarios run on. There is one implementation each for labs 2, 3 and 4.
pub trait Testbed: Sized + 'static {
    /// The functions that start the nodes of the implementation under test.
    type Implementation: Copy + Send + Sync + 'static;

    /// Creates the cluster that a scenario needs.
    fn of_scenario(
        implementation: Self::Implementation,
        scenario: &Scenario,
        seed: u64,
        options: &Options,
    ) -> Self;

    /// Describes the cluster of a scenario in JSON, for reports.
    fn config(scenario: &Scenario, options: &Options) -> serde_json::Value;

    /// Returns the simulation.
    fn simulation(&self) -> &Simulation;

    /// Returns a mutable reference to the simulation.
    fn simulation_mut(&mut self) -> &mut Simulation;

    /// Returns the operations of the clients of a key/value store.
    fn history(&self) -> &[KvOperation] {
        &[]
    }

    /// Returns the operations of all clients, with the simulated times at which they began and
    /// ended.
    fn client_calls(&self) -> Vec<ClientCall> {
        Vec::new()
    }

    /// Returns how many operations clients have started.
    fn operations(&self) -> u64 {
        self.history().len() as u64
    }

    /// Lists the clients that are waiting for a reply, if there are any.
    fn waiting(&self) -> Option<String> {
        None
    }

    /// Adds what may help to understand a failure that a script has returned. By default, adds
    /// nothing.
    fn add_context(&self, _failure: &mut Failure) {}

    /// Adds what may help to understand a run to its finished report. By default, adds nothing.
    fn complete_report(&self, _report: &mut Report) {}

    /// Learns more about a failure than the run has shown: goes on with the run, or makes a twin.
    /// Returns the key that the failure is about, if it finds one.
    fn examine(_run: &Script<Self>, _twin: &Twin<'_, Self>, _: &mut Report) -> Option<String> {
        None
    }

    /// Returns the name of a key's shard, if the service has shards.
    fn shard_of(&self, _key: &str) -> Option<String> {
        None
    }

    /// Returns how often each rare event occurred.
    fn event_counts(&self) -> EventCounts {
        self.simulation().event_counts()
    }

    /// Checks the clients' histories for linearizability.
    fn check_histories(&self) -> Outcome {
        Ok(())
    }
}

/// Repeats a run without a trace, on a testbed that the argument has changed.
type Twin<'a, C> = dyn Fn(&dyn Fn(&mut C)) -> Option<Script<C>> + 'a;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The scenario.
    pub scenario: Scenario,
    /// The seed.
    pub seed: u64,
    /// `Ok` if the run passed, or else why it failed.
    pub outcome: Outcome,
    /// The simulated time that the run took.
    pub simulated: Duration,
    /// The numbers of steps, messages and bytes.
    pub totals: Totals,
    /// The number of log entries that were applied: the highest applied index of each cluster,
    /// summed.
    pub commands: u64,
    /// The operations of clients. Kept only if the run failed or was traced.
    pub history: Vec<KvOperation>,
    /// The number of operations that clients started.
    pub operations: u64,
    /// A hash of all events of the run. Two runs with the same events have the same fingerprint.
    pub fingerprint: u64,
    /// The CPU time that the run took.
    pub cpu: Duration,
    /// The part of `cpu` that was spent on checking the clients' histories.
    pub checking: Duration,
    /// The trace, if one was kept.
    pub trace: Vec<Record>,
    /// How often each rare event occurred. Unless [`Options::count_events`] is set, it has only
    /// the reason of a [skipped](Self::skipped) run, and an adversary's numbers of runs.
    pub events: EventCounts,
    /// The states of all servers, if they were recorded.
    pub states: Option<StateHistory>,
    /// The calls in the implementation under test that led to a panic, innermost first, such as
    /// `lab2/src/raft.rs:12: on_message`. Kept only if the run was traced.
    pub backtrace: Vec<String>,
}

impl Report {
    /// Creates the report of a run that has not started.
    pub fn empty(scenario: Scenario, seed: u64) -> Self {
        Self {
            scenario,
            seed,
            outcome: Ok(()),
            simulated: Duration::ZERO,
            totals: Totals::default(),
            commands: 0,
            history: Vec::new(),
            operations: 0,
            fingerprint: 0,
            cpu: Duration::ZERO,
            checking: Duration::ZERO,
            trace: Vec::new(),
            events: EventCounts::default(),
            states: None,
            backtrace: Vec::new(),
        }
    }

    /// Returns why the script has ended without a verdict, if it has: see [`Skipped`].
    pub fn skipped(&self) -> Option<&'static str> {
        if self.outcome.is_err() {
            return None;
        }
        Skipped::NAMES.iter().copied().find(|reason| self.events.contains_key(reason))
    }
}

/// Returns what to report for a failure. A wrong reply in the history comes first: a script sees it
/// only later, and a second bug must not hide it from the safety cap.
fn explain<C: Testbed>(testbed: &C, mut failure: Failure) -> Failure {
    let symptoms = [Unsafe::Get, Unsafe::ExactlyOnce, Unsafe::OrderOfAppends, Unsafe::LostEntry];
    let is_symptom = symptoms.iter().any(|it| it.name() == failure.property);
    if failure.kind() == FailureKind::Unsafe && !is_symptom {
        return failure;
    }
    if let Err(wrong) = testbed.check_histories()
        && wrong.kind() == FailureKind::Unsafe
    {
        let Failure { property, facts, .. } = failure;
        let facts = format!("{}\nthe run ended with {property}: {facts}", wrong.facts);
        return Failure { facts, ..wrong };
    }
    if failure.is_timeout()
        && let Some(waiting) = testbed.waiting()
    {
        failure.facts = format!("{}; {waiting}", failure.facts);
    }
    failure
}

/// Runs one scenario with one seed. If the implementation under test panics, the run fails. With a
/// trace, the facts of a service's failure also tell what has led to it.
pub fn run<C: Testbed>(
    entry: &ScenarioScript<C>,
    implementation: C::Implementation,
    seed: u64,
    options: &Options,
) -> Report {
    let scenario = entry.scenario;
    rerun_with_full_checks(options, |options| {
        let testbed = |options: &Options| C::of_scenario(implementation, &scenario, seed, options);
        let (mut report, story) = examined(scenario, seed, options, &testbed, &entry.script);
        if let Some(story) = story {
            story.add_to(&mut report);
        }
        report
    })
}

/// Does what [`run_script`] does, but may repeat a failed run to prove that it has lost data.
pub fn run_and_examine<C: Testbed>(
    scenario: Scenario,
    seed: u64,
    options: &Options,
    testbed: &dyn Fn(&Options) -> C,
    script: &dyn Fn(Script<C>) -> ScriptFuture,
) -> Report {
    examined(scenario, seed, options, testbed, script).0
}

/// Returns the report of a run, and its story if it has failed with a trace.
fn examined<C: Testbed>(
    scenario: Scenario,
    seed: u64,
    options: &Options,
    testbed: &dyn Fn(&Options) -> C,
    script: &dyn Fn(Script<C>) -> ScriptFuture,
) -> (Report, Option<Story>) {
    let began = ThreadTime::now();
    let (mut report, lab) =
        run_boxed(scenario, seed, options, Box::new(|| testbed(options)), Box::new(script));
    let (Some(lab), Err(failure)) = (lab, &report.outcome) else { return (report, None) };
    // After these, a node may be in the middle of a step.
    if failure.kind() == FailureKind::Panic || failure.property == ENDLESS {
        return (report, None);
    }
    let mut story = options.trace.is_on().then(|| Story::of(&*lab.cluster(), failure));
    let untraced = Options { trace: Trace::off(), record_states: false, ..options.clone() };
    let twin = |change: &dyn Fn(&mut C)| {
        let changed = || {
            let mut testbed = testbed(&untraced);
            change(&mut testbed);
            testbed
        };
        run_boxed(scenario, seed, &untraced, Box::new(changed), Box::new(script)).1
    };
    let key = C::examine(&lab, &twin, &mut report);
    if let Some(progress) = &options.progress {
        progress.end();
    }
    if let (Some(story), Some(key)) = (&mut story, key) {
        story.set_key(&*lab.cluster(), key);
    }
    report.cpu = began.elapsed();
    (report, story)
}

/// Calls `run`. If the run fails the durability check, which looks at a sample of steps, repeats
/// the run and checks every step. So the report names the first step that fails the check.
pub fn rerun_with_full_checks(options: &Options, run: impl Fn(&Options) -> Report) -> Report {
    let report = run(options);
    let is_not_durable = |failure: &Failure| failure.property == Durability::PROPERTY;
    if options.check_durability_every_step || !report.outcome.as_ref().is_err_and(is_not_durable) {
        return report;
    }
    let options = Options { check_durability_every_step: true, ..options.clone() };
    let checked = run(&options);
    // If the code under test is not deterministic, the second run may pass. Then report the first.
    if checked.outcome.as_ref().is_err_and(is_not_durable) { checked } else { report }
}

/// Runs a script on a testbed, and reports it as a run of `scenario`.
pub fn run_script<C: Testbed>(
    scenario: Scenario,
    seed: u64,
    options: &Options,
    testbed: impl FnOnce() -> C,
    script: impl FnOnce(Script<C>) -> ScriptFuture,
) -> Report {
    run_boxed(scenario, seed, options, Box::new(testbed), Box::new(script)).0
}

/// Is compiled once for each testbed, instead of once for each caller of [`run_script`]. Also
/// returns the testbed, unless it has panicked at its start.
fn run_boxed<C: Testbed>(
    scenario: Scenario,
    seed: u64,
    options: &Options,
    testbed: Box<dyn FnOnce() -> C + '_>,
    script: Box<dyn FnOnce(Script<C>) -> ScriptFuture + '_>,
) -> (Report, Option<Script<C>>) {
    let began = ThreadTime::now();
    if options.progress.as_ref().is_some_and(ProgressCounter::count) {
        return (Report { outcome: Err(endless_start()), ..Report::empty(scenario, seed) }, None);
    }
    let mut started = None;
    let run = || {
        let lab = Script::on(testbed());
        prepare(lab.cluster_mut().simulation_mut(), scenario, options);
        started = Some(lab.clone());
        lab.run(|lab| {
            let script = script(lab.clone());
            // Only the script can skip a run. The code under test can throw any failure.
            async move { script.await.or_else(|failure| lab.skip(failure)) }
        })
    };
    let (mut outcome, backtrace) = if options.trace.is_on() {
        catch_panic_with_calls(run)
    } else {
        (catch_panic(run), Vec::new())
    };
    if let Some(progress) = &options.progress {
        progress.end();
    }
    let mut report = Report { backtrace, ..Report::empty(scenario, seed) };
    if let Some(script) = &started {
        let testbed = script.cluster();
        let checked = ThreadTime::now();
        outcome = match outcome {
            Ok(()) => testbed.check_histories().and_then(|()| testbed.simulation().check_views()),
            Err(failure) => Err(explain(&*testbed, failure)),
        };
        report.checking = checked.elapsed();
        report.operations = testbed.operations();
        if options.count_events {
            report.events.extend(testbed.event_counts());
        }
        if outcome.is_err() || options.trace.is_on() {
            report.history = testbed.history().to_vec();
        }
        if let Some(states) = testbed.simulation().state_history() {
            report.states = Some(StateHistory { calls: testbed.client_calls(), ..states });
        }
        summarize(&mut report, testbed.simulation());
        report.outcome = outcome.map_err(|failure| failure.or_at(testbed.simulation().world()));
        testbed.complete_report(&mut report);
        if let Some((reason, facts)) = script.skipped() {
            report.events.insert(reason, 1);
            note_at_end(&mut report.trace, "skipped", facts);
        }
    } else {
        report.outcome = outcome;
    }
    report.cpu = began.elapsed();
    (report, started)
}

/// Applies the options to a simulation.
fn prepare(simulation: &mut Simulation, scenario: Scenario, options: &Options) {
    if let Some(progress) = &options.progress {
        simulation.set_progress_counter(progress.clone());
    }
    if options.count_events {
        simulation.act(World::count_notes);
    }
    if options.record_states {
        simulation.record_states();
    }
    if options.check_durability_every_step {
        simulation.check_durability_every_step();
    }
    if options.monitors == Monitors::Graded {
        simulation.require_views();
        if ["2a", "2b"].contains(&scenario.part) {
            simulation.skip_durability_checks();
        }
    }
}

/// Adds the results of a simulation to a report.
fn summarize(report: &mut Report, simulation: &Simulation) {
    let world = simulation.world();
    report.simulated = Duration::from_nanos(world.now().as_nanos());
    report.totals = world.totals();
    report.commands = simulation.commands();
    report.fingerprint = world.fingerprint();
    report.trace = simulation.trace();
}
