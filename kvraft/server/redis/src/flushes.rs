//! Keeps the scripts of a user with `flush = false` from flushing.
//!
//! The leader runs a script without knowing its user. So the client's server marks the call, after
//! its number of keys.

use crate::draft::reply::Done;
use kvraft_host::resp::ErrorReply;
use kvraft_store::calls::Call;

const MARK: &[u8] = b" no-flush";

pub(crate) fn is_flush(command: &[u8]) -> bool {
    command.eq_ignore_ascii_case(b"flushdb") || command.eq_ignore_ascii_case(b"flushall")
}

/// Marks a call of `EVAL` or `EVALSHA`.
pub(crate) fn forbid(call: &mut Call) {
    call.words[2] = [&call.words[2], MARK].concat().into();
}

/// Splits the third word of a call into the number of keys, and whether the script may flush.
pub(crate) fn split_mark(word: &[u8]) -> (&[u8], bool) {
    word.strip_suffix(MARK).map_or((word, true), |count| (count, false))
}

/// The flushes of one run of a script.
pub(crate) struct ScriptFlushes<'a> {
    /// The hash of the script.
    pub script: &'a [u8],
    pub are_allowed: bool,
    /// A loop must not fill the log.
    pub is_logged: bool,
}

impl ScriptFlushes<'_> {
    /// Refuses or logs a command of the script, if it is a flush.
    #[inline]
    pub(crate) fn check(&mut self, command: &[u8], database: u8) -> Done {
        if !is_flush(command) {
            return Ok(());
        }
        if !self.are_allowed {
            let why = "the user of this script has flush = false";
            return Err(ErrorReply::Denied.with(&[why]).into());
        }
        if !std::mem::replace(&mut self.is_logged, true) {
            log::warn!(
                "the script {} calls {} in database {database}",
                self.script.escape_ascii(),
                command.to_ascii_uppercase().escape_ascii()
            );
        }
        Ok(())
    }
}
