//! The recent sessions and their results. The parent module has the rules.

use super::SessionId;
use crate::Identity;
use crate::{ClientId, NoAnswer, Seq};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Each result counts as this many bytes more than its encoding, to cover the memory around it.
const OVERHEAD: usize = 64;

/// The longest encoding of a *short* result, such as a number.
const MAX_SHORT: usize = 24;

/// The longest encoding of a result that is only a status or a small count.
const MAX_STATUS: usize = 3;

/// For each this many bytes of the limit on results, one short result can stay longer. That adds
/// less than a tenth of the limit to a snapshot.
const BYTES_PER_KEPT: usize = 512;

/// Is set in each [digest](crate::Hosted::identify), which stands in place of a number.
const IS_DIGEST: u64 = 1 << 63;

/// What [`Once`](super::Once) remembers, and saves in snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Memory<T> {
    /// How many writes have been done.
    pub writes: u64,
    /// The number of each session's latest operation.
    latest: Recent<Seq>,
    /// The value of `writes` when `latest.newer` was last empty.
    newer_since: u64,
    /// A value of `writes` after which no dropped session has written.
    dropped: u64,
    /// The number and the result of each session's latest operation. Results have a table of their
    /// own, so that a few long ones don't displace sessions.
    results: Recent<(Seq, T)>,
    /// The size of `results.newer`.
    #[serde(skip)]
    size: usize,
}

/// Data about the sessions that have written most recently. All of `older` is dropped together, so
/// the table needs no order by time.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Recent<T> {
    newer: BTreeMap<ClientId, T>,
    older: BTreeMap<ClientId, T>,
}

impl<T> Recent<T> {
    fn get(&self, client: ClientId) -> Option<&T> {
        self.newer.get(&client).or_else(|| self.older.get(&client))
    }

    /// Makes room for newer sessions, and drops the older ones.
    fn advance(&mut self) {
        self.older = std::mem::take(&mut self.newer);
    }
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self { newer: BTreeMap::new(), older: BTreeMap::new() }
    }
}

impl<T: Clone + Serialize> Memory<T> {
    /// Begins after this many writes, whose sessions are all dropped.
    pub(crate) fn after(writes: u64) -> Self {
        let (latest, results) = (Recent::default(), Recent::default());
        Self { writes, latest, newer_since: writes, dropped: writes, results, size: 0 }
    }

    /// Returns how many sessions have written since the last ones were dropped.
    pub(crate) fn newer_sessions(&self) -> usize {
        self.latest.newer.len()
    }

    /// Encodes everything but the results.
    pub(crate) fn encode_numbers(&self) -> Vec<u8> {
        labgob::encode(&(self.writes, &self.latest, self.newer_since, self.dropped))
    }

    pub(crate) fn latest_number(&self, client: ClientId) -> Option<Seq> {
        self.latest.get(client).copied()
    }

    /// Computes the size after decoding.
    pub(crate) fn measure(&mut self) {
        let results = self.results.newer.iter().filter(|(client, (seq, _))| {
            *seq < Seq::new(IS_DIGEST) || self.latest.get(**client) == Some(seq)
        });
        self.size = results.map(|(_, (_, result))| size_of(result)).sum();
    }

    /// Remembers the digest of the operation whose result has just been remembered.
    ///
    /// It stands among the results, as that of a session which doesn't exist. So version 0.4.0 can
    /// read the snapshot. Replicas needn't agree on digests, because no result decides whether an
    /// operation is done.
    pub(crate) fn remember_digest(&mut self, client: ClientId, digest: u64, details: T) {
        let entry = self.results.newer.entry(ClientId::new(!client.get()));
        entry.or_insert((Seq::new(digest | IS_DIGEST), details));
    }

