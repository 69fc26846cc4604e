//! Looks for a shorter run that fails in the same way. Its limits count events and not time, so the
//! result is the same on each machine.

use super::Simulation;
use super::campaign::{Campaign, Stop};
use super::case::{Action, Case, Choice, Point, Window};
use super::chooser::Chooser;
use super::dice::Dice;
use super::outcome::{Broken, Outcome};
use super::scope::Scope;
use crate::{Process, Rng};
use std::time::Duration;

/// How many events it may take to shrink the first failure, and at most for each later stage.
const MAX_EFFORT: u64 = 5_000_000;

/// How many events it may take to search, and to try other seeds for each deviation that is left.
const FURTHER_EFFORT: u64 = 400_000;

/// What a run costs beside its events.
const SETUP_EFFORT: u64 = 20;

/// How many failures of other seeds are shrunk too, for each deviation that is left.
const OTHER_FAILURES: u64 = 20;

struct Shrinker<'t, 'a, P: Process> {
    test: &'t Simulation<'a, P>,
    broken: &'t Broken,
    effort: u64,
}

fn size(outcome: &Outcome) -> (usize, u64) {
    (outcome.case.choices.len(), outcome.events)
}

impl<P: Process> Simulation<'_, P> {
    /// Removing a deviation shifts later events, so a failure often keeps needless deviations.
    /// That is why other seeds, mutations and a search get a chance too.
    pub(super) fn shrink(&self, found: Outcome, broken: &Broken) -> Outcome {
        let mut shrinker = Shrinker { test: self, broken, effort: MAX_EFFORT };
        let first = shrinker.minimize(found);
        shrinker.effort = MAX_EFFORT;
        let best = shrinker.try_other_seeds(first);
        let best = shrinker.mutate(best);

        let seed = best.case.seed;
        let events = self.outcome_of(&Case::without_faults(seed)).events.max(best.events);
        let runs = FURTHER_EFFORT / (events + SETUP_EFFORT);
        let mut campaign = Campaign::new(self);
        campaign.stop = Stop::At(broken.clone());
        match campaign.search(seed..seed + 1, best.case.choices.len(), runs) {
            Err(other) if other.breaks(broken) && size(&other) < size(&best) => *other,
            _ => best,
        }
    }

    /// Takes out of a failure what a reader would wrongly suspect: real clocks, the unusual forms
    /// of its deviations, and the needless length of windows.
    pub(super) fn simplify(&self, mut best: Outcome, broken: &Broken) -> Outcome {
        let attempt = |best: &mut Outcome, case: Case| {
            let outcome = self.outcome_of(&case);
            let still_fails = outcome.breaks(broken);
            if still_fails {
                *best = outcome;
            }
            still_fails
        };
        if best.case.is_real {
            let case = Case { is_real: false, ..best.case.clone() };
            attempt(&mut best, case);
        }
        let mut at = 0;
        'choices: while let Some(&choice) = best.case.choices.get(at) {
            for simpler in simpler_forms(choice, self.scope.durations[0] / 16) {
                let mut case = best.case.clone();
                case.choices[at] = simpler;
                if attempt(&mut best, case) {
                    continue 'choices;
                }
            }
            at += 1;
        }
        best
    }
}

impl<P: Process> Shrinker<'_, '_, P> {
    fn failure(&mut self, chooser: Chooser<'_>) -> Option<Outcome> {
        if self.effort == 0 {
            return None;
        }
        let outcome = self.test.outcome(chooser);
        self.effort = self.effort.saturating_sub(outcome.events + SETUP_EFFORT);
        outcome.breaks(self.broken).then_some(outcome)
    }

    /// Makes further random runs, and shrinks their failures. Most use the rules that have found
    /// the best failure, since these are likely to find the bug again.
    fn try_other_seeds(&mut self, mut best: Outcome) -> Outcome {
        let scope = &self.test.scope;
        let census = self.test.census();
        let seeds = self.test.seeds.clone().unwrap_or(0..u64::MAX);
        let mut best_rules = best.case.seed;
        let mut failures = 0;
        for (throw, seed) in (1..).zip(seeds.cycle()) {
            let (left, spent) = (best.case.choices.len() as u64, MAX_EFFORT - self.effort);
            if spent >= MAX_EFFORT.min(left * FURTHER_EFFORT) || failures >= left * OTHER_FAILURES {
                break;
            }
            let rules = if throw % 3 == 0 { !throw } else { best_rules };
            let dice = Dice::new(scope, rules, throw, &census);
            if let Some(other) = self.failure(Chooser::random(scope, seed, dice)) {
                failures += 1;
                let other = self.minimize(other);
                if size(&other) < size(&best) {
                    best = other;
                    best_rules = rules;
                }
            }
        }
        best
    }

