//! Takes the snapshot of another server, although Raft needs none.
//!
//! A server does that if the parts of its own snapshot are missing or damaged:
//!
//! 1. The server asks one of the others each second, until it gets a snapshot that covers as many
//!    entries or more.
//! 2. It fetches and loads that snapshot. Until then it has no state, but it still votes, and takes
//!    entries.
//! 3. Raft hands over the entries after the damaged snapshot. The service skips those that it
//!    already has. After the last of them, Raft gets the new snapshot.
//!
//! A [paced](crate::Gateway::pace) follower also does it to *skip* a long backlog. Under full load,
//! it would never catch up by applying entries. Its driver asks for the snapshot. The server goes
//! on applying while it fetches the parts, and then loads them as if Raft had installed them.

use super::{Manifest, PartMessage, REQUEST_TIMEOUT, Work};
use crate::server::Control;
use crate::server::{Cx, Server};
use crate::{Hosted, Message};
use labrpc::{Instant, NodeId};
use raft::beyond::Extensions;
use raft::{Applied, Index, LogId, Members};
use std::time::Duration;

/// How long a server that has lost its state waits until it stands for election.
const CANDIDACY_DELAY: Duration = Duration::from_secs(5);

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns whether the server has no state, because parts of its snapshot are missing or
    /// damaged. It fetches a snapshot from another server.
    pub fn has_lost_state(&self) -> bool {
        self.parts.lost_at.is_some()
    }

    /// Returns the time from which on Raft may act on its timers, or `None` if it may not.
    ///
    /// A server that loads a state can't serve clients, so it doesn't stand for election. It still
    /// votes, and takes entries. If it has lost its state, it waits for the others first. But if
    /// its log is the longest, only it can lead. Then the others get the entries, and can give it a
    /// state.
    pub(in crate::server) fn raft_acts_from(&self) -> Option<Instant> {
        match self.parts.lost_at {
            Some(lost_at) if self.leading_term.is_none() => Some(lost_at + CANDIDACY_DELAY),
            None if self.parts.is_loading() => None,
            _ => Some(Instant::ZERO),
        }
    }

    /// Handles a missing or damaged part of the snapshot up to `last`.
    pub(super) fn on_lost_part(&mut self, cx: &mut Cx<'_, S, R>, last: LogId, number: u32) {
        // A new server knows no others until it has a list.
        let knows_all = self.changes.added_as().is_none() || self.members().is_some();
        if knows_all && self.room.others().is_empty() || self.raft_snapshot().is_none() {
            let error = format_args!("part {number} is missing or damaged");
            return self.refuse_snapshot(cx, last, &error);
        }
        cx.note("lost part", format_args!("{number} of the snapshot up to {last}"));
        self.parts.work = None;
        self.parts.lost_at = self.parts.lost_at.or(Some(cx.now));
        self.parts.next_at = cx.now;
    }

    /// Returns the last entry that Raft's snapshot covers.
    pub(in crate::server) fn raft_snapshot(&self) -> Option<LogId> {
        self.raft.view().map(raft::View::last_included)
    }

    /// Asks another server for a snapshot if parts of this server's are missing.
    pub(super) fn ask_for_snapshot(&mut self, cx: &mut Cx<'_, S, R>) {
        let damaged = self.raft_snapshot().filter(|_| self.parts.lost_at.is_some());
        let Some(LogId { index: up_to, .. }) = damaged else { return };
        self.parts.next_at = cx.now + REQUEST_TIMEOUT;
        if let Some(&server) = cx.rng.pick(self.room.others()) {
            cx.send(server, Message::Part(PartMessage::Wanted(up_to)));
        }
    }

    /// Offers the latest snapshot to a server that needs one up to `wanted` or later.
    pub(super) fn offer_snapshot(&mut self, cx: &mut Cx<'_, S, R>, to: NodeId, wanted: Index) {
        if !self.levels.check_receiver(cx, self.local(), to) {
            return;
        }
        match (self.saved_state(), self.raft_snapshot()) {
            (Some((manifest, up_to)), Some(last)) if up_to >= wanted && up_to == last.index => {
                if !self.host.is_paced() {
                    self.on_part_read(cx.now);
                }
                match self.raft.members(up_to) {
                    Some(list) => Control::Offer(last, manifest, list.clone()).send(cx, to),
                    None => cx.send(to, Message::Part(PartMessage::Offer(last, manifest))),
                }
            }
            // This server has a backlog too.
            _ if self.host.is_paced() && self.applied < wanted => {}
            // The other server asks again.
            _ => self.save(cx),
        }
    }

    /// Fetches a snapshot in place of the damaged one, or of the backlog.
    pub(in crate::server) fn on_offer(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        last: LogId,
        manifest: Manifest,
        list: Option<Members>,
    ) {
        let is_wanted = if self.parts.lost_at.is_some() {
            self.raft_snapshot().is_some_and(|damaged| last.index >= damaged.index)
                && self.parts.work.is_none()
        } else {
            self.can_skip_to(last) && matches!(self.parts.work, None | Some(Work::Saving { .. }))
        };
        if is_wanted && self.may_be_server(from) && manifest.parts > 0 {
            self.fetch(cx, from, last, manifest, list);
            if self.host.is_paced() {
                // The source needs the hold before the first request for a part.
                self.track_catch_up(cx);
            }
        }
    }

    /// Returns whether an entry is in the backlog of a paced follower. A leader would send no
    /// heartbeats while it loads.
    pub(super) fn can_skip_to(&self, last: LogId) -> bool {
        self.host.is_paced()
            && self.leading_term.is_none()
            && !self.is_loading()
            && self.applied.max(self.entries.last_piece) < last.index
            && last.index <= self.raft.status().commit
    }

    /// Drops the backlog up to a snapshot whose parts are durable, and begins to load these.
    pub(super) fn skip_to(&mut self, cx: &mut Cx<'_, S, R>, last: LogId, manifest: Manifest) {
        cx.note("skips backlog", format_args!("from {} to {last}", self.applied));
        while let Some(Applied::Command { id, .. }) = self.raft.next_applied(&*cx.disk) {
            if id.index == last.index {
                break;
            }
        }
        self.give_snapshot_to_raft(cx, last.index, manifest);
        self.begin_loading(cx, last, &labgob::encode(&manifest));
    }

    /// Handles a committed entry whose effect is in the snapshot that replaced a damaged one. With
    /// the last of them, that snapshot becomes Raft's.
    pub(in crate::server) fn on_known_entry(&mut self, cx: &mut Cx<'_, S, R>, index: Index) {
        if let (Some(last), Some(manifest)) = (self.parts.replaced, self.parts.current)
            && last.index == index
        {
            self.parts.replaced = None;
            let state = labgob::encode(&manifest);
            self.raft.snapshot(&mut cx.nested(&mut self.outbox), index, &state);
            self.keep_current_and(cx, None);
        }
    }
}
