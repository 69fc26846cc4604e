//! Responses of the store that mean something else than they say. Their encoding is released, so
//! they get no variants.

use kvraft_store::Response;
use kvraft_store::group::UNANSWERED;
use std::slice;

/// The response to a call or a transaction that hasn't run, because the leader lacks the text of a
/// script. Neither gets this response otherwise.
pub(crate) const NEEDS_SCRIPT: Response = Response::Stored;

/// Returns whether no group has answered a command. It may have been done, although the response is
/// a failure.
pub(crate) fn is_unanswered(response: &Response) -> bool {
    *response == UNANSWERED
}

/// The response to a [`When`](kvraft_store::Command::When).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition<'a> {
    /// The store has done nothing. The response is a missing value.
    NotMet,
    /// The responses to its commands, or one failure for all.
    Met(&'a [Response]),
}

impl<'a> Condition<'a> {
    pub(crate) fn of(response: &'a Response) -> Self {
        match response {
            Response::Value(None) => Self::NotMet,
            Response::All(responses) => Self::Met(responses),
            response => Self::Met(slice::from_ref(response)),
        }
    }
}
