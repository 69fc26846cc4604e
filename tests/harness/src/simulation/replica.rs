//! What monitors see of a server's Raft.

use crate::Failure;
use raft::{LogId, Status, View};
use std::ops::Range;

/// The Raft inside a server, as monitors see it. [`RecordingRaft`](super::RecordingRaft) implements
/// this for any Raft.
pub trait Replica {
    /// Returns the status of the Raft.
    fn status(&self) -> Status;

    /// Returns the state of the Raft, or `None` if the Raft doesn't show it: see
    /// [`Consensus::view`](raft::Consensus::view).
    fn view(&self) -> Option<&dyn View>;

    /// Returns the commands and snapshots that the Raft has handed to the service since the Raft
    /// last handled an event.
    fn apply_records(&self) -> &ApplyRecords;

    /// Returns how many messages, commands and snapshots the server has refused because no correct
    /// server can have created them. If there are any, the run fails.
    fn refused(&self) -> u64 {
        self.status().refused
    }

    /// Returns how many [reads](raft::Consensus::read) the Raft has accepted and neither confirmed nor
    /// refused.
    fn unfinished_reads(&self) -> u64 {
        0
    }

    /// Returns the first error that the service found in the commands and snapshots from its Raft.
    fn apply_error(&self) -> Option<&Failure> {
        None
    }

    /// Returns the `Debug` text of the Raft, for the command `play`.
    fn debug_text(&self) -> Option<String> {
        None
    }

    /// Returns all commands that a snapshot covers, starting with index 1, if the snapshot contains
    /// them.
    fn commands_in(&self, _snapshot: &[u8]) -> Option<Vec<Vec<u8>>> {
        None
    }
}

/// A command or a snapshot that a Raft has handed to its service. Its bytes are in
/// [`ApplyRecords`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyRecord {
    /// The index and term of the command's log entry. For a snapshot, those of the last entry that
    /// it covers.
    pub id: LogId,
    /// Whether it is a snapshot.
    pub is_snapshot: bool,
    bytes: Range<usize>,
}

/// The commands and snapshots that a Raft has handed to its service since the Raft's latest message
/// or wake-up. They are numbered from 0, beginning with the first one after the server's start.
#[derive(Clone, Debug, Default)]
pub struct ApplyRecords {
    /// The number of the first record in `records`.
    first: u64,
    records: Vec<ApplyRecord>,
    buffer: Vec<u8>,
}

impl ApplyRecords {
    /// Drops all records. The numbering continues.
    pub fn clear(&mut self) {
        self.first += self.records.len() as u64;
        self.records.clear();
        self.buffer.clear();
    }

    /// Adds a record.
    pub fn push(&mut self, id: LogId, is_snapshot: bool, bytes: &[u8]) {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(bytes);
        self.records.push(ApplyRecord { id, is_snapshot, bytes: start..self.buffer.len() });
    }

    /// Returns the records from this number on, except those that have been dropped.
    pub fn since(&self, number: u64) -> &[ApplyRecord] {
        let skip = number.saturating_sub(self.first).min(self.records.len() as u64);
        &self.records[skip as usize..]
    }

    /// Returns the number that the next record will have.
    pub fn end(&self) -> u64 {
        self.first + self.records.len() as u64
    }

    /// Returns the command or the snapshot of a record.
    pub fn bytes(&self, record: &ApplyRecord) -> &[u8] {
        &self.buffer[record.bytes.clone()]
    }
}
