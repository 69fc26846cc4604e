//! A student's solution of the lab `versions`, and what the other labs since 2024 use of `lab`. Written for 0.3.0.

use lab::kvsrv::shards::{Gid, GroupOp, GroupReply};
use lab::kvsrv::{Kv, Op, Reply, Rpc, StateMachine, Submitted, reference};
use lab::labrpc::NodeId;
use lab::{Catalogue, MovesLab, OnceLab, ReferenceRsm, RsmLab, VersionsLab, kvraft, labgob};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Store {
    data: BTreeMap<String, (String, u64)>,
}

impl StateMachine for Store {
    type Op = Op;
    type Reply = Reply;

    fn apply(&mut self, op: Op) -> Reply {
        match op {
            Op::Get { key } => match self.data.get(&key) {
                Some((value, version)) => Reply::Value { value: value.clone(), version: *version },
                None => Reply::NoKey,
            },
            Op::Put { key, value, version } => match self.data.get(&key) {
                Some((_, have)) if *have != version => Reply::WrongVersion,
                None if version != 0 => Reply::NoKey,
                _ => {
                    self.data.insert(key, (value, version + 1));
                    Reply::Ok
                }
            },
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        *self = labgob::decode(snapshot).expect("it is the snapshot of a store");
    }
}

pub struct Clerk {
    pub rpc: Rpc<Op, Reply>,
    pub server: NodeId,
}

impl lab::kvsrv::Clerk for Clerk {
    async fn call(&mut self, op: Op) -> Reply {
        let mut resent = false;
        loop {
            match self.rpc.call(self.server, op.clone(), Duration::from_millis(100)).await {
                Some(Reply::WrongVersion) if resent => return Reply::Maybe,
                Some(reply) => return reply,
                None => resent = true,
            }
        }
    }
}

pub struct Lock {
    pub store: Kv,
    pub name: String,
    id: String,
}

impl Lock {
    pub fn new(store: Kv, name: &str) -> Self {
        let id = store.random().to_string();
        Self { store, name: name.to_string(), id }
    }
}

impl lab::kvsrv::Lock for Lock {
    async fn acquire(&mut self) {
        loop {
            let (holder, version) = self.store.get(&self.name).await.unwrap_or_default();
            if holder == self.id {
                return;
            }
            if holder.is_empty() {
                if self.store.put(&self.name, &self.id, version).await == Reply::Ok {
                    return;
                }
            } else {
                self.store.sleep(Duration::from_millis(10)).await;
            }
        }
    }

    async fn release(&mut self) {
        let (holder, version) = self.store.get(&self.name).await.unwrap_or_default();
        if holder == self.id {
            // Nobody else writes while we hold the lock, so `Maybe` means that it was done.
            self.store.put(&self.name, "", version).await;
        }
    }
}

pub struct Lab;

impl VersionsLab for Lab {
    type Store = Store;
    type Clerk = Clerk;
    type Lock = Lock;

    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> Clerk {
        Clerk { rpc, server }
    }

    fn lock(store: Kv, name: &str) -> Lock {
        Lock::new(store, name)
    }
}

impl OnceLab for Lab {
    type Server = reference::once::Server;
    type Clerk = reference::once::Clerk;

    fn clerk(rpc: Rpc<kvraft::rsm::Request<kvraft::kv::Op>, String>, server: NodeId) -> Self::Clerk {
        reference::once::Clerk::new(rpc, server)
    }
}

impl RsmLab for Lab {
    type Rsm<M: StateMachine> = ReferenceRsm<M>;
    type Store = Store;
    type Clerk = reference::ReplicatedClerk;

    fn clerk(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> Self::Clerk {
        reference::ReplicatedClerk::new(rpc, servers)
    }
}

impl MovesLab for Lab {
    type Group = reference::Group;
    type Rsm = ReferenceRsm<reference::Group>;
    type Clerk = reference::ShardClerk;
    type Controller = reference::Controller;

    fn group(gid: Gid) -> Self::Group {
        reference::Group::new(gid)
    }

    fn clerk(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self::Clerk {
        reference::ShardClerk::new(rpc, configs)
    }

    fn controller(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self::Controller {
        reference::Controller::new(rpc, configs)
    }
}

pub fn scenarios_run() {
    let labs = Catalogue::of_once::<Lab>()
        .and(Catalogue::of_versions::<Lab>())
        .and(Catalogue::of_rsm::<Lab>())
        .and(Catalogue::of_moves::<Lab>());
    for name in ["basic_once", "many_clients_unreliable_lock", "basic_replicas", "join_basic_moves"] {
        lab::cli::testing::run_seeds(&labs, name, [1], Duration::from_secs(60)).unwrap();
    }
}

/// These lines make tests. They are only compiled here.
fn lines_in_tests() {
    lab::once_tests!(Lab);
    lab::versions_tests!(Lab);
    lab::rsm_tests!(Lab);
    lab::moves_tests!(Lab);
}
