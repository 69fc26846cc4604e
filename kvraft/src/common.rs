//! The messages between servers and clerks. A request and its reply carry the same ID.

use crate::kv::Op;
use crate::rsm::{ClientId, Seq};
use labrpc::{Kind, Wire};
use serde::{Deserialize, Serialize};

/// Any message of this lab.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    /// From one server's Raft to another's.
    Raft(raft::Message),
    /// From a clerk to a server.
    Request(Request),
    /// From a server to a clerk.
    Reply(Reply),
}

/// Identifies an operation among those of all clerks. Every retry has the ID of the first attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestId {
    /// The clerk that runs the operation.
    pub client: ClientId,
    /// The number of the operation. A clerk's later operations have higher numbers.
    pub seq: Seq,
}

/// A request from a clerk.
#[doc(alias = "GetArgs", alias = "PutAppendArgs")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// Lets a server recognize a repeated request.
    pub id: RequestId,
    /// The operation.
    pub op: Op,
}

/// A server's reply to a clerk. It can arrive late or twice, so it names its request.
#[doc(alias = "GetReply", alias = "PutAppendReply")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The operation is done.
    Done {
        /// The ID of the request.
        id: RequestId,
        /// The value that a get has read. Empty after a put or an append.
        value: String,
    },
    /// This server isn't the leader: ask another one. The operation may still take effect, because
    /// the server may have proposed it while it was the leader.
    #[doc(alias = "ErrWrongLeader")]
    NotLeader {
        /// The ID of the request.
        id: RequestId,
    },
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Request(_) => Kind::Request,
            Self::Reply(_) => Kind::Reply,
        }
    }
}
