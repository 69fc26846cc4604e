//! Limits the calls under way by how long they really take, as TCP Vegas limits packets.
//!
//! The *base* is the latency of a call that meets no queue. What a call takes beyond that, it has
//! spent behind others: before `apply`, a disk or a link. The windows for calls and for bytes are
//! as large as keeps this delay at [`TARGET_DELAY`]. So a long link that isn't full has large ones.
//!
//! Thousands of fast calls would open them for thousands of slow ones. So the *work* under way is
//! limited too, by what each kind of call has cost.

use labrpc::Instant;
use raft::Index;
use std::collections::BTreeMap;
use std::time::Duration;

/// Twice the longest recent turn comes on top, because a server reads no message while it applies.
const TARGET_DELAY: Duration = Duration::from_millis(100);

/// The windows before any answer.
const FIRST_CALLS: u64 = 8;
const FIRST_BYTES: u64 = 16 << 10;

/// A window is at most this many times as large as what has been tried.
const GROWTH: u64 = 4;

/// A call that has shared the log with no more than this has met no queue to speak of.
const FEW_ENTRIES: u64 = 8;
const FEW_BYTES: u64 = 2 << 10;

/// The work under way may take this part of a call's timeout. Other servers have theirs too.
const WORK_SHARE: u64 = 4;

/// A call of a new kind takes its share of at most this, or it would keep all others out.
const USUAL_TIMEOUT: Duration = Duration::from_secs(5);

/// A time in nanoseconds. Each call would otherwise divide several `Duration`s, which is slow.
type Nanos = u64;

/// What is known of a call's cost before it begins.
#[derive(Clone, Copy, Debug, Default)]
pub struct Weight {
    /// Operations that may differ much in cost should differ in this, as an enum's variants do.
    pub kind: u16,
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
    weight: Weight,
    work: Nanos,
    began: Progress,
    /// How full the windows were with this call.
    calls_used: u64,
    bytes_used: u64,
    /// How many calls of its kind had ended before.
    ended_before: u64,
    /// Whether the calls before it were of its kind.
    is_among_equals: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum End {
    Answered,
    GivenUp,
}

/// What has happened while a call was under way.
#[derive(Clone, Copy)]
struct Passage {
    latency: Duration,
    /// The time in `apply`.
    applying: Nanos,
    /// How many were committed.
    entries: u64,
}

impl Passage {
    fn was_apply_idle(self) -> bool {
        2 * self.applying <= nanos(self.latency)
    }

    /// The calls of other servers can fill a queue before this one has ever seen it empty.
    fn was_alone(self, ticket: &Ticket) -> bool {
        let others = self.entries.saturating_sub(1);
        let are_few = others < FEW_ENTRIES && others * u64::from(ticket.weight.bytes) <= FEW_BYTES;
        ticket.calls_used == 1 && are_few && self.was_apply_idle()
    }
}

struct Window {
    first: u64,
    size: u64,
    used: u64,
    /// Since the last [fading](Windows::fade).
    most_used: u64,
}

impl Window {
    fn new(first: u64) -> Self {
        Self { first, size: first, used: 0, most_used: 0 }
    }

    fn take(&mut self, amount: u64) -> u64 {
        self.used += amount;
        self.most_used = self.most_used.max(self.used);
        self.used
    }

    /// Takes the latency of a call that filled the window up to `used`.
    #[inline]
    fn adapt(&mut self, amount: u64, used: u64, latency: Nanos, wanted: Nanos) {
        let fitting = used.saturating_mul(wanted) / latency;
        if latency <= wanted {
            self.size = self.size.max(fitting);
        } else {
            // Without the root, a server that has begun early would keep the others out.
            self.size = fitting + (used * amount).isqrt() / 2;
        }
    }

    fn fade(&mut self) {
        self.size = self.size.min(self.first.max(GROWTH * self.most_used));
        self.most_used = self.used;
    }
}

/// What a call of one kind costs.
#[derive(Default)]
struct Kind {
    under_way: u64,
    ended: u64,
    /// The time that `apply` took for an entry, while the latest call was under way.
    latest: Option<Nanos>,
    /// The most without other kinds around. It fades slowly: a cost can depend on the values.
    worst: Nanos,
    /// The cost if this kind has caused all of its latest delay. Fast calls can't dilute that.
    bound: Nanos,
}

impl Kind {
    #[inline]
    fn measure(&mut self, ticket: &Ticket, passage: Passage, base: Duration) {
        let cost = passage.applying / passage.entries.max(1);
        self.latest = Some(cost);
        if ticket.is_among_equals && passage.entries <= ticket.calls_used + 1 {
            self.worst = self.worst.max(cost);
        }
        let delay = nanos(passage.latency.saturating_sub(base));
        self.bound = delay.max(passage.applying) / (self.ended - ticket.ended_before);
    }
}

pub(crate) struct Windows {
    calls: Window,
    bytes: Window,
    kinds: BTreeMap<u16, Kind>,
    work: Nanos,
    base: Option<Duration>,
    /// The latency of the latest answer, and how many calls were under way when its call began.
    pub latest: Option<(Duration, u64)>,
    pub longest_turn: Duration,
    /// Calls that began earlier have waited for an election, and tell nothing of a queue.
    measures_since: Instant,
}

impl Windows {
    pub(crate) fn new() -> Self {
        Self {
            calls: Window::new(FIRST_CALLS),
            bytes: Window::new(FIRST_BYTES),
            kinds: BTreeMap::new(),
            work: 0,
            base: None,
            latest: None,
            longest_turn: Duration::ZERO,
            measures_since: Instant::ZERO,
        }
    }