    /// Returns whether a session is known to have begun with another operation.
    pub(crate) fn has_other_identity(&self, client: ClientId, identity: &Identity<T>) -> bool {
        let stored = self.results.get(ClientId::new(!client.get()));
        stored.is_some_and(|(digest, details)| {
            let is_other = *digest != Seq::new(identity.digest | IS_DIGEST)
                || (identity.are_different)(details, &identity.details);
            *digest >= Seq::new(IS_DIGEST) && is_other
        })
    }

    /// Returns the answer to a write that has been done, or may have been. Returns `None` if the
    /// write is new.
    pub(crate) fn answer(&self, session: SessionId, seq: Seq) -> Option<Result<T, NoAnswer>> {
        match self.latest.get(session.client) {
            // A session that began after more writes than this cluster has done is from another
            // cluster.
            None if (self.dropped..=self.writes).contains(&session.since) => None,
            None => Some(Err(NoAnswer::Forgotten)),
            Some(latest) if *latest < seq => None,
            Some(latest) if *latest > seq => Some(Err(NoAnswer::Superseded)),
            Some(_) => match self.results.get(session.client) {
                Some((of, result)) if *of == seq => Some(Ok(result.clone())),
                _ => Some(Err(NoAnswer::Forgotten)),
            },
        }
    }

    pub(crate) fn remember(
        &mut self,
        client: ClientId,
        seq: Seq,
        result: T,
        (min_sessions, min_results): (usize, usize),
    ) {
        if self.latest.newer.len() >= min_sessions {
            self.latest.advance();
            self.dropped = std::mem::replace(&mut self.newer_since, self.writes);
        }
        self.writes = self.writes.saturating_add(1); // A hostile snapshot can't cause an overflow.
        self.latest.newer.insert(client, seq);

        let size = size_of(&result);
        if size > min_results {
            return;
        }
        if self.size + size > min_results {
            self.advance_results(min_results / BYTES_PER_KEPT);
        }
        let before = self.results.newer.insert(client, (seq, result));
        let freed = before.map_or(0, |(_, result)| size_of(&result));
        self.size = (self.size + size).saturating_sub(freed);
    }

    /// Returns the number of a session's earliest result that is more than a status.
    pub(crate) fn result_with_data(&self, client: ClientId) -> Option<Seq> {
        let results = [&self.results.older, &self.results.newer].map(|it| it.get(&client));
        let (seq, _) = results.into_iter().flatten().find(|(_, result)| can_have_data(result))?;
        Some(*seq)
    }

    /// Drops the results of a session's operations up to `seq`.
    pub(crate) fn forget(&mut self, client: ClientId, seq: Seq) {
        let is_meant = |(of, _): &(Seq, T)| *of <= seq;
        if self.results.older.get(&client).is_some_and(is_meant) {
            self.results.older.remove(&client);
        }
        if self.results.newer.get(&client).is_some_and(is_meant)
            && let Some((_, result)) = self.results.newer.remove(&client)
        {
            self.size = self.size.saturating_sub(size_of(&result));
        }
    }

    /// Drops the older results. Short ones stay while there are at most `limit` results, so that a
    /// few long replies don't take the `OK` of every other client with them.
    #[cold]
    fn advance_results(&mut self, limit: usize) {
        let dropped = std::mem::take(&mut self.results.older);
        self.results.advance();
        self.size = 0;
        if dropped.len() + self.results.older.len() > limit {
            return;
        }
        for (client, entry) in &dropped {
            // A result without its digest could answer another operation.
            let has_digest = dropped.contains_key(&ClientId::new(!client.get()));
            if !has_digest && size_of(&entry.1) <= OVERHEAD + MAX_SHORT {
                self.results.older.entry(*client).or_insert_with(|| entry.clone());
            }
        }
    }
}

pub(crate) fn can_have_data<T: Serialize>(result: &T) -> bool {
    labgob::encoded_len(result) > MAX_STATUS
}

fn size_of<T: Serialize>(result: &T) -> usize {
    labgob::encoded_len(result) + OVERHEAD
}
