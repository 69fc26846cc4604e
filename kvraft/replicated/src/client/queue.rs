//! The calls for one group that wait for a connection.
//!
//! A call that has failed waits apart. A few of these are tried after each pause, and each success
//! among them releases a few more. So thousands of calls for a dead group cause little work, calls
//! for a slot that is stuck don't delay new calls, and a recovery is fast.

use labrpc::Instant;
use std::collections::BTreeSet;
use std::time::Duration;

/// The first and the longest pause between retries.
const MIN_PAUSE: Duration = Duration::from_millis(25);
const MAX_PAUSE: Duration = Duration::from_millis(400);

/// How many failed calls a success releases. A pause releases an eighth, within these limits.
const MIN_RELEASED: usize = 4;
const MAX_RELEASED: usize = 64;

/// The order in which failed calls are tried.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// Writes in doubt come first. They are few, and their timeout is worse.
    pub is_undone: bool,
    pub failures: u32,
}

#[derive(Default)]
pub(crate) struct Queue {
    /// The tags of the calls that can be sent.
    pub ready: BTreeSet<u64>,
    /// Those that wait for any answer of the group, because it seems dead.
    held: BTreeSet<u64>,
    failed: BTreeSet<(Rank, u64)>,
    retry_at: Option<Instant>,
    pause: Duration,
    /// The [weight](super::protocol::Request::weight) of all calls for the group, sent or not.
    pub weight: usize,
    /// When a server has last refused a call because it was busy.
    pub busy_at: Option<Instant>,
}

impl Queue {
    pub(crate) fn add_failed(&mut self, tag: u64, rank: Rank, now: Instant) {
        self.failed.insert((rank, tag));
        self.retry_at.get_or_insert(now + self.pause.max(MIN_PAUSE));
    }

    pub(crate) fn remove(&mut self, tag: u64, rank: Rank) {
        self.ready.remove(&tag);
        self.held.remove(&tag);
        self.failed.remove(&(rank, tag));
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = u64> {
        self.ready.iter().chain(&self.held).copied().chain(self.failed.iter().map(|it| it.1))
    }

    /// Keeps the ready calls back until the group answers. Each pause releases a few.
    pub(crate) fn hold(&mut self, is_new: impl Fn(&u64) -> bool, now: Instant) {
        self.held.extend(self.ready.iter().copied().filter(&is_new));
        self.ready.retain(|it| !is_new(it));
        self.retry_at.get_or_insert(now + self.pause.max(MIN_PAUSE));
    }

    /// Notes that a call of this rank has got its answer.
    pub(crate) fn on_answer(&mut self, rank: Rank) {
        self.ready.append(&mut self.held);
        if rank.failures > 0 {
            self.pause = Duration::ZERO;
            self.release(MIN_RELEASED);
        }
    }

    pub(crate) fn advance(&mut self, now: Instant) {
        if self.retry_at.is_some_and(|at| at <= now) {
            self.release((self.failed.len() / 8).clamp(MIN_RELEASED, MAX_RELEASED));
            self.ready.extend((0..MIN_RELEASED).filter_map(|_| self.held.pop_last()));
            self.pause = (2 * self.pause).clamp(MIN_PAUSE, MAX_PAUSE);
            let has_more = !self.failed.is_empty() || !self.held.is_empty();
            self.retry_at = has_more.then_some(now + self.pause);
        }
    }

    fn release(&mut self, count: usize) {
        for _ in 0..count {
            if let Some((_, tag)) = self.failed.pop_first() {
                self.ready.insert(tag);
            }
        }
    }
}
