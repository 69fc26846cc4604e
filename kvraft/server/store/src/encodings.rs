//! Meanings that are encoded in spare values of the store's responses and operations.
//!
//! `encodings.rs` of `kvraft-engine` says why. **This list is closed.** A new command or response
//! is a new kind of [`Envelope`].
//!
//! | meaning | encoding |
//! |---|---|
//! | an [`Envelope`] as a command | a `Scan` with the limit 0 |
//! | an [`Envelope`] as a response | a page of keys that begins with the empty key twice |
//! | `Response::WRONG_TYPE` | an empty page of keys that isn't the last one |
//! | `NEEDS_SCRIPT` of `kvraft-redis` | `Response::Stored`, which neither a `Call` nor a `When` gets otherwise |
//! | `Response::UNANSWERED` | `Failure::Nested` |
//! | `DELETE_LEFTOVERS` of `sharding` | `GroupOp::Forget` of no slots |
//! | `Refusal` | its bytes, as a `Response::Value` |
//! | `IndexProgress` | `Response::Integer` |
//! | `Receipt` | `Response::Stored` or `Response::Value` |
//! | `Walked` | `Response::All` with two responses |

use crate::group::Refusal;
use crate::group::op::{IndexProgress, Receipt, Walked};
use crate::{Command, Failure, Response};
use kvraft_engine::Envelope;
use kvraft_engine::slots::{SLOTS, Slot};
use labgob::Bytes;

/// Begins the key of a `Scan` that carries an [`Envelope`].
const ENVELOPES: u64 = u64::MAX - 2;

impl From<Envelope> for Command {
    fn from(envelope: Envelope) -> Self {
        // No real scan asks for no keys.
        let after = labgob::encode(&(ENVELOPES, envelope.kind, envelope.body));
        Self::Scan { after: Some(after.into()), limit: 0 }
    }
}

impl TryFrom<&Command> for Envelope {
    type Error = ();

    #[inline]
    fn try_from(command: &Command) -> Result<Self, ()> {
        let Command::Scan { after: Some(after), limit: 0 } = command else { return Err(()) };
        let Ok((ENVELOPES, kind, body)) = labgob::decode(after) else { return Err(()) };
        Ok(Self { kind, body })
    }
}

impl From<Envelope> for Response {
    fn from(envelope: Envelope) -> Self {
        // No real page has a key twice.
        let kind = labgob::encode(&envelope.kind).into();
        let keys = vec![Bytes::default(), Bytes::default(), kind, envelope.body];
        Self::Keys { keys, is_last: true }
    }
}

impl TryFrom<&Response> for Envelope {
    type Error = ();

    fn try_from(response: &Response) -> Result<Self, ()> {
        let Response::Keys { keys, is_last: true } = response else { return Err(()) };
        let [first, second, kind, body] = &keys[..] else { return Err(()) };
        if !first.is_empty() || !second.is_empty() {
            return Err(());
        }
        let Ok(kind) = labgob::decode(kind) else { return Err(()) };
        Ok(Self { kind, body: body.clone() })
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
    /// Decodes the response to `GroupOp::Index`.
    pub fn of(response: &Response) -> Self {
        if *response == Response::Integer(0) { Self::Partial } else { Self::Complete }
    }

    pub(crate) fn encode(self) -> Response {
        Response::Integer((self == Self::Complete).into())
    }
}

impl Receipt {
    /// Decodes the response to `GroupOp::Take`. Returns `None` if it is invalid.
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
