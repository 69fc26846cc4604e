//! Explores every order of events while slots move between groups and a client writes.
//!
//! Unlike in `shardkv`, each slot moves on its own and has a number that grows with each move, sessions stay with their
//! groups, and groups forget sessions. These are the rules of `kvraft_store::sharding`.
//! Only [`kvraft_store::handover`] is real code.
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
#[doc(hidden)]
pub mod clerk;
mod client;
mod group;
mod search;
mod state;

pub use bounds::{Bounds, Rule};

use crate::{Progress, Verdict};
use state::State;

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
    search::search(State::first(), bounds, max_states, on_progress)
}
