//! Shortens the path to a failure and describes its steps.

use super::system::{Action, State, System};
use super::{Counterexample, Explored};
use harness::Failure;

/// Describes a path to a failure. `is_saturated` says whether the search made all silent steps (those
/// that only send messages) before each action.
///
/// Adds these silent steps to the path. Then removes each step without which the same property still
/// fails.
pub(crate) fn explain<C: Explored>(
    system: &mut System<C>,
    mut path: Vec<Action>,
    mut failure: Failure,
    is_saturated: bool,
) -> Counterexample {
    if is_saturated {
        path = add_silent_steps(system, path);
    }
    let mut at = path.len();
    while at > 0 {
        at -= 1;
        let mut shorter = path.clone();
        shorter.remove(at);
        let again = replay(system, &shorter).filter(|again| again.property == failure.property);
        if let Some(again) = again {
            (path, failure) = (shorter, again);
            at = path.len();
        }
    }
    let (mut state, mut steps) = (system.first(), Vec::new());
    for action in path {
        steps.push(system.describe(&state, action));
        state = after(system, &state, action);
    }
    Counterexample { failure, steps }
}

/// Adds all silent steps before each action. A silent step can't wait until its message is needed,
/// because the sender may have changed or crashed by then.
fn add_silent_steps<C: Explored>(system: &mut System<C>, path: Vec<Action>) -> Vec<Action> {
    let (mut state, mut complete) = (system.first(), Vec::new());
    for action in path {
        loop {
            let silent = system.silent(&state);
            if silent.is_empty() {
                break;
            }
            for (step, _) in silent {
                complete.push(step);
                state = after(system, &state, step);
            }
        }
        complete.push(action);
        state = after(system, &state, action);
    }
    complete
}

/// Returns the state after an action, or `state` if a property is violated. Only the last action of a path
/// violates one.
fn after<C: Explored>(system: &mut System<C>, state: &State, action: Action) -> State {
    system.next(state, action).unwrap_or(*state)
}

/// Returns the failure of the last action, if all actions are possible and no earlier action fails.
fn replay<C: Explored>(system: &mut System<C>, path: &[Action]) -> Option<Failure> {
    let mut state = system.first();
    for (at, &action) in path.iter().enumerate() {
        if !system.is_possible(&state, action) {
            return None;
        }
        match system.next(&state, action) {
            Ok(next) => state = next,
            Err(failure) => return (at + 1 == path.len()).then_some(failure),
        }
    }
    None
}
