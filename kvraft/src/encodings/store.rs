//! The [meanings](super) that are encoded in the store's responses and operations.

use super::ENVELOPES;
use crate::rsm::internal::Envelope;
use crate::slots::{SLOTS, Slot};
use crate::store::group::{GroupOp, Refusal};
use crate::store::internal::{IndexProgress, Receipt, Walked};
use crate::store::{Command, Failure, Response};
use labgob::Bytes;

impl Envelope {
    /// Returns the command that carries this envelope to the leader.
    pub fn into_command(self) -> Command {
        // No real scan asks for no keys.
        let after = labgob::encode(&(ENVELOPES, self.kind, self.body));
        Command::Scan { after: Some(after.into()), limit: 0 }
    }

    /// Returns the envelope that a command carries, if it carries one.
    #[inline]
    pub fn from_command(command: &Command) -> Option<Self> {
        let Command::Scan { after: Some(after), limit: 0 } = command else { return None };
        let Ok((ENVELOPES, kind, body)) = labgob::decode(after) else { return None };
        Some(Self { kind, body })
    }

    /// Returns the response that carries this envelope.
    pub fn into_response(self) -> Response {
        // No real page has a key twice.
        let kind = labgob::encode(&self.kind).into();
        let keys = vec![Bytes::default(), Bytes::default(), kind, self.body];
        Response::Keys { keys, is_last: true }
    }

    /// Returns the envelope that a response carries, if it carries one.
    pub fn from_response(response: &Response) -> Option<Self> {
        let Response::Keys { keys, is_last: true } = response else { return None };
        let [first, second, kind, body] = &keys[..] else { return None };
        if !first.is_empty() || !second.is_empty() {
            return None;
        }
        Some(Self { kind: labgob::decode(kind).ok()?, body: body.clone() })
    }
}

#[doc(hidden)]
impl Command {
    /// Returns the question whether a group has databases above 0. The response is 1 or 0. A group
    /// of version 0.4.0 returns a page of no keys.
    pub fn ask_for_databases() -> Self {
        Envelope::new(Envelope::HAS_DATABASES, &()).into_command()
    }

    /// Returns whether the command is [that question](Self::ask_for_databases).
    #[inline]
    pub fn asks_for_databases(&self) -> bool {
        Envelope::from_command(self).is_some_and(|it| it.kind == Envelope::HAS_DATABASES)
    }
}

impl Response {
    /// The response to a command that no group has answered. It may have been done, or may
    /// still be done.
    pub(crate) const UNANSWERED: Self = Self::Failed(Failure::Nested);

    /// The response to a command for strings whose key has a hash, a list or another
    /// collection. Nothing has changed.
    pub const WRONG_TYPE: Self = Self::Keys { keys: Vec::new(), is_last: false };

    /// The response to a call or a transaction that hasn't run, because the leader lacks the
    /// text of a script.
    #[doc(hidden)]
    pub const NEEDS_SCRIPT: Self = Self::Stored;
}

impl GroupOp {
    /// Deletes some keys of the slots that the group has forgotten.
    #[doc(hidden)]
    pub const DELETE_LEFTOVERS: Self = Self::Forget { slots: 0..0, number: 0 };
}

impl Refusal {
    /// Decodes the response of a refused operation. Returns `None` if the group lacks room.
    pub fn of(response: &Response) -> Option<Self> {
        let Response::Value(Some(bytes)) = response else { return None };
        labgob::decode(bytes).ok()
    }
}

impl From<Refusal> for Response {
    fn from(refusal: Refusal) -> Self {
        Self::Value(Some(labgob::encode(&refusal).into()))
    }
}

impl IndexProgress {
    /// Decodes the response to [`GroupOp::Index`].
    pub fn of(response: &Response) -> Self {
        if *response == Response::Integer(0) { Self::Partial } else { Self::Complete }
    }

    pub(crate) fn encode(self) -> Response {
        Response::Integer((self == Self::Complete).into())
    }
}

impl Receipt {
    /// Decodes the response to [`GroupOp::Take`]. Returns `None` if it is invalid.
    pub fn of(response: Response) -> Option<Self> {
        match response {
            Response::Stored => Some(Self::Complete),
            Response::Value(key) => Some(Self::ContinueAfter(key)),
            _ => None,
        }
    }

    pub(crate) fn encode(self) -> Response {
        match self {
            Self::Complete => Response::Stored,
            Self::ContinueAfter(key) => Response::Value(key),
        }
    }
}

impl Walked {
    /// Decodes a group's response to a command for all keys. Returns `None` if it is invalid.
    pub fn of(response: Response) -> Option<Self> {
        let Response::All(both) = response else { return None };
        let [result, Response::Integer(next)] = <[_; 2]>::try_from(both).ok()? else {
            return None;
        };
        Some(Self { result, next: Slot::try_from(next).unwrap_or(SLOTS) })
    }

    pub(crate) fn encode(self) -> Response {
        Response::All(vec![self.result, Response::Integer(self.next.into())])
    }
}
