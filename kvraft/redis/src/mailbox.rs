//! What reaches a client outside its batches: messages, and the answers to commands that wait.

use kvraft::rsm::{Seq, SessionId};
use labgob::Bytes;
use replicated::resp::{Parsed, Writer};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

/// The commands that subscribe and unsubscribe: to channels, to shard channels, and to patterns.
pub(crate) const SUBSCRIBING: [[&str; 2]; 3] =
    [["subscribe", "unsubscribe"], ["ssubscribe", "sunsubscribe"], ["psubscribe", "punsubscribe"]];

/// How many bytes of such commands a client can have under way.
const MAX_PENDING: usize = 1 << 20;

/// The session and the number of a command that was sent with `ONCE`.
pub(crate) type Once = Option<(SessionId, Seq)>;

pub(crate) type Address = Rc<RefCell<Mailbox>>;

/// The state that a connection shares with its server's waiters and subscribers.
#[derive(Default)]
pub(crate) struct Mailbox {
    /// The number by which the runtime knows the connection.
    pub number: usize,
    pub writer: Writer,
    /// The size of the commands that aren't answered yet.
    pub pending: usize,
    /// The id of the command for which all later ones wait.
    pub blocked_by: Option<u64>,
    /// The names, in the order of [`SUBSCRIBING`].
    pub subscriptions: [BTreeSet<Bytes>; 3],
    /// Whether the client has left, or must be disconnected.
    pub is_closed: bool,
}

impl Mailbox {
    pub fn is_subscribed(&self) -> bool {
        self.subscriptions.iter().any(|it| !it.is_empty())
    }

    /// Returns whether the client's next command must wait for answers. Changes of subscriptions can follow each other.
    pub fn holds_back<E>(&self, next: &Result<Parsed<'_>, E>) -> bool {
        let may_follow = matches!(next, Ok(Parsed::Command(it)) if it.len() > 1 && subscribing(&it[0]).is_some());
        self.pending > if may_follow && self.blocked_by.is_none() { MAX_PENDING } else { 0 }
    }
}

/// Returns the row of a command in [`SUBSCRIBING`], and whether it subscribes.
pub(crate) fn subscribing(name: &[u8]) -> Option<(usize, bool)> {
    let at = SUBSCRIBING
        .as_flattened()
        .iter()
        .position(|it| name.eq_ignore_ascii_case(it.as_bytes()))?;
    Some((at / 2, at % 2 == 0))
}
