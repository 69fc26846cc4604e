//! When a leader sends the rounds of heartbeats that confirm reads. `read` has the rules.

use super::Leader;
use crate::node::{Cx, Node};
use crate::read::ROUND_INTERVAL;
use crate::types::ReadId;
use labrpc::Instant;

impl Leader {
    /// Starts a read. Its result will be in [`Node::finished_reads`].
    pub(crate) fn on_read(&mut self, node: &mut Node, cx: &mut Cx<'_>) -> ReadId {
        if self.reads.is_round_open() && !self.reads.has_new_reads() && may_overlap(cx) {
            // This is the first read of the next round. The timer is set for a retry of the open
            // round. It now starts the next one instead.
            let sent_at =
                Instant::ZERO + node.timers.round.since(Instant::ZERO + node.config.retry);
            node.timers.round = sent_at + ROUND_INTERVAL;
        }
        let id = self.reads.add(node, cx);
        if !node.config.batching {
            self.maybe_start_round(node, cx);
        }
        id
    }

    /// Starts a round if a read needs one, and none is open.
    pub(super) fn maybe_start_round(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        if self.reads.needs_round() {
            self.start_round(node, cx);
        }
    }

    fn start_round(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        self.reads.start_round();
        node.timers.round = cx.now + node.config.retry;
        for slot in 0..node.peers.len() {
            self.send_heartbeat(node, cx, slot);
        }
        // A single server is a majority by itself.
        self.reads.maybe_confirm(node);
    }

    /// If the timer of an open round is due, starts the next round, or sends the open one again to
    /// the followers that have not replied to it.
    pub(super) fn maybe_resend_heartbeat(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        if !self.reads.is_round_open() || node.timers.round > cx.now {
            return;
        }
        if self.reads.has_new_reads() && may_overlap(cx) {
            cx.note("rounds overlap", format_args!("{}", self.reads.round() + 1));
            return self.start_round(node, cx);
        }
        node.timers.round = cx.now + node.config.retry;
        cx.note("resent round", format_args!("{}", self.reads.round()));
        for slot in 0..node.peers.len() {
            // If the follower is due for an append anyway, that append carries the round.
            if self.reads.awaits_reply(slot) && node.timers.resend[slot] > cx.now {
                self.send_heartbeat(node, cx, slot);
            }
        }
    }
}

/// Returns whether several rounds may be open. In the labs, and in recordings of servers that took
/// no steps during syncs, only one is.
fn may_overlap(cx: &Cx<'_>) -> bool {
    cx.disk.durable_end().is_some()
}
