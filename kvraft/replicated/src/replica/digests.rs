//! The digests that a server makes of its own state and replies. [`comparison`](super::comparison)
//! compares them with those of the other servers.
//!
//! All servers must hash their states after the same entry. Each *round* of cluster time begins at
//! the same entry for all of them. The *rank* of a round is the number of zero bits at the end of
//! its number. A server that can't take part in each round takes those of a higher rank, so any two
//! servers have rounds in common.

use super::machine::Machine;
use crate::state::digest::{self, Budget, Shapes};
use crate::state::frozen::{Frozen, Garbage};
use serde::Serialize;
use std::collections::VecDeque;
use std::time::Duration;

const ROUND_SECONDS: u64 = 10;

/// The pause between two digests of a state, for each byte that isn't in tables.
const PAUSE_PER_BYTE: Duration = Duration::from_micros(1);

/// Copying a root and hashing the copy takes about this many times as long as hashing it.
const COST_OF_COPY: usize = 4;

/// How much of the rows is hashed in one step.
const STEP: Budget = Budget(512 << 10);

/// How many digests of replies a server keeps. Another server may be this many operations behind.
pub(crate) const MAX_REPLIES: usize = 1 << 16;

/// How many digests of states a server keeps.
pub(crate) const MAX_STATES: usize = 16;

#[derive(Default)]
pub(crate) struct OwnDigests {
    /// False if there is no other server.
    pub is_on: bool,
    /// `None` once a snapshot has replaced the initial state.
    pub initial: Option<u64>,
    /// The latest ones, each with the index of its entry, in order.
    pub replies: VecDeque<(u64, u32)>,
    pub states: VecDeque<(u64, u64)>,
    pub shapes: Shapes,
    /// How many digests of each kind have been made.
    pub reply_count: u64,
    pub state_count: u64,
    /// Whether a hashed state had a table.
    pub has_tables: bool,
    /// The count of changes for which the last of `states` holds.
    hashed_changes: Option<u64>,
    /// The work for the last state, without its tables.
    root_cost: usize,
    hashing: Option<Hashing>,
}

/// A state whose rows are hashed over several steps.
struct Hashing {
    state: Frozen,
    index: u64,
    changes: u64,
    rank: u32,
}

impl OwnDigests {
    pub(crate) fn set_initial(&mut self, machine: &impl Serialize) {
        if let Ok(found) = digest::of_state(machine, Budget::UNLIMITED) {
            (self.initial, self.has_tables) = (found.digest, found.has_tables);
        }
    }

    pub(crate) fn on_load(&mut self, garbage: &mut Garbage) {
        self.initial = None;
        self.give_up(garbage);
    }

    pub(crate) fn on_reply(&mut self, index: u64, reply: &impl Serialize) {
        if self.is_on
            && let Ok(digest) = digest::of_reply(reply, &mut self.shapes)
        {
            if self.replies.len() == MAX_REPLIES {
                self.replies.pop_front();
            }
            self.replies.push_back((index, digest as u32));
            self.reply_count += 1;
        }
    }

    /// Returns how long to wait after a state was hashed. The server does nothing else while it
    /// hashes all that isn't in tables.
    pub(crate) fn pause(&self) -> Duration {
        PAUSE_PER_BYTE * u32::try_from(self.root_cost).unwrap_or(u32::MAX)
    }

    /// Returns the highest rank of the rounds that begin between two times, if this server takes
    /// part in that round.
    pub(crate) fn rank_of_round(&self, before: Duration, now: Duration) -> Option<u32> {
        let [last, next] = [before, now].map(|time| time.as_secs() / ROUND_SECONDS);
        let rank = (last ^ next).checked_ilog2()?;
        let has_time = self.pause().as_secs() / ROUND_SECONDS < 1 << rank;
        let is_free = self.hashing.as_ref().is_none_or(|it| it.rank <= rank);
        (self.is_on && has_time && is_free).then_some(rank)
    }

    /// Begins to hash the state after the entry `index`. The work for an earlier state isn't lost,
    /// because the tables remember it.
    pub(crate) fn on_round(
        &mut self,
        machine: &impl Serialize,
        index: u64,
        changes: u64,
        rank: u32,
        garbage: &mut Garbage,
    ) {
        self.give_up(garbage);
        self.begin(machine, index, changes, rank);
    }

    /// Begins to hash a state that has stayed the same for a while. Idle servers have the same one.
    pub(crate) fn on_idle(&mut self, machine: &impl Serialize, index: u64, changes: u64) {
        if self.hashing.is_none() && !self.has_state(index) {
            self.begin(machine, index, changes, 0);
        }
    }

    pub(crate) fn has_state(&self, index: u64) -> bool {
        self.states.back().is_some_and(|(last, _)| *last == index)
    }

    /// A state that can't be encoded has no digest. Its snapshots report that.
    fn begin(&mut self, machine: &impl Serialize, index: u64, changes: u64, rank: u32) {
        if let Some(&(_, digest)) = self.states.back()
            && self.hashed_changes == Some(changes)
        {
            return self.add_state(index, changes, digest);
        }
        let Ok(found) = digest::of_state(machine, STEP) else { return };
        self.root_cost = found.cost;
        self.has_tables |= found.has_tables;
        if let Some(digest) = found.digest {
            self.add_state(index, changes, digest);
        } else if let Ok(state) = Frozen::new(machine) {
            self.hashing = Some(Hashing { state, index, changes, rank });
        }
    }

    pub(crate) fn is_hashing(&self) -> bool {
        self.hashing.is_some()
    }

    /// Hashes some rows.
    pub(crate) fn work<M: Machine>(&mut self, garbage: &mut Garbage) {
        let Some(Hashing { state, index, changes, .. }) = &mut self.hashing else { return };
        let (index, changes, mut budget) = (*index, *changes, STEP);
        if let Ok(false) = state.hash_rows(&mut budget) {
            return;
        }
        let digest = state.thaw::<M>().and_then(|machine| digest::of(&machine));
        // The root now has the rows of the tables within `flatten`.
        self.root_cost = self.root_cost.max(state.root.len() * COST_OF_COPY);
        if let Ok(digest) = digest {
            self.add_state(index, changes, digest);
        }
        self.give_up(garbage);
    }

    fn give_up(&mut self, garbage: &mut Garbage) {
        if let Some(hashing) = self.hashing.take() {
            garbage.add(hashing.state);
        }
    }

    fn add_state(&mut self, index: u64, changes: u64, digest: u64) {
        if self.has_state(index) {
            return;
        }
        if self.states.len() == MAX_STATES {
            self.states.pop_front();
        }
        self.states.push_back((index, digest));
        self.state_count += 1;
        self.hashed_changes = Some(changes);
    }
}
