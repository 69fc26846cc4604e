//! Leaves most of a leader's time to its clients, while it has many.
//!
//! A state machine can't measure processor time. So an operation costs the time from its start to
//! its outcome, which includes the work of followers and disks.
//!
//! The load is the requests at the sending leader, or the writes of the busiest group. Reads at the
//! receiver count only if the sending leader forwards them.

use labrpc::Instant;
use std::time::Duration;

/// Under load, work and its pause take this many times as long as the work alone.
const SLOWDOWN: u32 = 3;

/// The longest pause. An operation may have been slow only because of an election.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// This many requests in a second count as load.
const LOAD_PER_SECOND: f64 = 500.0;

/// The shortest time over which requests are counted.
const WINDOW: Duration = Duration::from_millis(200);

/// For how long load is remembered. Clients that wait for a slot or a disk send nothing.
const LOAD_MEMORY: Duration = Duration::from_secs(2);

/// Decides when the next portion of a move or of an index may begin.
pub(crate) struct Pace {
    /// When the present window began, and the count of requests then.
    window: Option<(Instant, u64)>,
    /// How many requests in that window aren't from clients.
    discounted: u64,
    was_last_window_busy: bool,
    loaded_until: Instant,
    /// When the latest work ended.
    worked_until: Instant,
    resume_at: Instant,
}

impl Pace {
    pub(crate) fn new() -> Self {
        Self {
            window: None,
            discounted: 0,
            was_last_window_busy: false,
            loaded_until: Instant::ZERO,
            worked_until: Instant::ZERO,
            resume_at: Instant::ZERO,
        }
    }

    /// Returns whether it is time to call [`on_count`](Self::on_count).
    pub(crate) fn needs_count(&self, now: Instant) -> bool {
        self.window.is_none_or(|(began, _)| now >= began + WINDOW)
    }

    /// Takes the number of all requests so far, and begins the next window.
    pub(crate) fn on_count(&mut self, now: Instant, count: u64) {
        if let Some((began, before)) = self.window {
            let requests = count.saturating_sub(before).saturating_sub(self.discounted);
            let is_busy = requests as f64 >= LOAD_PER_SECOND * now.since(began).as_secs_f64();
            // One window isn't enough: a count jumps when a server catches up with others.
            if is_busy && (self.was_last_window_busy || now < self.loaded_until) {
                self.loaded_until = now + LOAD_MEMORY;
            }
            self.was_last_window_busy = is_busy;
        }
        self.window = Some((now, count));
        self.discounted = 0;
    }

    /// Keeps some requests from counting as load.
    pub(crate) fn discount(&mut self, requests: u64) {
        self.discounted += requests;
    }

    /// Notes work that has just ended, at a leader whose time `senders` groups share. Time in which
    /// several operations were under way counts once.
    pub(crate) fn on_work(&mut self, began: Instant, now: Instant, senders: u32) {
        let began = began.max(self.worked_until);
        self.worked_until = now;
        if now < self.loaded_until {
            let end = self.resume_at.max(began) + now.since(began) * SLOWDOWN * senders;
            self.resume_at = end.min(now + MAX_PAUSE);
        }
    }

    /// Returns when the present pause ends, or when the last one has ended.
    pub(crate) fn resume_at(&self) -> Instant {
        self.resume_at
    }
}

/// Estimates how many requests a leader has had. It errs on the low side.
#[derive(Default)]
pub(crate) struct RequestCounter {
    waiting: usize,
    arrivals: u64,
    writes: u64,
    count: u64,
}

impl RequestCounter {
    /// Takes the number of requests that wait after a step. Reads leave no other trace.
    pub(crate) fn on_step(&mut self, waiting: usize) {
        self.arrivals += waiting.saturating_sub(self.waiting) as u64;
        self.waiting = waiting;
    }

    /// Returns the count so far. `writes` is the highest count of writes of any group, so it also
    /// shows the load of a receiver.
    pub(crate) fn count(&mut self, writes: u64) -> u64 {
        let new = self.arrivals.max(writes.saturating_sub(self.writes));
        self.count = self.count.wrapping_add(new);
        self.arrivals = 0;
        self.writes = writes;
        self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    /// Returns when work may go on after some operations. `counts` are those at 0, 200 and 400 ms.
    fn resume_at(counts: [u64; 3], work_ms: &[(u64, u64)], senders: u32) -> Instant {
        let mut pace = Pace::new();
        for (ms, count) in [0, 200, 400].into_iter().zip(counts) {
            pace.on_count(at(ms), count);
        }
        for (began, ended) in work_ms {
            pace.on_work(at(*began), at(*ended), senders);
        }
        pace.resume_at()
    }

    #[test]
    fn a_pause_follows_from_the_time_of_the_work() {
        let load = [0, 200, 400];
        assert_eq!(resume_at(load, &[(400, 410)], 1), at(430));
        assert_eq!(resume_at(load, &[(400, 410), (400, 420)], 1), at(460), "two lanes");
        assert_eq!(resume_at(load, &[(400, 410)], 2), at(460), "two senders");
        assert_eq!(resume_at(load, &[(400, 2_000)], 1), at(3_000), "an election");
    }

    #[test]
    fn only_steady_and_recent_load_causes_a_pause() {
        assert_eq!(resume_at([0, 50, 100], &[(400, 410)], 1), at(0));
        assert_eq!(resume_at([0, 0, 1 << 48], &[(400, 410)], 1), at(0));
        assert_eq!(resume_at([0, 200, 400], &[(2_400, 2_410)], 1), at(0));
    }
}
