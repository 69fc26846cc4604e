//! Snapshots in parts, for a state that is too large to be encoded, sent or loaded in one step.
//!
//! With [`Config::part_bytes`](crate::Config::part_bytes), the parts are on the disk of each
//! server, and Raft's snapshot is a [`Manifest`] that names them. A server does a small piece of
//! work in each wake-up, and handles messages in between:
//!
//! - **Saving:** when the log is too large, the service freezes its state. The server saves one
//!   part after the other, and then gives the manifest to Raft, which trims the log.
//! - **Loading:** after a boot, and when Raft has installed a manifest, the server loads the parts.
//!   Meanwhile it applies no entries, and tells clients to ask other servers.
//! - **Fetching:** a leader offers its manifest to a follower that needs entries which are no
//!   longer in the log. The follower fetches the parts, and shows the offer to Raft only when it
//!   has all of them. Otherwise Raft would acknowledge a state that the follower doesn't have.
//!   Until then, the leader gets no reply and repeats the offer.
//!
//! The leader can change during a fetch. When the fetch is complete, the follower puts the fetched
//! manifest into the next offer, whichever leader sent it. All entries that a manifest covers are
//! committed, so it is a valid snapshot in every later term.
//!
//! If a part is missing or damaged, the server fetches a snapshot of another server: see
//! [`replacement`].
//!
//! A server that is behind says what it needs ([`catch_up`]), and the others keep these parts and
//! entries for it ([`retention`]). After an interruption, even by a crash, a fetch of the same
//! manifest goes on where it stopped.

mod catch_up;
mod fetching;
mod pieces;
mod replacement;
mod retention;
mod window;

pub(crate) use catch_up::CatchUpNotice;
pub use catch_up::{CatchUp, CatchUpStage};
pub use pieces::level_of_state;
pub(crate) use pieces::{Joiner, Pieces};
pub(super) use retention::Retention;

use super::{Cx, Server};
use crate::Hosted;
use crate::mark::Mark;
use catch_up::Tracker;
use fetching::Fetch;
use labgob::Bytes;
use labrpc::times;
use labrpc::{Instant, NodeId, Persister};
use raft::beyond::Extensions;
use raft::{Index, LogId, Term};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The pause after each saved part, so that clients don't have to wait for the disk.
const SAVE_INTERVAL: Duration = Duration::from_millis(5);

/// The pause after each saved part if the log is much longer than usual.
const SHORT_INTERVAL: Duration = Duration::from_millis(1);

/// While more parts than this are being written to the disk, the server neither requests nor saves
/// others.
const MAX_IN_PROGRESS: usize = 8;

/// How long to wait for a part before it is requested again.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a server with a full disk waits after it has saved its state, until it saves it again.
/// If clients have deleted keys, the state is smaller now. A save that gets no space for this long
/// begins again too.
const FULL_INTERVAL: Duration = Duration::from_secs(2);

/// The server saves a large state again when the log has a quarter of the state's size.
pub(super) const LOG_PER_STATE: usize = 4;

/// The replicas save their states at this many different sizes of the log. Otherwise all disks
/// would be busy together, and clients would have to wait.
const TURNS: usize = 4;

/// Names the parts of a snapshot, which are on the disk of a server. Raft saves and sends the
/// manifest in place of the service's state.
///
/// ```
/// use kvraft_engine::{Hosted, Manifest, Once};
/// use kvraft_store::Store;
/// use labrpc::{Disk, Persister};
/// use raft::Index;
///
/// let mut disk = Disk::default();
/// let part = Once::new(Store::default()).first_part();
/// let manifest = Manifest { set: 7, parts: 1, bytes: part.len() as u64 };
/// disk.save_part(manifest.set, 0, &part);
/// manifest.restore(&mut disk, Index::new(9)); // a server can now start with it
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// A random number that identifies the snapshot.
    pub set: u64,
    /// The number of parts.
    pub parts: u32,
    /// The size of all parts.
    pub bytes: u64,
}

impl Manifest {
    /// Makes these parts, which must be on the disk, the first state of a server that has never
    /// run. `up_to` is the last entry that the state covers. All servers of the new cluster need
    /// the same state.
    pub fn restore(&self, disk: &mut dyn Persister, up_to: Index) {
        let last = LogId { term: Term::new(1), index: up_to };
        raft::restore(disk, last, &labgob::encode(self));
    }
}

