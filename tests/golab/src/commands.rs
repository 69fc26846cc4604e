//! Knows the place of each command that a leader has accepted.
//!
//! A solution's log is opaque. But no two calls of `Start` get the same command, so a command in a
//! server's saved state shows where its log ends.

use crate::gob;
use raft::LogId;
use std::collections::{BTreeMap, BTreeSet};

/// Separates a command from the number that makes it unique. No script has it in a command.
const SEPARATOR: u8 = b'~';

#[derive(Default)]
pub(crate) struct Commands {
    /// Each command that a leader has accepted, with its place.
    accepted: BTreeMap<Vec<u8>, LogId>,
    /// The commands whose `Start` didn't return in time. They may be in a log twice.
    pub unanswered: BTreeSet<Vec<u8>>,
}

impl Commands {
    /// Returns the command itself, unless a leader has already accepted it.
    pub(crate) fn unique(&self, command: &[u8]) -> Vec<u8> {
        if !self.accepted.contains_key(command) {
            return command.to_vec();
        }
        [command, &[SEPARATOR], self.accepted.len().to_string().as_bytes()].concat()
    }

    /// Reverses [`unique`](Self::unique).
    pub(crate) fn original(unique: &[u8]) -> &[u8] {
        unique.split(|byte| *byte == SEPARATOR).next().unwrap_or_default()
    }

    pub(crate) fn accept(&mut self, unique: &[u8], id: LogId) {
        self.accepted.insert(unique.to_vec(), id);
    }

    pub(crate) fn place(&self, unique: &[u8]) -> Option<LogId> {
        self.accepted.get(unique).copied()
    }

    /// Returns the place of the last command in a saved state. Finds none if the solution has
    /// compressed its log.
    pub(crate) fn last_in(&self, state: &[u8]) -> Option<LogId> {
        gob::commands_from_end(state).find_map(|command| self.place(&command))
    }
}
