//! Keeps the parts and the entries that other servers need to [catch up](super::catch_up), and
//! limits the log meanwhile.
//!
//! Without this, a server on a slow link would never catch up while clients write:
//!
//! 1. It fetches the leader's snapshot, while the leader's log grows.
//! 2. It begins to receive that log. The leader takes its next snapshot, and drops the log.
//! 3. It needs the next snapshot.
//!
//! So each notice of such a server renews a [`Hold`]:
//!
//! - **The source keeps its snapshot** until the fetch is complete. It may save the next snapshot
//!   meanwhile, but doesn't give that to Raft. So the disk never has more than two.
//! - **Each voter keeps the entries** that the server lacks, even if its own snapshot covers them.
//!   Any voter can be the next leader. It drops them as the server gets them.
//!
//! If the link is faster than the writes, then the entries that are written during the fetch are
//! smaller than the snapshot, and from then on the rest only shrinks. So a log of
//! [`MAX_HELD_LOG`] times the usual size is enough for a server that gains on the leader. A hold
//! ends at that size, on a full disk, and when the notices stop. The server then needs another
//! snapshot. Clients never wait for it.

use super::catch_up::Need;
use super::{Manifest, Work};
use crate::Hosted;
use crate::server::{Cx, Server};
use labrpc::{Instant, NodeId, Persister, times};
use litemap::LiteMap;
use raft::beyond::Extensions;
use raft::{Index, Members};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A server that was asked for a part within this time delays its next snapshot.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(3);

/// A hold ends this long after the last notice. That is enough for an election or a restart.
const HOLD_TIME: Duration = Duration::from_secs(10);

// The limits of the log, as multiples of its usual size. For a large state, that is a quarter of
// the state.

/// A snapshot is [stale](Hold::stale_set) if the log after it is longer when a fetch begins.
const MAX_LOG_AT_START: usize = 2;

/// The limit for holds at a voter that neither leads nor sends parts. It is lower because these
/// entries are rarely used, and one slow server must not exhaust the memory of all others.
const MAX_SPARE_LOG: usize = 3;

/// While parts are read, the next snapshot begins only at this size.
const MAX_DELAYED_LOG: usize = 4;

/// The limit for holds at the leader and at a source.
const MAX_HELD_LOG: usize = 6;

/// A leader refuses writes at this size.
const MAX_LOG: usize = 8;

/// The size of more entries than this is estimated from this many samples.
const SAMPLES: u64 = 1024;

/// What a server keeps for others.
///
/// Recordings contain it without the names of the fields, so these keep their types and order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::server) struct Retention {
    #[serde(with = "crate::peer_maps")]
    holds: LiteMap<NodeId, Hold>,
    /// About how many bytes of the log the snapshot covers. It is 0 without holds.
    tail_bytes: usize,
    /// The server whose hold has last reached the limit, and how often a hold has.
    #[serde(skip)]
    given_up: Option<(NodeId, u64)>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Hold {
    need: Need,
    #[serde(with = "times")]
    until: Instant,
    /// A snapshot that isn't kept for this server, because the log could reach its limit during
    /// the fetch. The next snapshot is due anyway, and replaces it as soon as possible. A hold has
    /// at most one such snapshot: under very heavy writes, all are stale.
    stale_set: Option<u64>,
}

