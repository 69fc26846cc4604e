//! Messages as bytes, and the bytes of a configuration.
//!
//! The formats on the disk and on the wire are older than membership changes, so a configuration
//! takes values that they had left over:
//!
//! | what has a configuration | encoding |
//! |---|---|
//! | an entry; a snapshot or a state on disk | [`MARK`], its length, the configuration, the usual bytes |
//! | a snapshot in a message | [`HAS_CONFIGURATION`] in the last index; the state as on disk |

use super::members::Members;
use crate::message::{InstallSnapshot, Message};
use crate::types::{Index, LogId, Term};
use labgob::internal::{NO_NUMBER, Unlimited, decode_long, decode_number, encode_number};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The usual bytes begin with a term, so they never begin with this one.
const MARK: u8 = NO_NUMBER;

/// No log grows long enough to have this bit in an index.
const HAS_CONFIGURATION: u64 = 1 << 63;

impl Message {
    /// Returns the message as bytes, for [`decode`](Self::decode). Your transport must frame them,
    /// and tell the receiver who has sent them.
    ///
    /// ```
    /// use raft::{InstallSnapshot, LogId, Message, Term};
    /// let (term, last, state) = (Term::new(3), LogId::new(2, 600), b"x = 1".into());
    /// let message = Message::InstallSnapshot(InstallSnapshot { term, last, state, members: None });
    /// let bytes = message.encode();
    /// assert_eq!(Message::decode(&bytes), Ok(message));
    /// assert!(Message::decode(&bytes[..5]).is_err());
    /// ```
    pub fn encode(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    /// Decodes a message of any size that fills all of `bytes`.
    ///
    /// Any other bytes give an error, and never a panic. The memory that this allocates is bounded
    /// by the length of the input, whatever lengths the input claims.
    pub fn decode(bytes: &[u8]) -> Result<Self, labgob::Error> {
        decode_long(bytes)
    }
}

pub(crate) fn write_configuration(members: &Members, bytes: &mut Vec<u8>) {
    let encoded = labgob::encode(members);
    bytes.push(MARK);
    encode_number(encoded.len() as u64, bytes);
    bytes.extend(encoded);
}

#[inline]
pub(crate) fn has_configuration(bytes: &[u8]) -> bool {
    bytes.first() == Some(&MARK)
}

/// Returns the configuration at the start of some bytes, if there is a valid one, and the rest.
#[cold]
pub(crate) fn split_configuration(bytes: &[u8]) -> Option<(Members, &[u8])> {
    let (length, rest) = decode_number(bytes.strip_prefix(&[MARK])?)?;
    let (encoded, rest) = rest.split_at_checked(length.try_into().ok()?)?;
    let members: Members = labgob::decode(encoded).ok()?;
    members.is_valid().then_some((members, rest))
}

/// An [`InstallSnapshot`] as it is sent: without a field for the members, and of any size.
#[derive(Serialize, Deserialize)]
#[serde(rename = "InstallSnapshot")]
struct SentSnapshot {
    term: Term,
    last: LogId,
    state: Unlimited,
}

impl Serialize for InstallSnapshot {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let (mut last, mut state) = (self.last, self.state.clone());
        if let Some(members) = &self.members {
            let mut bytes = Vec::new();
            write_configuration(members, &mut bytes);
            bytes.extend_from_slice(&state);
            state = bytes.into();
            last.index = Index::new(last.index.get() | HAS_CONFIGURATION);
        }
        SentSnapshot { term: self.term, last, state: Unlimited(state) }.serialize(to)
    }
}

impl<'de> Deserialize<'de> for InstallSnapshot {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let SentSnapshot { term, last, state: Unlimited(state) } = SentSnapshot::deserialize(from)?;
        if let Some(index) = last.index.get().checked_sub(HAS_CONFIGURATION)
            && let Some((members, state)) = split_configuration(&state)
        {
            let last = LogId { index: Index::new(index), ..last };
            return Ok(Self { term, last, state: state.into(), members: Some(members) });
        }
        // Without a valid configuration, the index stays so high that a server refuses it.
        Ok(Self { term, last, state, members: None })
    }
}
