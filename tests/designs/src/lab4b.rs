//! Lab 4B: a sharded store in which the new owner pulls each shard, on the master of
//! [`crate::lab4a`]. A move has four messages:
//!
//! 1. `Pull`: the new owner asks for the shard.
//! 2. `Shard`: the old owner sends it, once it has applied the configuration.
//! 3. `Delete`: the new owner has committed the shard, and serves it.
//! 4. `Deleted`: the old owner has committed the deletion. The new owner commits the move's end.
//!
//! The variant that *pushes* differs in these ways:
//!
//! - The old owner sends `Push` to all servers of the new owner, which doesn't pull.
//! - A group has one table of sessions, and sends all of it with each shard.
//! - A leader proposes every request, even for a shard that it doesn't serve.
//! - A server doesn't show its shards to the monitors.

mod clerk;
mod group;
mod master;
pub mod mistakes;
pub mod parcels;
pub mod push_mistakes;
mod state;

use crate::lab4a::{self, RequestId};
use clerk::Clerk;
use group::Group;
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Context, Kind, NodeId, Wire};
use lab::shardmaster::ConfigNum;
use lab::{Catalogue, GroupInfo, Lab4B, LabServer, raft};
use master::{Master, MasterClerk};
use serde::{Deserialize, Serialize};
use state::{Data, Move};

/// Returns the scenarios of lab 4B for a variant.
pub fn catalogue<const PUSHES: bool>() -> Catalogue {
    Catalogue::of_shards::<Lab<Moves<PUSHES>>>()
}

type Cx<'a> = Context<'a, Message>;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    Raft(raft::Message),
    Master(lab4a::Message),
    Request(RequestId, Op),
    Reply(RequestId, Reply),
    Pull(Move),
    Shard(Move, Data),
    Delete(Move),
    Deleted(Move),
    /// The server doesn't lead, or isn't at this step of the move.
    Refused(Move),
    /// Like `Shard`, but a request.
    Push(Move, Data),
    Parcel(parcels::Parcel),
    Confirmed(parcels::Label),
    /// Like `Request`, with the number of the clerk's configuration.
    Numbered(ConfigNum, RequestId, Op),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Reply {
    Done(String),
    NotLeader,
    WrongGroup,
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Master(message) => message.kind(),
            Self::Request(..)
            | Self::Numbered(..)
            | Self::Pull(_)
            | Self::Delete(_)
            | Self::Push(..)
            | Self::Parcel(_) => Kind::Request,
            _ => Kind::Reply,
        }
    }
}

/// The server of a group in one variant.
trait Variant: 'static {
    type Group: LabServer<Message = Message>;

    fn boot(cx: &mut Cx<'_>, info: &GroupInfo<'_>, config: &Config) -> Self::Group;
}

struct Moves<const PUSHES: bool>;

impl<const PUSHES: bool> Variant for Moves<PUSHES> {
    type Group = Group;

    fn boot(cx: &mut Cx<'_>, info: &GroupInfo<'_>, config: &Config) -> Group {
        Group::boot(cx, info, config, PUSHES)
    }
}

struct Lab<V>(V);

impl<V: Variant> Lab4B for Lab<V> {
    type Message = Message;
    type Master = Master;
    type MasterClerk = MasterClerk;
    type Group = V::Group;
    type Clerk = Clerk;

    fn master(cx: &mut Cx<'_>, servers: &[NodeId], shards: u16, config: &Config) -> Master {
        Master::boot(cx, servers, shards, config)
    }

    fn master_clerk(cx: &mut Cx<'_>, servers: &[NodeId]) -> MasterClerk {
        MasterClerk::new(cx, servers)
    }

    fn group(cx: &mut Cx<'_>, info: &GroupInfo<'_>, config: &Config) -> V::Group {
        V::boot(cx, info, config)
    }

    fn clerk(cx: &mut Cx<'_>, masters: &[NodeId]) -> Clerk {
        Clerk::new(cx, masters)
    }
}