/// A message between two servers about the parts of a snapshot.
///
/// ```
/// use kvraft_engine::PartMessage;
/// let request = PartMessage::Fetch { set: 7, number: 0 };
/// assert_ne!(request, PartMessage::Part { set: 7, number: 0, part: None });
/// ```
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(alias = "snapshot chunk")]
pub enum PartMessage {
    /// Asks for a part.
    Fetch {
        /// The [`Manifest::set`] of the snapshot.
        set: u64,
        /// The number of the part.
        number: u32,
    },
    /// Answers with a part.
    Part {
        /// The [`Manifest::set`] of the snapshot.
        set: u64,
        /// The number of the part.
        number: u32,
        /// The part, or `None` if the server no longer has it.
        part: Option<Bytes>,
    },
    /// Asks for a snapshot that covers at least the entries up to this one.
    Wanted(Index),
    /// Answers with a snapshot, and the last entry that it covers.
    Offer(LogId, Manifest),
}

/// The parts that a server has saved, and its present work on parts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Parts {
    /// The manifest on the disk.
    pub current: Option<Manifest>,
    /// The last entry that `current` covers.
    pub up_to: Index,
    work: Option<Work>,
    /// When the server noticed that parts of its snapshot are missing. Until another one is loaded,
    /// the service has no state.
    #[serde(with = "times")]
    lost_at: Option<Instant>,
    /// The last entry of the snapshot that replaced a damaged one, until that snapshot is also
    /// Raft's.
    pub replaced: Option<LogId>,
    /// When to go on with the work.
    #[serde(with = "times")]
    next_at: Instant,
    /// When another server last asked for a part.
    #[serde(with = "times")]
    asked_at: Option<Instant>,
    /// Decides at which of the [`TURNS`] sizes of the log this server saves its state.
    turn: usize,
    /// The largest [size](Hosted::state_bytes) of the state since it was last saved or loaded.
    /// Recordings lack it, so no step may depend on it.
    #[serde(skip)]
    pub largest_state: usize,
    /// When the latest save began. No step depends on it.
    #[serde(skip)]
    pub save_began: Option<Instant>,
    /// The last entry of the fetch that has ended the latest save. No step depends on it.
    #[serde(skip)]
    pub save_owed_at: Index,
    /// The last entry that may have changed the state. No step depends on it.
    #[serde(skip)]
    pub last_change: Index,
    /// Recordings contain it only if it isn't empty: see `rest_of_memory`.
    #[serde(skip)]
    pub retention: Retention,
    /// Recordings lack it, so no write to the disk may depend on it.
    #[serde(skip)]
    tracker: Tracker,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Work {
    Saving {
        up_to: Index,
        manifest: Manifest,
        is_complete: bool,
        /// When the last part was durable.
        #[serde(with = "times")]
        progress_at: Instant,
        #[serde(skip)]
        pieces: Pieces,
    },
    Loading {
        last: LogId,
        manifest: Manifest,
        next: u32,
        #[serde(skip)]
        joiner: Joiner,
    },
    Fetching(Fetch),
}

impl Work {
    fn loading(last: LogId, manifest: Manifest) -> Self {
        Self::Loading { last, manifest, next: 0, joiner: Joiner::default() }
    }
}

impl Parts {
    pub(crate) fn new(me: NodeId) -> Self {
        Self {
            current: None,
            up_to: Index::BEFORE_FIRST,
            work: None,
            lost_at: None,
            replaced: None,
            next_at: Instant::ZERO,
            asked_at: None,
            turn: me.index() % TURNS,
            largest_state: 0,
            save_began: None,
            save_owed_at: Index::BEFORE_FIRST,
            last_change: Index::BEFORE_FIRST,
            retention: Retention::default(),
            tracker: Tracker::default(),
        }
    }

    /// Raises the configured limit of the log for a large state.
    fn usual_log(&self, limit: usize) -> usize {
        let state = self.current.map_or(0, |manifest| manifest.bytes as usize);
        limit.max(state / LOG_PER_STATE)
    }

    /// Makes a limit a little lower for each [turn](TURNS).
    pub(crate) fn in_turn(&self, limit: usize) -> usize {
        limit - limit / (2 * TURNS) * self.turn
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.lost_at.is_some() || matches!(self.work, Some(Work::Loading { .. }))
    }

    /// Returns whether the parts of Raft's snapshot are on the disk, and none are saved, loaded or
    /// fetched.
    pub(crate) fn is_idle(&self) -> bool {
        self.work.is_none() && self.lost_at.is_none() && self.replaced.is_none()
    }

