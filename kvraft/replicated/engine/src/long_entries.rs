//! Commands that take several entries of the log.
//!
//! An entry can have 64 MiB, and a leader copies it whole for each follower. So a leader cuts the
//! encoding of a long operation into *pieces*, and proposes them as its [window](crate::window)
//! allows. A replica collects them, and applies the operation at the last one. If any other entry
//! comes first, the operation is *abandoned*, and has no effect.
//!
//! A replica's last applied entry stays the one before the first piece meanwhile. Otherwise:
//!
//! 1. It takes a snapshot after the first piece, and drops that entry.
//! 2. It restarts, or another server loads the snapshot.
//! 3. The other pieces arrive, and that server lacks an answered write.

use super::mark::Mark;
use super::message::Command;
use labgob::Bytes;
use raft::Index;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::mem;

/// A part of an encoded [`Command`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Piece {
    /// The length of the earlier pieces.
    pub offset: usize,
    /// The length of all pieces.
    pub total: usize,
    bytes: Bytes,
}

/// Cuts an encoded command into pieces.
#[derive(Clone, Debug)]
pub(crate) struct Cutter {
    command: Bytes,
    piece_bytes: usize,
    /// The level of its operation.
    pub level: u16,
    /// The length of the pieces in the log.
    offset: usize,
    /// The entry of the last of these pieces.
    last: Option<Index>,
}

impl Cutter {
    pub(crate) fn new(command: Vec<u8>, piece_bytes: usize, level: u16) -> Self {
        assert!(piece_bytes > 0, "empty pieces would never end");
        Self { command: command.into(), piece_bytes, level, offset: 0, last: None }
    }

    /// Returns the length of the command.
    pub(crate) fn total(&self) -> usize {
        self.command.len()
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.last.is_some()
    }

    /// Returns the length of the proposed pieces that follow this entry.
    pub(crate) fn bytes_after(&self, entry: Index) -> usize {
        let entries = self.last.map_or(0, |last| last.get().saturating_sub(entry.get()));
        self.offset.min(self.piece_bytes.saturating_mul(entries as usize))
    }

    /// Returns the piece that follows the entry `log_end`. After a change of the membership, whose
    /// entry abandons the earlier pieces, that is the first one again.
    pub(super) fn piece_after(&mut self, log_end: Index) -> Piece {
        if self.last != Some(log_end) {
            self.offset = 0;
        }
        let (offset, total) = (self.offset, self.total());
        let bytes = self.command[offset..total.min(offset + self.piece_bytes)].into();
        Piece { offset, total, bytes }
    }

    /// Notes the entry of that piece. Returns whether it was the last one.
    pub(crate) fn on_proposed(&mut self, entry: Index) -> bool {
        assert!(self.last < Some(entry), "the piece at {entry} follows {:?}", self.last);
        self.last = Some(entry);
        self.offset += self.piece_bytes;
        self.offset >= self.total()
    }
}

/// A command other than a piece, and how many bytes the log has since the command before it. That
/// includes abandoned pieces, which only a snapshot removes.
type Decoded<O> = (Result<Command<O>, labgob::Error>, usize);

/// Decodes the entries of a log in their order, and puts pieces together again.
#[derive(Clone, Debug, Default)]
pub(super) struct EntryReader {
    /// The pieces so far.
    collected: Vec<u8>,
    /// The length of all entries since the last command.
    entry_bytes: usize,
    /// The last piece that has completed no command. Reads needn't wait for the others.
    pub last_piece: Index,
}

impl EntryReader {
    /// Returns whether no command has begun.
    pub(crate) fn is_empty(&self) -> bool {
        self.collected.is_empty()
    }

    /// Takes the next entry. Returns its level, and its command unless pieces are missing.
    #[inline]
    pub(crate) fn read<O: DeserializeOwned>(&mut self, entry: &[u8]) -> (u16, Option<Decoded<O>>) {
        let (level, command) = Mark::ENTRY.split(entry);
        // An empty entry is the no-op of a Raft with `Freedom::NoOp`.
        let command = if entry.is_empty() { Ok(Command::NoOp) } else { labgob::decode(command) };
        self.entry_bytes += entry.len();
        if let Ok(Command::Piece(piece)) = &command {
            return (level, self.add(piece).map(|it| (it, mem::take(&mut self.entry_bytes))));
        }
        if !self.is_empty() {
            self.collected = Vec::new();
        }
        (level, Some((command, mem::take(&mut self.entry_bytes))))
    }

    #[cold]
    fn add<O: DeserializeOwned>(
        &mut self,
        piece: &Piece,
    ) -> Option<Result<Command<O>, labgob::Error>> {
        let invalid = |why: &str| Err(labgob::Error::Invalid(why.into()));
        if piece.offset == 0 {
            self.collected = Vec::new();
            // If this fails, the buffer grows with the pieces that really come.
            let _ = self.collected.try_reserve_exact(piece.total);
        }
        if piece.offset != self.collected.len() {
            self.collected = Vec::new();
            return Some(invalid("a piece doesn't follow its predecessor"));
        }
        self.collected.extend_from_slice(&piece.bytes);
        if self.collected.len() < piece.total {
            return None;
        }
        let whole = mem::take(&mut self.collected);
        let command = match labgob::internal::decode_long(&whole) {
            Ok(Command::Piece(_)) => invalid("pieces contain another piece"),
            command => command,
        };
        Some(command)
    }
}
