//! The messages between clerks and servers. A reply can arrive late or twice, so it names its
//! request.

use super::{ClientId, Command, Outcome, Seq, Service};
use labrpc::{Kind, NodeId, Wire};
use raft::Consensus;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;

/// Any message in a cluster. `M` is Raft's message, `O` an operation, and `T` its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message<M, O, T> {
    /// Between the Rafts of two servers.
    Raft(M),
    /// Between a clerk and a server.
    Client(ClientMessage<O, T>),
}

/// The [`Message`] of the service `S` over the Raft `R`.
pub type MessageOf<S, R> =
    Message<<R as Consensus>::Message, <S as Service>::Op, <S as Service>::Reply>;

/// A message between a clerk and a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientMessage<O, T> {
    /// From a clerk to a server.
    Request(Request<O>),
    /// From a server to a clerk.
    Reply(Reply<T>),
}

/// A clerk's request for an operation. The clerk may send it several times and to several servers.
#[doc(alias = "GetArgs", alias = "PutAppendArgs")]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer<T> {
    /// The operation is done, with this result. It will not be done again.
    Done(T),
    /// The service has refused the operation, for this reason.
    Refused(T),
    /// This server is not the leader, or no longer is. The operation may or may not have been done.
    /// A retry is safe, because the operation is never done twice.
    #[doc(alias = "ErrWrongLeader")]
    NotLeader {
        /// The leader, if this server knows it.
        leader: Option<NodeId>,
    },
}

impl<T> From<Outcome<T>> for Answer<T> {
    fn from(outcome: Outcome<T>) -> Self {
        match outcome {
            Outcome::Done(result) => Self::Done(result),
            Outcome::Refused(reason) => Self::Refused(reason),
        }
    }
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
            Self::Client(ClientMessage::Request(_)) => Kind::Request,
            Self::Client(ClientMessage::Reply(_)) => Kind::Reply,
        }
    }

    fn may_precede_sync(&self) -> bool {
        matches!(self, Self::Raft(message) if message.may_precede_sync())
    }
}

/// Describes a command of the log, for traces. Returns `None` if it can't be decoded.
pub fn describe<O: Debug + DeserializeOwned>(command: &[u8]) -> Option<String> {
    Some(match labgob::decode(command).ok()? {
        Command::<O>::NoOp => "no-op".to_string(),
        Command::Client(Request { client, seq, op }) => format!("{client:?} {seq:?} {op:?}"),
        Command::Internal(op) => format!("{op:?}"),
    })
}
