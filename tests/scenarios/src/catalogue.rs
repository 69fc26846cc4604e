//! Finds scenarios by name, part or Go test, and runs them.
//!
//! A [`Catalogue`] holds the scenarios for one implementation. Each scenario is stored as a
//! [`Case`], because scenarios of different labs have different types of clusters.

pub(crate) mod labs;
mod selection;
pub(crate) mod years;

pub use selection::{NotOne, Selection, Unknown, nearest};

use crate::fuzz::{FuzzTarget, System, Topic};
use crate::internal::MeasureServer;
use crate::scale::Measure;
use crate::suites::kvsrv::{self, Scripts};
use crate::suites::{Scenario, ScenarioScript};
use harness::kvsrv_cluster::KvsrvImpl;
use harness::property::FailureKind;
use harness::run::{self, Monitors, Options, Report, Testbed};
use harness::{ENDLESS, Failure, NOT_DETERMINISTIC};
use kvraft::rsm::Reads;
use labrpc::Trace;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Runs a scenario with a seed.
pub type Runner = Arc<dyn Fn(u64, &Options) -> Report + Send + Sync>;

/// Describes the cluster of a scenario, for reports.
pub type Describer = Arc<dyn Fn(&Options) -> serde_json::Value + Send + Sync>;

/// A scenario and the implementation that it tests.
#[derive(Clone)]
pub struct Case {
    /// The scenario.
    pub scenario: Scenario,
    /// The part in the default numbering, even if the scenario has the names of a later year.
    pub default_part: &'static str,
    reads: Reads,
    is_graded: bool,
    describe: Describer,
    runner: Runner,
}

impl Case {
    /// Creates a case from a scenario, a function that describes its cluster, and one that runs it.
    pub fn new(scenario: Scenario, describe: Describer, runner: Runner) -> Self {
        let default_part = scenario.part;
        Self { scenario, default_part, reads: Reads::Log, is_graded: false, describe, runner }
    }

    /// Creates a case that tests an implementation with a scenario.
    pub fn of<C: Testbed>(entry: ScenarioScript<C>, implementation: C::Implementation) -> Self {
        let scenario = entry.scenario;
        Self::new(
            scenario,
            Arc::new(move |options| C::config(&scenario, options)),
            Arc::new(move |seed, options| run::run(&entry, implementation, seed, options)),
        )
    }

    /// Returns the name of the scenario. It ends with the part of the lab, such as `_2a`.
    pub fn name(&self) -> &'static str {
        self.scenario.name
    }

    /// Describes the cluster, for reports.
    pub fn config(&self) -> serde_json::Value {
        (self.describe)(&self.options(&Options::default()))
    }

    /// Runs the scenario with this seed. A [graded](Catalogue::graded) case runs it twice, and fails if
    /// the runs differ. The adversary's scenarios use that time for more faults, unless they fail.
    pub fn run(&self, seed: u64, options: &Options) -> Report {
        let options = self.options(options);
        let mut first = (self.runner)(seed, &options);
        let is_endless = first.outcome.as_ref().is_err_and(|why| why.property == ENDLESS);
        if !self.is_graded || is_endless {
            return first;
        }
        if is_adversary(self.name()) && first.outcome.is_ok() {
            return first;
        }
        let tells_more = options.trace.is_on() || options.record_states;
        let options = Options { trace: Trace::off(), record_states: false, ..options };
        let second = (self.runner)(seed, &options);
        first.cpu += second.cpu;
        first.checking += second.checking;
        let is_same = |a: &Report, b: &Report| match (&a.outcome, &b.outcome) {
            (Err(one), Err(other)) if tells_more => {
                a.fingerprint == b.fingerprint && one.property == other.property
            }
            _ => {
                (a.fingerprint, a.simulated, a.totals, &a.outcome)
                    == (b.fingerprint, b.simulated, b.totals, &b.outcome)
            }
        };
        let is_unsafe = |why: &Failure| why.kind() == FailureKind::Unsafe;
        if is_same(&first, &second) || first.outcome.as_ref().is_err_and(is_unsafe) {
            return first;
        }
        let facts = "two runs with this seed differ. Usual causes are the order of a `HashMap` (use a \
                     `BTreeMap`) and the system's clock (use `cx.now`)";
        Report { outcome: Err(Failure::new(NOT_DETERMINISTIC, facts)), ..first }
    }

    fn options(&self, options: &Options) -> Options {
        let monitors = if self.is_graded { Monitors::Graded } else { options.monitors };
        Options { reads: self.reads, monitors, ..options.clone() }
    }
}

impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The parts of the labs that have numbers, with their titles. The others are [`kvsrv::PARTS`].
pub const PARTS: [(&str, &str); 11] = [
    ("2a", "leader election"),
    ("2b", "log replication"),
    ("2c", "persistence"),
    ("2d", "snapshots"),
    ("2x", "beyond the labs: errors that the Go suite misses"),
    ("3a", "key/value store"),
    ("3b", "key/value store with snapshots"),
    ("3x", "beyond the labs: errors that the Go suite misses"),
    ("4a", "shard master"),
    ("4b", "sharded key/value store"),
    ("4x", "beyond the labs: errors that the Go suite misses"),
];

/// The part whose scenarios test this workspace's server, with its title. It belongs to no lab.
pub const SERVER_PART: (&str, &str) = ("server", "the server for Redis clients");

/// These parts extend the part of the same name without the `x`, and have some of its points. The
/// grader counts them for that part, so that a course's parts, weights and columns stay valid.
const EXTRA_PARTS: [(&str, &str); 3] = [
    ("4ax", "beyond the labs: each rule of the shard master"),
    ("replicasx", "beyond the labs: puts with an unknown outcome"),
    ("controllersx", "beyond the labs: old requests and lost replies"),
];

/// Returns the part that `4ax`, `replicasx` or `controllersx` extends, and any other part itself.
pub fn base_of(part: &str) -> &str {
    let is_extra = EXTRA_PARTS.iter().any(|(name, _)| *name == part);
    if is_extra { part.trim_end_matches('x') } else { part }
}

/// Returns whether a scenario is a lab's adversary, which makes many short runs with each seed.
pub fn is_adversary(scenario: &str) -> bool {
    scenario.starts_with("adversary_")
}

/// Returns the title of a part, or `None` if there is no such part.
pub fn about_part(part: &str) -> Option<&'static str> {
    let mut parts = PARTS.iter().chain(&kvsrv::PARTS).chain(&EXTRA_PARTS).chain([&SERVER_PART]);
    parts.find(|(name, _)| *name == part).map(|(_, about)| *about)
}

/// The default command that starts the program `lab`. Printed replay commands begin with it.
pub const PROGRAM: &str = "cargo run --release --";

/// The scenarios for one implementation, grouped by the parts of the labs.
///
/// ```
/// use scenarios::catalogue::Catalogue;
/// let catalogue = Catalogue::reference();
/// let chosen = catalogue.resolve(&["TestFigure82C", "2a"]).unwrap();
/// let names: Vec<&str> = chosen.cases.iter().map(|case| case.name()).collect();
/// assert_eq!(names, ["initial_election_2a", "re_election_2a", "many_elections_2a", "figure_8_2c"]);
///
/// let error = catalogue.resolve(&["figure_9_2c"]).unwrap_err();
/// assert_eq!(error.nearest[0], "figure_8_2c");
/// ```
#[derive(Clone, Debug)]
pub struct Catalogue {
    cases: Vec<Case>,
    fuzzing: BTreeMap<System, FuzzTarget>,
    solutions: BTreeMap<Topic, KvsrvImpl>,
    scale: Option<Measure>,
    /// What measures the throughput of the real server, which only the reference has.
    pub server: Option<MeasureServer>,
    /// Where the solutions come from.
    pub origin: Origin,
    program: String,
    test_seeds: Option<u64>,
    reads: Reads,
    is_graded: bool,
    /// The year whose numbering patterns use, if the user has named one.
    year: Option<u16>,
}

/// A solution in another language.
pub trait ForeignSolution: fmt::Debug + Sync {
    /// Returns why a case is left out, if the code that it tests isn't written yet.
    fn unwritten(&self, case: &Case) -> Option<&str>;

    /// Compiles what a case needs, or says why it can't.
    fn compile(&self, case: &Case) -> Result<(), String>;

    /// Learns that the command `run` has left out a case.
    fn on_left_out(&self, case: &Case, why: &str);

    /// Learns the result of a run, before the command `run` shows it.
    fn on_run(&self, case: &Case, run: &Report);
}

/// Where the solutions of a catalogue come from.
#[derive(Clone, Copy, Debug)]
pub enum Origin {
    /// They are in Rust.
    Crate,
    /// They are those of the program `textbook`.
    Textbook,
    /// They are programs in another language.
    Foreign(&'static dyn ForeignSolution),
}

impl Catalogue {
    /// Creates a catalogue of these cases. Cases of the same part must be next to each other.
    pub fn new(cases: Vec<Case>) -> Self {
        Self {
            cases,
            fuzzing: BTreeMap::new(),
            solutions: BTreeMap::new(),
            scale: None,
            server: None,
            origin: Origin::Crate,
            program: PROGRAM.to_string(),
            test_seeds: None,
            reads: Reads::Log,
            is_graded: false,
            year: None,
        }
    }

