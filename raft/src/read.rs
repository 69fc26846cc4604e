//! Linearizable reads without log entries: `ReadIndex` (section 6.4 of the dissertation).
//!
//! A read must see every write that was acknowledged before the read began. All such writes are
//! committed. So the leader needs an index that is at least as high as every server's commit index
//! was when the read began: the *read index*. Once the service has applied all entries up to the
//! read index, it can answer from its state. Nothing is written to the log or the disk.
//!
//! The leader's own commit index is a correct read index under two conditions.
//!
//! # 1. The leader has committed an entry of its own term
//!
//! A new leader has all committed entries (section 5.4), but doesn't know which of its entries are
//! committed. "If the leader has not yet marked an entry from its current term committed, it waits
//! until it has done so." Otherwise a read could miss a write:
//!
//! 1. n1 leads term 1. It replicates "x = 1" to n2, commits and applies it, and replies to the
//!    client.
//! 2. n1 crashes before the other servers learn of the commit. n2 leads term 2 with commit index 0.
//! 3. A read at n2 would get read index 0 and not see x.
//!
//! This crate never appends a no-op entry, so a read at a new leader waits until the service
//! proposes a command.
//!
//! # 2. A majority has heard from the leader since the read began
//!
//! "The leader needs to make sure it hasn't been superseded by a newer leader of which it is
//! unaware." Otherwise a read could return an old value:
//!
//! 1. n1 leads term 1, has committed "x = 1", and is cut off from n2 and n3.
//! 2. n2 leads term 2, commits "x = 2" with n3 and replies to the client.
//! 3. A read at n1, which still believes that it leads, would return x = 1.
//!
//! If a majority was still in the leader's term after the read began, then no later leader can have
//! been elected, or have committed anything, before the read began. Replies to earlier messages
//! are not enough, as this example shows:
//!
//! 1. n1 leads term 1 and sends a heartbeat. n2 and n3 reply, but the replies are slow.
//! 2. n2 leads term 2 with the vote of n3, commits "x = 2" and replies to the client.
//! 3. A read begins at n1. Then the replies arrive. They only prove that n1 led before step 2.
//!
//! # Rounds
//!
//! To confirm reads, the leader sends a *round*: one append to each follower. Rounds are numbered,
//! so that the leader can tell new replies from old ones: appends carry the number of the latest
//! round, and replies echo it. A round belongs to one term, and confirms only reads that started
//! before the round. A reply counts for a round if it is from the current term and echoes that
//! round. A reply that reports a conflict counts too, because it also proves that the follower was
//! in the term.
//!
//! These replies don't count for a round:
//!
//! - Replies of an earlier term, and replies to appends that this leader sent in an earlier term
//!   ([`AppendOutcome::Stale`](crate::AppendOutcome::Stale)). Each term counts its rounds from 1,
//!   so an old round 1 says nothing about the current one.
//! - Replies to an append of an earlier round, however late they are sent. A reply always echoes
//!   the round of the append that it answers. If the reply also covers an append that had arrived
//!   out of order, it doesn't echo the round of that append. (Echoing the later of the two rounds
//!   would be correct too, but harder to prove.)
//!
//! A round is *open* until it is confirmed. Reads that begin in that time share the next round,
//! which starts as soon as no round is open. A round costs one append and one reply per follower,
//! however many reads share it. Followers that don't reply get the append again after
//! [`Config::retry`](crate::Config::retry). Without reads there are no rounds and no extra
//! messages.
//!
//! So a read can wait for two round trips. A leader that takes [steps during
//! syncs](crate::beyond::Extensions::steps_during_sync) avoids that: it starts the next round
//! [`ROUND_INTERVAL`] after the last one, also if that is open. A reply then counts for its round
//! and all earlier ones.
//!
//! This file decides which reads are finished. The leader, in `replication`, sends the messages.

use crate::node::{Cx, Node};
use crate::types::{Index, ReadId};
use crate::validation::InvalidMessage;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::time::Duration;

/// The least time between the starts of two open rounds.
pub(crate) const ROUND_INTERVAL: Duration = Duration::from_micros(250);

/// A leader's unfinished reads, and the rounds that confirm them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Reads {
    /// Oldest first.
    unfinished: VecDeque<Read>,
    /// The latest round that has started in this term; 0 before the first one.
    round: u64,
    /// The latest round that is confirmed.
    confirmed: u64,
    /// The latest round that each peer is known to have replied to, by slot.
    replied: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Read {
    id: ReadId,
    /// The round that must be confirmed before the read can finish.
    round: u64,
    /// The read index; `None` until an entry of the leader's term is committed.
    index: Option<Index>,
}

impl Reads {
    pub(crate) fn new(peers: usize) -> Self {
        Self { unfinished: VecDeque::new(), round: 0, confirmed: 0, replied: vec![0; peers] }
    }

    pub(crate) fn resize(&mut self, peers: usize) {
        self.replied.resize(peers, 0);
    }

    /// Returns the number of the latest round. Every append carries this number.
    pub(crate) fn round(&self) -> u64 {
        self.round
    }

