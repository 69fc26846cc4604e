//! Applies the entries of a service that may be slow, and measures how long they take.
//!
//! Only the driver has a clock, so it [paces](Server::pace) the server:
//!
//! - **A turn of the loop applies entries for one [`SLICE`].** Between the turns, a server with a
//!   backlog acknowledges entries, votes, sends heartbeats and answers.
//! - **A server saves a snapshot before its log takes long to apply again.** So it has a short
//!   backlog after a restart. It also saves one when it stops, if that is faster.
//! - **A follower with a long backlog asks the leader for a snapshot.** Otherwise:
//!   1. The cluster has as many calls as it can apply. A follower is down for ten seconds.
//!   2. It applies entries as fast as new ones come, so it stays ten seconds behind.
//!   3. It becomes the leader. No call gets an answer for ten seconds.

mod samples;

use crate::dispatch::Cx;
use crate::protocol::Server;
use kvraft_engine::{Hosted, Message, PartMessage};
use labrpc::{Instant, Process};
use raft::Index;
use samples::Samples;
use std::sync::LazyLock;
use std::time::Duration;

/// A turn applies no further entry after this time.
const SLICE: Duration = Duration::from_millis(10);

/// A server with a small state saves it when its log takes this long to apply again.
const MAX_REPLAY: Duration = Duration::from_millis(250);

/// That time is longer by this many times the time of a save. So saving takes 2 % of the time.
const REPLAY_PER_SAVE: u32 = 50;

/// A server with a small state asks for a snapshot when its backlog takes this long. That is more
/// than the throttles allow a server that keeps up.
const MAX_BACKLOG: Duration = Duration::from_millis(450);

/// That time is longer by this many times the time of a save. The state must also be sent and
/// loaded, and the leader's load goes on meanwhile.
const BACKLOG_PER_SAVE: u32 = 5;

/// About how long it takes to save a byte of a state in parts.
const SAVE_PER_BYTE_NS: u64 = 20;

/// The pause between two requests for a snapshot.
const ASK_INTERVAL: Duration = Duration::from_millis(30);

/// Tells how long entries take: returns the time since any fixed moment.
pub type Stopwatch = fn() -> Duration;

/// The [`Stopwatch`] of a real server.
#[expect(clippy::disallowed_types, reason = "the driver measures what a step takes")]
pub fn real_stopwatch() -> Duration {
    static START: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
    START.elapsed()
}

/// How far a server that stops is with its last snapshot.
#[derive(Clone, Copy, PartialEq)]
enum LastSave {
    /// It waits for an earlier snapshot, which may be recent enough.
    Waiting,
    Due,
    Saving,
}

/// What the driver of a paced server knows.
pub struct Pace {
    /// Whether the server may load the leader's snapshot in place of applying a backlog.
    pub may_skip: bool,
    stopwatch: Stopwatch,
    /// How long entries have taken in this turn.
    pub spent: Duration,
    samples: Samples,
    /// How long the first step of a save has taken. A small state can be slow to encode or decode.
    save_step: Duration,
    /// How long all entries have taken.
    pub apply_time: Duration,
    /// How long the entries after the snapshot have taken, and the last entry of that snapshot.
    unsaved: (Duration, Index),
    last_save: Option<LastSave>,
    /// When this server has last asked for a snapshot.
    asked_at: Instant,
    has_backlog: bool,
}

impl Pace {
    /// Creates the state of a server that has measured nothing.
    pub fn new(stopwatch: Stopwatch) -> Self {
        Self {
            may_skip: true,
            stopwatch,
            spent: Duration::ZERO,
            samples: Samples::default(),
            save_step: Duration::ZERO,
            apply_time: Duration::ZERO,
            unsaved: (Duration::ZERO, Index::BEFORE_FIRST),
            last_save: None,
            asked_at: Instant::ZERO,
            has_backlog: false,
        }
    }

