//! The messages of a server that has lost its disk.

use crate::types::Term;
use serde::{Deserialize, Serialize};

/// Asks for the receiver's term, because the sender has lost its disk: see
/// [`prepare_to_rejoin`](crate::prepare_to_rejoin).
///
/// ```
/// use raft::beyond::Rejoin;
/// use raft::{Message, Term};
/// assert_eq!(Message::Rejoin(Rejoin { number: 6 }).term(), Term::new(0));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Rejoin {
    /// A random number.
    pub number: u64,
}

/// The reply to [`Rejoin`].
///
/// ```
/// use raft::Term;
/// use raft::beyond::RejoinReply;
/// let reply = RejoinReply { term: Term::new(3), number: 6 };
/// // The receiver goes on in this term, unless another reply has a later one.
/// assert_eq!(reply.term.next(), Term::new(4));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RejoinReply {
    /// The sender's term.
    pub term: Term,
    /// The number of the request.
    pub number: u64,
}
