//! What a case with types demands beyond the answers.

use super::{CATCHING_UP, Cluster, Node};
use crate::history::{Failure, Request};
use crate::words::TYPED_KEYS;
use kvraft::rsm::Stamp;
use kvraft_engine::Hosted;
use kvraft_store::calls::{Draft, Value};
use labrpc::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// After this time without faults, late bytes have arrived, and lost requests have been repeated.
const SETTLING_TIME: Duration = Duration::from_secs(2);

/// How long a client may wait while its server has an element for it, if there are no faults.
const MAX_SLEEP: Duration = Duration::from_millis(200);

impl Cluster<'_> {
    /// Ends the clients that wait for ever, reads all collections, and compares the replicas.
    pub(super) fn settle_types(&mut self) -> Result<(), Failure> {
        if !self.is_calm {
            self.run_to(self.world.now() + SETTLING_TIME)?;
            self.is_calm = !self.case.limits.has_long_steps();
        }
        self.run_to(self.world.now() + CATCHING_UP)?;
        for client in &mut self.clients {
            client.leave(self.world.now(), &mut self.wires);
        }
        self.run_to(self.world.now() + CATCHING_UP)?;
        if self.case.limits.has_long_steps() {
            self.wait_for("the last put-backs", |it| {
                it.world.ids().all(|id| it.world.node(id).is_some_and(Node::is_idle))
            })?;
        }
        self.settled = Some(self.world.now());
        let reads = ["TYPE K", "LRANGE K 0 -1", "ZRANGE K 0 -1", "XREAD STREAMS K 0"];
        let reads = TYPED_KEYS.iter().flat_map(|key| reads.map(|it| it.replace('K', key)));
        let databases: BTreeSet<u8> = self.case.databases.iter().copied().chain([0]).collect();
        for database in databases {
            self.insist_in(database, 0..1, reads.clone().collect())?;
        }
        if self.case.limits.max_data.is_none() {
            self.wait_for("the deletion of unwanted copies", |it| !it.has_unserved_keys())?;
        }
        (0..self.case.groups).try_for_each(|group| self.compare_replicas(group))
    }

    fn has_unserved_keys(&self) -> bool {
        let mut stores = self.world.ids().filter_map(|id| Some(self.world.node(id)?.store()));
        stores.any(|store| {
            store.databases().any(|(number, values)| !store.serves(number) && values.size() > 0)
        })
    }

    fn compare_replicas(&mut self, group: u16) -> Result<(), Failure> {
        let group = self.case.group(group);
        self.wait_for("replicas at the same entry", |it| {
            let applied = |id: &NodeId| it.world.node(*id)?.applied();
            group.iter().all(|id| applied(id).is_some() && applied(id) == applied(&group[0]))
        })?;
        let stores: Vec<_> =
            group.iter().filter_map(|id| Some(self.world.node(*id)?.store())).collect();
        let states: Vec<_> = stores
            .iter()
            .map(|it| (it.save(), it.data_size(), it.values().collections()))
            .collect();
        if states.iter().any(|it| *it != states[0]) {
            return Err(Failure { property: "equal replicas", facts: format!("{stores:?}") });
        }
        Ok(())
    }

    pub(super) fn check_waiters(&mut self) -> Result<(), Failure> {
        let now = self.world.now();
        for number in 0..self.clients.len() {
            let client = &self.clients[number];
            let waiting =
                client.unanswered().filter(|(id, it)| self.has_element(*id, client.database, it));
            let since = waiting.map(|_| client.beside_element_since.unwrap_or(now));
            if let Some((_, request)) =
                waiting.filter(|_| since.is_some_and(|it| now > it + MAX_SLEEP))
            {
                return Err(request.failure("wake-up", "its server has an element for it"));
            }
            self.clients[number].beside_element_since = since;
        }
        Ok(())
    }

    fn has_element(&self, server: NodeId, database: u8, request: &Request) -> bool {
        let words = request.without_once();
        let (kind, keys) = match &words[0][..] {
            b"BLPOP" | b"BRPOP" => (1, &words[1..]),
            b"BLMOVE" => (1, &words[1..2]),
            b"BZPOPMIN" => (4, &words[1..]),
            _ => return false,
        };
        let Some(node) = self.world.node(server) else { return false };
        let stores = self.world.ids().filter_map(|id| Some(self.world.node(id)?.store()));
        let mut owners = stores.filter(|it| it.membership().is_some() && it.serves(database));
        let own = Some(node.store()).filter(|it| it.serves(database));
        let Some(store) = own.or_else(|| owners.next()) else { return false };
        let values = Draft::for_reads(store.database(database), Stamp::default());
        keys.iter()
            .any(|key| matches!(values.get(key), Some(Value::Collection(it)) if it.kind == kind))
    }
}
