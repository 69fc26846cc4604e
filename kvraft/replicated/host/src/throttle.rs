//! Keeps calls out of the log until the leader can apply them soon.
//!
//! An entry in the log must be applied, even if its caller has given up. Without a throttle:
//!
//! 1. 4,000 calls of 2 ms go into the log. The last ones time out before they are applied.
//! 2. Their callers call again, behind the entries that no caller waits for.
//! 3. The servers work all the time, and every call ends with an unknown outcome.
//!
//! So calls wait at their own server, where a refusal certainly means that nothing is done. A call
//! begins while the leader's backlog is below two *periods*, and the *window* has room. The window
//! holds as many calls as the leader applies in one period. What the next calls cost is only a
//! guess, so the window begins small, and grows only while calls get answers, as TCP's does.

use crate::pace::{Load, time_of};
use crate::protocol::CallError;
use labrpc::Instant;
use std::collections::VecDeque;
use std::time::Duration;

/// The length of a period, unless the timeout is short.
const PERIOD: Duration = Duration::from_millis(60);

/// The timeout has at least this many periods.
const PERIODS_PER_TIMEOUT: u32 = 20;

/// The window of a server that has had few calls.
const FIRST_WINDOW: usize = 8;

/// What each answer adds to the window while calls wait.
const GROWTH: usize = 3;

/// The calls that haven't begun. Each is a `T`.
pub(crate) struct Throttle<T> {
    timeout: Duration,
    /// Each with the time of its arrival, the oldest first.
    waiting: VecDeque<(Instant, T)>,
    load: Load,
    updated_at: Instant,
    /// Since when calls can begin, as far as the cluster is concerned.
    open_since: Option<Instant>,
    /// The size of the window, before the cost limits it.
    window: usize,
    under_way: usize,
    /// How many of these calls don't count for the window, because they wait for something else
    /// than `apply`, such as a slow link or a level.
    stuck: usize,
    period: Period,
}

struct Period {
    began: Instant,
    most_under_way: usize,
    has_answers: bool,
}

