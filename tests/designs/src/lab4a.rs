//! Lab 4A: a shard master directly on Raft. It proposes every request, also queries and repeats,
//! and takes no snapshots.

pub(crate) mod clerk;
pub mod mistakes;
pub(crate) mod retry;
pub(crate) mod server;
mod state;

use clerk::Clerk;
use lab::kvraft::rsm::{ClientId, Config, Seq};
use lab::labrpc::{Context, Kind, NodeId, Rng, Wire};
use lab::shardmaster::{Op, Reply};
use lab::{Catalogue, Lab4A, raft};
use serde::{Deserialize, Serialize};
use server::Server;

/// Returns the scenarios of lab 4A for this solution.
pub fn catalogue() -> Catalogue {
    Catalogue::of_master::<Lab>()
}

type Cx<'a> = Context<'a, Message>;

/// Identifies an operation. Replies have it too, because a restarted node has a new clerk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestId {
    pub client: ClientId,
    pub seq: Seq,
}

impl RequestId {
    pub(crate) fn of_new_clerk(rng: &mut Rng) -> Self {
        Self { client: ClientId::random(rng), seq: Seq::default() }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    Raft(raft::Message),
    Request(RequestId, Op),
    Done(RequestId, Reply),
    NotLeader(RequestId),
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Request(..) => Kind::Request,
            Self::Done(..) | Self::NotLeader(_) => Kind::Reply,
        }
    }
}

struct Lab;

impl Lab4A for Lab {
    type Message = Message;
    type Server = Server;
    type Clerk = Clerk;

    fn server(cx: &mut Cx<'_>, servers: &[NodeId], shards: u16, config: &Config) -> Server {
        Server::boot(cx, servers, shards, config)
    }

    fn clerk(cx: &mut Cx<'_>, servers: &[NodeId]) -> Clerk {
        Clerk::new(cx.rng, servers)
    }
}
