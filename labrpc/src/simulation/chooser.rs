//! Decides at each point of a run whether it deviates.

use super::case::{Action, Case, Choice, Direction, Nodes, Point};
use super::dice::{Dice, Tear};
use super::offer::{Census, Offer};
use super::scope::{Deviation, Kinds, Scope};
use crate::{NodeId, SimTime};
use std::time::Duration;

pub(super) struct Chooser<'a> {
    scope: &'a Scope,
    allowed: Kinds,
    source: Source<'a>,
    /// The dice that replace the script after this time.
    sequel: Option<(SimTime, Box<Dice<'a>>)>,
    /// The run so far.
    pub case: Case,
    /// At how many points a deviation was possible.
    pub points: u64,
    /// For a search: the choices that were possible after the last one of the script.
    pub branches: Option<Vec<Choice>>,
}

enum Source<'a> {
    /// Sorted by point.
    Script(Vec<Choice>),
    Random(Box<Dice<'a>>),
    Counting(&'a mut Census),
}

impl<'a> Chooser<'a> {
    /// Makes those choices of a case that are possible.
    #[inline]
    pub(crate) fn scripted(scope: &'a Scope, case: &Case) -> Self {
        let mut script = case.choices.clone();
        script.sort_by_key(|it| it.point);
        let mut chooser = Self::new(scope, case.seed, Source::Script(script));
        chooser.case.is_real = case.is_real;
        chooser
    }

    /// Also lists the [branches](Self::branches).
    #[inline]
    pub(crate) fn branching(scope: &'a Scope, case: &Case) -> Self {
        Self { branches: Some(Vec::new()), ..Self::scripted(scope, case) }
    }

    #[inline]
    pub(crate) fn random(scope: &'a Scope, seed: u64, dice: Dice<'a>) -> Self {
        Self::new(scope, seed, Source::Random(Box::new(dice)))
    }

    /// Follows a case up to a time, and then draws other choices.
    #[inline]
    pub(crate) fn continuing(scope: &'a Scope, case: &Case, at: SimTime, dice: Dice<'a>) -> Self {
        Self { sequel: Some((at, Box::new(dice))), ..Self::scripted(scope, case) }
    }

    /// Makes no choices, and fills a census.
    #[inline]
    pub(crate) fn counting(scope: &'a Scope, census: &'a mut Census) -> Self {
        Self::new(scope, 0, Source::Counting(census))
    }

    #[inline]
    fn new(scope: &'a Scope, seed: u64, source: Source<'a>) -> Self {
        let mut case = Case::without_faults(seed);
        case.choices.reserve(16);
        Self {
            scope,
            allowed: scope.kinds(),
            source,
            sequel: None,
            case,
            points: 0,
            branches: None,
        }
    }

    #[inline]
    pub(crate) fn choose(&mut self, mut offer: Offer) -> Option<Choice> {
        offer.kinds = offer.kinds.and(self.allowed);
        if offer.kinds.is_empty() {
            return None;
        }
        if let Some((_, dice)) = self.sequel.take_if(|it| offer.at > it.0) {
            self.source = Source::Random(dice);
        }
        let may_branch = !offer.is_copy && !offer.must_take_over;
        self.points += u64::from(may_branch);
        let choice = match &mut self.source {
            Source::Script(script) => find(script, offer.point),
            // A replay knows a message only by its number, so a copy shares its fate.
            Source::Random(_) if offer.is_copy => {
                self.case.choices.iter().rfind(|it| it.point == offer.point).copied()
            }
            Source::Random(dice) => dice.choose(&offer),
            Source::Counting(census) => {
                census.add(&offer);
                None
            }
        };
        if choice.is_none() && may_branch && self.branches.is_some() {
            for kind in offer.kinds.iter() {
                self.branch(&offer, kind);
            }
        }
        choice.filter(|it| self.is_possible(*it, &offer))
    }

    #[inline]
    fn is_possible(&self, choice: Choice, offer: &Offer) -> bool {
        if offer.must_take_over && !choice.takes_over {
            return false;
        }
        match choice.action {
            Action::TornWrite(_) => false,
            // Shrinking can move such a crash to a point that has no sends of its own.
            Action::TornSend(_) if offer.sends == 0 => false,
            Action::LoseDisk if !offer.may_lose_disk => false,
            Action::Drift(ppm) => ppm.abs() <= self.scope.max_drift_ppm,
            action => offer.kinds.has(action.kind()),
        }
    }

    /// Notes a message that can arrive, even if it can't deviate.
    #[inline]
    pub(crate) fn on_message(&mut self, from: NodeId, to: NodeId) {
        match &mut self.source {
            Source::Script(_) => {}
            Source::Random(dice) => dice.on_message(from, to),
            Source::Counting(census) => census.has_messages = true,
        }
    }

    /// Decides before a step whether a crash interrupts it, or the next step that writes.
    #[inline]
    pub(crate) fn choose_tear(&mut self, point: Point) -> Option<Tear> {
        if !self.allowed.has(Deviation::Crash) {
            return None;
        }
        match &mut self.source {
            Source::Script(script) => {
                let choice = find(script, point)?;
                let is_torn_write = matches!(choice.action, Action::TornWrite(_));
                is_torn_write.then_some(Tear { choice, spared_writes: 0 })
            }
            Source::Random(dice) => dice.choose_tear(point),
            Source::Counting(_) => None,
        }
    }

    /// Notes that a crash could have interrupted a step with this many writes.
    #[inline]
    pub(crate) fn on_writes(&mut self, point: Point, writes: u32) {
        if writes > 0 && self.branches.is_some() && self.allowed.has(Deviation::Crash) {
            for surviving in 0..=writes {
                self.add_branches(point, Action::TornWrite(surviving));
            }
        }
    }

    /// Notes that a choice has taken effect. The search extends a case only at later points, so it
    /// makes each run once. Returns false if the case has the choice already.
    #[inline]
    pub(crate) fn on_applied(&mut self, choice: Choice) -> bool {
        if self.case.choices.contains(&choice) {
            return false;
        }
        self.case.choices.push(choice);
        if let Some(branches) = &mut self.branches {
            branches.clear();
        }
        if let Source::Random(dice) = &mut self.source {
            dice.on_applied();
        }
        true
    }

    /// Adds the forms of a kind that a search tries.
    #[inline]
    fn branch(&mut self, offer: &Offer, kind: Deviation) {
        let scope = self.scope;
        let peers = (0..offer.nodes).filter(|it| *it != offer.point.node().index()).map(Nodes::one);
        let mut add = |action| self.add_branches(offer.point, action);
        match kind {
            Deviation::Lose => add(Action::Lose),
            Deviation::Delay => add(Action::Delay),
            Deviation::Repeat => add(Action::Repeat),
            Deviation::Pause => {
                add(Action::Pause);
                add(Action::Stall);
            }
            Deviation::Isolate => add(Action::Isolate),
            Deviation::Crash => {
                add(Action::Crash);
                if offer.may_lose_disk {
                    add(Action::LoseDisk);
                }
                // Either the first receivers or the last ones get their messages.
                let sends = offer.sends.min(64);
                for count in 1..sends {
                    let first = (1 << count) - 1;
                    add(Action::TornSend(first));
                    add(Action::TornSend(first << (sends - count)));
                }
            }
            Deviation::Partition => {}
            Deviation::Cut => {
                for peer in peers {
                    add(Action::Cut(Direction::Outgoing, peer));
                }
                add(Action::Cut(Direction::Incoming, Nodes::all(offer.nodes)));
            }
            Deviation::Disconnect => {
                for peer in peers {
                    add(Action::Disconnect(peer));
                }
            }
            Deviation::SlowSync => add(Action::SlowSync),
            Deviation::Drift => {
                add(Action::Drift(scope.max_drift_ppm));
                add(Action::Drift(-scope.max_drift_ppm));
            }
        }
    }

    #[inline]
    fn add_branches(&mut self, point: Point, action: Action) {
        let Some(branches) = &mut self.branches else { return };
        let durations =
            if action.has_duration() { &self.scope.durations[..] } else { &[Duration::ZERO] };
        for &lasts in durations {
            branches.push(Choice::new(point, action, lasts));
        }
    }
}

#[inline]
fn find(script: &[Choice], point: Point) -> Option<Choice> {
    let choice = script.get(script.partition_point(|it| it.point < point))?;
    (choice.point == point).then_some(*choice)
}
