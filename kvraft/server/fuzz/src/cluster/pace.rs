//! What takes time at a server: slow scripts, large batches and long replies. It sends keepalives
//! meanwhile, by the rules of the runtime.

use super::server::Cx;
use crate::case::Limits;
use kvraft::rsm::ClientMessage;
use kvraft_engine::Message;
use kvraft_server::ServerMessage;
use kvraft_store::large::Sizes;
use labrpc::{Instant, NodeId};
use runtime::internal::{
    FreezeRule, KeepaliveOptions, KeepaliveReason, KeepaliveRule, Look, TimerRule,
};
use std::time::Duration;

const PULSES: KeepaliveOptions =
    KeepaliveOptions { interval: Duration::from_millis(100), max_turn: Duration::from_secs(320) };

/// Why a turn of the loop hasn't ended yet.
#[derive(Clone, Copy)]
pub(crate) enum Stall {
    Script {
        until: Instant,
    },
    /// It also lasts until the disk has stored the batch.
    Sync {
        bytes: usize,
        until: Instant,
    },
}

/// A long reply, or one behind it.
struct Delayed {
    until: Instant,
    to: NodeId,
    message: ServerMessage,
}

pub(crate) struct Pace {
    limits: Limits,
    pub stall: Option<Stall>,
    /// The messages of a keepalive, with their receivers.
    pub keepalive: Vec<(NodeId, ServerMessage)>,
    delayed: Vec<Delayed>,
    turns: u64,
    turn_began: Instant,
    next_look: Instant,
    keepalive_rule: KeepaliveRule,
    timer_rule: TimerRule,
    freezes: FreezeRule,
    /// When the loop last got its events.
    polled_at: Instant,
    /// Up to when `freezes` knows of the time between turns.
    watched_to: Instant,
}

impl Pace {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            limits: *limits,
            stall: None,
            keepalive: Vec::new(),
            delayed: Vec::new(),
            turns: 0,
            turn_began: Instant::ZERO,
            next_look: Instant::ZERO,
            keepalive_rule: KeepaliveRule::default(),
            timer_rule: TimerRule::default(),
            freezes: FreezeRule::default(),
            polled_at: Instant::ZERO,
            watched_to: Instant::ZERO,
        }
    }

    /// Sends a message to another server. Replies wait for the long ones before them.
    pub(crate) fn send(&mut self, cx: &mut Cx<'_>, to: NodeId, message: ServerMessage) {
        let is_reply = matches!(message, Message::Client(ClientMessage::Reply(_)));
        if !is_reply || self.limits.piece_ms.is_none() {
            return cx.send(to, message);
        }
        let bytes = labgob::encoded_len(&message);
        let free_at = self.delayed.iter().rfind(|it| it.to == to).map(|it| it.until);
        if free_at.is_none() && !self.limits.is_slow_message(bytes) {
            return cx.send(to, message);
        }
        let until = free_at.unwrap_or(cx.now) + self.limits.time_for(bytes);
        self.delayed.push(Delayed { until, to, message });
    }

    pub(crate) fn begin_turn(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now;
        self.turns += 1;
        self.turn_began = now;
        self.polled_at = now;
        for Delayed { to, message, .. } in self.delayed.extract_if(.., |it| it.until <= now) {
            cx.send(to, message);
        }
    }

    pub(crate) fn take_stall(&mut self, now: Instant) -> Option<runtime::internal::Stall> {
        let stall = self.freezes.take_stall(now, now.since(self.polled_at))?;
        self.polled_at = now;
        Some(stall)
    }

    pub(crate) fn puts_off_timer(&mut self, now: Instant) -> bool {
        self.timer_rule.puts_off(now.since(self.turn_began))
    }

    /// Makes up for the looks at a server that has waited for events. They need no wake-ups.
    fn watch_to(&mut self, end: Instant) {
        while self.stall.is_none() && self.watched_to < end {
            self.watched_to = end.min(self.watched_to + PULSES.interval);
            self.freezes.on_life(self.watched_to);
        }
        self.watched_to = end;
    }

    /// Notes that no thread of the server has run since a time.
    pub(crate) fn on_pause(&mut self, since: Instant, now: Instant) {
        self.watch_to(since);
        self.watched_to = now;
    }

    /// Does what the runtime's thread for keepalives does.
    pub(crate) fn maybe_keepalive(&mut self, cx: &mut Cx<'_>) {
        self.watch_to(cx.now);
        if cx.now < self.next_look {
            return;
        }
        self.next_look = cx.now + PULSES.interval;
        let scale = Sizes::REAL.piece / self.limits.sizes().piece;
        let look = Look {
            turn: self.stall.is_some().then_some(self.turns),
            sync_bytes: match self.stall {
                Some(Stall::Sync { bytes, .. }) => Some((bytes * scale) as u64),
                _ => None,
            },
            is_working: matches!(self.stall, Some(Stall::Script { .. })),
            is_sending: !self.delayed.is_empty(),
        };
        let reason = self.keepalive_rule.on_look(look, PULSES);
        if reason == Some(KeepaliveReason::LongTurn) {
            self.freezes.on_life(cx.now);
        }
        if reason.is_some() {
            for (to, message) in &self.keepalive {
                cx.send(*to, message.clone());
            }
        }
    }

    /// A stall ends at the first event or look after its time.
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        if self.stall.is_some() {
            return Some(self.next_look);
        }
        self.delayed.iter().map(|it| it.until.min(self.next_look)).min()
    }
}
