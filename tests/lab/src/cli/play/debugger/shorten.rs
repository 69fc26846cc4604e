//! Removes the steps that a failure doesn't need.
//!
//! The script's own steps come first, such as "elect n2": they adapt to any state, so whole terms
//! can go. The remaining ones are then split into timeouts and deliveries, and shortened again.

use super::player::{Player, Settings};
use harness::internal::Action;
use harness::panics::PANIC;
use harness::{ENDLESS, Failure};
use labrpc::{Kind, Trace};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The search ends when its servers have handled this many events. A limit on time would make the
/// result depend on the machine.
const MAX_EVENTS: u64 = 5_000_000;

/// What an attempt costs if it hangs, and so leaves busy threads behind.
const HANG_EVENTS: u64 = MAX_EVENTS / 3;

/// Up to this many steps, the search also removes each pair of steps.
const MAX_STEPS_FOR_PAIRS: usize = 60;

/// Identifies a message while steps are removed, which changes its number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Origin {
    from: usize,
    to: usize,
    is_request: bool,
    /// The step that sent it.
    step: usize,
    /// How many such messages that step had sent before.
    position: usize,
}

/// How an attempt finds the message of a step. If there is none, it leaves the step out.
#[derive(Clone, Copy)]
enum Lookup {
    Number,
    SameOrigin,
    /// If the message wasn't sent, takes the previous one of its link and kind.
    SameOrEarlier,
}

#[derive(Default)]
struct Run {
    steps: Vec<Action>,
    /// The simple steps that each step consisted of.
    parts: Vec<Vec<Action>>,
    /// The origin of each message.
    origins: Vec<Origin>,
    events: u64,
}

pub(crate) struct Shortened {
    pub steps: Vec<Action>,
    /// The number of simple steps in the whole run.
    pub original_length: usize,
    /// False if the search has reached its limit.
    pub is_minimal: bool,
}

/// Returns `None` if the steps alone don't lead to the failure.
pub(crate) fn shorten(
    settings: Settings,
    steps: &[Action],
    failure: &Failure,
) -> Option<Shortened> {
    let mut search = Search { settings, failure, best: Arc::default(), events: 0 };
    if !search.try_steps(steps.to_vec()) {
        return None;
    }
    let original_length = search.best.parts.iter().map(Vec::len).sum();
    search.minimize();
    let best = Arc::clone(&search.best);
    if !search.try_steps(best.parts.concat())
        && let Some((last, before)) = best.steps.split_last()
    {
        // The last step has failed as a whole, like an election that a candidate should win.
        let mut steps = best.parts[..before.len()].concat();
        steps.push(last.clone());
        search.try_steps(steps);
    }
    search.minimize();
    let is_minimal = search.events < MAX_EVENTS;
    Some(Shortened { steps: search.best.steps.clone(), original_length, is_minimal })
}

/// Returns the property of a failure, and the place of a panic.
fn identity(failure: &Failure) -> (&str, Option<&str>) {
    if failure.property != PANIC {
        return (&failure.property, None);
    }
    (PANIC, failure.facts.split(": ").find(|it| it.starts_with("at ")))
}

struct Search<'a> {
    settings: Settings,
    failure: &'a Failure,
    best: Arc<Run>,
    events: u64,
}

impl Search<'_> {
    fn minimize(&mut self) {
        let mut size = self.best.steps.len() / 2;
        while size > 1 {
            self.remove_chunks(size);
            size = size.min(self.best.steps.len()) / 2;
        }
        while self.remove_chunks(1) || self.remove_pair() {}
    }

    /// Tries to remove each chunk of this size, from the end. Returns whether it removed any.
    fn remove_chunks(&mut self, size: usize) -> bool {
        let before = self.best.steps.len();
        let mut end = before;
        while end > 0 {
            let chunk = end.saturating_sub(size)..end;
            self.try_without(&|at| chunk.contains(&at));
            end = chunk.start.min(self.best.steps.len());
        }
        self.best.steps.len() < before
    }

    /// Some steps can go only together, such as two timeouts that keep two terms equal.
    fn remove_pair(&mut self) -> bool {
        let length = self.best.steps.len();
        if length > MAX_STEPS_FOR_PAIRS {
            return false;
        }
        for second in 0..length {
            for first in 0..second {
                if self.try_without(&|at| at == first || at == second) {
                    return true;
                }
            }
        }
        false
    }

    fn try_without(&mut self, is_removed: &dyn Fn(usize) -> bool) -> bool {
        if self.events >= MAX_EVENTS {
            return false;
        }
        let all = self.best.steps.iter().cloned().enumerate();
        let kept: Vec<_> = all.filter(|(at, _)| !is_removed(*at)).collect();
        self.attempt(kept.clone(), Lookup::SameOrigin) || self.attempt(kept, Lookup::SameOrEarlier)
    }

    fn try_steps(&mut self, steps: Vec<Action>) -> bool {
        self.attempt(steps.into_iter().enumerate().collect(), Lookup::Number)
    }

    /// Makes steps, which come with their places in the best run. Keeps the new run if it has the
    /// same failure, and returns whether it has.
    fn attempt(&mut self, steps: Vec<(usize, Action)>, lookup: Lookup) -> bool {
        let best = Arc::clone(&self.best);
        let (run, outcome) = self.settings.run::<Run>(Trace::off(), move |lab, run| {
            let (mut player, mut numbers) = (Player::new(lab), BTreeMap::new());
            for (place, step) in steps {
                let Some(step) = lookup.translate(step, &best.origins, &numbers) else { continue };
                if player.check(&step).is_err() {
                    continue;
                }
                let outcome = player.step(&step);
                let run = &mut *run.lock();
                for sent in player.sent_since(run.origins.len()) {
                    let (from, to) = (sent.from(), sent.to());
                    let is_request = sent.message.kind() == Kind::Request;
                    let mut origin = Origin { from, to, is_request, step: place, position: 0 };
                    while numbers.contains_key(&origin) {
                        origin.position += 1;
                    }
                    numbers.insert(origin, sent.number);
                    run.origins.push(Origin { step: run.steps.len(), ..origin });
                }
                run.steps.push(step);
                run.parts.push(player.take_parts());
                run.events = player.lab.cluster().totals().steps;
                outcome?;
            }
            Ok(())
        });
        self.events += run.events;
        let Err(failure) = outcome else { return false };
        if failure.property == ENDLESS {
            self.events += HANG_EVENTS;
        }
        let is_same = identity(&failure) == identity(self.failure);
        if is_same {
            self.best = Arc::new(run);
        }
        is_same
    }
}

impl Lookup {
    /// Gives the message of a step the number that it has in the new run.
    fn translate(
        self,
        mut step: Action,
        old: &[Origin],
        new: &BTreeMap<Origin, usize>,
    ) -> Option<Action> {
        if let Action::Deliver(number) | Action::DeliverWithAnswers(number) = &mut step {
            *number = match self {
                Self::Number => *number,
                Self::SameOrigin => *new.get(&old[*number])?,
                Self::SameOrEarlier => {
                    let origin = old[*number];
                    *new.range(Origin { step: 0, position: 0, ..origin }..=origin).next_back()?.1
                }
            };
        }
        Some(step)
    }
}
