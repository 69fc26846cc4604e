//! What scripts can do with a key/value store, sharded or not.

use crate::client_history::ClientHistory;
use crate::node::{Cx, Node};
use crate::property::Unsafe;
use crate::run::Testbed;
use crate::script::{Script, ServerId};
use crate::{Outcome, ensure};
use kvraft::kv::Op;
use labrpc::{CrashPoint, NodeId};
use linearizability::{Kv, KvOp};

/// A client. It executes one operation at a time.
#[derive(Clone, Copy, Debug)]
pub struct Client {
    /// The client's node.
    pub id: NodeId,
    /// The client's number in the history.
    pub number: u64,
}

/// A testbed with a key/value store.
pub trait KvTestbed: Testbed {
    /// Returns the operations of all clients.
    fn calls(&self) -> &ClientHistory<Kv>;

    /// Returns a mutable reference to the operations of all clients.
    fn calls_mut(&mut self) -> &mut ClientHistory<Kv>;
}

impl<C: KvTestbed> Script<C> {
    /// Executes an operation and records it in the history. Returns the value for a get, and an
    /// empty string otherwise. Never returns if the client crashes before it gets the reply.
    pub async fn call(&self, client: Client, op: KvOp) -> String {
        let client = (client.id, client.number);
        self.execute(client, op, C::calls_mut, Node::start_kv, Node::kv_reply).await
    }

    /// Returns the value of a key, or an empty string if the key has none.
    pub async fn get(&self, client: Client, key: impl Into<String>) -> String {
        self.call(client, KvOp::get(key)).await
    }

    /// Sets the value of a key.
    pub async fn put(&self, client: Client, key: impl Into<String>, value: impl Into<String>) {
        self.call(client, KvOp::put(key, value)).await;
    }

    /// Appends to the value of a key.
    pub async fn append(&self, client: Client, key: impl Into<String>, value: impl Into<String>) {
        self.call(client, KvOp::append(key, value)).await;
    }

    /// Reads a key, and fails unless its value is `expected`.
    pub async fn check(&self, client: Client, key: &str, expected: &str) -> Outcome {
        let value = self.get(client, key).await;
        ensure!(
            value == expected,
            Unsafe::Get,
            "the value of key {key} is {value:?} instead of {expected:?}"
        );
        Ok(())
    }

    /// Crashes a server.
    pub fn crash(&self, server: impl ServerId) {
        self.world(|world| world.crash(server.node(), CrashPoint::Now));
    }

    /// Restarts a crashed server from its disk.
    pub fn restart(&self, server: impl ServerId) {
        let restarted = self.world(|world| world.restart(server.node()));
        restarted.expect("scripts of labs 3 and 4 don't destroy disks");
    }
}

impl Node {
    /// Lets a client of a key/value store start an operation.
    pub fn start_kv(&mut self, cx: &mut Cx<'_>, op: KvOp) {
        let Self::KvClerk(clerk) = self else { unreachable!("{} is a client", cx.me) };
        let request = match op {
            KvOp::Get { key } => Op::Get { key },
            KvOp::Put { key, value } => Op::Put { key, value },
            KvOp::Append { key, value } => Op::Append { key, value },
        };
        clerk.start(cx, request);
    }

    /// Returns the reply that a client of a key/value store has got.
    pub fn kv_reply(&self) -> Option<String> {
        let Self::KvClerk(clerk) = self else { return None };
        clerk.reply().map(str::to_string)
    }
}
