//! Explores every order of events in a small Raft cluster. It runs the real implementation, not a model.
//!
//! Simulated runs try thousands of such orders. This crate tries all of them, within bounds on servers,
//! terms, commands and crashes: messages arrive in any order, several times or never, election timers
//! expire at any time, and servers crash between two steps or between two writes of a step. Messages that
//! may precede the sync are sent even if the server then crashes.
//!
//! After each step, this crate checks the safety properties of figure 3 of the Raft paper. It also fails if a
//! server panics, refuses a message, or applies commands out of order.
//!
//! ```
//! use exhaustive::{Bounds, MAX_STATES, Verdict, explore};
//! use raft::Raft;
//!
//! let bounds = Bounds { terms: 1, commands: 1, ..Bounds::default() };
//! let report = explore::<Raft>(bounds, MAX_STATES, &mut |_| {}).unwrap();
//! assert!(matches!(report.verdict, Verdict::Holds));
//! assert_eq!(report.progress.states, 2_326);
//! ```
//!
//! `tests/exhaustive/README.md` describes the program `exhaustive` and its results. The module
//! [`groups`] explores shards that move, and `members.rs` servers that come and go.
//!
//! | | job | file |
//! |---|---|---|
//! | `Server`, `Event` | makes a step of one server | `server.rs` |
//! | `Network` | the messages in flight | `network.rs` |
//! | `Observation`, `History` | check the properties of figure 3 | `properties.rs` |
//! | `System`, `State`, `Action` | the whole system: possible events and their results | `system.rs` |
//! | `Interner` | stores each value once and numbers it | `interner.rs` |
//! | `search` | breadth-first search | `search.rs` |
//! | `explain` | shortens and describes a path to a failure | `counterexample.rs` |
//!
//! # States
//!
//! A server has few distinct states, but the system has very many (490 and 700,051 with one crash), because the
//! messages in flight depend on everything that was ever sent. So three kinds of values are stored
//! once and numbered: the state of a server, the messages in flight, and the history that the checks
//! need. A state of the system consists of a few such numbers. For each state of a server and each
//! event, the result is computed only once. States are compared in full, not by their hashes.
//!
//! # Reductions
//!
//! Three reductions leave out states without missing a failure.
//!
//! **Symmetry.** Servers that are in their initial state, have sent nothing and have never been leader
//! are interchangeable, so only the first of them acts. Proof: let `j` and `k` be two such servers.
//! Swapping their names in everything that happened so far leads to the same state. So whatever can
//! happen after `k` acts can also happen after `j` acts, with the names swapped. No property depends on
//! names. This requires a Raft that treats all names alike. For other implementations, turn symmetry off
//! ([`Bounds::symmetry`]).
//!
//! **Covering.** State `a` covers state `b` if the servers are in the same states, every message in
//! flight in `b` is also in flight in `a`, the bounds allow at least as many further events in `a`, and
//! `a` has all recorded facts of `b` that later events could contradict. Every event that is possible in
//! `b` is also possible in `a`, and the state that follows `a` covers the state that follows `b`. So any
//! failure after `b` also happens after `a`, in as many steps, and `b` need not be explored. This is the
//! usual search method for well-structured transition systems. Covering requires that every message that
//! was sent can still arrive at any later time ([`Bounds::in_flight`] is `None`).
//!
//! **Saturation.** A step that only sends messages leads to a state that covers the state before the
//! step. So all such steps are made at once, before a state is explored. A counterexample shows only
//! those steps that the failure needs.
//!
//! [`Bounds::covering`] turns covering and saturation on and off together. The program has `--no-symmetry` and
//! `--no-covering`. Three servers have these numbers of states:
//!
//! | bounds | no reduction | symmetry | and covering | and saturation |
//! |---|---|---|---|---|
//! | 1 term, 1 command | 443,764 | 190,987 | 19,920 | 2,326 |
//! | 2 terms, no commands, no heartbeats | not counted | 2,367,587 | 105,552 | 5,189 |
//!
//! The tests pin such numbers for small bounds, and compare those without covering with the results of stateright.
//!
//! # Limits
//!
//! - **Time.** All timers of a server expire together. So it never happens that a leader sends a
//!   heartbeat to only one follower, or that a candidate repeats its requests. (A repeated request would
//!   make no difference, because the first one is still in flight.) Liveness is not checked.
//! - **Settings.** Only the default [`Config`](raft::Config) is explored, without reads by `ReadIndex`.
//!   Servers never receive forged messages.
//! - **Lost messages.** With [`Bounds::in_flight`], each link keeps only its newest messages, and a
//!   server can't crash after the last write of a step but before its messages leave. (Without that
//!   bound, such a crash has the same effect as a crash after the step, if the messages never arrive.)
//! - **Skipped terms.** If a Raft skips terms, it can go beyond [`Bounds::terms`]. Election safety is
//!   not checked in the terms beyond the bound.
//! - **Other implementations.** Without a [`View`](raft::View), only election safety, state machine
//!   safety and the order of commands are checked. If an implementation's `Eq` compares times, the
//!   number of states is infinite. The `Eq` of [`raft::Raft`] ignores timers.