    /// Applies entries if the turn has time left.
    pub fn advance<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        server.pace();
        // The timer comes first: after a long entry, the runtime would put off a heartbeat.
        let is_timer_due = || server.next_wakeup().is_some_and(|at| at <= cx.now);
        if self.spent < SLICE && server.server().backlog() > 0 && !is_timer_due() {
            self.apply(server, cx);
            self.maybe_save(server, cx);
            self.maybe_ask_for_snapshot(server, cx);
        }
        if matches!(self.last_save, Some(LastSave::Waiting | LastSave::Due)) {
            self.last_save = self.save_before_stop(server, cx);
        }
        if !server.server().is_saving() {
            self.last_save = None;
        }
    }

    /// Notes that the server stops.
    pub fn stop(&mut self) {
        self.last_save = Some(LastSave::Due);
    }

    /// Returns whether the server may end.
    pub fn is_idle(&self) -> bool {
        self.last_save.is_none()
    }

    /// Notes whether there is a backlog. Call this at the end of a step.
    pub fn end_step<S: Hosted>(&mut self, server: &Server<S>) {
        self.has_backlog = server.server().backlog() > 0;
    }

    /// Notes that the messages and answers of a turn leave.
    pub fn end_turn(&mut self) {
        self.spent = Duration::ZERO;
    }

    /// Returns whether the next turn must come at once.
    pub fn has_work(&self) -> bool {
        self.has_backlog || self.last_save == Some(LastSave::Due)
    }

    fn apply<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let (left, stopwatch) = (SLICE.saturating_sub(self.spent), self.stopwatch);
        let began = stopwatch();
        let (mut entries, mut time) = (0, Duration::ZERO);
        server.apply_while(cx, &mut || {
            entries += 1;
            time = stopwatch().saturating_sub(began);
            time < left
        });
        self.spent += time;
        self.apply_time += time;
        self.unsaved.0 += time;
        self.samples.add(entries, time);
    }

    /// Returns about how long a restart would take to apply the log again.
    fn time_to_replay<S: Hosted>(&mut self, server: &Server<S>) -> Duration {
        let replica = server.server();
        let (time, earlier) = self.unsaved;
        if let Some((_, saved)) = replica.saved_state().filter(|(_, saved)| *saved > earlier) {
            let after = |index: Index| replica.applied().get().saturating_sub(index.get());
            let mean = time / u32::try_from(after(earlier)).unwrap_or(u32::MAX).max(1);
            self.unsaved = (time_of(after(saved), mean), saved);
        }
        self.unsaved.0
    }

    fn maybe_save<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let replay = self.time_to_replay(server);
        // One snapshot could follow the other, and a server that stops would never be idle.
        if self.is_idle() && replay > MAX_REPLAY + REPLAY_PER_SAVE * self.time_to_save(server) {
            self.save(server, cx);
        }
    }

    fn save_before_stop<S: Hosted>(
        &mut self,
        server: &mut Server<S>,
        cx: &mut Cx<'_, S>,
    ) -> Option<LastSave> {
        if self.time_to_replay(server) <= MAX_REPLAY.max(self.time_to_save(server)) {
            return None;
        }
        if server.server().is_saving() {
            return Some(LastSave::Waiting);
        }
        self.save(server, cx);
        Some(LastSave::Saving)
    }

    fn save<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let replica = server.server();
        if replica.snapshot_error().is_none() && replica.can_save(cx.now, &*cx.disk) {
            let began = (self.stopwatch)();
            server.save(cx);
            self.save_step = (self.stopwatch)().saturating_sub(began);
        }
    }

    /// Asks the leader for a snapshot that covers half of the backlog or more. Another follower
    /// won't do: if it has diverged, its state would spread.
    fn maybe_ask_for_snapshot<S: Hosted>(&mut self, server: &Server<S>, cx: &mut Cx<'_, S>) {
        let replica = server.server();
        if replica.backlog() > 0
            && time_of(replica.backlog(), self.samples.least_cost())
                > MAX_BACKLOG + BACKLOG_PER_SAVE * self.time_to_save(server)
            && self.may_skip
            && cx.now >= self.asked_at + ASK_INTERVAL
            && let Some(leader) = server.leader().filter(|it| *it != cx.me)
        {
            self.asked_at = cx.now;
            let wanted = Index::new(replica.applied().get() + replica.backlog() / 2);
            cx.send(leader, Message::Part(PartMessage::Wanted(wanted)));
        }
    }

    /// Returns about how long it takes to save the state.
    fn time_to_save<S: Hosted>(&self, server: &Server<S>) -> Duration {
        let bytes = server.server().saved_state().map_or(0, |(manifest, _)| manifest.bytes);
        self.save_step.max(Duration::from_nanos(bytes.saturating_mul(SAVE_PER_BYTE_NS)))
    }
}

/// Returns how long this many entries take.
fn time_of(entries: u64, cost: Duration) -> Duration {
    cost.saturating_mul(u32::try_from(entries).unwrap_or(u32::MAX))
}
