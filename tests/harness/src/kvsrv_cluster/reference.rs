//! The reference solutions, over any Raft.

use super::{KvsrvImpl, MovesLab, OnceLab, ReferenceRsm, RsmLab, VersionsLab};
use kvraft::kv;
use kvraft::rsm::Request;
use kvsrv::reference::{Clerk, Controller, Group, Lock, ReplicatedClerk, ShardClerk, Store, once};
use kvsrv::shards::{Gid, GroupOp, GroupReply};
use kvsrv::{Kv, Op, Reply, Rpc, StateMachine, Submitted};
use labrpc::NodeId;
use raft::{Consensus, Raft};
use std::marker::PhantomData;

/// The reference solutions of the labs in [`kvsrv`], over the Raft `R`.
#[derive(Clone, Copy, Debug)]
pub struct ReferenceKvsrv<R = Raft>(PhantomData<R>);

impl KvsrvImpl {
    /// Selects the reference solutions of `once`, `versions`, `rsm`, `replicas` and `moves`. Unlike the generic functions, this
    /// one compiles them here, with optimisation.
    pub fn references() -> [Self; 5] {
        [
            Self::of_once::<ReferenceKvsrv>(),
            Self::of_versions::<ReferenceKvsrv>(),
            Self::of_rsm::<ReferenceKvsrv>(),
            Self::of_replicas::<ReferenceKvsrv>(),
            Self::of_moves::<ReferenceKvsrv>(),
        ]
    }
}

impl<R: 'static> OnceLab for ReferenceKvsrv<R> {
    type Server = once::Server;
    type Clerk = once::Clerk;

    fn clerk(rpc: Rpc<Request<kv::Op>, String>, server: NodeId) -> once::Clerk {
        once::Clerk::new(rpc, server)
    }
}

impl<R: 'static> VersionsLab for ReferenceKvsrv<R> {
    type Store = Store;
    type Clerk = Clerk;
    type Lock = Lock;

    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> Clerk {
        Clerk::new(rpc, server)
    }

    fn lock(store: Kv, name: &str) -> Lock {
        Lock::new(store, name)
    }
}

impl<R: Consensus + 'static> RsmLab for ReferenceKvsrv<R> {
    type Rsm<M: StateMachine> = ReferenceRsm<M, R>;
    type Store = Store;
    type Clerk = ReplicatedClerk;

    fn clerk(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> ReplicatedClerk {
        ReplicatedClerk::new(rpc, servers)
    }
}

impl<R: Consensus + 'static> MovesLab for ReferenceKvsrv<R> {
    type Group = Group;
    type Rsm = ReferenceRsm<Group, R>;
    type Clerk = ShardClerk;
    type Controller = Controller;

    fn group(gid: Gid) -> Group {
        Group::new(gid)
    }

    fn clerk(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> ShardClerk {
        ShardClerk::new(rpc, configs)
    }

    fn controller(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Controller {
        Controller::new(rpc, configs)
    }
}