mod counterexample;
pub mod groups;
mod interner;
#[doc(hidden)]
pub mod members;
mod network;
mod plain;
mod properties;
mod search;
mod server;
mod system;

use harness::{Failure, Outcome};
use plain::Plain;
use raft::Consensus;
use raft::beyond::Extensions;
use std::fmt;
use std::hash::Hash;
use system::System;

/// The largest number of servers that can be explored.
pub const MOST_SERVERS: usize = 5;

/// The largest number of commands that can be proposed. They are named a to z.
pub const MOST_COMMANDS: u8 = 26;

/// A good limit for the number of states. A search with that many states needs about 1.5 GB of memory.
pub const MAX_STATES: usize = 20_000_000;

/// A Raft whose states and messages can be compared. Every such type implements this trait
/// automatically.
pub trait Explorable: Consensus<Message: Eq + Hash> + Eq + Hash {}

impl<C: Consensus<Message: Eq + Hash> + Eq + Hash> Explorable for C {}

/// What the search runs: an [`Explorable`] Raft as a [`Plain`] one, or one whose members change.
trait Explored: Explorable + Extensions {}

impl<C: Explorable + Extensions> Explored for C {}

/// Limits the events that are explored. `None` means no limit.
///
/// ```
/// use exhaustive::Bounds;
/// let bounds = Bounds { crashes: 1, heartbeats: Some(0), ..Bounds::default() };
/// assert_eq!(
///     bounds.to_string(),
///     "3 servers, terms up to 2, 1 command, 1 crash, no snapshots, no heartbeats",
/// );
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of servers, from 1 to [`MOST_SERVERS`].
    pub servers: u8,
    /// The highest term in which an election can start.
    pub terms: u8,
    /// The maximum number of commands proposed, at most [`MOST_COMMANDS`].
    pub commands: u8,
    /// The maximum number of crashes. A crashed server restarts at once. A later restart would make no
    /// difference, because a server that receives no events behaves like one that is down.
    pub crashes: u8,
    /// Whether one server may lose its disk. It then [takes part again](raft::prepare_to_rejoin). Only for
    /// [`raft::Raft`].
    pub lost_disk: bool,
    /// The maximum number of snapshots.
    pub snapshots: u8,
    /// The maximum number of elections started, by all servers together.
    pub elections: Option<u8>,
    /// The maximum number of heartbeat timeouts, of all leaders together.
    pub heartbeats: Option<u8>,
    /// The maximum number of messages in flight on each link, at least 1. If more are sent, the oldest
    /// are lost.
    pub in_flight: Option<u8>,
    /// Whether to leave out states that differ only in the names of servers that have done nothing yet.
    pub symmetry: bool,
    /// Whether to leave out a state if every failure that can follow it can also follow another state.
    /// Has no effect if `in_flight` is set.
    pub covering: bool,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            servers: 3,
            terms: 2,
            commands: 1,
            crashes: 0,
            lost_disk: false,
            snapshots: 0,
            elections: None,
            heartbeats: None,
            in_flight: None,
            symmetry: true,
            covering: true,
        }
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |number: u8, one: &str, many: &str| match number {
            0 => format!("no {many}"),
            1 => format!("1 {one}"),
            _ => format!("{number} {many}"),
        };
        write!(
            f,
            "{}, terms up to {}, {}, {}, {}",
            count(self.servers, "server", "servers"),
            self.terms,
            count(self.commands, "command", "commands"),
            count(self.crashes, "crash", "crashes"),
            count(self.snapshots, "snapshot", "snapshots"),
        )?;
        f.write_str(if self.lost_disk { ", 1 lost disk" } else { "" })?;
        if let Some(elections) = self.elections {
            write!(f, ", {}", count(elections, "election", "elections"))?;
        }
        if let Some(heartbeats) = self.heartbeats {
            write!(f, ", {}", count(heartbeats, "heartbeat", "heartbeats"))?;
        }
        if let Some(most) = self.in_flight {
            write!(f, ", {} in flight on each link", count(most, "message", "messages"))?;
        }
        f.write_str(if self.symmetry { "" } else { ", without symmetry" })?;
        f.write_str(if self.covering { "" } else { ", without covering" })
    }
}