    pub(crate) fn on_new_leader(&mut self, now: Instant) {
        (self.base, self.latest, self.measures_since) = (None, None, now);
    }

    /// Lets some of the past go, and the growth that no call has needed since the last time.
    pub(crate) fn fade(&mut self) {
        self.calls.fade();
        self.bytes.fade();
        self.longest_turn -= self.longest_turn / 8;
        for kind in self.kinds.values_mut() {
            kind.worst -= kind.worst / 256;
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.calls.used == 0
    }

    #[inline]
    pub(crate) fn has_room(&self, weight: Weight, timeout: Duration) -> bool {
        let kind = self.kinds.get(&weight.kind);
        let of_kind = kind.map_or(0, |it| it.bound * it.under_way);
        let work = of_kind.max(self.work + work_of(kind, timeout));
        self.is_empty()
            || self.calls.used < self.calls.size
                && self.bytes.used + u64::from(weight.bytes) <= self.bytes.size
                && work.saturating_sub(self.base.map_or(0, nanos)) <= nanos(timeout) / WORK_SHARE
    }

    /// Returns how long a call would take now, by the latest one, and how much of that is a queue.
    #[inline]
    pub(crate) fn expected_latency(&self) -> (Duration, Duration) {
        let Some(((latency, used), base)) = self.latest.zip(self.base) else {
            return Default::default();
        };
        let mut delay = latency.saturating_sub(base);
        if self.calls.used + 1 < used {
            delay = delay / used as u32 * (self.calls.used as u32 + 1);
        }
        (base + delay, delay)
    }

    #[inline]
    pub(crate) fn enter(&mut self, weight: Weight, timeout: Duration, began: Progress) -> Ticket {
        let kind = self.kinds.entry(weight.kind).or_default();
        kind.under_way += 1;
        let (work, ended_before) = (work_of(Some(kind), timeout), kind.ended);
        self.work += work;
        let (calls_used, bytes_used) = (self.calls.take(1), self.bytes.take(weight.bytes.into()));
        let is_among_equals = kind.under_way == calls_used;
        Ticket { weight, work, began, calls_used, bytes_used, ended_before, is_among_equals }
    }

    /// Frees the place of a call. Answers should take well under `timeout`.
    #[inline]
    pub(crate) fn leave(&mut self, ticket: &Ticket, end: End, timeout: Duration, ended: Progress) {
        let &Ticket { weight, began, .. } = ticket;
        let kind = self.kinds.get_mut(&weight.kind).expect("`enter` has added it");
        kind.under_way -= 1;
        kind.ended += 1;
        self.work -= ticket.work;
        self.calls.used -= 1;
        self.bytes.used -= u64::from(weight.bytes);
        if began.now < self.measures_since {
            return;
        }
        let passage = Passage {
            latency: ended.now.since(began.now),
            applying: nanos(ended.apply_time).saturating_sub(nanos(began.apply_time)),
            entries: ended.commit.get().saturating_sub(began.commit.get()),
        };
        if end == End::GivenUp && passage.was_apply_idle() {
            // The call is lost, or waits in a link. As in TCP, that halves the windows.
            self.calls.size = self.calls.size.min(ticket.calls_used.div_ceil(2));
            self.bytes.size = self.bytes.size.min(ticket.bytes_used / 2);
            return;
        }
        let mut base = self.base.map_or(passage.latency, |it| it.min(passage.latency));
        // A link can get longer. The windows then shrink until a call is alone.
        if passage.was_alone(ticket) {
            base = passage.latency;
        }
        (self.base, self.latest) = (Some(base), Some((passage.latency, ticket.calls_used)));
        kind.measure(ticket, passage, base);
        self.adapt(ticket, passage, nanos(base), nanos(timeout));
    }

    #[inline]
    fn adapt(&mut self, ticket: &Ticket, passage: Passage, base: Nanos, timeout: Nanos) {
        let (latency, target) = (nanos(passage.latency).max(1), nanos(TARGET_DELAY));
        let delay = (target + 2 * nanos(self.longest_turn)).min(timeout.saturating_sub(base) / 2);
        let growth = GROWTH * latency;
        let mut for_calls = growth.min(base + delay);
        let mut for_bytes = for_calls;
        if latency > target && latency <= base + base / 8 && passage.was_apply_idle() {
            // A long link has no queue, and each step of growth takes long.
            for_calls = GROWTH * growth;
            // All of the latency may be the time of sending.
            for_bytes = for_bytes.max(growth.min(timeout / WORK_SHARE));
        }
        self.calls.adapt(1, ticket.calls_used, latency, for_calls);
        self.bytes.adapt(ticket.weight.bytes.into(), ticket.bytes_used, latency, for_bytes);
    }
}

/// Until a kind is measured, only a few of its calls fit.
#[inline]
fn work_of(kind: Option<&Kind>, timeout: Duration) -> Nanos {
    match kind {
        Some(&Kind { latest: Some(latest), worst, .. }) => latest.max(worst),
        _ => nanos(timeout.min(USUAL_TIMEOUT)) / (WORK_SHARE * FIRST_CALLS),
    }
}

/// Sums of these can't overflow, also with a timeout of `Duration::MAX`.
#[inline]
fn nanos(time: Duration) -> Nanos {
    time.as_secs().min(1 << 24) * 1_000_000_000 + u64::from(time.subsec_nanos())
}
