//! Keeps calls out of the log until they can get their answers in time.
//!
//! An entry in the log must be applied, even if its caller has given up. Without a throttle:
//!
//! 1. 4,000 calls of 2 ms go into the log. The last ones time out before they are applied.
//! 2. Their callers call again, behind the entries that no caller waits for.
//! 3. The servers work all the time, and every call ends with an unknown outcome.
//!
//! So calls wait at their own server, where a refusal certainly means that nothing is done. They
//! begin as the [windows] have room, at first in order. A call *misses* if it is dropped, or has
//! too little time left. Once many miss, the throttle *sheds* load until its queue is empty:
//!
//! - The newest call begins first. The oldest would begin just before its caller leaves.
//! - If the queue has stood for long and still grows, calls are refused after a short wait, as in
//!   `CoDel`.

mod windows;

pub use windows::Weight;
pub(crate) use windows::{End, Progress, Ticket, Windows};

use crate::protocol::CallError;
use labrpc::{Instant, NodeId};
use std::collections::VecDeque;
use std::time::Duration;

/// How often the arrivals, beginnings and misses are compared.
const INTERVAL: Duration = Duration::from_millis(100);

/// A call that has only this part of its timeout left doesn't begin. Under lasting overload, a call
/// waits only for this part.
const SHORT: u32 = 10;

/// A cluster that answers no call for longer than this, and than half of a call's timeout, isn't
/// just busy.
const MAX_SILENCE: Duration = Duration::from_secs(1);

/// A call that hasn't begun.
pub(crate) struct Queued<T> {
    pub call: T,
    pub since: Instant,
    pub timeout: Duration,
    pub weight: Weight,
}

impl<T> Queued<T> {
    fn time_left(&self, now: Instant) -> Duration {
        self.timeout.saturating_sub(now.since(self.since))
    }
}

/// What has happened in an [`INTERVAL`].
#[derive(Default)]
struct Counts {
    arrived: u64,
    begun: u64,
    missed: u64,
}

/// What the metrics show of a server's calls.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueueFigures {
    /// The calls that haven't begun.
    pub waiting: usize,
    /// For how long the oldest of them has waited.
    pub delay: Duration,
    /// How long the latest call has taken after it began.
    pub latency: Duration,
    /// All calls that were refused as [busy](CallError::Busy).
    pub refused: u64,
    /// All time that `apply` has taken.
    pub apply_time: Duration,
}

pub(crate) struct Throttle<T> {
    pub windows: Windows,
    /// The oldest first.
    waiting: VecDeque<Queued<T>>,
    /// The leader to which calls can be sent, and since when.
    open: Option<(NodeId, Instant)>,
    /// When the queue was last empty, or closed.
    standing_since: Instant,
    /// When a call has last had its answer, or has begun after a time without calls.
    pub heard_at: Instant,
    counts: Counts,
    counted_since: Instant,
    is_growing: bool,
    is_shedding: bool,
    refused: u64,
}

impl<T> Throttle<T> {
    pub(crate) fn new() -> Self {
        Self {
            windows: Windows::new(),
            waiting: VecDeque::new(),
            open: None,
            standing_since: Instant::ZERO,
            heard_at: Instant::ZERO,
            counts: Counts::default(),
            counted_since: Instant::ZERO,
            is_growing: false,
            is_shedding: false,
            refused: 0,
        }
    }

    #[inline]
    pub(crate) fn add(&mut self, call: Queued<T>) {
        if self.waiting.is_empty() {
            (self.standing_since, self.is_shedding) = (call.since, false);
        }
        self.counts.arrived += 1;
        self.waiting.push_back(call);
    }

    /// Takes the leader, or `None` if no call can begin. Call this first in each step.
    pub(crate) fn update(&mut self, leader: Option<NodeId>, now: Instant) {
        if leader != self.open.map(|(leader, _)| leader) {
            self.open = leader.map(|leader| (leader, now));
            self.standing_since = now;
            self.windows.on_new_leader(now);
        }
        if now < self.counted_since + INTERVAL {
            return;
        }
        let Counts { arrived, begun, missed } = std::mem::take(&mut self.counts);
        self.is_growing = arrived > begun;
        self.is_shedding |= 10 * missed > begun;
        self.windows.fade();
        if now >= self.counted_since + 2 * INTERVAL {
            // No call has begun in the last interval, or there would have been a step.
            self.windows.fade();
        }
        self.counted_since = now;
    }

