//! The keys that a client watches, and whether its transactions keep failing.

use kvraft_store::ask_for_turn;
use kvraft_store::{Command, MIN_WATCHED, OVERHEAD, Response};
use labgob::Bytes;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::mem;
use std::time::Duration;

/// After this many failed transactions in a row, a client asks the leader for a turn.
const FAILURES_BEFORE_TURN: u32 = 3;

/// The length of the first turn. It doubles with each further failure, up to the leader's limit.
const FIRST_TURN: Duration = Duration::from_millis(75);

/// A `WATCH` with more keys asks for no turn.
const MAX_KEYS_IN_TURN: usize = 1_000;

/// The keys of `WATCH`, each with the version that it had when the client first named it.
#[derive(Default)]
pub(crate) struct Watched {
    versions: BTreeMap<Bytes, i64>,
    /// The size of the keys, as the store counts it.
    pub size: usize,
    has_failed: bool,
    /// How many transactions in a row have failed because a watched key had changed.
    conflicts: u32,
    /// Whether the latest transaction had watched keys.
    was_conditional: bool,
}

impl Watched {
    /// Returns the state in which the next transaction does nothing.
    pub(crate) fn failed() -> Self {
        Self { has_failed: true, ..Self::default() }
    }

    /// Adds keys with the store's responses. Returns the text of an error if there are more than
    /// the store remembers.
    pub(crate) fn add(&mut self, keys: &[Bytes], responses: &[Response]) -> Result<(), String> {
        self.has_failed |= responses.len() < keys.len();
        for (key, response) in keys.iter().zip(responses) {
            let Response::Integer(version) = response else {
                self.has_failed = true;
                break;
            };
            if let Entry::Vacant(entry) = self.versions.entry(key.clone()) {
                entry.insert(*version);
                self.size += key.len() + OVERHEAD;
            }
            if self.size > MIN_WATCHED {
                *self = Self::failed();
                return Err(format!(
                    "ERR too many watched keys: they can have {MIN_WATCHED} bytes, where each \
                     counts {OVERHEAD} more"
                ));
            }
        }
        Ok(())
    }

    /// Removes and returns the keys and their versions. Returns `None` if a `WATCH` has failed, so
    /// that a change may be unnoticed.
    pub(crate) fn take_versions(&mut self) -> Option<Vec<(Bytes, i64)>> {
        let old = mem::replace(self, Self { conflicts: self.conflicts, ..Self::default() });
        self.was_conditional = !old.versions.is_empty();
        (!old.has_failed).then(|| old.versions.into_iter().collect())
    }

    /// Forgets the keys. A client that had some has given up its transaction, and needs no turn.
    /// Libraries also send `UNWATCH` after each `EXEC`.
    pub(crate) fn clear(&mut self) {
        let conflicts = if self.versions.is_empty() { self.conflicts } else { 0 };
        *self = Self { conflicts, was_conditional: self.was_conditional, ..Self::default() };
    }

    /// Notes that a transaction has failed because a watched key had changed.
    pub(crate) fn on_conflict(&mut self) {
        self.conflicts = self.conflicts.saturating_add(1);
    }

    /// Notes that a transaction was done. If that has needed a turn, the keys are busy, so the next
    /// transaction gets one after a single failure.
    pub(crate) fn on_success(&mut self) {
        if !self.was_conditional {
            return;
        }
        let had_turn = self.conflicts >= FAILURES_BEFORE_TURN;
        self.conflicts = if had_turn { FAILURES_BEFORE_TURN - 1 } else { 0 };
    }

    /// Returns the command that asks for a turn for the keys of a `WATCH`, if the client needs one.
    pub(crate) fn ask_for_turn(&self, keys: &[Bytes]) -> Option<Command> {
        let failed_turns = self.conflicts.checked_sub(FAILURES_BEFORE_TURN)?;
        if keys.len() > MAX_KEYS_IN_TURN {
            return None;
        }
        let length = FIRST_TURN.saturating_mul(2u32.saturating_pow(failed_turns));
        Some(ask_for_turn(&keys.iter().cloned().collect(), length))
    }
}
