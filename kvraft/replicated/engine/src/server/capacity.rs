//! Tells a leader how long a command can be, so that it refuses one that would fill the disks.

use super::{Cx, Server};
use crate::envelope::Envelope;
use crate::voters::is_recent;
use crate::{Hosted, Message, window};
use labrpc::{Instant, NodeId, times};
use litemap::LiteMap;
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How often a server measures its disk.
const INTERVAL: Duration = Duration::from_secs(1);

/// No command is longer, so a server with this capacity says nothing.
const AMPLE: u64 = 2 << 30;

/// The [longest command](labrpc::Persister::max_command) that each small disk can take.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Capacities {
    own: Option<u64>,
    #[serde(with = "crate::peer_maps")]
    others: LiteMap<NodeId, Capacity>,
    /// No step depends on this.
    #[serde(skip)]
    measured_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Capacity {
    bytes: u64,
    #[serde(with = "times")]
    heard_at: Instant,
}

impl Capacities {
    /// Returns whether no disk is known to be small.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.own.is_none() && self.others.is_empty()
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Measures the disk if that is due. Returns its capacity if it is small, or was last time.
    #[inline]
    pub(crate) fn maybe_measure(&mut self, cx: &Cx<'_, S, R>) -> Option<u64> {
        let capacities = &mut self.room.capacities;
        if capacities.measured_at.is_some_and(|at| cx.now < at + INTERVAL) {
            return None;
        }
        capacities.measured_at = Some(cx.now);
        let bytes = cx.disk.max_command();
        (bytes < AMPLE || capacities.own.is_some()).then_some(bytes)
    }

    /// Notes the capacity of the own disk, and tells the other voters.
    pub(crate) fn on_measured(&mut self, cx: &mut Cx<'_, S, R>, bytes: u64) {
        self.room.capacities.own = (bytes < AMPLE).then_some(bytes);
        let notice = Envelope::new(Envelope::CAPACITY, &bytes).into_message();
        for &other in self.room.others() {
            cx.send(other, Message::Part(notice.clone()));
        }
    }

    pub(super) fn on_capacity(&mut self, from: NodeId, notice: &Envelope, now: Instant) {
        let others = &mut self.room.capacities.others;
        match notice.open() {
            Ok(AMPLE..) => drop(others.remove(&from)),
            Ok(bytes) => drop(others.insert(from, Capacity { bytes, heard_at: now })),
            Err(_) => self.refused += 1,
        }
    }

    /// Returns the longest command that may fit on this leader's disk, and on those of a majority.
    pub(super) fn max_command(&self, now: Instant) -> u64 {
        let Capacities { own, others, .. } = &self.room.capacities;
        let own = own.unwrap_or(u64::MAX);
        if others.is_empty() {
            return own;
        }
        let voters = self.room.voters(self.leading_since, now);
        let of = |server: &NodeId| match others.get(server) {
            _ if voters.is_silent(*server) => 0,
            Some(it) if is_recent(Some(&it.heard_at), now) => it.bytes,
            _ => u64::MAX,
        };
        let mut all: Vec<u64> = voters.others.iter().map(of).chain([own]).collect();
        all.sort_unstable();
        own.min(all[(all.len() - 1) / 2])
    }

    /// Returns whether an operation is known not to fit. The reserve of a disk takes a short one.
    #[inline]
    pub(super) fn exceeds_disks(&self, op: &S::Op, now: Instant) -> bool {
        if self.room.capacities.is_empty() {
            return false;
        }
        let Some(piece_bytes) = self.service.piece_bytes() else { return false };
        let bytes = labgob::encoded_len(op);
        bytes > window::MIN_PIECES * piece_bytes && bytes as u64 > self.max_command(now)
    }
}
