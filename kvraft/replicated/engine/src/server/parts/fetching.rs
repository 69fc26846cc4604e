//! Fetches the parts of another server's snapshot, and sends parts to others.

use super::window::Window;
use super::{MAX_IN_PROGRESS, Manifest, PartMessage, REQUEST_TIMEOUT, SAVE_INTERVAL, Work};
use crate::server::{Cx, Server};
use crate::{Hosted, Message};
use labgob::Bytes;
use labrpc::NodeId;
use raft::beyond::Extensions;
use raft::{InstallSnapshot, LogId, Members};
use serde::{Deserialize, Serialize};

/// A fetch ends if this many requests in a row get no answer.
const MAX_REQUESTS: u32 = 5;

/// After this many requests without an answer, another server's offer can replace the fetch.
const SILENT_AFTER: u32 = 3;

/// The present fetch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Fetch {
    pub from: NodeId,
    pub last: LogId,
    pub manifest: Manifest,
    next: u32,
    /// How often the next part has been requested.
    requests: u32,
    /// The size of the parts before `next`.
    #[serde(skip)]
    pub bytes: u64,
    #[serde(skip)]
    window: Window,
}

impl Fetch {
    /// Notes that the next part is on the disk.
    fn advance(&mut self, bytes: usize) {
        (self.next, self.requests) = (self.next + 1, 0);
        self.bytes += bytes as u64;
    }

