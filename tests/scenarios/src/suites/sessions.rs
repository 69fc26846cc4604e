//! The scripts that parts 3X and 4X share. Those about sessions and snapshots need a limit of 1,000
//! bytes on the Raft state. `tests/scenarios/SITUATIONS-SERVICES.md` lists what they reach.

pub(super) mod crashes;
pub(super) mod late_acks;
pub(super) mod lost_entries;
pub(super) mod repeats;
pub(super) mod target;

use super::background::set_links;
use harness::kv_cluster::{Client, KvTestbed};
use harness::property::NoProgress;
use harness::run::Testbed;
use harness::script::{Script, Task};
use harness::{Outcome, fail};
use labrpc::NodeId;
use linearizability::KvOp;

/// The width of a value whose log entry alone makes a server take a snapshot.
const LONG: usize = 1_200;

/// A replicated store, of lab 3 or lab 4.
pub(super) struct Store<C> {
    lab: Script<C>,
    add_client: fn(&Script<C>) -> Client,
    /// All servers to which clients may send operations.
    servers: Vec<NodeId>,
    /// A client whose links always work.
    checker: Client,
}

impl<C: KvTestbed> Store<C> {
    pub(crate) fn new(
        lab: &Script<C>,
        add_client: fn(&Script<C>) -> Client,
        servers: Vec<NodeId>,
    ) -> Self {
        Self { lab: lab.clone(), add_client, servers, checker: add_client(lab) }
    }

    fn client(&self) -> Client {
        (self.add_client)(&self.lab)
    }

    /// Starts an operation in the background.
    pub(crate) fn start(&self, client: Client, op: KvOp) -> Task<String> {
        self.lab.fork(|lab| async move { lab.call(client, op).await })
    }

    /// Lets the servers execute an operation, but loses their replies. The client stays cut off.
    pub(crate) async fn lose_reply(&self, client: Client, op: KvOp) -> Outcome<Task<String>> {
        let lab = &self.lab;
        let (KvOp::Get { key } | KvOp::Put { key, .. } | KvOp::Append { key, .. }) = &op;
        // This read tells the client which server leads.
        lab.get(client, key).await;
        set_links(lab, &self.servers, &[client.id], false);
        let call = self.start(client, op.clone());
        lab.sleep_ms(30).await;
        if let KvOp::Put { value, .. } | KvOp::Append { value, .. } = &op {
            self.wait_for(key, value.trim()).await?;
        }
        set_links(lab, &[client.id], &self.servers, false);
        Ok(call)
    }

    async fn wait_for(&self, key: &str, token: &str) -> Outcome {
        for _ in 0..100 {
            if self.lab.get(self.checker, key).await.contains(token) {
                return Ok(());
            }
            self.lab.sleep_ms(100).await;
        }
        fail!(NoProgress::Progress, "key {key} still lacks {token:?} after 100 reads in 10 s")
    }

    /// Writes more than a Raft state may hold to the shard of `key`, so that snapshots cover all
    /// earlier entries.
    async fn force_snapshots(&self, key: &str) {
        for number in 0..40 {
            self.lab.put(self.checker, format!("{key} filler"), format!("{number:250}")).await;
        }
    }
}

/// Cuts the links between two sets of nodes, or mends them, in both directions.
pub(crate) fn connect<C: Testbed>(lab: &Script<C>, one: &[NodeId], other: &[NodeId], are_up: bool) {
    set_links(lab, one, other, are_up);
    set_links(lab, other, one, are_up);
}
