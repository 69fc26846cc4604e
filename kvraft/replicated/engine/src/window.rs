//! Limits how far a leader's log is ahead of its state.
//!
//! A leader can't take an entry back, and each entry needs a majority. Without a limit:
//!
//! 1. A leader with a large disk proposes 500 MB, in one command or in many.
//! 2. The disks of the others are full after 200 MB.
//! 3. No later entry can be committed, not even a deletion.
//!
//! So a leader proposes only while its unapplied entries are shorter than its *window*. A window
//! fits into the reserve of a disk that has just become nearly full, unless the limit of the log
//! is below eight pieces.

use raft::Index;
use serde::{Deserialize, Serialize};

/// The reserve of a disk is as large as the limit of the log, and takes this many windows.
const WINDOWS_PER_RESERVE: usize = 4;

/// The least and the largest size of a window, in [pieces](crate::long_entries).
pub(crate) const MIN_PIECES: usize = 2;
const MAX_PIECES: usize = 16;

/// Returns the size of the window.
#[inline]
pub(crate) fn size(log_limit: Option<usize>, piece_bytes: usize) -> usize {
    let share = log_limit.unwrap_or(usize::MAX) / WINDOWS_PER_RESERVE;
    share.clamp(MIN_PIECES * piece_bytes, MAX_PIECES * piece_bytes)
}

/// What a leader has proposed in its term, and not applied yet.
///
/// Recordings contain it without the names of the fields, so these keep their types and order.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Unapplied {
    /// About how long these entries are. It may be too low, but never too high.
    pub bytes: usize,
    /// The last operation that may span entries. Even a short one can make long values.
    pub last_large: Index,
    /// The [growth](crate::Hosted::growth) of all requests since the log was last wholly
    /// applied. Recordings have it in a section of its own.
    #[serde(skip)]
    pub growth: usize,
}
