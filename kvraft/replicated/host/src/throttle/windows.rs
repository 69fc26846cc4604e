//! Limits the calls under way by how long they really take, as TCP Vegas limits packets.
//!
//! The *base* is the latency of a call that meets no queue. What a call takes beyond that, it has
//! spent behind others: before `apply`, a disk or a link. A window is as large as keeps this delay
//! at [`TARGET_DELAY`]. So a long link that isn't full has a large one.
//!
//! A call needs room in two windows: that of all bytes, and that of the calls of its kind. With
//! only one, thousands of fast calls would open it for thousands of slow ones.

use labrpc::Instant;
use raft::Index;
use std::collections::BTreeMap;
use std::time::Duration;

/// Longer by [`TURNS`] of the longest recent turns: a server reads no message while it applies.
const TARGET_DELAY: Duration = Duration::from_millis(100);
const TURNS: u32 = 2;

/// The windows before any answer.
const FIRST_CALLS: u64 = 8;
const FIRST_BYTES: u64 = 64 << 10;

/// What a call takes on a link or a disk beside its operation.
const OVERHEAD_BYTES: u64 = 128;

/// A window is at most this many times as large as what has been tried.
const GROWTH: u32 = 4;

/// A call that has shared the log with no more entries than this has met no queue to speak of.
const FEW_ENTRIES: u64 = 8;

/// What is known of a call's cost before it begins.
#[derive(Clone, Copy, Debug, Default)]
pub struct Weight {
    /// Operations that may differ much in cost should differ in this, as an enum's variants do.
    pub kind: u8,
    /// The length of the encoded operation.
    pub bytes: u32,
}

/// How far a server is.
#[derive(Clone, Copy)]
pub(crate) struct Progress {
    pub now: Instant,
    pub commit: Index,
    /// How long all entries so far have taken to apply.
    pub apply_time: Duration,
}

/// The place of a call in the windows.
pub(crate) struct Ticket {
    kind: u8,
    bytes: u64,
    began: Progress,
    /// How full the windows were with this call.
    calls_used: u64,
    bytes_used: u64,
}

struct Window {
    first: u64,
    size: u64,
    used: u64,
    /// Since the last [shrinking](Windows::shrink_unused).
    most_used: u64,
    /// The latency of its latest answer, and how full it was for that call.
    latest: Option<(Duration, u64)>,
}

impl Window {
    fn new(first: u64) -> Self {
        Self { first, size: first, used: 0, most_used: 0, latest: None }
    }

    fn has_room(&self, amount: u64) -> bool {
        self.used == 0 || self.used + amount <= self.size
    }

    fn take(&mut self, amount: u64) -> u64 {
        self.used += amount;
        self.most_used = self.most_used.max(self.used);
        self.used
    }

    /// Takes the latency of a call that filled the window up to `used`.
    #[inline]
    fn adapt(&mut self, amount: u64, used: u64, latency: Duration, wanted: Duration) {
        self.latest = Some((latency, used));
        if latency <= wanted {
            self.size = self.size.max(scale(used, wanted, latency));
        } else {
            // Without the root, a server that has begun early would keep the others out.
            self.size = scale(used, wanted, latency) + (used * amount).isqrt() / 2;
        }
    }

    fn shrink_unused(&mut self) {
        self.size = self.size.min(self.first.max(u64::from(GROWTH) * self.most_used));
        self.latest.take_if(|_| self.most_used == 0);
        self.most_used = self.used;
    }
}

/// Returns how much would take the time `wanted`, if `used` takes `latency`.
#[inline]
fn scale(used: u64, wanted: Duration, latency: Duration) -> u64 {
    if wanted >= GROWTH * latency {
        return u64::from(GROWTH) * used;
    }
    (u128::from(used) * wanted.as_nanos() / latency.as_nanos()) as u64
}

pub(crate) struct Windows {
    bytes: Window,
    kinds: BTreeMap<u8, Window>,
    base: Option<Duration>,
    /// It fades.
    pub longest_turn: Duration,
    /// Calls that began earlier have waited for an election, and tell nothing of a queue.
    measures_since: Instant,
}

