//! Values, commands and replies beyond the store's fixed [limits](super#limits).
//!
//! What an old command does never changes, so in the log it keeps these limits. A write that
//! exceeds them runs at the leader, as a [call](super::calls) does, within the limits that the
//! leader's operator has set. Its effects are logged in a [`Command::Large`], which has level 4.
//!
//! | what is large | who notices |
//! |---|---|
//! | a request | its server, which sends it in a `Command::Large` |
//! | the response to a read | its server, which sends the read again in a `Command::Large` |
//! | the string that a write leaves, or the values that it returns | the leader, here |
//! | the effects or the reply of a call | the leader's executor |

use super::properties::{Access, MAX_DELETION};
use super::{Command, MAX_COMMAND, MAX_SESSIONS, MAX_VALUE, Values};

/// The level of [`Command::Large`].
pub const LEVEL: u16 = 4;

/// The largest limit that an operator can set for the length of a string.
pub const MAX_LARGE_VALUE: usize = 256 << 20;

/// The sizes above which a command takes another path. Only simulations have smaller ones than
/// [`REAL`](Self::REAL). No replica reads them while it applies the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// The length of the entries into which a leader cuts a large command.
    pub piece: usize,
    /// A longer string is large.
    pub string: usize,
    /// A longer request or reply is large.
    pub message: usize,
    /// More effects are large.
    pub effects: usize,
    /// A call with more effects and replies needs room on the disks, even if it deletes.
    pub deletion: usize,
}

impl Sizes {
    /// The sizes of real servers, which are the most that servers below level 4 can take.
    pub const REAL: Self = Self {
        piece: 1 << 20,
        string: MAX_VALUE,
        message: MAX_COMMAND,
        effects: 32 << 20,
        deletion: MAX_DELETION,
    };
}

impl Default for Sizes {
    fn default() -> Self {
        Self::REAL
    }
}

/// Returns whether a write may fail in the log because a string or its response is too long.
/// Earlier writes in the log can have added `unapplied` bytes to each string.
#[inline]
pub(super) fn may_exceed_limits(
    values: &Values,
    write: &Command,
    unapplied: usize,
    sizes: &Sizes,
) -> bool {
    match write {
        // The most frequent writes must cost no search.
        Command::Put { value, .. } => value.len() > sizes.string,
        Command::Add { .. } | Command::Delete { .. } | Command::Get { .. } => false,
        // A draft can't give versions.
        Command::All(all) if all.iter().any(|it| matches!(it, Command::Watch { .. })) => false,
        _ => has_long_strings(values, write, unapplied, sizes.string),
    }
}

/// Counts what all commands add towards each string. That needs no table, and an estimate that is
/// too high only costs time.
fn has_long_strings(values: &Values, write: &Command, unapplied: usize, limit: usize) -> bool {
    let mut longest = 0;
    let mut added = 0;
    let mut returned = 0;
    let mut returns_values = false;
    write.visit_values(&mut |key, access| {
        let length = || values.get(key).map_or(0, <[u8]>::len);
        match access {
            Access::Replaces(bytes) => longest = longest.max(bytes),
            Access::Adds(0) => {}
            Access::Adds(bytes) => {
                longest = longest.max(length() + unapplied);
                added += bytes;
            }
            Access::Returns => {
                returned += length().max(longest + added);
                returns_values = true;
            }
        }
    });
    longest + added > limit || (returns_values && returned + unapplied > MAX_SESSIONS / 2)
}
