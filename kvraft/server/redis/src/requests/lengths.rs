//! Refuses a long argument by its stated length, so that its bytes needn't be kept.

use crate::commands::arguments::{key_fits, value_fits};
use crate::connection::Connection;
use crate::entry::{Entry, KeyPlaces};
use crate::table;
use kvraft_host::resp::Arguments;

/// Shorter arguments cost little memory, and their commands check them.
const LONG: usize = 1 << 20;

impl Connection {
    /// Checks an argument whose bytes haven't arrived.
    #[cold]
    pub(super) fn check_awaited(
        &self,
        earlier: Arguments<'_>,
        length: usize,
    ) -> Result<(), String> {
        self.check_length(earlier, earlier.len(), length)?;
        let size = earlier.size() + length;
        if size > LONG { self.check_transaction_size(size) } else { Ok(()) }
    }

    /// Checks a complete command too, so that its answer doesn't depend on how it has arrived.
    #[inline]
    pub(super) fn check_lengths(&self, words: Arguments<'_>) -> Result<(), String> {
        if words.size() > LONG {
            for (place, word) in words.from(0).enumerate() {
                self.check_length(words, place, word.len())?;
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn check_length(
        &self,
        words: Arguments<'_>,
        place: usize,
        length: usize,
    ) -> Result<(), String> {
        if length <= LONG {
            return Ok(());
        }
        let start = match words.get(0).and_then(table::find).map(|it| it.name) {
            // They store nothing, so only the limit on commands applies.
            Some(
                "echo" | "ping" | "command" | "info" | "pubsub" | "unsubscribe" | "punsubscribe"
                | "sunsubscribe",
            ) => return Ok(()),
            Some("once") => 3,
            Some("onceat") => 6,
            _ => 0,
        };
        match words.get(start).and_then(table::find) {
            Some(entry) if is_limited_key(entry, place as i64 - start as i64) => key_fits(length),
            _ => value_fits(length, &self.shared),
        }
    }
}

/// Returns whether the word at this place is a key of a string command. To other commands, such as
/// `LPOP`, a long key may be only a missing one.
fn is_limited_key(entry: &Entry, place: i64) -> bool {
    let KeyPlaces { first, last, step, .. } = entry.keys;
    let is_in_range = (1..=place).contains(&first) && (last < 0 || place <= last);
    is_in_range && (place - first) % step == 0 && entry.plain.is_some() && entry.name != "type"
}
