//! Runs scenarios and random cases. The copy of this program that contains a bug does nothing else.

use crate::AnyError;
use harness::kv_cluster::KvImpl;
use harness::run::Options;
use kvraft::rsm::Reads;
use scenarios::catalogue::{Case, Catalogue};
use scenarios::fuzz::{self, FuzzCase, FuzzTarget};
use scenarios::suites;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// A scenario or a kind of random case. Each seed gives one run of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The name of a scenario, and whether its servers use `ReadIndex`.
    Scenario(String, bool),
    /// Random cases, as `lab fuzz` runs them.
    Fuzz(fuzz::Subject),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scenario(name, false) => f.write_str(name),
            Self::Scenario(name, true) => write!(f, "{name} (reads index)"),
            Self::Fuzz(subject) => write!(f, "fuzz {subject}"),
        }
    }
}

/// How a run ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// The CPU time of the run.
    pub cpu: Duration,
    /// The property that failed and the details, or `None` if the run passed.
    pub failure: Option<(String, String)>,
}

/// Returns the scenarios of the reference. With `on_engine`, returns only those of lab 3 and of the
/// real server, and the engine with the store replaces lab 3's solution.
pub(crate) fn catalogue(on_engine: bool) -> Catalogue {
    let reference = Catalogue::reference();
    if !on_engine {
        return reference;
    }
    let lab3 = suites::lab3().into_iter().chain(suites::lab3x());
    let lab3 = lab3.map(|script| Case::of(script, KvImpl::engine()));
    let server = reference.cases().iter().filter(|case| case.scenario.part == "server");
    Catalogue::new(lab3.chain(server.cloned()).collect())
}

impl Subject {
    /// Runs the scenario or the random case with a seed. With `on_engine`, the engine with the
    /// store replaces lab 3's solution.
    pub(crate) fn run(&self, seed: u64, on_engine: bool) -> Outcome {
        let options = Options::default();
        let report = match self {
            Self::Scenario(name, read_index) => {
                let reads = if *read_index { Reads::Index } else { Reads::Log };
                let catalogue = catalogue(on_engine).with_reads(reads);
                catalogue.find(name).expect("the scenario exists").run(seed, &options)
            }
            Self::Fuzz(subject) => {
                let kv = if on_engine { KvImpl::engine() } else { KvImpl::reference() };
                let catalogue = Catalogue::reference().with_fuzzing(FuzzTarget::Kv(kv));
                let run = FuzzCase::draw(*subject, seed).runner(&catalogue);
                run.expect("the reference has all subjects")(&options)
            }
        };
        let failure = report.outcome.err().map(|failure| (failure.property, failure.facts));
        Outcome { cpu: report.cpu, failure }
    }
}

/// Describes which runs to do, one after another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Runs {
    /// What to run, in rounds. Each round runs the first subject and the real server with eight seeds, and every
    /// other subject with one.
    pub subjects: Vec<Subject>,
    /// Whether the engine with the store replaces lab 3's solution.
    pub on_engine: bool,
    /// The maximum number of runs.
    pub count: usize,
    /// The total CPU time after which no new run begins.
    pub cpu: Duration,
    /// The runs end when one of these properties fails. If the list is empty, any failure ends
    /// them.
    pub until: Vec<String>,
}

/// After this many unexpected failures the runs end, because an expected one has become unlikely.
const MAX_FAILURES: usize = 200;

impl Runs {
    /// Returns all runs in order, each with its seed.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&Subject, u64)> {
        let rounds = (0..u64::MAX / 8).flat_map(|round| {
            self.subjects.iter().enumerate().flat_map(move |(i, subject)| {
                let is_frequent = i == 0 || *subject == Subject::Fuzz(fuzz::Subject::Server);
                let seeds = if is_frequent { 8 } else { 1 };
                (seeds * round..seeds * (round + 1)).map(move |seed| (subject, seed))
            })
        });
        rounds.take(self.count)
    }
}

/// Reads [`Runs`] as JSON from `text`, does them, and prints one [`Outcome`] per line.
pub(crate) fn main(text: &str) -> Result<(), AnyError> {
    let runs: Runs = serde_json::from_str(text)?;
    let (mut cpu, mut failures) = (Duration::ZERO, 0);
    for (subject, seed) in runs.all() {
        let outcome = subject.run(seed, runs.on_engine);
        println!("{}", serde_json::to_string(&outcome)?);
        cpu += outcome.cpu;
        if let Some((property, _)) = outcome.failure {
            failures += 1;
            if runs.until.is_empty() || runs.until.contains(&property) || failures == MAX_FAILURES {
                break;
            }
        }
        if cpu > runs.cpu {
            break;
        }
    }
    Ok(())
}
