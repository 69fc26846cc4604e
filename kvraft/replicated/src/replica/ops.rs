//! The entries of a machine's log, and their replies.
//!
//! The machine's operations and replies stay encoded on their way. So a server can pass on what it
//! doesn't understand, and the leader applies exactly what the others decode.

use super::cursors::CursorMove;
use super::error::Error;
use super::machine::Machine;
use crate::state::cbor::{self, OP_DEPTH, STATE_DEPTH};
use crate::state::check;
use kvraft_rsm::Stamp;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const LOG: &str = "replicated::calls";

/// The length of an encoded operation or reply. `Once` remembers replies of this length.
pub const MAX_BYTES: usize = 4 << 20;

/// An operation in the log. New variants go to the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads the index of the latest operation.
    ReadIndex,
    Tick(Stamp),
    Apply {
        stamp: Stamp,
        level: u16,
        /// Only the leader of this term may put it into the log.
        term: Option<u64>,
        /// Empty if the entry only [raises the level](Op::raise).
        op: Bytes,
    },
    /// Switches to format 2. Version 0.4.0 can't decode this variant, or those below.
    UseFormat2,
    /// Gives the leader of a term its fencing token.
    Fence {
        term: u64,
        /// The leader's time of day, in microseconds since 1970.
        time_of_day: u64,
    },
    MoveCursor(Box<CursorMove>),
}

/// Snapshots contain recent ones. New variants go to the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::enum_variant_names, reason = "the errors have these names")]
pub enum Reply {
    Index(u64),
    Applied(Bytes),
    NotLeader,
    NoRoom,
    /// Has the reason, or is [`Reply::REUSED_ID`].
    BadOperation(String),
    BadReply(String),
}

impl Op {
    /// Encodes an operation, and checks that the servers can decode it.
    pub fn of<M: Machine>(op: &M::Op, term: Option<u64>) -> Result<Self, Error> {
        let (level, known) = (M::level(op), M::LEVEL);
        if level > known {
            return Err(Error::BadOperation(format!(
                "it has level {level}, but `Machine::LEVEL` is {known}"
            )));
        }
        let op = encode(op).map_err(Error::BadOperation)?;
        let decoded = decode_op::<M>(&op).map_err(Error::BadOperation)?;
        log_difference(&op, &decoded);
        Ok(Self::Apply { stamp: Stamp::default(), level, term, op })
    }

    /// Returns an entry that only raises the level of the state. Version 0.4.0 can't decode its
    /// empty operation, but skips an entry that names another term, and no leader has the term 0.
    pub fn raise(level: u16) -> Self {
        Self::Apply { stamp: Stamp::default(), level, term: Some(0), op: Bytes::default() }
    }

    /// Returns the encoded operation of the machine, if the entry has one.
    pub fn of_machine(&self) -> Option<&[u8]> {
        match self {
            Self::Apply { op, .. } if !op.is_empty() => Some(op),
            _ => None,
        }
    }
}

impl Reply {
    /// Refuses a request id that another operation has used. A server of version 0.4.0 may have
    /// asked, so this can't be a variant.
    pub const REUSED_ID: Self = Self::BadOperation(String::new());

    pub fn decode<M: Machine>(self) -> Result<M::Reply, Error> {
        cbor::decode_known(&self.into_bytes()?, STATE_DEPTH)
            .map_err(|why| Error::BadReply(why.to_string()))
    }

    /// Returns the machine's encoded reply.
    pub fn into_bytes(self) -> Result<Bytes, Error> {
        match self {
            Self::Applied(bytes) => Ok(bytes),
            Self::NotLeader => Err(Error::NotLeader),
            Self::NoRoom => Err(Error::NoRoom),
            Self::BadOperation(why) if why.is_empty() => Err(Error::ReusedId),
            Self::BadOperation(why) => Err(Error::BadOperation(why)),
            Self::BadReply(why) => Err(Error::BadReply(why)),
            Self::Index(_) => Err(Error::Unknown),
        }
    }
}

/// Logs the first operation of this process that comes back as another one.
fn log_difference(encoded: &[u8], decoded: &impl Serialize) {
    static HAS_LOGGED: AtomicBool = AtomicBool::new(false);
    if log::log_enabled!(target: LOG, log::Level::Error)
        && !HAS_LOGGED.load(Relaxed)
        && let Ok(again) = encode(decoded)
        && let Some(difference) = check::compare(encoded, &again)
    {
        HAS_LOGGED.store(true, Relaxed);
        log::error!(target: LOG,
            "an operation comes back from the log as another one: {difference}. All servers apply \
             the second. The usual causes are `#[serde(untagged)]` and a flattened `Option`"
        );
    }
}

pub fn encode(value: &impl Serialize) -> Result<Bytes, String> {
    let mut bytes = Vec::with_capacity(256);
    cbor::encode_into(value, &mut bytes).map_err(|why| why.to_string())?;
    match bytes.len() {
        ..=MAX_BYTES => Ok(bytes.into()),
        length => Err(format!("it has {length} bytes, and the limit is {MAX_BYTES}")),
    }
}

pub fn decode_op<M: Machine>(bytes: &[u8]) -> Result<M::Op, String> {
    cbor::decode(bytes, OP_DEPTH).map_err(|why| why.to_string())
}