/// How far a search has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of distinct states found.
    pub states: usize,
    /// The number of states explored. The other states are covered by another state, or not explored
    /// yet.
    pub explored: usize,
    /// The number of events tried, summed over all explored states.
    pub transitions: u64,
    /// The number of steps from the first state to the state being explored, without the steps that
    /// saturation adds.
    pub depth: usize,
}

/// The result of [`explore`].
#[derive(Clone, Debug)]
pub struct Report {
    /// Whether all properties hold.
    pub verdict: Verdict,
    /// How far the search came.
    pub progress: Progress,
    /// The number of distinct states of a single server.
    pub server_states: usize,
    /// The number of distinct steps of a single server.
    pub server_steps: usize,
}

/// Whether all properties hold.
#[derive(Clone, Debug)]
pub enum Verdict {
    /// All properties hold in every state within the bounds.
    Holds,
    /// The search gave up, because there are too many states. All properties hold in the states
    /// explored.
    Undecided,
    /// A property is violated.
    Violated(Counterexample),
}

/// A sequence of steps after which a property is violated.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The failure.
    pub failure: Failure,
    /// The steps, each as lines of text: first the event, then the server's trace notes.
    pub steps: Vec<Vec<String>>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, step) in (1..).zip(&self.steps) {
            for (line, text) in step.iter().enumerate() {
                let number = if line == 0 { format!("{number:>4}") } else { "    ".to_string() };
                writeln!(f, "{number} {text}")?;
            }
        }
        write!(f, "{}: {}", self.failure.property, self.failure.facts)
    }
}

/// Explores all states of a Raft cluster within `bounds`. Gives up if it finds more than `max_states`
/// states; [`MAX_STATES`] is a good limit. Calls `on_progress` from time to time.
///
/// # Errors
/// If a server can't start from an empty disk.
///
/// # Panics
/// If [`Bounds::servers`], [`Bounds::commands`] or [`Bounds::in_flight`] is out of its range.
pub fn explore<C: Explorable>(
    bounds: Bounds,
    max_states: usize,
    on_progress: &mut dyn FnMut(Progress),
) -> Outcome<Report> {
    assert!((1..=MOST_SERVERS).contains(&bounds.servers.into()), "{bounds:?}");
    assert!(bounds.commands <= MOST_COMMANDS, "{bounds:?}");
    assert!(bounds.in_flight != Some(0), "{bounds:?}");
    let mut system = System::<Plain<C>>::new(bounds)?;
    let covering = bounds.covering && bounds.in_flight.is_none();
    Ok(search::search(&mut system, covering, max_states, on_progress))
}
