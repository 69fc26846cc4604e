//! Draws the deviations of a random run.
//!
//! Each seed favours a few kinds, because frequent faults of one kind can hide the bugs that need
//! another (swarm testing). It *scatters* some over all points, and *aims* others at a few
//! [classes](Class) of points. An aim holds for the whole run, such as "cut off every second node
//! that is elected". So a chain of faults at rare moments takes one lucky draw, and not one each.
//!
//! At least half of the seeds draw a [`Chain`] instead. Only chains have windows. Two seeds in five
//! also aim at [`Restarts`].

mod chain;
mod restarts;

use super::case::{Action, Choice, Direction, Fate, Nodes, Point, Window};
use super::offer::{Census, Class, MESSAGE_CLASSES, Offer};
use super::scope::{Deviation, Kinds, Scope};
use crate::id::NodeId;
use crate::rng::Rng;
use crate::time::SimTime;
use chain::{Chain, Fault};
use restarts::Restarts;
use std::ops::Range;
use std::time::Duration;

/// The time for deviations has this many periods, each with its own budget. So faults last through
/// the run, and a case stays short enough to shrink.
const PERIODS: u32 = 16;
const BUDGET: u32 = 24;

/// A crash that waits for a step with more than `spared_writes`.
#[derive(Clone, Copy)]
pub(super) struct Tear {
    pub choice: Choice,
    pub spared_writes: u32,
}

/// Causes deviations of one kind.
#[derive(Clone, Copy)]
struct Rule {
    kind: Deviation,
    /// It hits one in this many of its points: a power of two.
    rarity: u64,
    /// The most steps that a node takes between a hit and its fault.
    lag: u64,
    /// The duration around which its faults last, or `None` for any.
    duration: Option<Duration>,
}

impl Rule {
    #[inline]
    fn hits(&self, rng: &mut Rng) -> bool {
        rng.next_u64() & (self.rarity - 1) == 0
    }

    /// Draws a rule that hits from one in `min_rarity` of these points down to about one of them.
    #[inline]
    fn draw(kind: Deviation, min_rarity: u64, points: u64, scope: &Scope, rng: &mut Rng) -> Self {
        let doublings = (points / min_rarity).max(4).ilog2();
        let rarity = min_rarity << rng.below(u64::from(doublings) + 1);
        let duration = rng.chance(1, 2).then(|| draw_duration(scope, rng));
        Self { kind, rarity, lag: 0, duration }
    }
}

pub(super) struct Dice<'a> {
    scope: &'a Scope,
    census: &'a Census,
    /// Decides the rules.
    seed: u64,
    /// Decides where they hit.
    rng: Rng,
    favourites: Vec<Deviation>,
    scattered: Vec<Rule>,
    tears: Option<Rule>,
    has_drift: bool,
    /// If set, all faults last this many sixteenths of the longest duration. That is about the
    /// protocol's timeout, so each fault causes a failover, and ends in time for the next.
    long_faults: Option<Range<u64>>,
    /// How many of eight classes have an aim.
    aimed_eighths: u32,
    /// The classes that have occurred, each with its aim.
    aims: Vec<(usize, Option<Rule>)>,
    /// The hits whose [lag](Rule::lag) is running, with the points of their faults.
    lagging: Vec<(Point, Rule)>,
    chain: Option<Chain>,
    restarts: Option<Restarts>,
    period_end: SimTime,
    budget: u32,
}

impl<'a> Dice<'a> {
    /// Dice with the same seed have the same rules. Each `throw` applies them at other points.
    #[inline]
    pub(crate) fn new(scope: &'a Scope, seed: u64, throw: u64, census: &'a Census) -> Self {
        let mut rng = Rng::stream(seed, [u64::MAX, 0, 0]);
        let favourites = draw_favourites(scope, census, &mut rng);
        let mut dice = Self {
            scope,
            census,
            has_drift: favourites.is_empty() || rng.chance(1, 3),
            aimed_eighths: [0, 4, 6, 8][rng.below(4) as usize],
            long_faults: rng.chance(1, 2).then(|| if rng.chance(1, 2) { 2..9 } else { 4..17 }),
            seed,
            rng: Rng::stream(seed, [u64::MAX, 1, throw]),
            favourites,
            scattered: Vec::new(),
            tears: None,
            aims: Vec::with_capacity(16),
            lagging: Vec::new(),
            chain: None,
            restarts: Restarts::draw(scope, census.nodes, seed),
            period_end: SimTime::ZERO,
            budget: BUDGET,
        };
        for kind in dice.favourites.clone() {
            if dice.aimed_eighths == 0 || rng.chance(1, 2) {
                let rule = Rule::draw(kind, 4, census.points, scope, &mut rng);
                dice.scattered.push(rule);
            }
            if kind == Deviation::Crash && rng.chance(1, 2) {
                dice.tears = Some(Rule::draw(kind, 4, census.points, scope, &mut rng));
            }
        }
        let may_fail =
            scope.max_faulty != Some(0) && scope.nodes.as_ref().is_none_or(|it| !it.is_empty());
        if may_fail && census.has_messages && (rng.chance(1, 2) || dice.victim().is_some()) {
            dice.begin_chain(&mut rng);
        }
        dice
    }

