//! The entries of a machine's log, and their replies.
//!
//! The machine's operations and replies stay encoded on their way. So a server can pass on what it
//! doesn't understand, and the leader applies exactly what the others decode.

use super::cursors::CursorMove;
use super::error::Error;
use super::machine::Machine;
use crate::state::cbor::{self, OP_DEPTH, STATE_DEPTH};
use crate::state::{check, lost_fields};
use kvraft::rsm::Stamp;
use kvraft_engine::panic_text;
use kvraft_host::Weight;
use labgob::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The length of an encoded operation or reply. `Once` remembers replies of this length.
pub(crate) const MAX_BYTES: usize = 4 << 20;

/// A thread keeps a buffer of at most this size for its next value.
const MAX_BUFFER: usize = 16 << 10;

thread_local! {
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// An operation in the log. New variants go to the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Op {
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
        /// Only the caller's server knows it.
        #[serde(skip)]
        kind: u16,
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
pub(crate) enum Reply {
    Index(u64),
    Applied(Bytes),
    NotLeader,
    NoRoom,
    /// Has the reason, or is [`Reply::REUSED_ID`].
    BadOperation(String),
    BadReply(String),
}

impl Op {
    /// Encodes an operation, and checks that the servers decode the same one.
    pub(crate) fn of<M: Machine>(op: &M::Op, term: Option<u64>) -> Result<Self, Error> {
        let (level, known) = (M::level(op), M::LEVEL);
        if level > known {
            return Err(Error::BadOperation(format!(
                "it has level {level}, but `Machine::LEVEL` is {known}"
            )));
        }
        let (op, kind) = encode_with_kind(op, OP_DEPTH).map_err(Error::BadOperation)?;
        Ok(Self::Apply { stamp: Stamp::default(), level, term, op, kind })
    }

    /// Returns an entry that only raises the level of the state. Version 0.4.0 can't decode its
    /// empty operation, but skips an entry that names another term, and no leader has the term 0.
    pub(crate) fn raise(level: u16) -> Self {
        Self::Apply { stamp: Stamp::default(), level, term: Some(0), op: Bytes::default(), kind: 0 }
    }

    /// Returns what the throttle needs to know, unless the entry is cheap.
    pub(crate) fn weight(&self) -> Option<Weight> {
        match self {
            Self::Apply { op, kind, .. } if !op.is_empty() => {
                Some(Weight { kind: *kind, bytes: op.len() as u32 })
            }
            _ => None,
        }
    }

    /// Returns the encoded operation of the machine, if the entry has one.
    pub(crate) fn of_machine(&self) -> Option<&[u8]> {
        match self {
            Self::Apply { op, .. } if !op.is_empty() => Some(op),
            _ => None,
        }
    }
}

impl Reply {
    /// Refuses a request id that another operation has used. A server of version 0.4.0 may have
    /// asked, so this can't be a variant.
    pub(crate) const REUSED_ID: Self = Self::BadOperation(String::new());

    /// Encodes the reply of a machine, and checks that its caller decodes the same one.
    pub(crate) fn of<T: Serialize + DeserializeOwned>(reply: &T) -> Self {
        match catch_unwind(AssertUnwindSafe(|| encode(reply, STATE_DEPTH))) {
            Ok(Ok(bytes)) => Self::Applied(bytes),
            Ok(Err(why)) => Self::BadReply(why),
            Err(panic) => Self::BadReply(panic_text(&*panic).into()),
        }
    }

    pub(crate) fn decode<M: Machine>(self) -> Result<M::Reply, Error> {
        cbor::decode_known(&self.into_bytes()?, STATE_DEPTH)
            .map_err(|why| Error::BadReply(why.to_string()))
    }

    /// Returns the machine's encoded reply.
    pub(crate) fn into_bytes(self) -> Result<Bytes, Error> {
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

/// Encodes a value of at most `depth` levels, unless it is too long, or serde would change it.
pub(crate) fn encode<T: Serialize + DeserializeOwned>(
    value: &T,
    depth: usize,
) -> Result<Bytes, String> {
    encode_with_kind(value, depth).map(|(bytes, _)| bytes)
}

#[inline]
fn encode_with_kind<T: Serialize + DeserializeOwned>(
    value: &T,
    depth: usize,
) -> Result<(Bytes, u16), String> {
    let mut bytes = BUFFER.try_with(Cell::take).unwrap_or_default();
    bytes.clear();
    let types = check::encode(value, &mut bytes, depth).map_err(|why| why.to_string())?;
    if bytes.len() > MAX_BYTES {
        return Err(format!("it has {} bytes, and the limit is {MAX_BYTES}", bytes.len()));
    }
    let encoded = Bytes::from(&bytes[..]);
    if bytes.capacity() <= MAX_BUFFER {
        // The thread may be ending.
        let _ = BUFFER.try_with(|it| it.set(bytes));
    }
    Ok((encoded, types.kind))
}

pub(crate) fn decode_op<M: Machine>(bytes: &[u8]) -> Result<M::Op, String> {
    lost_fields::decode(bytes, OP_DEPTH).map_err(|why| why.to_string())
}
