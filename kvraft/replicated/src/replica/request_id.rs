//! The names of calls that can be repeated.

use super::machine::Machine;
use super::ops::{Op, Reply, decode_op};
use crate::state::digest;
use kvraft_engine::{Identity, SessionId};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use xxhash_rust::xxh3::xxh3_64;

/// Names one operation, so that it is [done once](crate::Replica::call_once), however often and
/// wherever it is called.
///
/// As text, also with serde, it has digits, letters and a hyphen.
///
/// ```
/// let id: replicated::RequestId = "7-9f3a61c2d04be815".parse()?;
/// assert_eq!(id.to_string(), "7-9f3a61c2d04be815");
/// # Ok::<_, replicated::ParseRequestIdError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RequestId(pub(crate) SessionId);

/// The error for a text that isn't a [`RequestId`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ParseRequestIdError;

/// Describes an operation, so that no other one gets its reply.
///
/// The digest ignores the order of all sequences. So the details have a half each of the exact
/// digest, and of a hash of the bytes. Equal bytes are the same operation even if its type hides a
/// hash set, which each decoding puts into another order.
pub(super) fn identify<M: Machine>(op: &Op) -> Option<Identity<Reply>> {
    const LOW: u64 = u32::MAX as u64;
    let bytes = op.of_machine()?;
    let op = decode_op::<M>(bytes).ok()?;
    Some(Identity {
        digest: digest::of(&op).ok()?,
        details: Reply::Index((digest::exact_of(&op).ok()? & !LOW) | (xxh3_64(bytes) & LOW)),
        are_different: |one, other| match (one, other) {
            (Reply::Index(one), Reply::Index(other)) => {
                (one ^ other) & LOW != 0 && (one ^ other) & !LOW != 0
            }
            _ => false,
        },
        refusal: Reply::REUSED_ID,
    })
}

impl Hash for RequestId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0.since, self.0.client).hash(state);
    }
}

/// An order for maps. It says nothing about the order of the operations.
impl Ord for RequestId {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0.since, self.0.client).cmp(&(other.0.since, other.0.client))
    }
}

impl PartialOrd for RequestId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for RequestId {
    type Err = ParseRequestIdError;

    fn from_str(text: &str) -> Result<Self, ParseRequestIdError> {
        text.trim().parse().map(Self).map_err(|_| ParseRequestIdError)
    }
}

impl From<RequestId> for String {
    fn from(id: RequestId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for RequestId {
    type Error = ParseRequestIdError;

    fn try_from(text: String) -> Result<Self, ParseRequestIdError> {
        text.parse()
    }
}

impl fmt::Display for ParseRequestIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("expected a request id that a server has made, such as 7-9f3a61c2d04be815")
    }
}

impl std::error::Error for ParseRequestIdError {}
