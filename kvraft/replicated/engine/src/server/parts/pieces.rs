//! Cuts a long first part into pieces, which are saved, sent and loaded like other parts.
//!
//! A service that only has [`Hosted::save`] returns its whole state as the first part. Such a part
//! can be longer than a message between servers. The pieces are put together again before the
//! service loads them.

use super::Manifest;
use crate::Hosted;
use crate::mark::Mark;
use labrpc::Persister;
use std::borrow::Cow;

/// How many pieces a first part would have at least. With pieces of 256 KiB, those of up to 64 MiB
/// stay whole: versions without pieces can read them, and nothing longer.
const MIN_PIECES: usize = 256;

/// The first piece is as long as this many others. Its 16 MiB have all sessions of
/// [`Once`](crate::Once), so that a backup can drop them.
const FIRST_PIECES: usize = 64;

/// Begins the first piece. The length of all pieces together follows, in 8 bytes.
const MARK: &[u8; 8] = b"\xffpieces\n";

/// Returns the [level](Hosted::level) that a program needs to load a saved state, whose first part
/// this is.
///
/// ```
/// use kvraft_engine::{Hosted, Once, level_of_state};
/// let part = Once::new(kvraft_store::Store::default()).first_part();
/// assert_eq!(level_of_state(&part), 0);
/// ```
pub fn level_of_state(first_part: &[u8]) -> u16 {
    let piece = first_part.strip_prefix(MARK).and_then(<[u8]>::split_first_chunk::<8>);
    Mark::STATE.split(piece.map_or(first_part, |(_, piece)| piece)).0
}

/// The pieces of a first part that are not saved yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pieces {
    part: Vec<u8>,
    saved: usize,
}

impl Pieces {
    /// Changes the first saved part, which is a service's first part or its first piece.
    pub(crate) fn edit_start(
        saved: &[u8],
        edit: impl FnOnce(&[u8]) -> Option<Vec<u8>>,
    ) -> Option<Vec<u8>> {
        let Some((length, piece)) = saved.strip_prefix(MARK).and_then(<[u8]>::split_first_chunk)
        else {
            return edit(saved);
        };
        let edited = edit(piece)?;
        let others = u64::from_le_bytes(*length).checked_sub(piece.len() as u64)?;
        let length = others.saturating_add(edited.len() as u64).to_le_bytes();
        Some([MARK, &length[..], &edited].concat())
    }

    /// Takes a service's first part, and returns what to save as the first part.
    pub(crate) fn cut(&mut self, part: Vec<u8>, piece_bytes: usize) -> Vec<u8> {
        if part.len() < MIN_PIECES * piece_bytes.max(1) {
            return part;
        }
        let length = (part.len() as u64).to_le_bytes();
        *self = Self { part, saved: 0 };
        let first = self.next(FIRST_PIECES * piece_bytes).expect("the part isn't empty");
        [MARK, &length[..], &first].concat()
    }

    /// Returns the next piece, or `None` after the last one.
    pub(crate) fn next(&mut self, piece_bytes: usize) -> Option<Vec<u8>> {
        let rest = &self.part[self.saved..];
        let piece = rest[..rest.len().min(piece_bytes.max(1))].to_vec();
        self.saved += piece.len();
        if piece.is_empty() {
            *self = Self::default();
        }
        (!piece.is_empty()).then_some(piece)
    }
}

/// Puts pieces together again. Other parts stay as they are.
#[derive(Clone, Debug, Default)]
pub(crate) struct Joiner {
    /// The pieces so far.
    part: Vec<u8>,
    /// How many bytes the other pieces have.
    missing: u64,
}

impl Joiner {
    /// Loads a whole state from a disk.
    pub(crate) fn load_all<S: Hosted>(
        service: &mut S,
        disk: &dyn Persister,
        Manifest { set, parts, .. }: Manifest,
    ) -> Result<(), String> {
        let mut joiner = Self::default();
        for number in 0..parts {
            let part = disk.part(set, number);
            let part = part.ok_or_else(|| format!("part {number} of the state is missing"))?;
            let result = joiner.load(service, &part, number == 0);
            result.map_err(|error| format!("part {number} of the state: {error}"))?;
        }
        if !joiner.is_complete() || service.fault().is_some() {
            return Err("the end of the state is missing".into());
        }
        Ok(())
    }

    /// Takes the next saved part. Returns what the service must load now, and whether that is its
    /// first part.
    pub(crate) fn join<'a>(
        &mut self,
        part: &'a [u8],
        is_first: bool,
    ) -> Option<(Cow<'a, [u8]>, bool)> {
        let piece = match part.strip_prefix(MARK).and_then(<[u8]>::split_first_chunk) {
            Some((length, piece)) if is_first && self.missing == 0 => {
                self.missing = u64::from_le_bytes(*length);
                piece
            }
            _ if self.missing == 0 => return Some((part.into(), is_first)),
            _ => part,
        };
        self.part.extend_from_slice(piece);
        self.missing = self.missing.saturating_sub(piece.len() as u64);
        self.is_complete().then(|| (std::mem::take(&mut self.part).into(), true))
    }

    /// Loads the next saved part into a service, or keeps it until its other pieces are there.
    /// Returns the level of the state, or 0 if this part doesn't say it. The service doesn't get a
    /// state that it can't understand.
    ///
    /// # Errors
    /// If the bytes are not a valid part.
    pub(crate) fn load<S: Hosted>(
        &mut self,
        service: &mut S,
        part: &[u8],
        is_first: bool,
    ) -> Result<u16, labgob::Error> {
        let Some((part, is_first)) = self.join(part, is_first) else { return Ok(0) };
        let (level, part) = if is_first { Mark::STATE.split(&part) } else { (0, &part[..]) };
        if level <= service.level() {
            if is_first && let Some(own) = service.state_level() {
                *own = level;
            }
            service.load_part(part, is_first)?;
        }
        Ok(level)
    }

    /// Returns false while pieces are missing.
    pub(crate) fn is_complete(&self) -> bool {
        self.missing == 0
    }
}
