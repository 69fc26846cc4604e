//! Counts the seeds on which the graded scenarios catch a mistake.

use crate::Design;
use crate::mistake::{Mistake, activate};
use lab::harness::Failure;
use lab::harness::run::Options;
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

/// The graded scenarios of one solution, cheapest first.
pub struct Trial {
    cases: Vec<Case>,
}

impl Trial {
    /// Measures each scenario with seed 0 and no mistake. Returns the first failure, if any.
    pub fn new(design: &Design) -> Result<Self, Box<Catch>> {
        activate(None);
        let catalogue = (design.catalogue)().graded();
        let mut measured = Vec::new();
        for case in catalogue.cases().iter().filter(|it| points::of(it.name()).is_some()) {
            measured.push((run(case, 0)?, case.clone()));
        }
        // Unlike CPU time, steps give the same order on every machine.
        measured.sort_by_key(|(steps, _)| *steps);
        Ok(Self { cases: measured.into_iter().map(|(_, case)| case).collect() })
    }

    /// Returns a trial with only the adversary's scenario.
    pub fn of_adversary(design: &Design) -> Self {
        let mut cases = (design.catalogue)().graded().cases().to_vec();
        cases.retain(|case| is_adversary(case.name()));
        Self { cases }
    }

    /// Returns one failure for each seed on which a scenario fails. A seed begins with the
    /// scenarios that have caught the mistake, and ends at its first failure.
    pub fn catches(&self, mistake: &'static Mistake, seeds: Range<u64>) -> Vec<Catch> {
        activate(Some(mistake));
        let mut cases: Vec<&Case> = self.cases.iter().collect();
        let mut catches = Vec::new();
        for seed in seeds {
            cases.sort_by_key(|case| Reverse(count(&catches, case.name())));
            if let Some(catch) = cases.iter().find_map(|case| run(case, seed).err()) {
                catches.push(*catch);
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

/// Runs a scenario on this thread, and returns its number of steps.
fn run(case: &Case, seed: u64) -> Result<u64, Box<Catch>> {
    let report = case.run(seed, &Options::default());
    match report.outcome {
        Ok(()) => Ok(report.totals.steps),
        Err(failure) => Err(Box::new(Catch { scenario: case.name(), seed, failure })),
    }
}
