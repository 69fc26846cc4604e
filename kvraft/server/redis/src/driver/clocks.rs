//! Finds the time of day that the clocks of a majority confirm, and logs it.
//!
//! The leader keeps asking the other servers for their clocks. With the answers, it provides the
//! [`TimeOfDay`] that the store's `calendar.rs` needs after an outage. It also tells each server by
//! how much its clock is wrong, because servers answer some commands with their own clocks, such as
//! `EXPIRETIME` in a split database.

use crate::shared::{ClockOffset, Shared};
use kvraft::rsm::Stamp;
use kvraft_engine::{Envelope, Message};
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use kvraft_store::TimeOfDay;
use kvraft_store::{Command, Store};
use labrpc::{Instant, NodeId};
use raft::Term;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The pause between two questions doubles from the shortest to the longest one.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// An older answer doesn't count. Its clock may have been set since.
const MAX_AGE: Duration = Duration::from_secs(3);

/// The leader logs the time again when its clocks know it better by this much.
const PRECISION: Duration = Duration::from_millis(100);

/// If the first answers are slow or disagree, a new leader waits this long for better ones.
const TIE_BREAK: Duration = Duration::from_millis(250);

/// Clocks that differ by less count as equal, so that synchronised clocks need no correction.
const TOLERANCE: Duration = Duration::from_millis(10);

/// If the leader's clock leaps by this much, its host may have been suspended.
const LEAP: Duration = Duration::from_secs(1);

/// The body of an [`Envelope::CLOCK`].
#[derive(Serialize, Deserialize)]
enum ClockMessage {
    /// `correction` is `None` while the leader doesn't know it.
    Question {
        asked: Stamp,
        correction: Option<ClockOffset>,
    },
    Answer {
        asked: Stamp,
        time: Duration,
    },
}

/// A time of day, and the moment on the leader's monotonic clock at which it held.
#[derive(Clone, Copy)]
struct Reading {
    time: TimeOfDay,
    at: Instant,
}

impl Reading {
    fn at(self, now: Instant) -> TimeOfDay {
        self.time.after(now.since(self.at))
    }
}

/// What a leader knows of the clocks in its term.
struct Leader {
    term: Term,
    began: Instant,
    answers: BTreeMap<NodeId, Reading>,
    /// When the step began in which the leader has read its own clock, and that time. Only a later
    /// step shows how long that took: the process may have been frozen.
    own_answer: Option<(Instant, Duration)>,
    logged: Option<Reading>,
    /// When to ask again. `None` while a single server has no use for the time.
    ask_at: Option<Instant>,
    pause: Duration,
}

#[derive(Default)]
pub(crate) struct Clocks {
    leader: Option<Leader>,
    /// Steps before this time do nothing, unless there is news.
    look_at: Option<Instant>,
}

impl Clocks {
    /// Answers questions, and lets a leader ask and log when that is due.
    #[inline]
    pub(crate) fn advance(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
    ) {
        server.provide_time_of_day();
        let term = server.server().leading_term();
        if term != self.leader.as_ref().map(|it| it.term) {
            self.leader = term.map(|term| Leader::new(term, cx.now));
            self.look_at = None;
        }
        while let Some((from, envelope)) = server.next_clock_message() {
            self.on_message(cx, shared, from, &envelope);
        }
        let Some(leader) = &mut self.leader else { return };
        if let Some((asked, time)) = leader.own_answer.take_if(|(at, _)| *at < cx.now) {
            leader.on_answer(cx.now, cx.me, leader.stamp(asked), time);
            self.look_at = None;
        }
        let look_at = self.look_at.min(leader.ask_at.or(self.look_at));
        if look_at.is_none_or(|at| at <= cx.now) || server.server().waits_for_time_of_day() {
            self.look_at = Some(cx.now + MIN_PAUSE);
            leader.advance(server, cx, shared);
        }
    }

    fn on_message(
        &mut self,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
        from: NodeId,
        envelope: &Envelope,
    ) {
        match envelope.open() {
            Ok(ClockMessage::Question { asked, correction }) => {
                if let Some(correction) = correction {
                    shared.clock_offset.set(correction);
                }
                send(cx, from, &ClockMessage::Answer { asked, time: shared.own_time_of_day() });
            }
            Ok(ClockMessage::Answer { asked, time }) => {
                if let Some(leader) = &mut self.leader {
                    leader.on_answer(cx.now, from, asked, time);
                    self.look_at = None;
                }
            }
            Err(why) => cx.note("refused", format_args!("a message about clocks: {why}")),
        }
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let leader = self.leader.as_ref()?;
        leader.own_answer.map(|(at, _)| at + Duration::from_nanos(1)).or(leader.ask_at)
    }
}

impl Leader {
    fn new(term: Term, now: Instant) -> Self {
        Self {
            term,
            began: now,
            answers: BTreeMap::new(),
            own_answer: None,
            logged: None,
            ask_at: Some(now),
            pause: MIN_PAUSE,
        }
    }

    /// Returns a stamp that tells this leader's questions from those of an earlier term or start.
    fn stamp(&self, now: Instant) -> Stamp {
        Stamp::new(self.term, now.since(Instant::ZERO))
    }

