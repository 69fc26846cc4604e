//! The clients that wait for a reply from this server.
//!
//! This list is lost in a crash, and that is fine: a client without a reply retries.

use super::{ClientId, Seq};
use labrpc::NodeId;
use raft::{Index, LogId, ReadId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The event that a client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum WaitsFor {
    /// This log entry is applied. The index alone is not enough, because a later leader may have
    /// put another command at this index.
    Entry(LogId),
    /// Raft confirms this read.
    Read(ReadId),
}

/// A waiting client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WaitingClient<O> {
    /// Where to send the reply.
    pub node: NodeId,
    pub client: ClientId,
    pub seq: Seq,
    /// The operation, if it is a read without a log entry.
    pub read: Option<O>,
}

/// All waiting clients, with at most one operation each.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WaitingClients<O> {
    by_event: BTreeMap<WaitsFor, WaitingClient<O>>,
    by_client: BTreeMap<ClientId, WaitsFor>,
}

impl<O> Default for WaitingClients<O> {
    fn default() -> Self {
        Self { by_event: BTreeMap::new(), by_client: BTreeMap::new() }
    }
}

impl<O> WaitingClients<O> {
    /// Returns whether a request can be dropped, because its client already waits for the same
    /// operation or a later one. If it waits for the same operation, the reply will go to `node`,
    /// which sent this request.
    pub(crate) fn merge_retry(&mut self, client: ClientId, seq: Seq, node: NodeId) -> bool {
        let waiting = self.by_client.get(&client).and_then(|event| self.by_event.get_mut(event));
        // If the request is newer, the client no longer waits for the earlier operation.
        let Some(waiting) = waiting.filter(|waiting| waiting.seq >= seq) else { return false };
        if waiting.seq == seq {
            waiting.node = node;
        }
        true
    }

    pub(crate) fn contains(&self, client: ClientId) -> bool {
        self.by_client.contains_key(&client)
    }

    /// Adds a client. Of two operations of one client, only the later one waits. The earlier one
    /// can come second: its client has left while it was kept, and another has got its session.
    pub(crate) fn add(&mut self, event: WaitsFor, waiting: WaitingClient<O>) {
        if let Some(before) = self.by_client.insert(waiting.client, event) {
            if self.by_event.get(&before).is_some_and(|it| it.seq >= waiting.seq) {
                self.by_client.insert(waiting.client, before);
                return;
            }
            self.by_event.remove(&before);
        }
        self.by_event.insert(event, waiting);
    }

    /// Removes and returns the client that waits for an event.
    pub(crate) fn take(&mut self, event: WaitsFor) -> Option<WaitingClient<O>> {
        let waiting = self.by_event.remove(&event)?;
        self.by_client.remove(&waiting.client);
        Some(waiting)
    }

    /// Removes and returns the first client that waits for an entry at or below an index.
    ///
    /// The list is sorted by term and then by index. All its entries have the same term, so they
    /// are in log order.
    pub(crate) fn take_entry_up_to(&mut self, index: Index) -> Option<(LogId, WaitingClient<O>)> {
        let (&event, _) = self.by_event.first_key_value()?;
        match event {
            WaitsFor::Entry(id) if id.index <= index => Some((id, self.take(event)?)),
            _ => None,
        }
    }

    /// Removes and returns the first client, whatever it waits for.
    pub(crate) fn take_first(&mut self) -> Option<(WaitsFor, WaitingClient<O>)> {
        let (&event, _) = self.by_event.first_key_value()?;
        Some((event, self.take(event)?))
    }

    /// Removes the reads that fail a test.
    pub(crate) fn retain_reads(&mut self, mut stays: impl FnMut(&WaitingClient<O>) -> bool) {
        self.by_event.retain(|_, waiting| waiting.read.is_none() || stays(waiting));
        self.by_client.retain(|_, event| self.by_event.contains_key(event));
    }

    /// Iterates over the entries for which clients wait.
    pub(crate) fn entries(&self) -> impl Iterator<Item = LogId> {
        self.by_event.keys().filter_map(|event| match event {
            WaitsFor::Entry(id) => Some(*id),
            WaitsFor::Read(_) => None,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.by_event.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_request_that_comes_second_displaces_no_later_one() {
        let entry = |index| WaitsFor::Entry(LogId::new(1, index));
        let request = |seq| WaitingClient::<()> {
            node: NodeId::new(0),
            client: ClientId::new(7),
            seq: Seq::new(seq),
            read: None,
        };
        for (first, second, waiting) in [(2, 1, entry(10)), (1, 2, entry(11))] {
            let mut clients = WaitingClients::default();
            clients.add(entry(10), request(first));
            clients.add(entry(11), request(second));
            let (event, client) = clients.take_first().unwrap();
            assert_eq!((event, client.seq, clients.len()), (waiting, Seq::new(2), 0));
        }
    }
}
