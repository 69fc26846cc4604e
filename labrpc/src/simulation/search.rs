//! Makes all runs with no deviation, then all with one, and so on.
//!
//! The *children* of a run have its deviations, and one more at a later point. So each run has one
//! parent. The search keeps only the parents of the next level, and replays each to list its
//! children. If a level exceeds the budget, the search makes an even sample of its runs.

use super::campaign::{BATCH, Campaign, Found};
use super::case::{Case, Choice};
use super::chooser::Chooser;
use super::outcome::{Outcome, Violation};
use super::report::{Coverage, Level};
use super::run::Detail;
use crate::{Process, Rng};
use std::mem;
use std::ops::Range;

/// One level of a search.
struct Sweep {
    level: Level,
    is_last: bool,
    /// How many runs this level and the later ones may make.
    budget: u64,
    waiting: Vec<Case>,
    /// The runs with children, unless the budget ends in this level.
    parents: Vec<Parent>,
    /// The number of runs in the next level.
    children: u64,
}

struct Parent {
    case: Case,
    fingerprint: u64,
    children: u64,
}

impl Sweep {
    /// Returns the place of the next run in its level. The level is cut into a stretch for each
    /// run of the budget. A fixed place in each stretch could always hit the same kind.
    #[inline]
    fn next_place(&self) -> Option<u64> {
        let Level { made, all, is_time_up, .. } = self.level;
        let runs = self.budget.min(all);
        let start = |run| (u128::from(run) * u128::from(all) / u128::from(runs)) as u64;
        (made < runs && !is_time_up).then(|| Rng::new(made).between(start(made)..start(made + 1)))
    }
}

impl<P: Process> Campaign<'_, '_, P> {
    pub(crate) fn search(
        &mut self,
        seeds: Range<u64>,
        max_deviations: usize,
        max_runs: u64,
    ) -> Result<(), Found> {
        let (mut levels, mut parents) = (Vec::new(), Vec::new());
        let mut all = seeds.end - seeds.start;
        for deviations in 0..=max_deviations {
            if all == 0 {
                levels.push(Level { deviations: max_deviations, made: 0, all, is_time_up: false });
                break;
            }
            let mut sweep = Sweep {
                level: Level { deviations, made: 0, all, is_time_up: false },
                is_last: deviations == max_deviations,
                budget: max_runs - self.report.runs(),
                waiting: Vec::new(),
                parents: Vec::new(),
                children: 0,
            };
            if deviations == 0 {
                while sweep.next_place().is_some() {
                    let seed = seeds.start + sweep.level.made;
                    self.visit(&mut sweep, Case::without_faults(seed))?;
                }
            }
            self.visit_children(&mut sweep, parents)?;
            self.run_waiting(&mut sweep)?;
            levels.push(sweep.level);
            if sweep.level.made < all {
                break;
            }
            (parents, all) = (sweep.parents, sweep.children);
        }
        let durations = self.test.scope.durations.clone();
        self.report.coverage = Coverage::Search { seeds, durations, levels };
        Ok(())
    }

    fn visit_children(&mut self, sweep: &mut Sweep, parents: Vec<Parent>) -> Result<(), Found> {
        let mut first = 0;
        for parent in parents {
            let mut branches = Vec::new();
            while let Some(place) = sweep.next_place().filter(|it| *it < first + parent.children) {
                if branches.is_empty() {
                    branches = self.branches_of(&parent)?;
                }
                let mut child = parent.case.clone();
                child.choices.push(branches[(place - first) as usize]);
                self.visit(sweep, child)?;
            }
            first += parent.children;
        }
        Ok(())
    }

    fn branches_of(&self, parent: &Parent) -> Result<Vec<Choice>, Found> {
        let mut chooser = Chooser::branching(&self.test.scope, &parent.case);
        let (outcome, _) = self.test.execute(&mut chooser, Detail::None);
        if outcome.fingerprint != parent.fingerprint || outcome.branches != parent.children {
            return Err(Outcome { violation: Some(Violation::NOT_DETERMINISTIC), ..outcome }.into());
        }
        let mut branches = chooser.branches.unwrap_or_default();
        // A crash also loses messages. If a loss is enough, the story should have no crash.
        branches.sort_by_key(|it| it.action.kind() as usize);
        Ok(branches)
    }

    fn visit(&mut self, sweep: &mut Sweep, case: Case) -> Result<(), Found> {
        sweep.level.made += 1;
        sweep.waiting.push(case);
        if sweep.waiting.len() == BATCH {
            self.run_waiting(sweep)?;
        }
        Ok(())
    }

    fn run_waiting(&mut self, sweep: &mut Sweep) -> Result<(), Found> {
        let (test, cases) = (self.test, mem::take(&mut sweep.waiting));
        let chooser = if sweep.is_last { Chooser::scripted } else { Chooser::branching };
        let run = |at: usize| test.outcome(chooser(&test.scope, &cases[at]));
        let outcomes = self.run_batch(cases.len(), &run)?;
        if outcomes.len() < cases.len() {
            sweep.level.made -= (cases.len() - outcomes.len()) as u64;
            sweep.level.is_time_up = true;
        }
        for Outcome { case, fingerprint, branches, .. } in outcomes {
            if branches > 0 && sweep.budget > sweep.level.all {
                sweep.parents.push(Parent { case, fingerprint, children: branches });
            }
            sweep.children += branches;
        }
        Ok(())
    }
}
