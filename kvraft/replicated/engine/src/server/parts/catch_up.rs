//! Notices that this server is behind, tells the others what it needs, and measures its progress.
//!
//! A server catches up while it fetches a snapshot, and after it has lacked committed entries for a
//! second. It then sends a [`CatchUpNotice`] each second to the leader and to the source of its snapshot.
//! The leader passes the notice on to the other voters, because a new server doesn't know them yet.
//! [`retention`](super::retention) says what the receivers do.

use super::Work;
use crate::envelope::Envelope;
use crate::server::{Cx, Server};
use crate::{Hosted, Message};
use labrpc::{Instant, NodeId};
use raft::Index;
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

const NOTICE_INTERVAL: Duration = Duration::from_secs(1);

/// A server that has lacked committed entries for this long begins to catch up.
const MAX_LAG: Duration = Duration::from_secs(1);

/// A server that hears no leader for this long doesn't know what it lacks. It may be removed.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// Says what a server needs to catch up.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct CatchUpNotice {
    server: NodeId,
    /// `None` when the server has caught up, or can't store anything.
    need: Option<Need>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Need {
    /// The server has this entry, or gets it with its snapshot. It needs the later ones.
    pub after: Index,
    /// The [set](super::Manifest::set) of the snapshot that it fetches.
    pub set: Option<u64>,
}

/// The progress of a server that catches up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CatchUp {
    /// What the server does now.
    pub stage: CatchUpStage,
    /// The bytes of this stage that are done. For the log, this is an estimate.
    pub done_bytes: u64,
    /// The bytes of this stage that are left. For the log, this is an estimate.
    pub left_bytes: u64,
    /// How many committed entries the server lacks, without those that its snapshot covers.
    pub missing_entries: u64,
    /// How many snapshots the server has begun to fetch. If it gains on the leader, one is enough.
    pub snapshots: u32,
    /// How long the server has been catching up.
    pub elapsed: Duration,
}

/// What a server does to catch up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUpStage {
    /// It fetches a snapshot from this server.
    Fetching(NodeId),
    /// It loads a snapshot from its disk.
    Loading,
    /// It receives and applies the entries after its snapshot.
    Log,
}

/// Numbers the servers from 1, as operators do.
impl fmt::Display for CatchUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [done, left] = [self.done_bytes, self.left_bytes].map(|bytes| bytes as f64 / 1e6);
        match self.stage {
            CatchUpStage::Fetching(from) => {
                write!(f, "fetches a snapshot from server {}: ", from.index() + 1)?;
            }
            CatchUpStage::Loading => write!(f, "loads a snapshot: about ")?,
            CatchUpStage::Log => write!(f, "fetches the log: about ")?,
        }
        let entries = self.missing_entries;
        write!(f, "{done:.1} MB done, {left:.1} MB left; {entries} log entries are missing")
    }
}

/// What a server knows of its own lag.
#[derive(Clone, Debug, Default)]
pub(super) struct Tracker {
    /// The highest commit index of any leader. A heartbeat can overtake earlier appends.
    leader_commit: Index,
    heard_at: Option<Instant>,
    /// Since when this server has lacked committed entries without a break.
    lacks_since: Option<Instant>,
    run: Option<Run>,
}

/// A catch-up in progress.
#[derive(Clone, Debug)]
struct Run {
    began_at: Instant,
    /// The time of the last notice, and what it said.
    noticed_at: Instant,
    need: Need,
    /// The last snapshot that the server has begun to fetch.
    last_set: Option<u64>,
    snapshots: u32,
    /// The average size of the entries in the log.
    entry_bytes: u64,
    /// About how many bytes of entries have arrived since the last snapshot.
    log_bytes: u64,
}

impl Tracker {
    /// Notes the commit index in a leader's append.
    #[inline]
    pub(crate) fn on_append(&mut self, commit: Index, now: Instant) {
        self.leader_commit = self.leader_commit.max(commit);
        self.heard_at = Some(now);
    }

    /// Notes this server's commit index. Returns for how long it has lacked committed entries.
    #[inline]
    fn lag(&mut self, commit: Index, now: Instant) -> Option<Duration> {
        if commit >= self.leader_commit || self.heard_at.is_none_or(|at| now >= at + MAX_SILENCE) {
            self.lacks_since = None;
            return None;
        }
        Some(now.since(*self.lacks_since.get_or_insert(now)))
    }
}

impl Run {
    fn new(need: Need, now: Instant) -> Self {
        Self {
            began_at: now,
            noticed_at: now,
            need,
            last_set: None,
            snapshots: 0,
            entry_bytes: 0,
            log_bytes: 0,
        }
    }

