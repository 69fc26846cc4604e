//! The messages between masters, groups and clerks.

use crate::Raft;
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::ClientMessage;
use lab::labrpc::{Kind, Wire};
use lab::raft::Consensus;
use serde::{Deserialize, Serialize};

/// Any message of this lab. 4B: add the messages that move shards between groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    /// From one server's Raft to another's.
    Raft(<Raft as Consensus>::Message),
    /// Between the shard master and its clerks.
    Master(ClientMessage<lab::shardmaster::Op, lab::shardmaster::Reply>),
    /// From a clerk to a server.
    Request(Request),
    /// From a server to a clerk.
    Reply(Reply),
}

/// A request from a clerk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The operation. 4B: what else does a server need to recognize a repeated request, as in lab 3?
    pub op: Op,
}

/// A server's reply to a clerk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The operation is done. After a get, the string is the value of the key. Add a field that identifies
    /// the request.
    Done(String),
    /// This server isn't the leader: ask another one.
    NotLeader,
    /// This group doesn't serve the key: ask the master which one does.
    WrongGroup,
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Master(ClientMessage::Request(_)) | Self::Request(_) => Kind::Request,
            Self::Master(ClientMessage::Reply(_)) | Self::Reply(_) => Kind::Reply,
        }
    }
}