    pub(crate) fn is_saving(&self) -> bool {
        matches!(self.work, Some(Work::Saving { .. }))
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        (self.work.is_some() || self.lost_at.is_some()).then_some(self.next_at)
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Does the next piece of work, if it is due.
    pub(super) fn work_on_parts(&mut self, cx: &mut Cx<'_, S, R>) {
        if cx.now < self.parts.next_at {
            return;
        }
        match self.parts.work {
            Some(Work::Saving { .. }) => self.save_part(cx),
            Some(Work::Loading { .. }) => self.load_part(cx),
            Some(Work::Fetching { .. }) => self.fetch_part(cx),
            None => self.ask_for_snapshot(cx),
        }
    }

    // ---- saving ------------------------------------------------------------------------------

    /// Returns how large the log may be before the state is saved, or `None` if it never is.
    pub(super) fn log_limit(&self) -> Option<usize> {
        let limit = self.config.max_raft_state?;
        if self.config.part_bytes.is_none() {
            return Some(limit);
        }
        Some(self.parts.in_turn(self.parts.usual_log(limit)))
    }

    /// Returns whether the server can [save](Server::save) its state now. It can't while it saves,
    /// loads, fetches or sends parts, or if nothing has changed since the latest snapshot.
    pub fn can_save(&self, now: Instant, disk: &dyn Persister) -> bool {
        self.config.part_bytes.is_some()
            && self.parts.is_idle()
            && !self.is_source(now, disk)
            && !self.has_stopped()
            // Otherwise nothing has changed since the latest snapshot.
            && self.applied > self.parts.up_to
    }

    /// Returns whether a server with a full disk can save its state again.
    pub(super) fn has_waited_to_save(&self, now: Instant) -> bool {
        self.config.part_bytes.is_some() && now >= self.parts.next_at + FULL_INTERVAL
    }

    /// Returns when a server with a full disk saves its state again. A server that is alone gets no
    /// messages, so nothing else would wake it. One that can't vote yet says that its disk is full,
    /// too, but it isn't alone.
    pub(super) fn next_save(&self) -> Option<Instant> {
        let has_changed = self.has_changed() && self.applied > self.parts.up_to;
        let may_save = has_changed && self.parts.is_idle() && self.log_limit().is_some();
        let is_full = self.room.is_disk_full() && self.may_vote();
        let is_due = may_save && self.config.part_bytes.is_some() && is_full;
        is_due.then(|| self.parts.next_at + FULL_INTERVAL)
    }

    /// Begins to save the present state in parts, if that is [possible](Server::can_save). When all
    /// parts are saved, [`saved_state`](Server::saved_state) returns their manifest.
    pub fn save(&mut self, cx: &mut Cx<'_, S, R>) {
        if !self.can_save(cx.now, &*cx.disk) {
            return;
        }
        self.keep_current_and(cx, None);
        let (set, mut pieces) = (cx.rng.next_u64(), Pieces::default());
        let mut part = Vec::new();
        let level = self.service.state_level().map_or(self.levels.used(), |it| *it);
        Mark::STATE.write(level, &mut part);
        let mut first = self.service.first_part();
        (self.bytes_since_snapshot, self.ticks.idle_bytes) = (0, 0);
        let size = self.service.state_bytes();
        self.parts.largest_state = size.unwrap_or(0);
        self.parts.next_at = cx.now + SAVE_INTERVAL;
        self.parts.save_began = Some(cx.now);
        self.parts.save_owed_at = Index::BEFORE_FIRST;
        if !self.trial.accepts(&self.service, &first, true) {
            return;
        }
        part.append(&mut first);
        if let Some(size) = size {
            cx.disk.expect_parts(set, size.saturating_add(part.len()) as u64);
        }
        let part = pieces.cut(part, self.config.part_bytes.unwrap_or_default());
        let manifest = Manifest { set, parts: 1, bytes: part.len() as u64 };
        cx.disk.save_part(set, 0, &part);
        let (up_to, progress_at) = (self.applied, cx.now);
        self.parts.work =
            Some(Work::Saving { up_to, manifest, is_complete: false, progress_at, pieces });
    }

    /// Returns the latest snapshot, if it is complete and has parts, and the last entry that it
    /// covers. The parts can be read from the server's disk until it has a later snapshot.
    pub fn saved_state(&self) -> Option<(Manifest, Index)> {
        let manifest = self.parts.current.filter(|_| !self.is_loading())?;
        Some((manifest, self.parts.up_to))
    }

    /// Returns the last entry of a snapshot in parts, while the service has exactly its state: the
    /// server has begun to save it or has loaded it, and has applied nothing since. Tests compare
    /// the servers at these moments.
    pub fn snapshot_of_service(&self) -> Option<Index> {
        let up_to = match self.parts.work {
            Some(Work::Saving { up_to, .. }) => up_to,
            _ => self.parts.current.map(|_| self.parts.up_to)?,
        };
        (up_to == self.applied && !self.parts.is_loading()).then_some(up_to)
    }

    fn save_part(&mut self, cx: &mut Cx<'_, S, R>) {
        let is_source = self.is_source(cx.now, &*cx.disk) || self.is_snapshot_held();
        let has_changed = self.has_changed();
        let is_late = self.own_log_bytes(&*cx.disk) > 2 * self.log_limit().unwrap_or(0);
        self.parts.next_at = cx.now + if is_late { SHORT_INTERVAL } else { SAVE_INTERVAL };
        let Some(Work::Saving { up_to, manifest, is_complete, progress_at, pieces }) =
            &mut self.parts.work
        else {
            return;
        };
        let in_progress = cx.disk.parts_in_progress();
        if in_progress == 0 {
            *progress_at = cx.now;
        } else if cx.now >= *progress_at + FULL_INTERVAL && has_changed && !cx.disk.has_room() {
            cx.note(
                "gave up a snapshot",
                format_args!("at part {}: the disk is full", manifest.parts),
            );
            self.parts.work = None;
            return self.save(cx);
        }
        if !*is_complete && in_progress <= if is_late { MAX_IN_PROGRESS } else { 0 } {
            // Each part is synced, so a few long parts are saved faster than many short ones.
            let longer = if is_late { 4 } else { 1 };
            let min_bytes = self.config.part_bytes.unwrap_or_default() * longer;
            let piece = pieces.next(min_bytes);
            let is_checked = piece.is_some();
            match piece.or_else(|| self.service.next_part(min_bytes)) {
                Some(part) if !is_checked && !self.trial.accepts(&self.service, &part, false) => {
                    self.parts.work = None;
                    return self.keep_current_and(cx, None);
                }
                Some(part) => {
                    cx.disk.save_part(manifest.set, manifest.parts, &part);
                    manifest.parts += 1;
                    manifest.bytes += part.len() as u64;
                }
                None => *is_complete = true,
            }
        }
        if *is_complete && is_source {
            // Another server still fetches the old snapshot.
            return;
        }
        if *is_complete && in_progress == 0 {
            self.trial.finish();
            let (up_to, manifest) = (*up_to, *manifest);
            self.give_snapshot_to_raft(cx, up_to, manifest);
            (self.parts.current, self.parts.up_to) = (Some(manifest), up_to);
            self.parts.work = None;
            self.keep_current_and(cx, None);
        }
    }

    /// Deletes all parts except the current ones and those of `other`.
    pub(super) fn keep_current_and(&self, cx: &mut Cx<'_, S, R>, other: Option<Manifest>) {
        let kept: Vec<u64> = self.parts.current.iter().chain(&other).map(|it| it.set).collect();
        cx.disk.keep_parts(&kept);
    }

    // ---- loading -----------------------------------------------------------------------------

    /// Begins to load the state that a manifest names.
    pub(super) fn begin_loading(&mut self, cx: &mut Cx<'_, S, R>, last: LogId, state: &[u8]) {
        match labgob::decode(state) {
            Ok(manifest) => {
                (self.parts.current, self.parts.up_to) = (Some(manifest), last.index);
                self.parts.replaced = None;
                self.parts.work = Some(Work::loading(last, manifest));
                self.load_part(cx);
            }
            Err(error) => self.refuse_snapshot(cx, last, &error),
        }
    }

    fn load_part(&mut self, cx: &mut Cx<'_, S, R>) {
        let Some(Work::Loading { last, manifest, next, joiner }) = &mut self.parts.work else {
            return;
        };
        let (last, manifest, number) = (*last, *manifest, *next);
        if number < manifest.parts {
            let Some(part) = cx.disk.part(manifest.set, number) else {
                return self.on_lost_part(cx, last, number);
            };
            *next += 1;
            let loaded = joiner.load(&mut *self.service, &part, number == 0);
            drop(part);
            match loaded {
                Ok(level) if !self.use_level(cx, level, "a snapshot") => return,
                Ok(_) => {}
                Err(error) => return self.refuse_snapshot(cx, last, &error),
            }
            self.parts.next_at = cx.now;
        } else if !joiner.is_complete() || self.service.fault().is_some() {
            self.refuse_snapshot(cx, last, &"its end is missing");
        } else {
            self.parts.work = None;
            if self.parts.lost_at.take().is_some() {
                (self.parts.current, self.parts.up_to) = (Some(manifest), last.index);
                self.parts.replaced = Some(last);
                if self.raft_snapshot() == Some(last) {
                    self.on_known_entry(cx, last.index);
                }
            }
            // After a boot, the disk may have parts of an interrupted fetch, which can go on.
            if self.applied != Index::BEFORE_FIRST {
                self.keep_current_and(cx, None);
            }
            self.finish_loading(cx, last);
        }
    }
}
