//! The messages of a server, and the commands in the log.

use super::long_entries::Piece;
use super::mark::Mark;
use super::{ClientMessage, PartMessage, Request};
use labrpc::{Kind, Wire};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;

/// Any message in a cluster with clerks: between two servers, or between a clerk and a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message<M, O, T> {
    /// Between the Rafts of two servers.
    Raft(M),
    /// Between a clerk and a server.
    Client(ClientMessage<O, T>),
    /// Between two servers, about the parts of a snapshot.
    Part(PartMessage),
    /// From a server whose disk is full (false) or has room again (true) to the others.
    HasRoom(bool),
}

impl<M, O, T> From<ClientMessage<O, T>> for Message<M, O, T> {
    fn from(message: ClientMessage<O, T>) -> Self {
        Self::Client(message)
    }
}

impl<M, O, T> Wire for Message<M, O, T>
where
    M: Wire,
    O: Clone + Debug + Serialize + DeserializeOwned,
    T: Clone + Debug + Serialize + DeserializeOwned,
{
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Client(ClientMessage::Request(_))
            | Self::Part(PartMessage::Fetch { .. } | PartMessage::Wanted(_))
            | Self::HasRoom(_) => Kind::Request,
            Self::Client(ClientMessage::Reply(_))
            | Self::Part(PartMessage::Part { .. } | PartMessage::Offer(..)) => Kind::Reply,
        }
    }

    fn may_precede_sync(&self) -> bool {
        matches!(self, Self::Raft(message) if message.may_precede_sync())
            || matches!(self, Self::Part(message) if message.is_leaders_question())
    }
}

/// A log entry, as decoded.
#[derive(Clone, Debug, Deserialize)]
pub(super) enum Command<O> {
    /// Does nothing. A new leader proposes it to commit entries of earlier terms.
    NoOp,
    /// An operation that a client has requested.
    Client(Request<O>),
    /// An operation that the service itself has proposed.
    Internal(O),
    /// A part of a long command.
    Piece(Piece),
}

/// Like [`Command`], but with a borrowed operation, to encode a log entry without copying it.
#[derive(Debug, Serialize)]
pub(super) enum CommandRef<'a, O> {
    NoOp,
    Client(&'a Request<O>),
    Internal(&'a O),
    Piece(Piece),
}

/// Describes a log entry of a service in words, for tools that show logs. Returns `None` if the
/// bytes are not a valid entry of a service with operations of type `O`.
pub fn describe<O: Debug + DeserializeOwned>(command: &[u8]) -> Option<String> {
    Some(match labgob::decode(Mark::ENTRY.split(command).1).ok()? {
        Command::<O>::NoOp => "no-op".to_string(),
        Command::Client(Request { client, seq, op }) => format!("{client:?} {seq:?} {op:?}"),
        Command::Internal(op) => format!("{op:?}"),
        Command::Piece(Piece { offset, total, .. }) => {
            format!("the piece at byte {offset} of an operation of {total} bytes")
        }
    })
}
