//! A breadth-first search over the states of the system.

use super::counterexample;
use super::interner::{Interner, Memo};
use super::system::{Action, State, System};
use super::{Explored, MOST_SERVERS, Progress, Report, Verdict};
use harness::Failure;

/// The states found so far, in the order in which they were found. A state takes 28 bytes, its origin
/// 4, and its slots in the hash table 5 to 11.
#[derive(Default)]
struct Found {
    states: Interner<State>,
    /// For each state, the number of the state from which it was reached.
    origins: Vec<u32>,
    /// The numbers of the states that no other state covers, grouped by the states of the servers.
    /// `None` if covering is turned off.
    uncovered: Option<Memo<[u32; MOST_SERVERS], Vec<u32>>>,
    /// For each state, whether a later state covers it.
    is_covered: Vec<bool>,
}

impl Found {
    /// Adds a state, unless it is already known or another state covers it.
    fn add<C: Explored>(&mut self, system: &System<C>, state: State, origin: u32) {
        let Self { states, origins, uncovered, is_covered } = self;
        let Some(uncovered) = uncovered else {
            if states.add(state).1 {
                origins.push(origin);
                is_covered.push(false);
            }
            return;
        };
        let uncovered = uncovered.entry(state.servers).or_default();
        if uncovered.iter().any(|&other| system.covers(states.get(other), &state)) {
            return;
        }
        uncovered.retain(|&other| {
            let covered = system.covers(&state, states.get(other));
            is_covered[other as usize] |= covered;
            !covered
        });
        let (number, is_new) = states.add(state);
        assert!(is_new, "a known state covers itself");
        uncovered.push(number);
        origins.push(origin);
        is_covered.push(false);
    }
}

/// Explores the states of a system until a property is violated or more than `max_states` states are found.
pub(crate) fn search<C: Explored>(
    system: &mut System<C>,
    covering: bool,
    max_states: usize,
    on_progress: &mut dyn FnMut(Progress),
) -> Report {
    let mut found = Found { uncovered: covering.then(Memo::default), ..Found::default() };
    found.add(system, system.first(), 0);
    let mut progress = Progress { states: 1, explored: 0, transitions: 0, depth: 0 };
    let (mut at, mut level_end) = (0_usize, 1);
    let verdict = loop {
        progress.states = found.states.len();
        if at == progress.states {
            break Verdict::Holds;
        }
        if progress.states > max_states {
            break Verdict::Undecided;
        }
        if at == level_end {
            progress.depth += 1;
            level_end = progress.states;
        }
        if !found.is_covered[at] {
            if progress.explored.is_multiple_of(1 << 14) {
                on_progress(progress);
            }
            progress.explored += 1;
            let explored = explore_state(system, &mut found, at as u32, &mut progress.transitions);
            if let Err((action, failure)) = explored {
                let path = path_to(system, &found, at as u32, action);
                break Verdict::Violated(counterexample::explain(system, path, failure, covering));
            }
        }
        at += 1;
    };
    let (server_states, server_steps) = system.sizes();
    Report { verdict, progress, server_states, server_steps }
}

/// Adds all states that can directly follow state `number`.
fn explore_state<C: Explored>(
    system: &mut System<C>,
    found: &mut Found,
    number: u32,
    transitions: &mut u64,
) -> Result<(), (Action, Failure)> {
    let state = *found.states.get(number);
    for action in system.actions(&state) {
        *transitions += 1;
        let mut next = system.next(&state, action).map_err(|failure| (action, failure))?;
        if next == state {
            continue;
        }
        if found.uncovered.is_some() {
            next = system.saturate(&next);
        }
        found.add(system, next, number);
    }
    Ok(())
}

/// Returns the actions from the first state to state `number`, followed by `last`.
fn path_to<C: Explored>(
    system: &mut System<C>,
    found: &Found,
    mut number: u32,
    last: Action,
) -> Vec<Action> {
    let mut path = vec![last];
    while number != 0 {
        let origin = found.origins[number as usize];
        let (from, to) = (*found.states.get(origin), *found.states.get(number));
        let all = system.actions(&from);
        let leads_there = |action: &Action| {
            let next = system.next(&from, *action).ok();
            let is_saturated = found.uncovered.is_some();
            next.map(|it| if is_saturated { system.saturate(&it) } else { it }) == Some(to)
        };
        path.push(all.into_iter().find(leads_there).expect("an action led from here to there"));
        number = origin;
    }
    path.reverse();
    path
}