    /// Returns the call that begins next.
    #[inline]
    pub(crate) fn next(&self) -> Option<&Queued<T>> {
        if self.is_shedding { self.waiting.back() } else { self.waiting.front() }
    }

    /// Returns whether the [next](Self::next) call needn't wait any longer.
    #[inline]
    pub(crate) fn has_room(&self) -> bool {
        self.open.is_some()
            && self.next().is_some_and(|it| self.windows.has_room(it.weight, it.timeout))
    }

    /// Removes the next call. It may begin, unless it comes with a refusal.
    #[inline]
    pub(crate) fn take_next(&mut self, now: Instant) -> Option<(Queued<T>, Option<CallError>)> {
        let call =
            if self.is_shedding { self.waiting.pop_back() } else { self.waiting.pop_front() }?;
        if self.windows.is_empty() && call.since >= self.heard_at {
            // Only a call can find out how fast an idle cluster is.
            (self.windows.latest, self.heard_at) = (None, now);
        }
        let ((latency, delay), left) = (self.windows.expected_latency(), call.time_left(now));
        // The margin keeps calls from coming just too late, but leaves a new call its chance.
        let margin = delay.max(latency / 4) + 2 * self.windows.longest_turn;
        let is_late = left < latency + margin && 2 * left < latency + call.timeout;
        if is_late || SHORT * left <= call.timeout {
            let why = self.refuse(&call, now);
            return Some((call, Some(why)));
        }
        self.counts.begun += 1;
        Some((call, None))
    }

    /// Notes that a call under way has lost its caller.
    pub(crate) fn on_miss(&mut self) {
        self.counts.missed += 1;
    }

    /// Removes the calls that were dropped, and those that can't get their answers in time.
    pub(crate) fn sweep(
        &mut self,
        is_dropped: fn(&T) -> bool,
        now: Instant,
    ) -> Vec<(T, CallError)> {
        let mut ended = Vec::new();
        for _ in 0..self.waiting.len() {
            let Some(queued) = self.waiting.pop_front() else { break };
            if is_dropped(&queued.call) {
                self.on_miss();
                ended.push((queued.call, CallError::NotDone));
            } else if self.is_hopeless(&queued, now) {
                let why = self.refuse(&queued, now);
                ended.push((queued.call, why));
            } else {
                self.waiting.push_back(queued);
            }
        }
        ended
    }

    fn is_hopeless(&self, call: &Queued<T>, now: Instant) -> bool {
        if self.open.is_none() {
            return call.time_left(now).is_zero();
        }
        let is_overloaded = self.is_shedding
            && self.is_growing
            && 2 * now.since(self.standing_since) >= call.timeout;
        SHORT * call.time_left(now) <= call.timeout
            || is_overloaded && SHORT * now.since(call.since) >= call.timeout
    }

    /// Returns `Busy` if other calls have been in a call's way, and `NotDone` if the cluster hasn't
    /// worked for most of its wait.
    fn refuse(&mut self, call: &Queued<T>, now: Instant) -> CallError {
        let was_open = self.open.is_some_and(|(_, at)| 2 * now.since(at) >= now.since(call.since));
        let works = self.windows.is_empty()
            || now.since(self.heard_at) < (call.timeout / 2).max(MAX_SILENCE)
            || self.windows.longest_turn > INTERVAL;
        if !was_open || !works {
            return CallError::NotDone;
        }
        self.on_miss();
        self.refused += 1;
        CallError::Busy
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn figures(&self, apply_time: Duration, now: Instant) -> QueueFigures {
        QueueFigures {
            waiting: self.waiting.len(),
            delay: self.waiting.front().map_or(Duration::ZERO, |it| now.since(it.since)),
            latency: self.windows.latest.unwrap_or_default().0,
            refused: self.refused,
            apply_time,
        }
    }

    /// Removes all calls.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = T> {
        self.waiting.drain(..).map(|it| it.call)
    }
}
