//! Meanings that are encoded in spare values of the store's responses and operations.
//!
//! `encodings.rs` of `kvraft-rsm` says why. **This list is closed.** A new command or response is a
//! new kind of [`Envelope`].
//!
//! | meaning | encoding |
//! |---|---|
//! | an [`Envelope`] as a command | a `Scan` with the limit 0 |
//! | an [`Envelope`] as a response | a page of keys that begins with the empty key twice |
//! | `Response::WRONG_TYPE` | an empty page of keys that isn't the last one |
//! | `Response::NEEDS_SCRIPT` | `Response::Stored`, which neither a `Call` nor a `When` gets otherwise |
//! | `Response::UNANSWERED` | `Failure::Nested` |
//! | `GroupOp::DELETE_LEFTOVERS` | `GroupOp::Forget` of no slots |
//! | `Refusal` | its bytes, as a `Response::Value` |
//! | `IndexProgress` | `Response::Integer` |
//! | `Receipt` | `Response::Stored` or `Response::Value` |
//! | `Walked` | `Response::All` with two responses |

use crate::group::op::{IndexProgress, Receipt, Walked};
use crate::group::{GroupOp, Refusal};
use crate::slots::{SLOTS, Slot};
use crate::{Command, Failure, Response};
use kvraft_rsm::internal::Envelope;
use labgob::Bytes;

/// Begins the key of a `Scan` that carries an [`Envelope`].
const ENVELOPES: u64 = u64::MAX - 2;

#[doc(hidden)]
impl Command {
    /// Returns the command that carries an envelope to the leader.
    pub fn carrying(envelope: Envelope) -> Self {
        // No real scan asks for no keys.
        let after = labgob::encode(&(ENVELOPES, envelope.kind, envelope.body));
        Self::Scan { after: Some(after.into()), limit: 0 }
    }

    /// Returns the envelope that the command carries, if it carries one.
    #[inline]
    pub fn envelope(&self) -> Option<Envelope> {
        let Self::Scan { after: Some(after), limit: 0 } = self else { return None };
        let Ok((ENVELOPES, kind, body)) = labgob::decode(after) else { return None };
        Some(Envelope { kind, body })
    }

    /// Returns the question whether a group has databases above 0. The response is 1 or 0. A group
    /// of version 0.4.0 returns a page of no keys.
    pub fn ask_for_databases() -> Self {
        Command::carrying(Envelope::new(Envelope::HAS_DATABASES, &()))
    }

    /// Returns whether the command is [that question](Self::ask_for_databases).
    #[inline]
    pub fn asks_for_databases(&self) -> bool {
        self.envelope().is_some_and(|it| it.kind == Envelope::HAS_DATABASES)
    }
}

impl Response {
    /// The response to a command that no group has answered. It may have been done, or may
    /// still be done.
    pub(crate) const UNANSWERED: Self = Self::Failed(Failure::Nested);

    /// The response to a command for strings whose key has a hash, a list or another
    /// collection. Nothing has changed.
    pub const WRONG_TYPE: Self = Self::Keys { keys: Vec::new(), is_last: false };
}

#[doc(hidden)]
impl Response {
    /// The response to a call or a transaction that hasn't run, because the leader lacks the
    /// text of a script.
    pub const NEEDS_SCRIPT: Self = Self::Stored;

    /// Returns the response that carries an envelope.
    pub fn carrying(envelope: Envelope) -> Self {
        // No real page has a key twice.
        let kind = labgob::encode(&envelope.kind).into();
        let keys = vec![Bytes::default(), Bytes::default(), kind, envelope.body];
        Self::Keys { keys, is_last: true }
    }

    /// Returns the envelope that the response carries, if it carries one.
    pub fn envelope(&self) -> Option<Envelope> {
        let Self::Keys { keys, is_last: true } = self else { return None };
        let [first, second, kind, body] = &keys[..] else { return None };
        if !first.is_empty() || !second.is_empty() {
            return None;
        }
        Some(Envelope { kind: labgob::decode(kind).ok()?, body: body.clone() })
    }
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
