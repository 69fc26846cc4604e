//! Counts the seeds on which the graded scenarios catch a mistake.

use crate::Design;
use crate::mistake::{Mistake, activate};
use lab::Catalogue;
use lab::harness::Failure;
use lab::harness::run::{Monitors, Options};
use lab::scenarios::catalogue::{Case, is_adversary};
use lab::scenarios::points;
use std::cmp::Reverse;
use std::ops::Range;

/// A run that failed.
#[derive(Clone, Debug)]
pub struct Catch {
    /// The name of the scenario.
    pub scenario: &'static str,
    /// The seed.
    pub seed: u64,
    /// Why the run failed.
    pub failure: Failure,
}

/// How often a trial runs a scenario with each seed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Runs {
    /// Like the grader, which fails a solution if the two runs differ.
    Twice,
    /// Only the grader's first run. If that run fails, so does the seed.
    Once,
}

/// The graded scenarios of one solution.
pub struct Trial {
    catalogue: fn() -> Catalogue,
    /// The names of the scenarios, cheapest first.
    scenarios: Vec<&'static str>,
}

impl Trial {
    /// Measures each scenario with seed 0 and no mistake. Returns the first failure, if any.
    pub fn new(design: &Design) -> Result<Self, Box<Catch>> {
        activate(None);
        let catalogue = (design.catalogue)().graded();
        let mut measured = Vec::new();
        for case in catalogue.cases().iter().filter(|it| points::of(it.name()).is_some()) {
            measured.push((run(case, 0)?, case.name()));
        }
        // Unlike CPU time, steps give the same order on every machine.
        measured.sort_by_key(|(steps, _)| *steps);
        let scenarios = measured.into_iter().map(|(_, name)| name).collect();
        Ok(Self { catalogue: design.catalogue, scenarios })
    }

    /// Returns a trial with only the adversary's scenario.
    pub fn of_adversary(design: &Design) -> Self {
        let mut scenarios: Vec<_> = (design.catalogue)().cases().iter().map(Case::name).collect();
        scenarios.retain(|name| is_adversary(name));
        Self { catalogue: design.catalogue, scenarios }
    }

    /// Returns one failure for each seed on which a scenario fails, until there are `enough`. A
    /// seed begins with the scenarios that have caught the mistake, and ends at its first failure.
    pub fn catches(
        &self,
        mistake: &'static Mistake,
        seeds: Range<u64>,
        runs: Runs,
        enough: usize,
    ) -> Vec<Catch> {
        activate(Some(mistake));
        let mut catalogue = (self.catalogue)();
        if runs == Runs::Twice {
            catalogue = catalogue.graded();
        }
        let mut cases: Vec<&Case> =
            self.scenarios.iter().filter_map(|it| catalogue.find(it)).collect();
        let mut catches = Vec::new();
        for seed in seeds {
            cases.sort_by_key(|case| Reverse(count(&catches, case.name())));
            if let Some(catch) = cases.iter().find_map(|case| run(case, seed).err()) {
                catches.push(*catch);
            }
            if catches.len() == enough {
                break;
            }
        }
        activate(None);
        catches
    }
}

/// Returns the first failure of the scenario that has the most failures.
pub fn most_frequent(catches: &[Catch]) -> Option<&Catch> {
    catches.iter().min_by_key(|catch| Reverse(count(catches, catch.scenario)))
}

fn count(catches: &[Catch], scenario: &str) -> usize {
    catches.iter().filter(|catch| catch.scenario == scenario).count()
}

/// Runs a scenario on this thread with the monitors for grades, and returns its number of steps.
fn run(case: &Case, seed: u64) -> Result<u64, Box<Catch>> {
    let report = case.run(seed, &Options { monitors: Monitors::Graded, ..Options::default() });
    match report.outcome {
        Ok(()) => Ok(report.totals.steps),
        Err(failure) => Err(Box::new(Catch { scenario: case.name(), seed, failure })),
    }
}
