//! Explores every order of events while slots move between groups and a client writes.
//!
//! Unlike in `shardkv`, each slot moves on its own and has a number that grows with each move, sessions stay with their
//! groups, and groups forget sessions. These are the rules of `kvraft_groups`.
//! Only [`kvraft::handover`] is real code.
//! The rest is a model, in which a group applies a log entry in one step. Each [`Rule`] can be left out, to see what it prevents.
//!
//! A group may answer that it doesn't know the outcome of a write only if it has forgotten sessions, or if a session of `ONCE` is
//! older than the slot's last move. Writes to different slots have no order: one that the gateway has given up can take effect
//! after the client's next one.
//!
//! The model leaves out progress, reads, slots that move in parts, full disks, backups, a limit for counts that clients name, and
//! groups that are lost for good. With all rules, the properties hold within these bounds:
//!
//! | options | states |
//! |---|---|
//! | `--moves 4 --others 2` | 5,903,512 |
//! | `--slots 2 --moves 2` | 2,610,729 |
//! | `--groups 3` | 2,148,019 |
//! | `--old-leader` | 2,083,494 |
//! | `--once --groups 3 --slots 2` | 793,897 |
//! | `--once --groups 3 --moves 4 --writes 3 --others 2` | 1,535,458 |
//!
//! ```
//! use exhaustive::Verdict;
//! use exhaustive::groups::{Bounds, Rule, explore};
//!
//! let bounds = Bounds { moves: 1, writes: 1, ..Bounds::default() };
//! assert!(matches!(explore(bounds, 100_000, &mut |_| {}).0, Verdict::Holds));
//! let bounds = Bounds { without: Some(Rule::InstallOnce), ..bounds };
//! assert!(matches!(explore(bounds, 100_000, &mut |_| {}).0, Verdict::Violated(_)));
//! ```

mod bounds;
mod client;
mod group;
mod state;

pub use bounds::{Bounds, Rule};

use crate::interner::Interner;
use crate::{Counterexample, Progress, Verdict};
use client::Client;
use state::{Groups, Network, State};

/// The states found so far. Many have the same parts, so each part is stored once.
#[derive(Default)]
struct Found {
    states: Interner<[u32; 3]>,
    groups: Interner<Groups>,
    networks: Interner<Network>,
    clients: Interner<Client>,
    /// For each state, the one from which it was reached, and the place of the event among those of that state.
    origins: Vec<(u32, u32)>,
}

impl Found {
    fn add(&mut self, State { groups, network, client }: State, origin: (u32, u32)) {
        let parts =
            [self.groups.add(groups).0, self.networks.add(network).0, self.clients.add(client).0];
        if self.states.add(parts).1 {
            self.origins.push(origin);
        }
    }

    fn get(&self, number: u32) -> State {
        let [groups, network, client] = *self.states.get(number);
        State {
            groups: *self.groups.get(groups),
            network: self.networks.get(network).clone(),
            client: self.clients.get(client).clone(),
        }
    }

    /// Describes the events up to one of a state.
    fn path(&self, bounds: Bounds, last: (u32, u32)) -> Vec<Vec<String>> {
        let earlier = |(state, _): &(u32, u32)| (*state > 0).then(|| self.origins[*state as usize]);
        let path: Vec<_> = std::iter::successors(Some(last), earlier).collect();
        let describe = |(state, event): (u32, u32)| {
            let state = self.get(state);
            vec![state.describe(bounds, state.events(bounds)[event as usize])]
        };
        path.into_iter().rev().map(describe).collect()
    }
}

/// Explores all states within `bounds`, breadth first, so no counterexample is shorter than the one that it finds. Gives up
/// if there are more than `max_states`. Calls `on_progress` from time to time.
///
/// # Panics
/// If a bound is out of its range.
pub fn explore(
    bounds: Bounds,
    max_states: usize,
    on_progress: &mut dyn FnMut(Progress),
) -> (Verdict, Progress) {
    assert!(bounds.are_valid(), "{bounds:?}");
    let mut found = Found::default();
    found.add(State::first(), (0, 0));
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