impl Retention {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.holds.is_empty()
    }

    /// Returns the first entry to keep. A leader needs the term of the entry before those that it
    /// sends, so this is the last entry that a server has.
    fn keep_from(&self) -> Option<Index> {
        self.holds.values().map(|hold| hold.need.after).min()
    }

    fn furthest_behind(&self) -> Option<NodeId> {
        self.holds.iter().min_by_key(|(_, hold)| hold.need.after).map(|(server, _)| *server)
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns whether the log has become so long that the server can't take more: clients write
    /// faster than the disk saves the state.
    pub fn is_behind(&self, disk: &dyn Persister) -> bool {
        let limit = self.log_limit().unwrap_or(usize::MAX);
        // Holds have a limit of their own, at which they end.
        self.config.part_bytes.is_some()
            && disk.raft_state_bytes() > limit.saturating_mul(MAX_LOG)
            && self.parts.retention.is_empty()
    }

    /// Keeps the parts of the latest snapshot for a while, because another program reads them.
    pub fn on_part_read(&mut self, now: Instant) {
        self.parts.asked_at = Some(now);
    }

    /// Keeps the parts of the latest snapshot, because another server fetches them. A paced server
    /// must save often, so it keeps them only as long as that server's hold does, if there is one.
    pub(super) fn on_part_fetched(&mut self, by: NodeId, now: Instant) {
        if self.host.is_paced() && self.parts.retention.holds.contains_key(&by) {
            self.parts.asked_at.get_or_insert(Instant::ZERO);
        } else {
            self.on_part_read(now);
        }
    }

    /// Returns the last server for which this leader or source has stopped keeping entries, because
    /// the log was too long or the disk full. The number counts these events.
    pub fn given_up(&self) -> Option<(NodeId, u64)> {
        self.parts.retention.given_up
    }

    /// Returns the size of the log without the entries that only holds keep.
    #[inline]
    pub(in crate::server) fn own_log_bytes(&self, disk: &dyn Persister) -> usize {
        disk.raft_state_bytes().saturating_sub(self.parts.retention.tail_bytes)
    }

    /// Returns whether to delay the next snapshot, because parts of the latest one are read. False
    /// if the log is too long, or if the disk needs the space. A backup sends no notices, so this
    /// is all that it gets.
    pub(super) fn is_source(&self, now: Instant, disk: &dyn Persister) -> bool {
        let has_time = |limit| self.own_log_bytes(disk) < MAX_DELAYED_LOG * limit;
        self.parts.asked_at.is_some_and(|at| now < at + SOURCE_TIMEOUT)
            && disk.has_room()
            && self.log_limit().is_none_or(has_time)
            && !self.is_snapshot_stale()
    }

    fn is_snapshot_stale(&self) -> bool {
        let Some(Manifest { set, .. }) = self.parts.current else { return false };
        self.parts.retention.holds.values().any(|hold| hold.stale_set == Some(set))
    }

    /// Returns whether a hold keeps the latest snapshot. It doesn't if the last part that was asked
    /// for is damaged, because then the fetch can't end.
    pub(super) fn is_snapshot_held(&self) -> bool {
        let Some(Manifest { set, .. }) = self.parts.current else { return false };
        let keeps = |hold: &Hold| hold.need.set == Some(set) && hold.stale_set != Some(set);
        self.parts.asked_at.is_some() && self.parts.retention.holds.values().any(keeps)
    }

    /// Makes a saved state Raft's snapshot. The log keeps the entries that are held.
    pub(super) fn give_snapshot_to_raft(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        up_to: Index,
        manifest: Manifest,
    ) {
        let state = labgob::encode(&manifest);
        let raft_cx = &mut cx.nested(&mut self.outbox);
        match self.parts.retention.keep_from() {
            Some(keep_from) => self.raft.snapshot_keeping(raft_cx, up_to, &state, keep_from),
            None => self.raft.snapshot(raft_cx, up_to, &state),
        }
        self.measure_tail(&*cx.disk);
    }

    /// Begins, renews or ends the hold of a server.
    pub(super) fn set_hold(&mut self, cx: &mut Cx<'_, S, R>, server: NodeId, need: Option<Need>) {
        let is_removed = self.members().is_some_and(|list| list.has_removed(server));
        let need = if is_removed { None } else { need };
        let Some(need) = need else {
            if self.parts.retention.holds.remove(&server).is_some() {
                self.trim_tail(cx);
            }
            return;
        };
        let holds = &self.parts.retention.holds;
        let old = holds.get(&server);
        if old.is_none() && (holds.len() >= Members::MAX_SERVERS || !self.may_hold(&*cx.disk)) {
            return;
        }
        let mut stale_set = old.and_then(|hold| hold.stale_set);
        let is_new_fetch = old.is_none_or(|hold| hold.need.set != need.set);
        let is_long = self.own_log_bytes(&*cx.disk) > self.times_usual_log(MAX_LOG_AT_START);
        if is_new_fetch && is_long && stale_set.is_none() {
            stale_set = need.set;
        }
        let hold = Hold { need, until: cx.now + HOLD_TIME, stale_set };
        self.parts.retention.holds.insert(server, hold);
        self.trim_tail(cx);
    }

    /// Ends the holds that have expired, and those for which the log has no more room.
    #[inline]
    pub(in crate::server) fn check_holds(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.parts.retention.is_empty() {
            return;
        }
        let holds = &mut self.parts.retention.holds;
        let count = holds.len();
        holds.retain(|_, hold| cx.now < hold.until);
        if holds.len() < count {
            cx.note("hold expired", format_args!("{} are left", holds.len()));
            self.release(cx);
        }
        while !self.may_hold(&*cx.disk)
            && let Some(server) = self.parts.retention.furthest_behind()
        {
            let bytes = cx.disk.raft_state_bytes();
            cx.note("gave up a hold", format_args!("of {server}: the log has {bytes} bytes"));
            if self.is_sender() {
                let count = self.given_up().map_or(0, |(_, count)| count);
                self.parts.retention.given_up = Some((server, count + 1));
            }
            self.parts.retention.holds.remove(&server);
            self.release(cx);
        }
    }

    /// Shortens the log after a hold has ended. A snapshot that has waited for this goes to Raft in
    /// the same step. Otherwise the leader could refuse writes because of its long log.
    fn release(&mut self, cx: &mut Cx<'_, S, R>) {
        self.trim_tail(cx);
        if matches!(self.parts.work, Some(Work::Saving { is_complete: true, .. })) {
            self.save_part(cx);
        }
    }

    /// Returns whether servers that catch up get their entries or their parts from this one.
    fn is_sender(&self) -> bool {
        self.leading_term.is_some() || self.is_snapshot_held()
    }

    fn may_hold(&self, disk: &dyn Persister) -> bool {
        let factor = if self.is_sender() { MAX_HELD_LOG } else { MAX_SPARE_LOG };
        disk.has_room() && disk.raft_state_bytes() <= self.times_usual_log(factor)
    }

    fn times_usual_log(&self, factor: usize) -> usize {
        let limit = self.config.max_raft_state.unwrap_or(usize::MAX);
        self.parts.usual_log(limit).saturating_mul(factor)
    }

    /// Drops the entries that neither a hold nor the usual tail keeps.
    fn trim_tail(&mut self, cx: &mut Cx<'_, S, R>) {
        let keep_from = self.parts.retention.keep_from().unwrap_or(Index::new(u64::MAX));
        self.raft.trim_tail(&mut cx.nested(&mut self.outbox), Some(keep_from));
        self.measure_tail(&*cx.disk);
    }

    fn measure_tail(&mut self, disk: &dyn Persister) {
        self.parts.retention.tail_bytes = 0;
        let Some(view) = self.raft.view() else { return };
        let (log, covered) = (view.log(), view.last_included().index);
        if self.parts.retention.is_empty() || log.start > covered {
            return;
        }
        // The entries after the snapshot are few, so the error of their estimate is small.
        let later = covered.get() + 1..log.end.get();
        let step = ((later.end - later.start) / SAMPLES + 1) as usize;
        let sampled: usize = later.step_by(step).map(|index| disk.record(index).len()).sum();
        self.parts.retention.tail_bytes = disk.raft_state_bytes().saturating_sub(sampled * step);
    }
}
