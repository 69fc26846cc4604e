//! Decides at each point of a run whether it deviates.

use super::case::{Action, Case, Choice, Point};
use super::scope::{Deviation, Scope};
use crate::Rng;
use std::time::Duration;

/// The most deviations in a random run. More would make runs slow to replay and to shrink.
const MAX_RANDOM: usize = 200;

pub(super) struct Chooser<'a> {
    scope: &'a Scope,
    source: Source<'a>,
    /// The run so far.
    pub case: Case,
    /// At how many points a deviation was possible.
    pub points: u64,
    /// For a search: the choices that were possible after the last one of the script.
    pub branches: Option<Vec<Choice>>,
}

enum Source<'a> {
    Script(&'a [Choice]),
    Random(Dice),
}

struct Dice {
    rng: Rng,
    /// For each kind: at one of how many points it is chosen, or 0 for none.
    rarity: [u64; Deviation::ALL.len()],
}

impl<'a> Chooser<'a> {
    /// Makes those choices of a case that are possible.
    pub fn scripted(scope: &'a Scope, case: &'a Case) -> Self {
        Self::new(scope, case.seed, Source::Script(&case.choices))
    }

    /// Also lists the [branches](Self::branches).
    pub fn branching(scope: &'a Scope, case: &'a Case) -> Self {
        Self { branches: Some(Vec::new()), ..Self::scripted(scope, case) }
    }

    /// Gives each kind a rate of its own, from a quarter of all points down to once in a run with
    /// `usual_points`. Leaves out some kinds, because frequent faults of one kind can hide the bugs
    /// that need another.
    pub fn random(scope: &'a Scope, seed: u64, usual_points: u64) -> Self {
        let mut rng = Rng::stream(seed, [u64::MAX, 0, 0]);
        let mut rarity = [0; Deviation::ALL.len()];
        let sure = rng.pick(&scope.kinds);
        for kind in &scope.kinds {
            if Some(kind) == sure || rng.chance(1, 2) {
                rarity[*kind as usize] = 4 << rng.below(usual_points.max(8).ilog2().into());
            }
        }
        Self::new(scope, seed, Source::Random(Dice { rng, rarity }))
    }

    fn new(scope: &'a Scope, seed: u64, source: Source<'a>) -> Self {
        Self { scope, source, case: Case::without_faults(seed), points: 0, branches: None }
    }

    /// Chooses at most one of the possible actions. A partition gets its sides here.
    pub fn choose(&mut self, point: Point, possible: &[Action]) -> Option<Choice> {
        let scope = self.scope;
        let mut allowed = possible.iter().copied().filter(|it| scope.kinds.contains(&it.kind()));
        allowed.clone().next()?;
        self.points += 1;
        match &mut self.source {
            Source::Script(script) => {
                let Some(choice) = script.iter().find(|it| it.point == point) else {
                    for action in allowed {
                        self.add_branches(point, action);
                    }
                    return None;
                };
                let is_torn_write = matches!(choice.action, Action::TornWrite(_));
                (!is_torn_write && allowed.any(|it| it.kind() == choice.action.kind()))
                    .then_some(*choice)
            }
            Source::Random(_) if self.case.choices.len() >= MAX_RANDOM => None,
            Source::Random(dice) => {
                let action = match allowed.find(|it| dice.hits(it.kind()))? {
                    Action::Partition(nodes) => Action::Partition(nodes & dice.rng.next_u64()),
                    action => action,
                };
                Some(dice.choice(point, action, scope))
            }
        }
    }

    /// Decides before a step whether a crash interrupts it, in case it writes.
    pub fn choose_torn_write(&mut self, point: Point) -> Option<Choice> {
        if !self.scope.kinds.contains(&Deviation::Crash) {
            return None;
        }
        match &mut self.source {
            Source::Script(script) => {
                let choice = script.iter().find(|it| it.point == point)?;
                matches!(choice.action, Action::TornWrite(_)).then_some(*choice)
            }
            Source::Random(dice) => {
                if self.case.choices.len() >= MAX_RANDOM || !dice.hits(Deviation::Crash) {
                    return None;
                }
                let limit = if dice.rng.chance(3, 4) { 3 } else { 4 << dice.rng.below(6) };
                let writes = dice.rng.below(limit) as u32;
                Some(dice.choice(point, Action::TornWrite(writes), self.scope))
            }
        }
    }

    /// Notes that a crash could have interrupted a step with this many writes.
    pub fn on_writes(&mut self, point: Point, writes: u32) {
        if writes > 0 && self.branches.is_some() && self.scope.kinds.contains(&Deviation::Crash) {
            for surviving in 0..=writes {
                self.add_branches(point, Action::TornWrite(surviving));
            }
        }
    }

    /// Notes that a choice has taken effect. The search extends a case only at later points, so it
    /// makes each run once.
    pub fn on_applied(&mut self, choice: Choice) {
        self.case.choices.push(choice);
        if let Some(branches) = &mut self.branches {
            branches.clear();
        }
    }

    fn add_branches(&mut self, point: Point, action: Action) {
        let Some(branches) = &mut self.branches else { return };
        let durations = match action {
            Action::Partition(_) => &[][..],
            Action::Lose => &[Duration::ZERO],
            _ => &self.scope.durations,
        };
        for &lasts in durations {
            branches.push(Choice { point, action, lasts });
        }
    }
}

impl Dice {
    fn hits(&mut self, kind: Deviation) -> bool {
        let rarity = self.rarity[kind as usize];
        rarity > 0 && self.rng.below(rarity) == 0
    }

    fn choice(&mut self, point: Point, action: Action, scope: &Scope) -> Choice {
        if action == Action::Lose {
            return Choice { point, action, lasts: Duration::ZERO };
        }
        let usual = *self.rng.pick(&scope.durations).expect("there is a duration");
        let limit = 4 << self.rng.below(4);
        let sixteenths = 1 + self.rng.below(limit) as u32;
        Choice { point, action, lasts: (usual / 16).saturating_mul(sixteenths) }
    }
}
