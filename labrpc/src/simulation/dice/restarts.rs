//! Draws the faults that meet a crash or a restart.
//!
//! Many bugs of recovery need a message from an earlier life of a node. A random delay rarely ends
//! just after a restart, and rarely hits the last messages of a node that has crashed.

use crate::id::NodeId;
use crate::rng::Rng;
use crate::simulation::case::{Action, Choice};
use crate::simulation::offer::{Census, Class, Moment, Offer};
use crate::simulation::scope::{Deviation, Scope};
use Deviation::{Crash, Delay, Lose, Repeat};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Plan {
    /// Nodes crash after steps that are rare without faults, such as a vote. The messages of these
    /// steps are late or lost, so they outlast what their sender remembers of them.
    RareSteps,
    /// One node crashes again and again, in a chain whose other faults hit its peers. After each
    /// restart, it gets messages that were meant for its last life.
    Victim,
    Both,
}

/// Gives one in `rarity` of the messages at a moment a fault of one of these kinds.
struct MessageRule {
    moment: Moment,
    kinds: &'static [Deviation],
    rarity: u32,
}

pub(crate) struct Restarts {
    messages: Vec<MessageRule>,
    /// A bit for each class of steps after which a node crashes, if the class is rare.
    fatal_classes: u128,
    /// One in this many of these steps is hit.
    rarity: u32,
    /// The node that crashes again and again.
    pub victim: Option<NodeId>,
}

impl Restarts {
    /// Draws the rules, or `None` for a seed that doesn't aim at restarts.
    #[inline]
    pub(crate) fn draw(scope: &Scope, nodes: usize, seed: u64) -> Option<Self> {
        let mut rng = Rng::stream(seed, [u64::MAX, 3, 0]);
        if !scope.kinds().has(Crash) || !rng.chance(2, 5) {
            return None;
        }
        let mut rules = Self { messages: Vec::new(), fatal_classes: 0, rarity: 1, victim: None };
        let plan = pick(
            &[Plan::RareSteps, Plan::RareSteps, Plan::Both, Plan::Victim, Plan::Victim],
            &mut rng,
        );
        if plan != Plan::Victim {
            rules.fatal_classes = u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64());
            rules.rarity = pick(&[1, 1, 2, 4], &mut rng);
            let kinds: [&[_]; 3] = [&[Delay], &[Delay, Delay, Lose], &[Delay, Lose]];
            let (kinds, rarity) = (pick(&kinds, &mut rng), pick(&[1, 1, 1, 2], &mut rng));
            rules.messages.push(MessageRule { moment: Moment::AfterCrash, kinds, rarity });
        }
        if plan != Plan::RareSteps {
            let ids = (0..nodes).map(|it| NodeId::new(it as u16));
            let victims: Vec<_> = ids.filter(|it| scope.includes(*it)).collect();
            rules.victim = Some(*rng.pick(&victims)?);
            let kinds: &[_] = if rng.chance(3, 4) { &[Repeat] } else { &[Repeat, Delay] };
            let mut rarity = 1;
            if rng.chance(1, 4) {
                rarity = pick(&[1, 3, 9], &mut rng);
                rules.messages.push(MessageRule { moment: Moment::Usual, kinds, rarity });
            }
            rules.messages.push(MessageRule { moment: Moment::AfterBoot, kinds, rarity });
        }
        if rng.chance(1, 2) {
            // Then fewer nodes know what a crash destroys.
            let rarity = pick(&[3, 6, 12], &mut rng);
            rules.messages.push(MessageRule { moment: Moment::Usual, kinds: &[Lose], rarity });
        }
        Some(rules)
    }

    #[inline]
    pub(crate) fn choose(
        &self,
        offer: &Offer,
        scope: &Scope,
        census: &Census,
        rng: &mut Rng,
    ) -> Option<Choice> {
        if offer.kinds.has(Crash) {
            let is_hit = self.is_fatal(offer, census) && rng.chance(1, self.rarity);
            return is_hit.then(|| Choice::new(offer.point, Action::Crash, draw_short(scope, rng)));
        }
        let sixteenths = |count: u64| (scope.longest() / 16).saturating_mul(count as u32);
        for rule in self.messages.iter().filter(|it| it.moment == offer.moment) {
            let kind = pick(rule.kinds, rng);
            if !offer.kinds.has(kind) || !rng.chance(1, rule.rarity) {
                continue;
            }
            let (action, lasts) = if kind == Lose {
                (Action::Lose, Duration::ZERO)
            } else if rule.moment == Moment::AfterCrash {
                let limit = 2 << rng.below(5);
                (Action::Delay, sixteenths(rng.between(1..limit + 1)))
            } else if self.victim == Some(offer.point.node()) {
                let lag = if rng.chance(3, 4) { Duration::ZERO } else { draw_short(scope, rng) };
                let action =
                    if kind == Delay { Action::DelayToRestart } else { Action::RepeatAtRestart };
                (action(lag), sixteenths(32))
            } else {
                continue;
            };
            return Some(Choice::new(offer.point, action, lasts));
        }
        None
    }

    /// A node that crashes at each step of its recovery would never get further.
    #[inline]
    fn is_fatal(&self, offer: &Offer, census: &Census) -> bool {
        let Some(class @ Class(bit)) = offer.class else { return false };
        let is_chosen = self.fatal_classes >> bit & 1 == 1 && census.is_rare(class);
        is_chosen && offer.sends > 0 && offer.moment == Moment::Usual
    }
}

/// Draws a time in which other nodes don't notice a crash.
#[inline]
pub(super) fn draw_short(scope: &Scope, rng: &mut Rng) -> Duration {
    (scope.durations[0] / 16).saturating_mul(rng.between(1..17) as u32)
}

#[inline]
fn pick<T: Copy>(options: &[T], rng: &mut Rng) -> T {
    *rng.pick(options).expect("there is an option")
}