    fn on_notice(&mut self, need: Need, now: Instant) {
        if need.set.is_none() {
            let entries = need.after.get().saturating_sub(self.need.after.get());
            let bytes = entries.saturating_mul(self.entry_bytes);
            self.log_bytes = self.log_bytes.saturating_add(bytes);
        } else if need.set != self.last_set {
            self.last_set = need.set;
            self.snapshots = self.snapshots.saturating_add(1);
            self.log_bytes = 0;
        }
        (self.need, self.noticed_at) = (need, now);
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns the progress of this server, or `None` unless it catches up with its leader.
    pub fn catch_up(&self) -> Option<CatchUp> {
        let tracker = &self.parts.tracker;
        let run = tracker.run.as_ref()?;
        let missing_entries = tracker.leader_commit.get().saturating_sub(self.need().after.get());
        let (stage, done_bytes, all_bytes) = match &self.parts.work {
            Some(Work::Fetching(fetch)) => {
                (CatchUpStage::Fetching(fetch.from), fetch.bytes, fetch.manifest.bytes)
            }
            Some(Work::Loading { manifest, next, .. }) => {
                let part_bytes = manifest.bytes / u64::from(manifest.parts.max(1));
                (CatchUpStage::Loading, part_bytes * u64::from(*next), manifest.bytes)
            }
            Some(Work::Saving { .. }) | None => {
                let left = missing_entries.saturating_mul(run.entry_bytes);
                (CatchUpStage::Log, run.log_bytes, run.log_bytes.saturating_add(left))
            }
        };
        Some(CatchUp {
            stage,
            done_bytes,
            left_bytes: all_bytes.saturating_sub(done_bytes),
            missing_entries,
            snapshots: run.snapshots,
            elapsed: run.noticed_at.since(run.began_at),
        })
    }

    /// Begins or ends a catch-up, and sends the notice that is due. It needs no timer, because each
    /// part and each heartbeat causes a step.
    pub(in crate::server) fn track_catch_up(&mut self, cx: &mut Cx<'_, S, R>) {
        let is_fetching = matches!(self.parts.work, Some(Work::Fetching(_)));
        let lag = match self.leading_term {
            Some(_) => None,
            None => self.parts.tracker.lag(self.raft.status().commit, cx.now),
        };
        if self.parts.tracker.run.is_none() {
            if is_fetching || lag.is_some_and(|lag| lag >= MAX_LAG) {
                self.send_need(cx);
            }
        } else if is_fetching || lag.is_some() || self.is_loading() {
            self.send_need(cx);
        } else {
            cx.note("caught up", format_args!("at {}", self.raft.status().commit));
            self.parts.tracker.run = None;
            self.send_notice(cx, None);
        }
    }

    fn need(&self) -> Need {
        let (snapshot, set) = match &self.parts.work {
            Some(Work::Fetching(fetch)) => (Some(fetch.last), Some(fetch.manifest.set)),
            Some(Work::Loading { last, .. }) => (Some(*last), None),
            Some(Work::Saving { .. }) | None => (self.parts.replaced, None),
        };
        let commit = self.raft.status().commit;
        Need { after: snapshot.map_or(commit, |last| last.index.max(commit)), set }
    }

    /// Sends a notice, unless the last one is recent and names the same snapshot.
    fn send_need(&mut self, cx: &mut Cx<'_, S, R>) {
        let need = self.need();
        if let Some(run) = &self.parts.tracker.run
            && run.need.set == need.set
            && cx.now < run.noticed_at + NOTICE_INTERVAL
        {
            return;
        }
        let run = self.parts.tracker.run.get_or_insert_with(|| Run::new(need, cx.now));
        if let Some(log) = self.raft.view().map(raft::View::log)
            && !log.is_empty()
        {
            let entries = log.end.get() - log.start.get();
            run.entry_bytes = cx.disk.raft_state_bytes() as u64 / entries;
        }
        run.on_notice(need, cx.now);
        // The others would keep entries in vain for a server that can't store them.
        let need = cx.disk.has_room().then_some(need);
        self.send_notice(cx, need);
    }

    fn send_notice(&self, cx: &mut Cx<'_, S, R>, need: Option<Need>) {
        let notice = CatchUpNotice { server: cx.me, need };
        let leader = self.raft.leader().filter(|leader| *leader != cx.me);
        if let Some(leader) = leader {
            notice.send(cx, leader);
        }
        if let Some(Work::Fetching(fetch)) = &self.parts.work
            && Some(fetch.from) != leader
        {
            notice.send(cx, fetch.from);
        }
    }

    /// Handles the notice of a server that catches up.
    pub(in crate::server) fn on_catch_up(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        envelope: &Envelope,
    ) {
        let notice = match envelope.open::<CatchUpNotice>() {
            Ok(notice) => notice,
            Err(error) => {
                self.refused += 1;
                return cx.note("refused", format_args!("a notice from {from}: {error}"));
            }
        };
        if self.config.part_bytes.is_none() || !self.may_be_server(from) {
            return;
        }
        if self.leading_term.is_some() && from == notice.server {
            for &voter in self.room.others() {
                if voter != from {
                    notice.send(cx, voter);
                }
            }
        }
        self.set_hold(cx, notice.server, notice.need);
    }
}

impl CatchUpNotice {
    fn send<M, O, T>(&self, cx: &mut labrpc::Context<'_, Message<M, O, T>>, to: NodeId) {
        cx.send(to, Message::Part(Envelope::new(Envelope::CATCH_UP, self).into_message()));
    }
}