    /// Moves deviations to nearby points and changes their durations, as long as the run still
    /// fails. After such changes, a deviation that has only shifted later events can often go.
    fn mutate(&mut self, mut best: Outcome) -> Outcome {
        let mut rng = Rng::new(best.case.seed);
        let mut current = best.case.clone();
        self.effort = MAX_EFFORT.min(current.choices.len() as u64 * FURTHER_EFFORT);
        while self.effort > 0 && !current.choices.is_empty() {
            let case = mutation(&current, &self.test.scope, &mut rng);
            if let Some(outcome) = self.failure(Chooser::scripted(&self.test.scope, &case)) {
                // Changes must not lead ever farther from the shortest run.
                if size(&outcome) <= (best.case.choices.len(), best.events * 5 / 4) {
                    current = outcome.case.clone();
                }
                best = std::cmp::min_by_key(best, outcome, size);
            }
        }
        best
    }

    /// Keeps a change of the best case if it still fails, and is smaller.
    fn improves(&mut self, best: &mut Outcome, change: impl FnOnce(&mut Case)) -> bool {
        let mut case = best.case.clone();
        change(&mut case);
        match self.failure(Chooser::scripted(&self.test.scope, &case)) {
            Some(outcome) if size(&outcome) < size(best) => *best = outcome,
            _ => return false,
        }
        true
    }

    fn minimize(&mut self, mut best: Outcome) -> Outcome {
        loop {
            let before = size(&best);
            self.remove_deviations(&mut best);
            self.shorten_deviations(&mut best);
            if size(&best) == before {
                return best;
            }
        }
    }

    fn remove_deviations(&mut self, best: &mut Outcome) {
        let mut count = best.case.choices.len();
        while count > 0 {
            let mut at = 0;
            while at < best.case.choices.len() {
                let end = best.case.choices.len().min(at + count);
                if !self.improves(best, |case| drop(case.choices.drain(at..end))) {
                    at = end;
                }
            }
            count /= 2;
        }
    }

    fn shorten_deviations(&mut self, best: &mut Outcome) {
        let shortest = self.test.scope.durations[0] / 16;
        let mut at = 0;
        while let Some(&choice) = best.case.choices.get(at) {
            let half = choice.lasts / 2;
            let may_shorten = choice.action.has_duration() && half >= shortest;
            if !may_shorten || !self.improves(best, |case| case.choices[at].lasts = half) {
                at += 1;
            }
        }
    }
}

/// Lists the forms of a deviation that are easier to follow, the simplest first.
#[inline]
fn simpler_forms(choice: Choice, shortest: Duration) -> Vec<Choice> {
    let mut forms = Vec::new();
    if choice.takes_over {
        forms.push(Choice { takes_over: false, ..choice });
    }
    match choice.action {
        Action::TornWrite(_) | Action::TornSend(_) | Action::Outage(_) | Action::LoseDisk => {
            forms.push(Choice { action: Action::Crash, ..choice });
        }
        Action::DelayToRestart(lag) if !lag.is_zero() => {
            forms.push(Choice { action: Action::DelayToRestart(Duration::ZERO), ..choice });
        }
        Action::RepeatAtRestart(lag) if !lag.is_zero() => {
            forms.push(Choice { action: Action::RepeatAtRestart(Duration::ZERO), ..choice });
        }
        Action::Stall => forms.push(Choice { action: Action::Pause, ..choice }),
        Action::Window(window) => {
            let lasts = window.first_delay(choice.lasts);
            forms.push(Choice { action: window.fate.action(), lasts, ..choice });
            if choice.lasts / 2 > shortest {
                forms.push(Choice { lasts: choice.lasts / 2, ..choice });
            }
            if window.delay / 2 > shortest {
                let action = Action::Window(Window { delay: window.delay / 2, ..window });
                forms.push(Choice { action, ..choice });
            }
        }
        _ => {}
    }
    forms
}

/// Returns a case that lacks one deviation, or has it changed. Later ones may move.
#[inline]
fn mutation(case: &Case, scope: &Scope, rng: &mut Rng) -> Case {
    let mut case = case.clone();
    let at = rng.below(case.choices.len() as u64) as usize;
    let is_removal = case.choices.len() > 1 && rng.chance(1, 2);
    if is_removal {
        case.choices.remove(at);
    }
    let odds = rng.between(1..5) as u32;
    let end = if is_removal { case.choices.len() } else { at + 1 };
    for choice in &mut case.choices[at..end] {
        if let Point::Message { number, .. } | Point::Step { number, .. } = &mut choice.point
            && rng.chance(1, odds)
        {
            let reach = 1 << rng.below(5);
            *number = (*number + rng.below(2 * reach + 1)).saturating_sub(reach);
        }
    }
    let other = rng.below(case.choices.len() as u64) as usize;
    let choice = &mut case.choices[other];
    if choice.action.has_duration() && rng.chance(1, 2) {
        let usual = *rng.pick(&scope.durations).expect("there is a duration");
        choice.lasts = (usual / 16).saturating_mul(rng.between(1..33) as u32);
    }
    case
}