    fn topic(topic: Topic, solution: KvsrvImpl, parts: Vec<Scripts>) -> Self {
        let cases = parts.into_iter().flatten().map(|script| Case::of(script, solution));
        Self { solutions: BTreeMap::from([(topic, solution)]), ..Self::new(cases.collect()) }
    }

    fn of<C: Testbed>(
        scripts: impl Iterator<Item = ScenarioScript<C>>,
        implementation: C::Implementation,
        target: FuzzTarget,
    ) -> Self {
        Self::new(scripts.map(|script| Case::of(script, implementation)).collect())
            .with_fuzzing(target)
    }

    /// Adds a system that can be fuzzed.
    #[must_use]
    pub fn with_fuzzing(mut self, target: FuzzTarget) -> Self {
        self.fuzzing.insert(target.system(), target);
        self
    }

    /// Returns whether the catalogue tests the reference implementation. Only the reference reports
    /// all [rare events](crate::fuzz::events).
    pub fn is_reference(&self) -> bool {
        self.server.is_some()
    }

    /// Returns the [throughput measurement](crate::scale), or `None` if the catalogue has no
    /// sharded store.
    pub fn scale(&self) -> Option<Measure> {
        self.scale
    }

    /// Returns the systems that can be fuzzed.
    pub fn systems(&self) -> Vec<System> {
        self.fuzzing.keys().copied().collect()
    }

    /// Returns what runs the fuzzing cases of a system, or `None` if the catalogue can't fuzz it.
    pub fn fuzz_target(&self, system: System) -> Option<FuzzTarget> {
        self.fuzzing.get(&system).copied()
    }

    /// Returns the solution that the random cases of a topic test, if the catalogue has one.
    pub(crate) fn solution(&self, topic: Topic) -> Option<KvsrvImpl> {
        self.solutions.get(&topic).copied()
    }

    /// Adds the scenarios and systems of another catalogue.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.cases.extend(other.cases);
        self.fuzzing.extend(other.fuzzing);
        self.solutions.extend(other.solutions);
        self.scale = other.scale.or(self.scale);
        self
    }

    /// Sets how the servers of labs 3 and 4 serve reads.
    #[must_use]
    pub fn with_reads(mut self, reads: Reads) -> Self {
        self.cases.iter_mut().for_each(|case| case.reads = reads);
        Self { reads, ..self }
    }

    /// Makes all cases check what the grader checks: they run with the [monitors for
    /// grades](Monitors::Graded), and each seed twice.
    #[must_use]
    pub fn graded(mut self) -> Self {
        self.cases.iter_mut().for_each(|case| case.is_graded = true);
        Self { is_graded: true, ..self }
    }

    /// Sets the command that starts the program `lab`. Printed replay commands begin with it.
    #[must_use]
    pub fn with_program(self, program: impl Into<String>) -> Self {
        Self { program: program.into(), ..self }
    }

    /// Returns the command that starts the program `lab`. Printed replay commands begin with it.
    pub fn program(&self) -> &str {
        &self.program
    }

    /// Sets how many seeds each `#[test]` runs, unless the environment names the seeds.
    ///
    /// # Panics
    /// If the number is 0.
    #[must_use]
    pub fn with_test_seeds(self, seeds: u64) -> Self {
        assert!(seeds > 0, "a test without seeds would check nothing");
        Self { test_seeds: Some(seeds), ..self }
    }

    /// Returns the number that [`with_test_seeds`](Self::with_test_seeds) has set.
    pub fn test_seeds(&self) -> Option<u64> {
        self.test_seeds
    }

    /// Returns all cases.
    pub fn cases(&self) -> &[Case] {
        &self.cases
    }

    /// Returns the case with exactly this name, or `None` if there is none.
    pub fn find(&self, name: &str) -> Option<&Case> {
        self.cases.iter().find(|case| case.name() == name)
    }

    /// Returns the parts of the labs that the cases belong to, in the catalogue's order.
    pub fn parts(&self) -> Vec<&'static str> {
        let mut parts: Vec<&str> = self.cases.iter().map(|case| case.scenario.part).collect();
        parts.dedup();
        parts
    }

    /// Returns the shell command that runs a scenario again with this seed.
    pub fn replay_command(&self, name: &str, seed: u64) -> String {
        let reads = match self.reads {
            Reads::Log => "",
            Reads::Index => " --reads index",
        };
        let graded = if self.is_graded { " --graded" } else { "" };
        format!("{} replay {name} --seed {seed}{reads}{graded}", self.program)
    }
}
