//! The responses of the store.

#[cfg(doc)]
use super::{Command, MAX_STATE};
use labgob::Bytes;
use serde::{Deserialize, Serialize};

/// The response to a [`Command`].
///
/// ```
/// use kvraft_store::Response;
/// assert_ne!(Response::Value(None), Response::Value(Some("".into())), "missing is not empty");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Response {
    // The first two have the encoding of `kv::Reply`.
    /// The value is set.
    Stored,
    /// A value, or `None` if it is missing. Also `None` for a [`Set`](Command::Set) whose condition
    /// isn't met.
    Value(Option<Bytes>),
    /// A number.
    Integer(i64),
    /// A page of keys.
    Keys {
        /// The keys, in order.
        keys: Vec<Bytes>,
        /// Whether there are no keys after these.
        is_last: bool,
    },
    /// The command has changed nothing, for this reason.
    Failed(Failure),
    /// The response to each command of an [`All`](Command::All).
    All(Vec<Response>),
}

/// The reason why the store refuses a command.
///
/// ```
/// use kvraft_store::{Command, Failure, Response, Values};
///
/// let mut values = Values::default();
/// values.apply(&Command::Put { key: "x".into(), value: "one".into() });
/// let add = Command::Add { key: "x".into(), amount: 1 };
/// assert_eq!(values.apply(&add), Response::Failed(Failure::NotAnInteger));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Failure {
    /// The value is not a decimal number of 64 bits, so nothing can be added to it.
    NotAnInteger,
    /// The sum doesn't fit into 64 bits.
    Overflow,
    /// The key, the value, the commands or the responses exceed a [limit](super#limits).
    TooLarge,
    /// The store would exceed [`MAX_STATE`]. Deleting keys makes room.
    Full,
    /// An [`All`](Command::All) contains another one.
    Nested,
    /// The disks of a majority are nearly full. Deleting keys is possible, but not many long ones
    /// in one command.
    NoRoom,
}
