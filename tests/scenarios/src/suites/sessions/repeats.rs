//! Requests that reach a server again, long after other servers have executed them.

use super::target::{Source, Target};
use super::{LONG, Store};
use crate::suites::generic::token;
use harness::kv_cluster::{Client, KvTestbed};
use harness::property::Unsafe;
use harness::script::Task;
use harness::{Outcome, ensure};
use labrpc::NodeId;
use linearizability::KvOp;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Get,
    Put,
    Append,
}

/// The operations of one client of [`Repeaters`].
struct Role {
    /// Whether the target knows the client before it falls behind.
    is_known: bool,
    /// The operation of which a copy stays in the network.
    late: Kind,
    /// The operation whose replies are lost.
    unanswered: Kind,
    /// The operation after the reply.
    next: Kind,
}

/// A late get is followed by a repeated append, which shows whether it has set the session back.
const ROLES: [Role; 4] = [
    Role { is_known: false, late: Kind::Get, unanswered: Kind::Get, next: Kind::Put },
    Role { is_known: true, late: Kind::Put, unanswered: Kind::Put, next: Kind::Append },
    Role { is_known: false, late: Kind::Append, unanswered: Kind::Put, next: Kind::Get },
    Role { is_known: true, late: Kind::Get, unanswered: Kind::Append, next: Kind::Get },
];

/// One client of [`Repeaters`].
struct Repeater {
    client: Client,
    role: &'static Role,
    key: &'static str,
}

impl Repeater {
    /// Returns an operation on the client's key. A write has the client's token with this number.
    fn op(&self, kind: Kind, number: u64) -> KvOp {
        match kind {
            Kind::Get => KvOp::get(self.key),
            Kind::Put => KvOp::put(self.key, token(self.client.number, number)),
            Kind::Append => KvOp::append(self.key, token(self.client.number, number)),
        }
    }
}

/// Clients whose requests reach a server again:
///
/// 1. Each client completes an operation, but a copy of its request stays in the network.
/// 2. The servers execute another operation of each client, but their replies are lost.
/// 3. Another client overwrites the keys, so that a read shows a write that is executed again.
/// 4. The target becomes the leader. It gets the old copies, and then the clients' retries.
pub(crate) struct Repeaters<'a, C> {
    store: &'a Store<C>,
    keys: &'a [&'static str],
    clients: Vec<Repeater>,
    ids: Vec<NodeId>,
    /// The operations of step 2, in the order of `clients`.
    unanswered: Vec<Task<String>>,
}

impl<'a, C: KvTestbed> Repeaters<'a, C> {
    /// Adds clients for each key. Some of them begin with a write to the first key.
    pub(crate) async fn new(store: &'a Store<C>, keys: &'a [&'static str]) -> Self {
        let (mut clients, mut ids) = (Vec::new(), Vec::new());
        for key in keys {
            for role in &ROLES {
                let client = store.client();
                if role.is_known {
                    store.lab.put(client, keys[0], token(client.number, 0)).await;
                }
                clients.push(Repeater { client, role, key });
                ids.push(client.id);
            }
        }
        // The followers apply these writes after the next heartbeat.
        store.lab.sleep_ms(300).await;
        Self { store, keys, clients, ids, unanswered: Vec::new() }
    }

    /// Does step 1.
    pub(crate) async fn leave_copies(&self, target: &Target<C>) {
        let mut calls = Vec::new();
        for it in &self.clients {
            calls.push(self.store.start(it.client, it.op(it.role.late, 1)));
        }
        target.hold(&self.ids).await;
        for call in calls {
            call.await;
        }
    }

    /// Does steps 2 and 3.
    pub(crate) async fn lose_replies(&mut self) -> Outcome {
        let store = self.store;
        for it in &self.clients {
            self.unanswered.push(store.lose_reply(it.client, it.op(it.role.unanswered, 2)).await?);
        }
        for &key in self.keys {
            store.lab.put(store.checker, key, self.last_value()).await;
        }
        Ok(())
    }

    /// Returns the value of step 3.
    fn last_value(&self) -> String {
        format!("written after {}", self.ids[0])
    }

    /// Does step 4, and checks that no key has changed. Then each client does a new operation.
    pub(crate) async fn repeat(self, target: &Target<C>, source: Source) -> Outcome {
        let (store, lab, expected) = (self.store, &self.store.lab, self.last_value());
        if source != Source::Log {
            store.force_snapshots(self.keys[0]).await;
        }
        target.lead(source).await?;
        target.release(&self.ids);
        target.serve(&self.ids, &self.unanswered, &store.servers).await;
        let story = format!(
            "{} {}, became the leader, and got requests that had been executed long before",
            target.id,
            source.text()
        );
        for (call, it) in self.unanswered.into_iter().zip(&self.clients) {
            // The history shows whether other replies are right.
            let reply = call.await;
            ensure!(
                it.role.unanswered != Kind::Get || !reply.is_empty(),
                Unsafe::Get,
                "{story}. A repeated get of key {} has returned nothing, although the key has a \
                 value. Likely cause: the server remembers the clerk's number, but not its reply",
                it.key
            );
        }
        for &key in self.keys {
            let value = lab.get(store.checker, key).await;
            ensure!(
                value == expected,
                Unsafe::ExactlyOnce,
                "{story}. Now key {key} is {value:?} instead of {expected:?}. Likely cause: {}",
                source.likely_cause()
            );
        }
        for it in &self.clients {
            lab.call(it.client, it.op(it.role.next, 3)).await;
        }
        Ok(())
    }
}

/// Repeats an append that is the last entry of the snapshot which a new leader has loaded.
/// `servers` are those that serve `key`.
pub(crate) async fn repeat_last_entry<C: KvTestbed>(
    store: &Store<C>,
    servers: &[NodeId],
    key: &str,
) -> Outcome {
    let lab = &store.lab;
    for source in [Source::Restart, Source::Install] {
        let client = store.client();
        let target = Target::follower(lab, servers).await?;
        if source == Source::Install {
            target.fall_behind();
        }
        let value = token(client.number, 0);
        lab.put(store.checker, key, "").await;
        // The checker's reads follow in the log, but they are too short for another snapshot.
        let call = store.lose_reply(client, KvOp::append(key, format!("{value:LONG$}"))).await?;
        target.lead(source).await?;
        target.serve(&[client.id], std::slice::from_ref(&call), &store.servers).await;
        call.await;
        let count = lab.get(store.checker, key).await.matches(&value).count();
        ensure!(
            count == 1,
            Unsafe::ExactlyOnce,
            "{} {}, became the leader, and got the retry of a long append. Now key {key} has that \
             append {count} times. Likely cause: the server takes a snapshot before it has \
             updated both the value and the clerk's number for the snapshot's last entry",
            target.id,
            source.text()
        );
    }
    Ok(())
}