impl<T> Throttle<T> {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            waiting: VecDeque::new(),
            load: Load::default(),
            updated_at: Instant::ZERO,
            open_since: None,
            window: FIRST_WINDOW,
            under_way: 0,
            stuck: 0,
            period: Period { began: Instant::ZERO, most_under_way: 0, has_answers: false },
        }
    }

    pub(crate) fn add(&mut self, call: T, now: Instant) {
        self.waiting.push_back((now, call));
    }

    pub(crate) fn first(&self) -> Option<&T> {
        self.waiting.front().map(|(_, call)| call)
    }

    /// Takes the leader's load, or `None` if no call can begin. Call this first in each step.
    pub(crate) fn update(&mut self, load: Option<Load>, now: Instant) {
        (self.load, self.updated_at) = (load.unwrap_or_default(), now);
        self.open_since = load.map(|_| self.open_since.unwrap_or(now));
        let end = self.end_of_period();
        if now < end {
            return;
        }
        let next = Period { began: now, most_under_way: self.under_way, has_answers: false };
        let last = std::mem::replace(&mut self.period, next);
        let is_after_pause = now > end + self.period() && self.under_way == 0;
        let used = if is_after_pause { 0 } else { last.most_under_way };
        self.window = self.window.min(2 * used).max(FIRST_WINDOW);
        if !last.has_answers {
            self.stuck = self.under_way;
        }
    }

    fn period(&self) -> Duration {
        PERIOD.min(self.timeout / PERIODS_PER_TIMEOUT)
    }

    /// An entry can take longer than a period.
    fn end_of_period(&self) -> Instant {
        self.period.began + self.period().max(self.load.cost.min(self.timeout))
    }

    /// Returns the size of the window.
    fn limit(&self) -> usize {
        self.window.min(entries_in(self.period(), self.load.cost)).max(1)
    }

    /// Returns how many calls may begin now.
    pub(crate) fn room(&self) -> usize {
        if self.open_since.is_none() || self.load.backlog > 2 * self.period() {
            return 0;
        }
        self.limit().saturating_sub(self.under_way - self.stuck).min(self.waiting.len())
    }

    /// Removes the first call, which begins. Returns it with the time of its arrival.
    pub(crate) fn begin(&mut self, is_stuck: bool) -> Option<(Instant, T)> {
        let first = self.waiting.pop_front()?;
        self.under_way += 1;
        self.stuck += usize::from(is_stuck);
        self.period.most_under_way = self.period.most_under_way.max(self.under_way);
        Some(first)
    }

    /// Notes that a call that has begun has ended.
    pub(crate) fn on_end(&mut self, has_answer: bool) {
        self.under_way -= 1;
        self.stuck = self.stuck.min(self.under_way);
        self.period.has_answers |= has_answer;
        if has_answer && !self.waiting.is_empty() {
            self.window = self.limit().max(FIRST_WINDOW) + GROWTH;
        }
    }

    /// Removes a call that can't get its answer in time, if there is one. It is `Busy` if other
    /// calls have been in its way, and `NotDone` if the server couldn't pass any call on.
    pub(crate) fn next_refused(&mut self, now: Instant) -> Option<(T, CallError)> {
        let (since, _) = *self.waiting.front()?;
        if self.deadline(since) <= now {
            let why = if self.open_since.is_some() { CallError::Busy } else { CallError::NotDone };
            return self.waiting.pop_front().map(|(_, call)| (call, why));
        }
        // After a period, the load is that of these calls, and not of earlier ones.
        if now < since.max(self.open_since?) + self.period() {
            return None;
        }
        let Load { cost, least_cost, backlog } = self.load;
        let in_log = if backlog.is_zero() { 0 } else { entries_in(backlog, cost) };
        let places = entries_in(self.timeout / 2, least_cost).max(1).saturating_sub(in_log);
        if self.waiting.len() > places {
            return self.waiting.pop_back().map(|(_, call)| (call, CallError::Busy));
        }
        None
    }

    /// Returns when a call that arrived at `since` must have begun. Under overload, each call would
    /// otherwise begin just before its timeout.
    fn deadline(&self, since: Instant) -> Instant {
        let Some(open_since) = self.open_since else { return since + self.timeout };
        // After an outage, a call can have less than half of its time left.
        let work = self.load.backlog.saturating_add(time_of(self.under_way as u64, self.load.cost));
        let margin = work.saturating_mul(2).min(self.timeout / 2);
        (since.max(open_since) + self.timeout / 2).min(since + self.timeout.saturating_sub(margin))
    }

    /// Returns when a call must be refused, or when the window may have more room.
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let deadline = self.deadline(self.waiting.front()?.0);
        if self.open_since.is_none() {
            return Some(deadline);
        }
        let excess = self.load.backlog.saturating_sub(2 * self.period());
        let mut next = deadline.min(self.end_of_period());
        if !excess.is_zero() {
            next = next.min(self.updated_at + excess.clamp(Duration::from_millis(1), PERIOD));
        }
        Some(next)
    }

    /// Removes all calls.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = T> {
        self.waiting.drain(..).map(|(_, call)| call)
    }
}

/// Returns how many entries of this cost take this time.
fn entries_in(time: Duration, cost: Duration) -> usize {
    let entries = time.as_nanos().checked_div(cost.as_nanos());
    entries.and_then(|it| usize::try_from(it).ok()).unwrap_or(usize::MAX)
}

#[test]
fn only_a_cost_that_all_samples_show_refuses_calls_early() {
    let (ms, timeout) = (Duration::from_millis, Duration::from_secs(5));
    for (least_cost, backlog, refused) in [(0, 2_600, 0), (200, 2_600, 20), (200, 400, 10)] {
        let mut throttle = Throttle::new(timeout);
        let load = Load { cost: ms(200), least_cost: ms(least_cost), backlog: ms(backlog) };
        throttle.update(Some(load), Instant::ZERO);
        for call in 0..20 {
            throttle.add(call, Instant::ZERO);
        }
        let count = std::iter::from_fn(|| throttle.next_refused(Instant::ZERO + PERIOD)).count();
        assert_eq!(count, refused, "{load:?}");
    }
}
