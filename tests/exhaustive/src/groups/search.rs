//! A breadth-first search over the states of a model of groups.

use crate::interner::Interner;
use crate::{Counterexample, Progress, Verdict};
use harness::Outcome;
use std::hash::Hash;

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct State<G, N, C> {
    pub groups: G,
    pub network: N,
    pub client: C,
}

/// A field of a [`State`].
pub(crate) trait Part: Clone + Default + Eq + Hash {}

impl<T: Clone + Default + Eq + Hash> Part for T {}

/// The steps from a state, within bounds of type `B`.
pub(crate) trait Model<B>: Sized {
    type Event: Copy;

    /// Returns all that can happen next.
    fn events(&self, bounds: B) -> Vec<Self::Event>;

    /// Returns the state after an event, or the violated property.
    fn after(&self, bounds: B, event: Self::Event) -> Outcome<Self>;

    /// Describes an event that follows this state.
    fn describe(&self, bounds: B, event: Self::Event) -> String;
}

/// The states found so far. Many have the same parts, so each part is stored once.
#[derive(Default)]
struct Found<G, N, C> {
    states: Interner<[u32; 3]>,
    groups: Interner<G>,
    networks: Interner<N>,
    clients: Interner<C>,
    /// For each state, the one from which it was reached, and the place of the event among
    /// those of that state.
    origins: Vec<(u32, u32)>,
}

impl<G: Part, N: Part, C: Part> Found<G, N, C> {
    fn add(&mut self, State { groups, network, client }: State<G, N, C>, origin: (u32, u32)) {
        let parts =
            [self.groups.add(groups).0, self.networks.add(network).0, self.clients.add(client).0];
        if self.states.add(parts).1 {
            self.origins.push(origin);
        }
    }

    fn get(&self, number: u32) -> State<G, N, C> {
        let [groups, network, client] = *self.states.get(number);
        State {
            groups: self.groups.get(groups).clone(),
            network: self.networks.get(network).clone(),
            client: self.clients.get(client).clone(),
        }
    }

    /// Describes the events up to one of a state.
    fn path<B: Copy>(&self, bounds: B, last: (u32, u32)) -> Vec<Vec<String>>
    where
        State<G, N, C>: Model<B>,
    {
        let earlier = |(state, _): &(u32, u32)| (*state > 0).then(|| self.origins[*state as usize]);
        let path: Vec<_> = std::iter::successors(Some(last), earlier).collect();
        let describe = |(state, event): (u32, u32)| {
            let state = self.get(state);
            vec![state.describe(bounds, state.events(bounds)[event as usize])]
        };
        path.into_iter().rev().map(describe).collect()
    }
}

/// Explores the states that follow `first`, unless there are more than `max_states`.
pub(crate) fn search<G: Part, N: Part, C: Part, B: Copy>(
    first: State<G, N, C>,
    bounds: B,
    max_states: usize,
    on_progress: &mut dyn FnMut(Progress),
) -> (Verdict, Progress)
where
    State<G, N, C>: Model<B>,
{
    let mut found = Found::default();
    found.add(first, (0, 0));
    let mut progress = Progress { states: 1, explored: 0, transitions: 0, depth: 0 };
    let mut level_end = 1;
    while progress.explored < progress.states {
        if progress.states > max_states {
            return (Verdict::Undecided, progress);
        }
        if progress.explored == level_end {
            (progress.depth, level_end) = (progress.depth + 1, progress.states);
        }
        if progress.explored.is_multiple_of(1 << 18) {
            on_progress(progress);
        }
        let number = progress.explored as u32;
        let state = found.get(number);
        for (place, event) in (0..).zip(state.events(bounds)) {
            progress.transitions += 1;
            match state.after(bounds, event) {
                Ok(next) if next == state => {}
                Ok(next) => found.add(next, (number, place)),
                Err(failure) => {
                    let steps = found.path(bounds, (number, place));
                    return (Verdict::Violated(Counterexample { failure, steps }), progress);
                }
            }
        }
        (progress.explored, progress.states) = (progress.explored + 1, found.states.len());
    }
    (Verdict::Holds, progress)
}