    #[inline]
    fn victim(&self) -> Option<NodeId> {
        self.restarts.as_ref()?.victim
    }

    /// Replaces the rules by a chain. Some runs keep those for single messages and for tears.
    #[inline]
    fn begin_chain(&mut self, rng: &mut Rng) {
        let mut kinds = self.scope.kinds();
        if !self.census.has_slow_syncs {
            kinds.set(Deviation::SlowSync, false);
        }
        self.chain = Chain::draw(kinds, self.census.nodes, rng, &mut self.rng);
        let victim = self.victim();
        let Some(chain) = &mut self.chain else { return };
        if let Some(victim) = victim {
            chain.add_crashes_of(victim);
        }
        self.has_drift = rng.chance(2, 3);
        self.long_faults = rng.pick(&[2..9, 4..17, 4..17, 8..25, 8..25, 16..33]).cloned();
        self.favourites.retain(|it| Kinds::OF_MESSAGES.has(*it));
        self.scattered.retain(|it| Kinds::OF_MESSAGES.has(it.kind));
        if rng.chance(2, 3) {
            self.scattered.clear();
            self.aimed_eighths = 0;
            self.tears = None;
        }
    }

    #[inline]
    pub(crate) fn on_message(&mut self, from: NodeId, to: NodeId) {
        if let Some(chain) = &mut self.chain {
            chain.on_message(from, to, &mut self.rng);
        }
    }

    #[inline]
    fn aim(&mut self, Class(class): Class) -> Option<Rule> {
        if let Some((_, aim)) = self.aims.iter().find(|it| it.0 == class) {
            return *aim;
        }
        let is_message = class < MESSAGE_CLASSES;
        let mut aim = None;
        let mut rng = Rng::stream(self.seed, [u64::MAX, 2, class as u64]);
        if rng.chance(self.aimed_eighths, 8)
            && let Some(&kind) = rng.pick(&self.favourites)
            && Kinds::OF_MESSAGES.has(kind) == is_message
        {
            let lag = if is_message { 0 } else { [0, 0, 3, 12][rng.below(4) as usize] };
            let rule = Rule::draw(kind, 1, self.census.classes[class], self.scope, &mut rng);
            aim = Some(Rule { lag, ..rule });
        }
        self.aims.push((class, aim));
        aim
    }

    #[inline]
    pub(crate) fn choose(&mut self, offer: &Offer) -> Option<Choice> {
        if offer.at >= self.period_end {
            let during = &self.scope.during;
            self.period_end = offer.at + during.end.saturating_sub(during.start) / PERIODS;
            self.budget = BUDGET;
        }
        let rule = if matches!(offer.point, Point::Clock(_)) {
            let rule = Rule { kind: Deviation::Drift, rarity: 1, lag: 0, duration: None };
            self.has_drift.then_some(rule)
        } else if self.budget == 0 {
            None
        } else if let Some(chain) = &mut self.chain
            && let Some(fault) = chain.take(offer, &mut self.rng)
        {
            return Some(self.draw_chained(offer, fault));
        } else if offer.must_take_over {
            None
        } else if let Some(restarts) = &self.restarts
            && let Some(choice) = restarts.choose(offer, self.scope, self.census, &mut self.rng)
        {
            return Some(choice);
        } else {
            self.aimed_hit(offer).or_else(|| self.scattered_hit(offer))
        };
        let rule = rule.filter(|it| offer.kinds.has(it.kind))?;
        let action = self.draw_action(rule.kind, offer);
        Some(self.draw_choice(offer.point, action, rule.duration))
    }

    #[inline]
    fn draw_chained(&mut self, offer: &Offer, fault: Fault) -> Choice {
        let action = match fault.window {
            None => self.draw_action(fault.kind, offer),
            Some((side, fate)) => {
                let mut delay = Duration::ZERO;
                if fate != Fate::Lose {
                    delay = self.draw_length(None) / [1, 1, 2, 4][self.rng.below(4) as usize];
                }
                Action::Window(Window { side, fate, delay })
            }
        };
        let mut choice = self.draw_choice(offer.point, action, None);
        let has_victim = self.victim().is_some();
        if fault.kind == Deviation::Crash && (has_victim || self.rng.chance(1, 3)) {
            // The node is back, without its memory, while the earlier faults go on.
            choice.lasts = self.scope.durations[0];
            if has_victim {
                choice.lasts = restarts::draw_short(self.scope, &mut self.rng);
            }
            choice.takes_over = offer.must_take_over;
        } else {
            choice.takes_over = fault.takes_over && action.has_duration();
        }
        choice
    }

