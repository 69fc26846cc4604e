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
//! - **A server with a long backlog asks another one for a snapshot.** Otherwise:
//!   1. The cluster has as many calls as it can apply. A follower is down for ten seconds.
//!   2. It applies entries as fast as new ones come, so it stays ten seconds behind.
//!   3. It becomes the leader. No call gets an answer for ten seconds.

use crate::dispatch::Cx;
use crate::protocol::Server;
use kvraft_rsm::internal::Envelope;
use kvraft_rsm::{Message, PartMessage, Service};
use labrpc::{Instant, NodeId, Process};
use raft::{Consensus, Index};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::time::Duration;

/// A turn applies no further entry after this time.
const SLICE: Duration = Duration::from_millis(10);

/// A [`Sample`] is complete with a slice of time, or with this many entries.
const SAMPLE_ENTRIES: u32 = 1_000;

/// The cost of an entry is measured over this many complete samples.
const SAMPLES: usize = 8;

const REPORT_INTERVAL: Duration = Duration::from_millis(25);

/// For how long a leader's report counts.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

/// A server with a small state saves it when its log takes this long to apply again.
const MAX_REPLAY: Duration = Duration::from_millis(250);

/// What each byte of the state adds to that time. Saving then takes about 2 % of the time.
const REPLAY_PER_BYTE_NS: u64 = 1_000;

/// A server with a small state asks for a snapshot when its backlog takes this long. That is more
/// than the throttles allow a server that keeps up.
const MAX_BACKLOG: Duration = Duration::from_millis(450);

/// What each byte of the state adds to that time. It is about twice the time to save and send it.
const BACKLOG_PER_BYTE_NS: u64 = 100;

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

/// Entries that were applied one after the other.
#[derive(Clone, Copy, Default)]
struct Sample {
    entries: u32,
    time: Duration,
}

impl Sample {
    fn mean(self) -> Duration {
        self.time.checked_div(self.entries).unwrap_or_default()
    }
}

/// How slow a server's service is. It is the body of an [`Envelope::LOAD`], to which later
/// versions may append.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Load {
    /// The mean time of the latest entries.
    pub cost: Duration,
    /// The least mean of any sample or of the latest entries, or zero at first. One pause of the thread doesn't
    /// raise it, so it can be a reason to refuse calls.
    pub least_cost: Duration,
    /// How long the entries in the leader's log still take, whether they are committed or not.
    pub backlog: Duration,
}

/// What the driver of a paced server knows.
pub struct Pace {
    stopwatch: Stopwatch,
    /// How long entries have taken in this turn.
    spent: Duration,
    /// The oldest first.
    samples: VecDeque<Sample>,
    open_sample: Sample,
    /// Has no backlog.
    own: Load,
    /// The latest report of a leader, with its sender and its arrival.
    report: Option<(NodeId, Instant, Load)>,
    /// When this server has last reported, and what it had applied then.
    reported: (Instant, Index),
    /// When this server has last asked for a snapshot, and how often it has.
    asked: (Instant, usize),
    has_backlog: bool,
}

impl Pace {
    /// Creates the state of a server that has measured nothing.
    pub fn new(stopwatch: Stopwatch) -> Self {
        Self {
            stopwatch,
            spent: Duration::ZERO,
            samples: VecDeque::new(),
            open_sample: Sample::default(),
            own: Load::default(),
            report: None,
            reported: (Instant::ZERO, Index::BEFORE_FIRST),
            asked: (Instant::ZERO, 0),
            has_backlog: false,
        }
    }

    /// Applies entries if the turn has time left. Returns the load of the leader, as far as it is
    /// known.
    pub fn advance<S: Service>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) -> Load {
        server.pace();
        // The timer comes first: after a long entry, the runtime would put off a heartbeat.
        let is_timer_due = || server.next_wakeup().is_some_and(|at| at <= cx.now);
        if self.spent < SLICE && server.server().backlog() > 0 && !is_timer_due() {
            self.apply(server, cx);
            self.maybe_save(server, cx);
            self.maybe_ask_for_snapshot(server, cx);
        }
        for (from, envelope) in server.take_reports(Envelope::LOAD) {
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
    pub fn end_step<S: Service>(&mut self, server: &Server<S>) {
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

    #[expect(clippy::disallowed_types, reason = "the driver measures what a step takes")]
    fn apply<S: Service>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let (left, stopwatch) = (SLICE.saturating_sub(self.spent), self.stopwatch);
        let began = std::time::Instant::now();
        let mut new = Sample::default();
        server.apply_while(cx, &mut || {
            new.entries += 1;
            new.time = match stopwatch {
                Stopwatch::Real => began.elapsed(),
                Stopwatch::Simulated(cost) => cost * new.entries,
            };
            new.time < left
        });
        self.spent += new.time;
        self.add_to_samples(new);
    }

    fn add_to_samples(&mut self, new: Sample) {
        let open = &mut self.open_sample;
        open.entries += new.entries;
        open.time += new.time;
        if open.time >= SLICE || open.entries >= SAMPLE_ENTRIES {
            if self.samples.len() == SAMPLES {
                self.samples.pop_front();
            }
            self.samples.push_back(std::mem::take(open));
        }
        let (mut all, mut least_cost) = (self.open_sample, new.mean());
        for sample in &self.samples {
            all.entries += sample.entries;
            all.time += sample.time;
            least_cost = least_cost.min(sample.mean());
        }
        self.own.cost = all.mean();
        if self.samples.len() == SAMPLES {
            self.own.least_cost = least_cost;
        }
    }

    /// Returns the load of this leader, and reports it while there are entries to apply.
    fn lead<S: Service>(&mut self, server: &Server<S>, cx: &mut Cx<'_, S>) -> Load {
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

    fn maybe_save<S: Service>(&self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let replica = server.server();
        let saved = replica.saved_state().map_or(0, |(_, up_to)| up_to.get());
        let replay = time_of(replica.applied().get().saturating_sub(saved), self.own.least_cost);
        let limit = MAX_REPLAY + time_for_state(server, REPLAY_PER_BYTE_NS);
        if replay > limit
            && replica.snapshot_error().is_none()
            && replica.can_save(cx.now, &*cx.disk)
        {
            server.save(cx);
        }
    }

    /// Asks the others in turn for a snapshot that covers half of the backlog or more.
    fn maybe_ask_for_snapshot<S: Service>(&mut self, server: &Server<S>, cx: &mut Cx<'_, S>) {
        let (replica, (asked_at, count)) = (server.server(), self.asked);
        let limit = MAX_BACKLOG + time_for_state(server, BACKLOG_PER_BYTE_NS);
        let is_long = time_of(replica.backlog(), self.own.least_cost) > limit;
        let others = replica.other_voters();
        if is_long && cx.now >= asked_at + ASK_INTERVAL && !others.is_empty() {
            self.asked = (cx.now, count + 1);
            let wanted = Index::new(replica.applied().get() + replica.backlog() / 2);
            cx.send(others[count % others.len()], Message::Part(PartMessage::Wanted(wanted)));
        }
    }
}

/// Returns how long this many entries take.
pub fn time_of(entries: u64, cost: Duration) -> Duration {
    cost.saturating_mul(u32::try_from(entries).unwrap_or(u32::MAX))
}

fn time_for_state<S: Service>(server: &Server<S>, per_byte_ns: u64) -> Duration {
    let bytes = server.server().saved_state().map_or(0, |(manifest, _)| manifest.bytes);
    Duration::from_nanos(bytes.saturating_mul(per_byte_ns))
}