    fn on_answer(&mut self, now: Instant, from: NodeId, asked: Stamp, time: Duration) {
        let first = self.stamp(self.began);
        if asked.term() != self.term || asked.led_for() < first.led_for() {
            return;
        }
        // The server has read its clock at some time during the round trip.
        let round_trip = self.stamp(now).led_for().saturating_sub(asked.led_for());
        let mut time = TimeOfDay { earliest: time, latest: time.saturating_add(round_trip) };
        // A slow answer mustn't blur what a quick one has shown.
        if let Some(known) = self.answers.get(&from).map(|it| it.at(now))
            && known.earliest <= time.latest
            && time.earliest <= known.latest
        {
            time.earliest = time.earliest.max(known.earliest);
            time.latest = time.latest.min(known.latest);
        }
        self.answers.insert(from, Reading { time, at: now });
    }

    fn advance(&mut self, server: &mut Server<Store>, cx: &mut Cx<'_, Store>, shared: &Shared) {
        let now = cx.now;
        let own = self.answers.get(&cx.me).map(|it| it.at(now).latest);
        if own.is_some_and(|own| shared.own_time_of_day() > own.saturating_add(LEAP)) {
            server.doubt_time_of_day();
            *self = Self::new(self.term, now);
        }
        self.answers.retain(|_, it| now < it.at + MAX_AGE);
        let replica = server.server();
        let logs = replica.logs_time_of_day(now);
        let voters = replica.other_voters().iter().chain([&cx.me]);
        let clocks: Vec<_> = voters.map(|id| Some(self.answers.get(id)?.at(now))).collect();
        let confirmed = confirmed(&clocks);

        let mut is_urgent = logs && replica.waits_for_time_of_day();
        if let Some(time) = confirmed
            && logs
            && (is_urgent || self.is_news(time, now))
        {
            let may_get_better = time.latest > time.earliest.saturating_add(PRECISION)
                && now < self.began + TIE_BREAK;
            let op = Command::TimeOfDay { time, stamp: Stamp::default() };
            is_urgent = may_get_better || !server.tell_time_of_day(cx, op);
            if !is_urgent {
                self.logged = Some(Reading { time, at: now });
            }
        }

        if is_urgent {
            self.pause = MIN_PAUSE;
            self.ask_at = Some(self.ask_at.unwrap_or(now).min(now + MIN_PAUSE));
        }
        if !logs && clocks.len() == 1 {
            self.ask_at = None;
        } else if self.ask_at.is_none_or(|at| at <= now) {
            self.ask(server, cx, shared, confirmed);
        }
    }

    /// Returns whether a time of day differs from the logged one, or is more exact.
    fn is_news(&self, time: TimeOfDay, now: Instant) -> bool {
        let Some(logged) = self.logged.map(|it| it.at(now)) else { return true };
        time.earliest > logged.earliest.saturating_add(PRECISION)
            || time.latest.saturating_add(PRECISION) < logged.latest
    }

    fn ask(
        &mut self,
        server: &Server<Store>,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
        confirmed: Option<TimeOfDay>,
    ) {
        let (now, asked) = (cx.now, self.stamp(cx.now));
        let correction_of = |id| Some(correction(self.answers.get(&id)?.at(now), confirmed?));
        for to in server.server().other_servers(cx.me) {
            send(cx, to, &ClockMessage::Question { asked, correction: correction_of(to) });
        }
        if let Some(correction) = correction_of(cx.me) {
            shared.clock_offset.set(correction);
        }
        self.own_answer = Some((now, shared.own_time_of_day()));
        self.ask_at = Some(cx.now + self.pause);
        self.pause = MAX_PAUSE.min(self.pause * 2);
    }
}

/// Returns what a majority of the voters' clocks confirms. `None` stands for a silent voter.
fn confirmed(clocks: &[Option<TimeOfDay>]) -> Option<TimeOfDay> {
    let mut earliest: Vec<_> = clocks.iter().flatten().map(|it| it.earliest).collect();
    let mut latest: Vec<_> = clocks.iter().flatten().map(|it| it.latest).collect();
    earliest.sort_unstable_by(|a, b| b.cmp(a));
    latest.sort_unstable();
    let last_of_majority = clocks.len() / 2;
    Some(TimeOfDay {
        earliest: *earliest.get(last_of_majority)?,
        latest: *latest.get(last_of_majority)?,
    })
}

/// Returns how to correct a clock, so that it isn't ahead of the confirmed time, nor far behind.
fn correction(own: TimeOfDay, confirmed: TimeOfDay) -> ClockOffset {
    let round_trip = own.latest.saturating_sub(own.earliest);
    if own.earliest.abs_diff(confirmed.earliest) <= round_trip.saturating_add(TOLERANCE) {
        return ClockOffset::None;
    }
    ClockOffset::between(own.latest, confirmed.earliest)
}

fn send(cx: &mut Cx<'_, Store>, to: NodeId, message: &ClockMessage) {
    cx.send(to, Message::Part(Envelope::new(Envelope::CLOCK, message).into_message()));
}