    /// Returns whether the latest round is not confirmed yet.
    pub(crate) fn is_round_open(&self) -> bool {
        self.round > self.confirmed
    }

    /// Returns whether a follower has not replied to the latest round.
    pub(crate) fn awaits_reply(&self, slot: usize) -> bool {
        self.replied[slot] < self.round
    }

    /// Adds a read. "The leader saves its current commit index in a local variable readIndex."
    pub(crate) fn add(&mut self, node: &mut Node, cx: &mut Cx<'_>) -> ReadId {
        node.reads_taken += 1;
        let id = ReadId::new(node.reads_taken);
        let index = node.has_committed_in_term().then_some(node.commit_index);
        if index.is_none() {
            cx.note("read waits for a commit", format_args!("in {}", node.term()));
        }
        if self.is_round_open() {
            cx.note("read waits for the next round", format_args!("{}", self.round + 1));
        }
        // A round that is already open started before this read, so it can't confirm the read.
        let round = self.round + 1;
        self.unfinished.push_back(Read { id, round, index });
        id
    }

    /// Returns whether a read waits for a round that has not started.
    pub(crate) fn has_new_reads(&self) -> bool {
        self.unfinished.back().is_some_and(|read| read.round > self.round)
    }

    /// Returns whether to start the next round at once: a read needs it, and no round is open.
    pub(crate) fn needs_round(&self) -> bool {
        !self.is_round_open() && self.has_new_reads()
    }

    /// Starts the next round. The leader must send an append with its number to each follower.
    pub(crate) fn start_round(&mut self) {
        self.round += 1;
    }

    /// Returns whether a reply of the current term that echoes `round` counts for an open round.
    pub(crate) fn is_current(&self, round: u64) -> Result<bool, InvalidMessage> {
        if round > self.round {
            return Err(InvalidMessage::ImpossibleReply);
        }
        Ok(round > self.confirmed)
    }

    /// Records that a follower has replied to an open round.
    pub(crate) fn on_reply(&mut self, slot: usize, round: u64) {
        self.replied[slot] = self.replied[slot].max(round);
    }

    /// Confirms the open rounds to which a majority has replied.
    pub(crate) fn maybe_confirm(&mut self, node: &mut Node) {
        while self.is_round_open() && self.has_majority(node, self.confirmed + 1) {
            self.confirmed += 1;
        }
        self.finish(node);
    }

    /// Returns whether the leader and the followers that have replied to this round or a later one
    /// are a majority.
    fn has_majority(&self, node: &Node, round: u64) -> bool {
        node.is_majority(|slot| self.replied[slot] >= round)
    }

    /// Sets the read index of the reads that were waiting for the first commit of the term. Call
    /// this when the commit index has risen to an entry of the current term.
    pub(crate) fn on_commit(&mut self, node: &mut Node) {
        if self.unfinished.front().is_some_and(|read| read.index.is_none()) {
            for read in &mut self.unfinished {
                read.index = Some(node.commit_index);
            }
            self.finish(node);
        }
    }

    /// Finishes the reads that have a read index and whose round is confirmed.
    fn finish(&mut self, node: &mut Node) {
        while let Some(&Read { id, round, index: Some(index) }) = self.unfinished.front()
            && round <= self.confirmed
        {
            self.unfinished.pop_front();
            node.finished_reads.push_back((id, Some(index)));
        }
    }

    /// Fails all unfinished reads, because this server no longer leads.
    pub(crate) fn fail_all(&mut self, node: &mut Node) {
        let failed = self.unfinished.drain(..).map(|read| (read.id, None));
        node.finished_reads.extend(failed);
    }

    /// Asserts the invariants:
    ///
    /// - A round is open only if a read needs it and no majority has replied to it.
    /// - Every read that can be finished is finished.
    /// - Unfinished reads have a read index if and only if an entry of the current term is
    ///   committed. The read index is at most the commit index.
    pub(crate) fn check(&self, node: &Node) {
        let Self { unfinished, round, confirmed, replied } = self;
        assert!(replied.len() == node.peers.len(), "wrong number of peers: {replied:?}");
        if self.is_round_open() {
            let oldest = confirmed + 1;
            assert!(replied.iter().all(|replied| replied <= round), "{replied:?} > {round}");
            assert!(
                !self.has_majority(node, oldest),
                "round {oldest} should be confirmed: {replied:?}"
            );
        }
        let (Some(first), Some(last)) = (unfinished.front(), unfinished.back()) else {
            assert!(!self.is_round_open(), "no read needs round {round}");
            return;
        };
        // The reads between these two need no check: each was checked when it was the last one.
        assert!(first.id <= last.id && first.round <= last.round, "{first:?} before {last:?}");
        let may_wait = self.is_round_open() || node.config.batching;
        assert!(last.round <= round + u64::from(may_wait), "{last:?} in {round}");
        assert!(first.round > *confirmed || first.index.is_none(), "{first:?} should be finished");
        for read in [first, last] {
            assert!(read.index.is_some() == node.has_committed_in_term(), "wrong index: {read:?}");
            assert!(read.index <= Some(node.commit_index), "{read:?} > {}", node.commit_index);
        }
    }
}