    #[inline]
    fn aimed_hit(&mut self, offer: &Offer) -> Option<Rule> {
        if let Some(place) = self.lagging.iter().position(|it| it.0 == offer.point) {
            return Some(self.lagging.swap_remove(place).1);
        }
        if self.aimed_eighths == 0 {
            return None;
        }
        let rule = self.aim(offer.class?)?;
        if !rule.hits(&mut self.rng) {
            return None;
        }
        match (offer.point, self.rng.below(rule.lag + 1)) {
            (Point::Step { node, number }, lag @ 1..) => {
                // A node waits for one fault at a time.
                self.lagging
                    .retain(|it| !matches!(it.0, Point::Step { node: of, .. } if of == node));
                self.lagging.push((Point::Step { node, number: number + lag }, rule));
                None
            }
            _ => Some(rule),
        }
    }

    #[inline]
    fn scattered_hit(&mut self, offer: &Offer) -> Option<Rule> {
        for rule in &self.scattered {
            if offer.kinds.has(rule.kind) && rule.hits(&mut self.rng) {
                return Some(*rule);
            }
        }
        None
    }

    #[inline]
    pub(crate) fn choose_tear(&mut self, point: Point) -> Option<Tear> {
        let rule = self.tears?;
        if self.budget == 0 || !rule.hits(&mut self.rng) {
            return None;
        }
        let limit = if self.rng.chance(3, 4) { 3 } else { 4 << self.rng.below(6) };
        let writes = self.rng.below(limit) as u32;
        // Steps with several writes are rare, and only these can leave half of their work.
        let spared_writes = if self.rng.chance(1, 2) { writes } else { 0 };
        let choice = self.draw_choice(point, Action::TornWrite(writes), rule.duration);
        Some(Tear { choice, spared_writes })
    }

    #[inline]
    pub(crate) fn on_applied(&mut self) {
        self.budget = self.budget.saturating_sub(1);
    }

    #[inline]
    fn draw_action(&mut self, kind: Deviation, offer: &Offer) -> Action {
        let rng = &mut self.rng;
        let all = Nodes::all(offer.nodes);
        let some = Nodes(all.0 & rng.next_u64());
        let distance = rng.between(1..offer.nodes.max(2) as u64) as usize;
        let peer = Nodes::one((offer.point.node().index() + distance) % offer.nodes);
        match kind {
            Deviation::Lose => Action::Lose,
            Deviation::Delay => Action::Delay,
            Deviation::Repeat => Action::Repeat,
            Deviation::Pause if rng.chance(1, 2) => Action::Stall,
            Deviation::Pause => Action::Pause,
            Deviation::Isolate => Action::Isolate,
            Deviation::Crash if offer.may_lose_disk && rng.chance(1, 4) => Action::LoseDisk,
            Deviation::Crash => match rng.below(16) {
                0 => Action::Outage(all),
                1 => Action::Outage(some),
                2..8 if offer.sends > 1 => {
                    Action::TornSend(rng.below((1 << offer.sends.min(63)) - 1))
                }
                _ => Action::Crash,
            },
            Deviation::Partition => Action::Partition(some),
            Deviation::Cut => match rng.below(5) {
                0 => Action::Cut(Direction::Outgoing, all),
                1 => Action::Cut(Direction::Incoming, all),
                2 => Action::Cut(Direction::Outgoing, peer),
                3 => Action::Cut(Direction::Incoming, peer),
                _ => Action::Cut(Direction::Both, peer),
            },
            Deviation::Disconnect => Action::Disconnect(peer),
            Deviation::SlowSync => Action::SlowSync,
            Deviation::Drift if rng.chance(1, 2) => Action::Drift(self.scope.max_drift_ppm),
            Deviation::Drift => Action::Drift(-self.scope.max_drift_ppm),
        }
    }

    #[inline]
    fn draw_choice(&mut self, point: Point, action: Action, usual: Option<Duration>) -> Choice {
        let lasts = if action.has_duration() { self.draw_length(usual) } else { Duration::ZERO };
        Choice::new(point, action, lasts)
    }

    #[inline]
    fn draw_length(&mut self, usual: Option<Duration>) -> Duration {
        let (usual, sixteenths) = if let Some(range) = &self.long_faults {
            (self.scope.longest(), self.rng.between(range.clone()))
        } else {
            let limit = 4 << self.rng.below(4);
            let usual = usual.unwrap_or_else(|| draw_duration(self.scope, &mut self.rng));
            (usual, self.rng.between(1..limit + 1))
        };
        (usual / 16).saturating_mul(sixteenths as u32)
    }
}

#[inline]
fn draw_duration(scope: &Scope, rng: &mut Rng) -> Duration {
    *rng.pick(&scope.durations).expect("there is a duration")
}

/// Draws up to seven kinds. A kind that is drawn twice is twice as frequent in the run.
#[inline]
fn draw_favourites(scope: &Scope, census: &Census, rng: &mut Rng) -> Vec<Deviation> {
    let mut lots = Vec::with_capacity(32);
    for kind in scope.kinds().iter() {
        let count = match kind {
            Deviation::Drift => 0,
            Deviation::SlowSync if !census.has_slow_syncs => 0,
            // Few processes notice it.
            Deviation::Disconnect => 1,
            // It has the most forms.
            Deviation::Crash => 5,
            _ => 2,
        };
        lots.resize(lots.len() + count, kind);
    }
    (0..rng.between(1..8)).filter_map(|_| rng.pick(&lots).copied()).collect()
}
