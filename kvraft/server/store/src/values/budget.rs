//! The space for responses.

use crate::{Failure, MAX_COMMAND, MAX_SESSIONS, Response};
use kvraft::rsm::Sessions;

/// How much a response without contents, such as a number, counts. Its encoding is shorter.
pub(crate) const SHORT_RESPONSE: usize = 16;

/// The largest response that the sessions remember without being measured.
const MAX_UNMEASURED: usize = 1 << 10;

/// The space that is left for the response to a command.
///
/// The sessions remember the response to a write, and a snapshot contains the sessions. If they
/// had no limit, a few clients that replace long values and ask for the old ones would make the
/// snapshot too long to be sent. Measuring the sessions takes time, so it is done only for long
/// responses.
pub(crate) struct ResponseBudget<'a> {
    /// Whether replicas remember the response, so that it must be the same in all versions.
    pub is_remembered: bool,
    used: usize,
    limit: usize,
    /// The sessions that will remember the response, unless they have been measured.
    sessions: Option<&'a Sessions<Response>>,
}

impl<'a> ResponseBudget<'a> {
    pub(crate) fn new(sessions: Option<&'a Sessions<Response>>) -> Self {
        let limit = if sessions.is_some() { MAX_UNMEASURED } else { MAX_COMMAND };
        Self { is_remembered: sessions.is_some(), used: 0, limit, sessions }
    }

    /// Returns a budget for a caller that has a limit of its own.
    pub(crate) fn unlimited() -> Self {
        Self { limit: usize::MAX, ..Self::new(None) }
    }

    /// Takes space for a part of the response, or fails if there isn't enough.
    pub(crate) fn take(&mut self, size: usize) -> Result<(), Failure> {
        let used = self.used + size;
        if used > self.limit
            && let Some(sessions) = self.sessions.take()
        {
            self.limit = MAX_SESSIONS.saturating_sub(labgob::encoded_len(sessions));
        }
        if used > self.limit {
            return Err(Failure::TooLarge);
        }
        self.used = used;
        Ok(())
    }
}
