//! Applies the entries of a service that may be slow, and measures how long they take.
//!
//! Only the driver has a clock, so it [paces](Server::pace) the server:
//!
//! - **A turn of the loop applies entries for one [`SLICE`].** Between the turns, a server with a
//!   backlog acknowledges entries, votes, sends heartbeats and answers.
//! - **The leader tells the others its [`Load`].** Each server [throttles](crate::throttle) its own
//!   calls by that.
//! - **A server saves a snapshot before its log takes long to apply again.** So it has a short
//!   backlog after a restart.
//! - **A follower with a long backlog asks the leader for a snapshot.** Otherwise:
//!   1. The cluster has as many calls as it can apply. A follower is down for ten seconds.
//!   2. It applies entries as fast as new ones come, so it stays ten seconds behind.
//!   3. It becomes the leader. No call gets an answer for ten seconds.

mod samples;

use crate::dispatch::Cx;
use crate::protocol::Server;
use kvraft_engine::{Envelope, Hosted, Message, PartMessage};
use labrpc::{Instant, NodeId, Process};
use raft::{Consensus, Index};
use samples::{Sample, Samples};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A turn applies no further entry after this time.
const SLICE: Duration = Duration::from_millis(10);

const REPORT_INTERVAL: Duration = Duration::from_millis(25);

/// For how long a leader's report counts.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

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

/// Tells how long entries take.
#[derive(Clone, Copy)]
pub enum Stopwatch {
    /// The system's clock.
    Real,
    /// Each entry takes this long.
    Simulated(Duration),
}

impl Stopwatch {
    /// Returns a function that gets the number of entries since this call, and returns the time.
    #[expect(clippy::disallowed_types, reason = "the driver measures what a step takes")]
    fn start(self) -> impl Fn(u32) -> Duration {
        let began = std::time::Instant::now();
        move |entries| match self {
            Self::Real => began.elapsed(),
            Self::Simulated(cost) => cost * entries,
        }
    }
}

/// How slow a server's service is. It is the body of an [`Envelope::LOAD`], to which later
/// versions may append.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Load {
    /// How long the next entry will probably take.
    pub cost: Duration,
    /// How long it will take at least. Only this is a reason to refuse calls, because a pause of
    /// the thread or a few slow entries don't raise it.
    pub least_cost: Duration,
    /// How long the entries in the leader's log still take, whether they are committed or not.
    pub backlog: Duration,
}

/// What the driver of a paced server knows.
pub struct Pace {
    /// Whether the server may load the leader's snapshot in place of applying a backlog.
    pub may_skip: bool,
    stopwatch: Stopwatch,
    /// How long entries have taken in this turn.
    spent: Duration,
    samples: Samples,
    /// How long the first step of a save has taken. A small state can be slow to encode or decode.
    save_step: Duration,
    /// Has no backlog.
    own: Load,
    /// The latest report of a leader, with its sender and its arrival.
    report: Option<(NodeId, Instant, Load)>,
    /// When this server has last reported, and what it had applied then.
    reported: (Instant, Index),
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
            own: Load::default(),
            report: None,
            reported: (Instant::ZERO, Index::BEFORE_FIRST),
            asked_at: Instant::ZERO,
            has_backlog: false,
        }
    }

    /// Applies entries if the turn has time left. Returns the load of the leader, as far as it is
    /// known.
    pub fn advance<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) -> Load {
        server.pace();
        // The timer comes first: after a long entry, the runtime would put off a heartbeat.
        let is_timer_due = || server.next_wakeup().is_some_and(|at| at <= cx.now);
        if self.spent < SLICE && server.server().backlog() > 0 && !is_timer_due() {
            self.apply(server, cx);
            self.maybe_save(server, cx);
            self.maybe_ask_for_snapshot(server, cx);
        }
        for (from, envelope) in server.take_loads() {
            if let Ok((load, _)) = labgob::decode_prefix(&envelope.body) {
                self.report = Some((from, cx.now, load));
            }
        }
        if server.server().leading_term().is_some() {
            return self.lead(server, cx);
        }
        match self.report {
            Some((from, at, load))
                if server.leader() == Some(from) && cx.now < at + REPORT_LIFETIME =>
            {
                Load { backlog: load.backlog.saturating_sub(cx.now.since(at)), ..load }
            }
            _ => self.own,
        }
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
    pub fn has_backlog(&self) -> bool {
        self.has_backlog
    }

    fn apply<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let (left, elapsed) = (SLICE.saturating_sub(self.spent), self.stopwatch.start());
        let mut new = Sample::default();
        server.apply_while(cx, &mut || {
            new.entries += 1;
            new.time = elapsed(new.entries);
            new.time < left
        });
        self.spent += new.time;
        self.samples.add(new);
        self.own.cost = self.samples.cost();
        self.own.least_cost = self.samples.least_cost().min(new.mean());
    }

    /// Returns the load of this leader, and reports it while there are entries to apply.
    fn lead<S: Hosted>(&mut self, server: &Server<S>, cx: &mut Cx<'_, S>) -> Load {
        let replica = server.server();
        let (applied, last) = (replica.applied(), replica.raft().status().last.index);
        let backlog = time_of(last.get().saturating_sub(applied.get()), self.own.cost);
        let load = Load { backlog, ..self.own };
        let (reported_at, reported_applied) = self.reported;
        if reported_applied < last && cx.now >= reported_at + REPORT_INTERVAL {
            self.reported = (cx.now, applied);
            let message = Envelope::new(Envelope::LOAD, &load).into_message();
            for other in replica.other_servers(cx.me) {
                cx.send(other, Message::Part(message.clone()));
            }
        }
        load
    }

    fn maybe_save<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let replica = server.server();
        let saved = replica.saved_state().map_or(0, |(_, up_to)| up_to.get());
        let replay = time_of(replica.applied().get().saturating_sub(saved), self.own.least_cost);
        if replay > MAX_REPLAY + REPLAY_PER_SAVE * self.time_to_save(server)
            && replica.snapshot_error().is_none()
            && replica.can_save(cx.now, &*cx.disk)
        {
            let elapsed = self.stopwatch.start();
            server.save(cx);
            self.save_step = elapsed(0);
        }
    }

    /// Asks the leader for a snapshot that covers half of the backlog or more. Another follower
    /// won't do: if it has diverged, its state would spread.
    fn maybe_ask_for_snapshot<S: Hosted>(&mut self, server: &Server<S>, cx: &mut Cx<'_, S>) {
        let replica = server.server();
        let limit = MAX_BACKLOG + BACKLOG_PER_SAVE * self.time_to_save(server);
        if time_of(replica.backlog(), self.own.least_cost) > limit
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
pub(crate) fn time_of(entries: u64, cost: Duration) -> Duration {
    cost.saturating_mul(u32::try_from(entries).unwrap_or(u32::MAX))
}
