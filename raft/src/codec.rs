//! Messages as bytes.

use crate::encodings::{attach_configuration, detach_configuration};
use crate::message::{InstallSnapshot, Message};
use crate::types::{LogId, Term};
use labgob::internal::{Labelled, Unlimited, decode_long};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

impl Message {
    /// Returns the message as bytes, for [`decode`](Self::decode). Your transport must frame them,
    /// and tell the receiver who has sent them. Added in version 0.8.0.
    ///
    /// ```
    /// use raft::{InstallSnapshot, LogId, Message, Term};
    /// let (term, last, state) = (Term::new(3), LogId::new(2, 600), b"x = 1".into());
    /// let message = Message::InstallSnapshot(InstallSnapshot { term, last, state });
    /// let bytes = message.encode();
    /// assert_eq!(Message::decode(&bytes), Ok(message));
    /// assert!(Message::decode(&bytes[..5]).is_err());
    /// ```
    pub fn encode(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    /// Decodes a message of any size that fills all of `bytes`. Added in version 0.8.0.
    ///
    /// Any other bytes give an error, and never a panic. The memory that this allocates is bounded
    /// by the length of the input, whatever lengths the input claims.
    pub fn decode(bytes: &[u8]) -> Result<Self, labgob::Error> {
        decode_long(bytes)
    }
}

/// An [`InstallSnapshot`] as it is sent: with its configuration attached, and of any size.
#[derive(Serialize, Deserialize)]
#[serde(rename = "InstallSnapshot")]
struct SentSnapshot {
    term: Term,
    last: LogId,
    state: Unlimited,
}

impl Serialize for InstallSnapshot {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Self { term, mut last, mut state } = self.clone();
        if Labelled::of(&state).is_some()
            && let Some(members) = detach_configuration(&mut last, &mut state)
        {
            attach_configuration(&members, &mut last, &mut state);
        }
        SentSnapshot { term, last, state: Unlimited(state) }.serialize(to)
    }
}

impl<'de> Deserialize<'de> for InstallSnapshot {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let SentSnapshot { term, last, state } = SentSnapshot::deserialize(from)?;
        Ok(Self { term, last, state: state.0 })
    }
}