impl Windows {
    pub(crate) fn new() -> Self {
        Self {
            bytes: Window::new(FIRST_BYTES),
            kinds: BTreeMap::new(),
            base: None,
            longest_turn: Duration::ZERO,
            measures_since: Instant::ZERO,
        }
    }

    pub(crate) fn on_new_leader(&mut self, now: Instant) {
        (self.base, self.measures_since) = (None, now);
    }

    /// Forgets the growth that no call has needed since the last time.
    pub(crate) fn shrink_unused(&mut self) {
        self.longest_turn -= self.longest_turn / 8;
        self.bytes.shrink_unused();
        self.kinds.values_mut().for_each(Window::shrink_unused);
    }

    #[inline]
    pub(crate) fn has_room(&self, weight: Weight) -> bool {
        self.bytes.has_room(u64::from(weight.bytes) + OVERHEAD_BYTES)
            && self.kinds.get(&weight.kind).is_none_or(|it| it.has_room(1))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.used == 0
    }

    /// Returns the latency of the latest answer, unless that is long ago.
    pub(crate) fn latency(&self) -> Option<Duration> {
        self.bytes.latest.map(|(latency, _)| latency)
    }

    /// Returns how long a call of this kind would take now, by the latest one.
    #[inline]
    pub(crate) fn expected_latency(&self, kind: u8) -> Duration {
        let Some(base) = self.base else { return Duration::ZERO };
        let Some(&Window { used, latest: Some((latency, used_then)), .. }) = self.kinds.get(&kind)
        else {
            return base;
        };
        if used + 1 >= used_then {
            return latency;
        }
        base + latency.saturating_sub(base) / used_then as u32 * (used as u32 + 1)
    }

    #[inline]
    pub(crate) fn enter(&mut self, weight: Weight, began: Progress) -> Ticket {
        let Weight { kind, bytes } = weight;
        let bytes = u64::from(bytes) + OVERHEAD_BYTES;
        let calls_used = self.kinds.entry(kind).or_insert_with(|| Window::new(FIRST_CALLS)).take(1);
        Ticket { kind, bytes, began, calls_used, bytes_used: self.bytes.take(bytes) }
    }

    /// Frees the place of a call that has had its answer, or has waited for one in vain. Answers
    /// should take well under `timeout`.
    #[inline]
    pub(crate) fn leave(&mut self, ticket: &Ticket, timeout: Duration, ended: Progress) {
        let calls = self.kinds.get_mut(&ticket.kind).expect("`enter` has added it");
        calls.used -= 1;
        self.bytes.used -= ticket.bytes;
        let began = ticket.began;
        if began.now < self.measures_since {
            return;
        }
        let latency = ended.now.since(began.now);
        // The calls of other servers can fill a queue before this one has ever seen it empty.
        let is_apply_idle = 2 * ended.apply_time.saturating_sub(began.apply_time) <= latency;
        // A link can get longer. The windows then shrink until a call is alone.
        let is_alone = ticket.bytes_used == ticket.bytes
            && ended.commit.get() <= began.commit.get() + FEW_ENTRIES
            && is_apply_idle;
        let base = self.base.filter(|base| *base < latency && !is_alone).unwrap_or(latency);
        self.base = Some(base);
        let mut wanted = base + TARGET_DELAY + TURNS * self.longest_turn;
        if wanted < GROWTH * latency && latency <= base + base / 8 && is_apply_idle {
            // A long link has no queue, so its window may grow as fast as that of a short one.
            wanted = GROWTH * latency;
        }
        if timeout < 2 * wanted {
            wanted = wanted.min(base + timeout.saturating_sub(base) / 2);
        }
        calls.adapt(1, ticket.calls_used, latency, wanted);
        self.bytes.adapt(ticket.bytes, ticket.bytes_used, latency, wanted);
    }
}