    /// Returns whether the fetch goes on although `from` offers another snapshot, up to `last`.
    fn is_preferred(&self, from: NodeId, last: LogId) -> bool {
        if self.from == from {
            // If it has a later snapshot now, it doesn't have the earlier one any more.
            last.index <= self.last.index
        } else {
            self.requests < SILENT_AFTER
        }
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    pub(super) fn fetch(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        last: LogId,
        manifest: Manifest,
        list: Option<Members>,
    ) {
        self.changes.on_fetch(list);
        cx.note("fetches snapshot", format_args!("up to {last} from {from}"));
        if matches!(self.parts.work, Some(Work::Saving { .. })) {
            self.parts.save_owed_at = last.index;
        }
        let window = Window::new(manifest);
        let fetch = Fetch { from, last, manifest, next: 0, requests: 0, bytes: 0, window };
        self.parts.work = Some(Work::Fetching(fetch));
        self.parts.next_at = cx.now;
        self.keep_current_and(cx, Some(manifest));
        cx.disk.expect_parts(manifest.set, manifest.bytes);
    }

    /// Handles a message for Raft that may offer a snapshot. Returns whether Raft should get the
    /// message now.
    pub(in crate::server) fn accepts(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        message: &mut R::Message,
    ) -> bool {
        if self.config.part_bytes.is_none() {
            return true;
        }
        match R::open(message) {
            Some(raft::Message::AppendEntries(append)) => {
                self.parts.tracker.on_append(append.commit, cx.now);
                true
            }
            Some(raft::Message::InstallSnapshot(offer)) => self.accepts_snapshot(cx, from, offer),
            _ => true,
        }
    }

    /// Does that for a snapshot. Whatever replaces it replaces its list of servers too.
    fn accepts_snapshot(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        offer: &mut InstallSnapshot,
    ) -> bool {
        let InstallSnapshot { term, last, state, members: list, .. } = offer;
        // Raft will not install a snapshot from an earlier leader.
        if *term < self.raft.status().term {
            return true;
        }
        if self.parts.lost_at.is_some() {
            if let Ok(manifest) = labgob::decode(state) {
                self.on_offer(cx, from, *last, manifest, list.take());
            }
            return false;
        }
        if let (Some(replaced), Some(manifest)) = (self.parts.replaced, self.parts.current) {
            // Raft may lack the entries that the state covers. It gets this snapshot before the
            // server fetches a later one: on a full disk, it would wait for the parts of that one.
            (*last, *state) = (replaced, labgob::encode(&manifest).into());
            *list = self.changes.fetched_list();
            return true;
        }
        if last.index <= self.applied {
            return true;
        }
        if let Some(Work::Fetching(fetch)) = &self.parts.work
            && fetch.next == fetch.manifest.parts
            && cx.disk.parts_in_progress() == 0
        {
            (*last, *state) = (fetch.last, labgob::encode(&fetch.manifest).into());
            *list = self.changes.fetched_list();
            self.parts.work = None;
            return true;
        }
        let Ok(manifest) = labgob::decode::<Manifest>(state) else {
            self.refused += 1;
            cx.note("refused", format_args!("a snapshot without parts from {from}"));
            return false;
        };
        match &mut self.parts.work {
            // `from` has the same parts, so the fetch can go on there.
            Some(Work::Fetching(fetch)) if fetch.manifest == manifest => fetch.from = from,
            Some(Work::Fetching(fetch)) if fetch.is_preferred(from, *last) => {}
            Some(Work::Loading { .. }) => {}
            // The offered state is newer than the one that this server may be saving.
            None | Some(Work::Saving { .. } | Work::Fetching(_)) => {
                self.fetch(cx, from, *last, manifest, list.take());
            }
        }
        false
    }

    /// Ends a fetch whose source may have crashed. The next offer may come from another server. If
    /// that offer has the same manifest, the fetch goes on where it stopped.
    pub(in crate::server) fn on_source_lost(&mut self, cx: &mut Cx<'_, S, R>, peer: NodeId) {
        if let Some(Work::Fetching(fetch)) = &self.parts.work
            && fetch.from == peer
            && fetch.next < fetch.manifest.parts
        {
            cx.note("ended fetch", format_args!("the connection to {peer} broke"));
            self.parts.work = None;
        }
    }

    /// Requests the next parts, unless they have arrived already.
    pub(super) fn fetch_part(&mut self, cx: &mut Cx<'_, S, R>) {
        if let Some(Work::Fetching(Fetch { last, manifest, next, .. })) = self.parts.work
            && next == manifest.parts
            && self.can_skip_to(last)
        {
            self.parts.next_at = cx.now + SAVE_INTERVAL;
            if cx.disk.parts_in_progress() == 0 {
                self.skip_to(cx, last, manifest);
            }
            return;
        }
        let Some(Work::Fetching(fetch)) = &mut self.parts.work else { return };
        let Fetch { from, manifest: Manifest { set, parts, .. }, next: number, .. } = *fetch;
        if fetch.last.index <= self.applied || fetch.requests == MAX_REQUESTS {
            cx.note("ended fetch", format_args!("at part {number} of {parts} from {from}"));
            self.parts.work = None;
        } else if number == parts && self.parts.lost_at.is_some() {
            if cx.disk.parts_in_progress() == 0 {
                let (last, manifest) = (fetch.last, fetch.manifest);
                self.parts.work = Some(Work::loading(last, manifest));
            }
            self.parts.next_at = cx.now + SAVE_INTERVAL;
        } else if number == parts {
            // Waits for the next offer. If none comes, there is no leader, or this server needs no
            // snapshot.
            fetch.requests += 1;
            self.parts.next_at = cx.now + REQUEST_TIMEOUT;
        } else if let Some(part) = fetch.window.take_early(number) {
            cx.disk.save_part(set, number, &part);
            fetch.advance(part.len());
            self.parts.next_at = cx.now;
        } else if let Some(bytes) = cx.disk.part(set, number).map(|part| part.len()) {
            fetch.advance(bytes);
            self.parts.next_at = cx.now;
        } else if cx.disk.parts_in_progress() < MAX_IN_PROGRESS {
            if fetch.requests > 0 {
                fetch.window.on_timeout();
            }
            // Large parts take long on slow links, so the timeout doubles.
            self.parts.next_at = cx.now + REQUEST_TIMEOUT * 2_u32.pow(fetch.requests);
            fetch.requests += 1;
            for number in fetch.window.requests(number..parts, cx.now) {
                cx.send(from, Message::Part(PartMessage::Fetch { set, number }));
            }
        } else {
            self.parts.next_at = cx.now + SAVE_INTERVAL;
        }
    }

    pub(in crate::server) fn on_part_message(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        message: PartMessage,
    ) {
        match message {
            PartMessage::Fetch { set, number } => {
                let part = cx.disk.part(set, number).map(|part| Bytes::from(&part[..]));
                let is_current = self.parts.current.is_some_and(|current| current.set == set);
                if part.is_none() && is_current {
                    // The file is damaged. The next snapshot replaces it.
                    self.parts.asked_at = None;
                    self.save(cx);
                } else {
                    self.on_part_fetched(from, cx.now);
                }
                cx.send(from, Message::Part(PartMessage::Part { set, number, part }));
            }
            PartMessage::Part { set, number, part } => {
                let Some(Work::Fetching(fetch)) = &mut self.parts.work else { return };
                if set != fetch.manifest.set || number < fetch.next {
                    return;
                }
                if number > fetch.next {
                    fetch.window.on_early(number, part);
                } else if let Some(part) = part {
                    cx.disk.save_part(set, number, &part);
                    fetch.window.on_arrival(number, cx.now);
                    fetch.advance(part.len());
                    self.parts.next_at = cx.now;
                    self.fetch_part(cx);
                } else {
                    cx.note("ended fetch", format_args!("{from} has no part {number}"));
                    self.parts.work = None;
                }
            }
            PartMessage::Wanted(up_to) => self.offer_snapshot(cx, from, up_to),
            PartMessage::Offer(last, manifest) => self.on_offer(cx, from, last, manifest, None),
        }
    }
}
