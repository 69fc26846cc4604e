//! A second solution of lab 3, with four safe variants:
//!
//! - Each copy of a request gets an entry, and waits at its index for up to two seconds.
//! - A session has only the number of the clerk's last write. A repeated get reads again.
//! - A clerk asks one server at a time, and accepts replies to its earlier attempts.

pub mod cache_mistakes;
mod clerk;
pub mod mistakes;
mod server;
mod store;

use crate::harmless::REPLIES_ARE_REQUESTS;
use clerk::Clerk;
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Context, Kind, NodeId, Wire};
use lab::{Catalogue, Lab3};
use serde::{Deserialize, Serialize};
use server::Server;

/// Returns the scenarios of lab 3 for a variant. All variants have the same server and clerk
/// types, so the compiler builds those once.
pub fn catalogue<V: Variant>() -> Catalogue {
    Catalogue::of_kv::<Lab<V>>()
}

/// The choices in which the variants differ.
pub trait Variant: 'static {
    /// Whether followers forward requests to the leader, and its replies to the clerk.
    const FORWARDS: bool = false;
    /// Whether a clerk gets its ID through the log before its first operation.
    const REGISTERS: bool = false;
    /// Whether a clerk without a reply tries a random server, possibly the same one.
    const RETRIES_AT_RANDOM: bool = false;
    /// Whether a session has the reply to the clerk's last operation, even to a get. Any server
    /// answers a repeat from there.
    const CACHES_REPLIES: bool = false;
}

/// The solution without any variation.
pub struct Plain;

impl Variant for Plain {}

/// The variant with [`Variant::FORWARDS`].
pub struct Forward;

impl Variant for Forward {
    const FORWARDS: bool = true;
}

/// The variant with [`Variant::REGISTERS`].
pub struct Register;

impl Variant for Register {
    const REGISTERS: bool = true;
}

/// The variant with [`Variant::RETRIES_AT_RANDOM`].
pub struct Random;

impl Variant for Random {
    const RETRIES_AT_RANDOM: bool = true;
}

/// The variant with [`Variant::CACHES_REPLIES`].
pub struct Cache;

impl Variant for Cache {
    const CACHES_REPLIES: bool = true;
}

type Cx<'a> = Context<'a, Message>;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    Raft(lab::raft::Message),
    Request(Request),
    Reply(RequestId, Reply),
    ForwardedRequest { clerk: NodeId, request: Request },
    ForwardedReply { clerk: NodeId, id: RequestId, reply: Reply },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct RequestId {
    /// A random number, until a registration replaces it.
    client: u64,
    /// The number of the operation, from 1.
    seq: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Request {
    id: RequestId,
    action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Register,
    Execute(Op),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Reply {
    Registered { client: u64 },
    Done(String),
    TryAnother,
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Request(_) | Self::ForwardedRequest { .. } => Kind::Request,
            Self::Reply(..) if REPLIES_ARE_REQUESTS.is_active() => Kind::Request,
            Self::Reply(..) | Self::ForwardedReply { .. } => Kind::Reply,
        }
    }
}

struct Lab<V>(V);

impl<V: Variant> Lab3 for Lab<V> {
    type Message = Message;
    type Server = Server;
    type Clerk = Clerk;

    fn server(cx: &mut Cx<'_>, servers: &[NodeId], config: &Config) -> Server {
        Server::boot::<V>(cx, servers, config)
    }

    fn clerk(cx: &mut Cx<'_>, servers: &[NodeId]) -> Clerk {
        Clerk::new::<V>(cx, servers)
    }
}
