//! What a solution of each lab has to implement, and [`KvsrvImpl`], which hides its types.

use super::client::{AnyClerk, Plain, Versioned};
use super::controller::AnyController;
use super::counter::Counter;
use super::lock::AnyLock;
use super::server::{Data, Message, Replicated, Single};
use crate::node::{AnyMessage, Cx, Node};
use crate::simulation::Replica;
use kvraft::kv;
use kvraft::rsm::Config;
use kvsrv::shards::{Controller, Gid, GroupOp, GroupReply};
use kvsrv::{Clerk, Driver, Kv, Lock, Op, Reply, Rpc, Rsm, StateMachine, Submitted};
use labrpc::{Codec, NodeId, Wire};
use std::any::Any;
use std::rc::Rc;

/// A solution of lab 2 of 2024: a single server that does each operation once.
pub trait OnceLab: 'static {
    /// The server. Its types of operations and replies are the requests and replies on the network.
    type Server: StateMachine + Default;
    /// A clerk. A get returns the value, and an append the value before it; a missing key is empty. The result of a put is
    /// ignored.
    type Clerk: Clerk<kv::Op, String>;

    /// Creates a clerk.
    fn clerk(
        rpc: Rpc<<Self::Server as StateMachine>::Op, <Self::Server as StateMachine>::Reply>,
        server: NodeId,
    ) -> Self::Clerk;
}

/// A solution of lab 2 since 2025: a single server with versions, and a lock.
pub trait VersionsLab: 'static {
    /// The server.
    type Store: StateMachine<Op = Op, Reply = Reply> + Default;
    /// A clerk.
    type Clerk: Clerk;
    /// One client's handle of a lock.
    type Lock: Lock;

    /// Creates a clerk.
    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> Self::Clerk;

    /// Creates a handle of the lock with this name. `store` calls a [clerk](Self::clerk).
    fn lock(store: Kv, name: &str) -> Self::Lock;
}

/// A solution of lab 4 since 2025: a replicated state machine, and the store with versions on it.
pub trait RsmLab: 'static {
    /// A server of any state machine. Its Raft must be a [`RecordingRaft`](crate::simulation::RecordingRaft).
    type Rsm<M: StateMachine>: Rsm<M, Raft: Replica>;
    /// The store.
    type Store: StateMachine<Op = Op, Reply = Reply> + Default;
    /// A clerk.
    type Clerk: Clerk;

    /// Creates a clerk. `servers` lists all servers, in a random order. A server submits each request, and replies with
    /// the result.
    fn clerk(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> Self::Clerk;
}

/// A solution of lab 5 since 2025: groups that hold shards, and a controller that moves them.
///
/// `configs` is the client of a key/value server that never fails. It is empty at first.
pub trait MovesLab: 'static {
    /// The state of a group.
    type Group: StateMachine<Op = GroupOp, Reply = GroupReply>;
    /// A server of a group. Its Raft must be a [`RecordingRaft`](crate::simulation::RecordingRaft).
    type Rsm: Rsm<Self::Group, Raft: Replica>;
    /// A clerk.
    type Clerk: Clerk;
    /// A controller.
    type Controller: Controller;

    /// Returns the initial state of a group.
    fn group(gid: Gid) -> Self::Group;

    /// Creates a clerk.
    fn clerk(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self::Clerk;

    /// Creates a controller.
    fn controller(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self::Controller;
}

type BootReplica = fn(&mut Cx<'_>, Gid, &[NodeId], &Config) -> Node;
/// Takes the servers that the clerk talks to first: the single one, or the first group.
type NewClerk = fn(Rc<dyn Driver>, &[NodeId]) -> Box<dyn AnyClerk>;
type NewLock = fn(Kv, &str) -> Box<dyn AnyLock>;
type NewController = fn(Rc<dyn Driver>, NodeId) -> Box<dyn AnyController>;

/// A solution under test: the functions that start its servers and clients.
#[derive(Clone, Copy, Debug)]
pub struct KvsrvImpl {
    pub(super) codec: Codec<AnyMessage>,
    pub(super) pack: fn(u64, Box<dyn Any>) -> AnyMessage,
    pub(super) unpack: fn(AnyMessage) -> (u64, Box<dyn Any>),
    pub(super) single: Option<fn(&mut Cx<'_>) -> Node>,
    pub(super) replica: Option<BootReplica>,
    pub(super) clerk: Option<NewClerk>,
    pub(super) lock: Option<NewLock>,
    pub(super) controller: Option<NewController>,
}

impl KvsrvImpl {
    /// Selects the server and the clerk of `L`.
    pub fn of_once<L: OnceLab>() -> Self {
        Self {
            clerk: Some(|driver, servers| Box::new(Plain(L::clerk(Rpc::new(driver), servers[0])))),
            ..Self::single::<L::Server>()
        }
    }

    /// Selects the server, the clerk and the lock of `L`.
    pub fn of_versions<L: VersionsLab>() -> Self {
        Self {
            clerk: Some(|driver, ids| Box::new(Versioned(L::clerk(Rpc::new(driver), ids[0])))),
            lock: Some(|store, name| Box::new(L::lock(store, name))),
            ..Self::single::<L::Store>()
        }
    }

    /// Selects the replicated state machine of `L`, with a [`Counter`] on it.
    pub fn of_rsm<L: RsmLab>() -> Self {
        Self::replicated::<Counter, L::Rsm<Counter>>(|cx, _, servers, config| {
            replica::<_, L::Rsm<Counter>>(cx, servers, Counter::default(), config)
        })
    }

    /// Selects the replicated store of `L`.
    pub fn of_replicas<L: RsmLab>() -> Self {
        Self {
            clerk: Some(|driver, ids| Box::new(Versioned(L::clerk(Rpc::new(driver), ids)))),
            ..Self::replicated::<L::Store, L::Rsm<L::Store>>(|cx, _, servers, config| {
                replica::<_, L::Rsm<L::Store>>(cx, servers, L::Store::default(), config)
            })
        }
    }

    fn single<M: StateMachine + Default>() -> Self {
        let boot = |cx: &mut Cx<'_>| {
            let answer = |machine: &mut M, message| match message {
                Message::Request(call, op) => Message::Reply(call, machine.apply(op)),
                other => unreachable!("clients send only requests, not {other:?}"),
            };
            Node::server::<_, Message<M::Op, M::Reply, ()>>(cx, |cx| Single::boot(cx, answer))
        };
        Self { single: Some(boot), ..Self::with_messages::<M::Op, M::Reply, ()>() }
    }

    pub(super) fn replicated<M: StateMachine, R: Rsm<M>>(boot: BootReplica) -> Self {
        let messages = Self::with_messages::<M::Op, Submitted<M::Reply>, R::Message>();
        Self { replica: Some(boot), ..messages }
    }

    fn with_messages<Q: Data, A: Data, R: Wire + 'static>() -> Self {
        Self {
            codec: AnyMessage::codec::<Message<Q, A, R>>(),
            pack: Message::<Q, A, R>::pack,
            unpack: Message::<Q, A, R>::unpack,
            single: None,
            replica: None,
            clerk: None,
            lock: None,
            controller: None,
        }
    }
}

pub(super) fn replica<M: StateMachine, R: Rsm<M, Raft: Replica>>(
    cx: &mut Cx<'_>,
    servers: &[NodeId],
    machine: M,
    config: &Config,
) -> Node {
    Node::server(cx, |cx| Replicated::<M, R>::boot(cx, servers, machine, config))
}
