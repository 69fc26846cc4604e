//! Messages between clerks and servers, and the commands in the log.
//!
//! [`ClientMessage`] doesn't depend on the type of Raft's messages, so a clerk works with any Raft.

use super::long_entries::Piece;
use super::mark::Mark;
use super::{ClientId, PartMessage, Seq};
use labrpc::{Kind, NodeId, Wire};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;

/// Any message in a cluster with clerks: between two servers, or between a clerk and a server.
///
/// ```
/// use kvraft::kv;
/// use kvraft::rsm::{Answer, ClientId, ClientMessage, Message, Reply, Seq};
/// use labrpc::{Kind, Wire};
///
/// type KvMessage = Message<raft::Message, kv::Op, kv::Reply>;
/// let (client, seq) = (ClientId::new(1), Seq::new(1));
/// let answer = Answer::NotLeader { leader: None };
/// let reply: KvMessage = ClientMessage::Reply(Reply { client, seq, answer }).into();
/// assert_eq!(reply.kind(), Kind::Reply);
/// ```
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

/// A message between a clerk and a server.
///
/// ```
/// use kvraft::rsm::{ClientId, ClientMessage, Request, Seq};
/// let request = Request { client: ClientId::new(1), seq: Seq::new(1), op: "x = 1" };
/// let message: ClientMessage<&str, ()> = ClientMessage::Request(request);
/// assert!(matches!(message, ClientMessage::Request(_)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientMessage<O, T> {
    /// From a clerk to a server.
    Request(Request<O>),
    /// From a server to a clerk.
    Reply(Reply<T>),
}

/// A clerk's request for an operation. The clerk may send it several times and to several servers.
///
/// ```
/// use kvraft::rsm::{ClientId, Request, Seq};
/// let request = Request { client: ClientId::new(1), seq: Seq::new(1), op: "x = 1" };
/// assert_eq!(request.clone(), request, "a retry is identical");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request<O> {
    /// The client that requests the operation.
    pub client: ClientId,
    /// The client's number for the operation.
    pub seq: Seq,
    /// The operation.
    pub op: O,
}

/// A server's reply to a request.
///
/// ```
/// use kvraft::rsm::{Answer, ClientId, Reply, Seq};
/// let reply = Reply { client: ClientId::new(1), seq: Seq::new(1), answer: Answer::Done(42) };
/// assert_eq!(reply.answer, Answer::Done(42));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply<T> {
    /// The client that sent the request.
    pub client: ClientId,
    /// The client's number for the operation.
    pub seq: Seq,
    /// What happened to the operation.
    pub answer: Answer<T>,
}

/// A server's answer to a request.
///
/// ```
/// use kvraft::rsm::Answer;
/// use labrpc::NodeId;
/// let elsewhere: Answer<()> = Answer::NotLeader { leader: Some(NodeId::new(2)) };
/// assert_ne!(elsewhere, Answer::Done(()));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer<T> {
    /// The operation is done, with this result. It will not be done again.
    Done(T),
    /// The service has refused the operation, for this reason.
    Refused(T),
    /// This server is not the leader, or no longer is. The operation may or may not have been done.
    /// A retry is safe, because the operation is never done twice.
    NotLeader {
        /// The leader, if this server knows it.
        leader: Option<NodeId>,
    },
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

/// Returns the operation in a log entry, or `None` if the entry is a no-op, a piece of a long
/// operation, or invalid.
pub fn operation_in<O: DeserializeOwned>(command: &[u8]) -> Option<O> {
    match labgob::decode(Mark::ENTRY.split(command).1).ok()? {
        Command::NoOp | Command::Piece(_) => None,
        Command::Client(Request { op, .. }) | Command::Internal(op) => Some(op),
    }
}

/// Describes a log entry of a service in words, for tools that show logs. Returns `None` if the
/// bytes are not a valid entry of a service with operations of type `O`.
///
/// ```
/// use kvraft::kv::Op;
/// use kvraft::rsm::describe;
/// assert_eq!(describe::<Op>(b"not an entry"), None);
/// ```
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
