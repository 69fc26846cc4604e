//! An operation that a gateway has started, and when to send it again or give it up.

use crate::{Answer, NoAnswer, OnceOp, Outcome};
use labrpc::{Instant, NodeId, times};
use serde::{Deserialize, Serialize};
use std::mem;
use std::time::Duration;

/// How long an operation may take before its client is told that there is no answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// How long to wait for a reply before the request is sent again. Each MiB of the request adds this
/// time once more, here and to [`ANSWER_LIMIT`], because a link may be slow.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

/// For how long the link to the leader counts as busy after a [`SlowAnswer`].
const BUSY_TIME: Duration = Duration::from_secs(1);

/// After this many timeouts in a busy cluster, a request is sent again, in case it was lost.
const MAX_BUSY_TIMEOUTS: u32 = 120;

/// A timeout counts this many times if the leader has served others in it. A long request may still
/// be on its way, so it divides this by its size in MiB.
const PASSED_OVER: u32 = 40;

/// After this many timeouts in which the leader wouldn't take a request, long work excuses nothing.
const MAX_VAIN_TIMEOUTS: u32 = 12;

/// The size from which an answer to a repeated request can show a busy link.
const LONG_ANSWER: usize = 64 << 10;

/// An operation in progress.
///
/// Recordings contain it without the names of the fields, so these keep their types and order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Pending<O> {
    /// This includes [`SessionId::since`](crate::SessionId::since), which must stay the same
    /// when the request is repeated.
    pub op: OnceOp<O>,
    #[serde(with = "times")]
    started: Instant,
    /// The size of the operation in MiB, rounded down.
    mebibytes: u32,
    /// Whether the request is on its way to the present leader.
    is_sent: bool,
    /// How many more timeouts to wait for the reply.
    timeouts_left: u32,
    /// How often the request has been sent.
    requests: u32,
    /// How many timeouts in a row have passed while the cluster was busy, and no copy was refused.
    #[serde(skip)]
    busy_timeouts: u32,
    #[serde(skip)]
    copies: Copies,
    /// Whether the operation ends instead of being sent again.
    #[serde(skip)]
    pub is_expired: bool,
    /// See [`Gateway::withdraw`](super::Gateway::withdraw).
    #[serde(skip)]
    pub is_withdrawn: bool,
}

/// What has become of the copies of a request. A refusal of one says nothing about the others.
/// The counts assume that the network duplicates nothing, as with TCP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Copies {
    /// How many are known to have no effect.
    void: u32,
    /// Whether one may be in a log, and will get no answer.
    is_in_doubt: bool,
    /// Whether one has been declined since the last timeout in a busy cluster.
    is_declined: bool,
    /// In how many such timeouts the leader has taken steps, but not the request.
    vain_timeouts: u32,
    /// After a refusal: until when the others can get their answers, and the outcome otherwise.
    fallback: Option<(Instant, NoAnswer)>,
}

/// An answer that shows that the link to the leader is busy, but makes progress. Later requests may
/// wait behind others on that link, and copies of them would make that worse.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowAnswer {
    at: Instant,
    /// When its operation had begun.
    started: Instant,
}

impl SlowAnswer {
    /// Returns whether the link still counts as busy.
    #[inline]
    pub(crate) fn is_recent(self, now: Instant) -> bool {
        now < self.at + BUSY_TIME
    }
}

impl<O: Serialize> Pending<O> {
    pub(crate) fn new(op: OnceOp<O>, now: Instant) -> Self {
        let mebibytes = (labgob::encoded_len(&op.op) >> 20) as u32;
        Self {
            op,
            started: now,
            mebibytes,
            is_sent: false,
            timeouts_left: 0,
            requests: 0,
            busy_timeouts: 0,
            copies: Copies::default(),
            is_expired: false,
            is_withdrawn: false,
        }
    }

    /// Returns whether the request is on its way to the present leader.
    pub(crate) fn is_sent(&self) -> bool {
        self.is_sent
    }

    /// Returns how often the request has been sent.
    pub(crate) fn requests(&self) -> u32 {
        self.requests
    }

    /// Returns whether no copy of the request can have a result. The copies of a read may share
    /// one answer.
    pub(crate) fn is_void(&self, is_read: fn(&O) -> bool) -> bool {
        self.copies.void >= self.requests || self.copies.void > 0 && is_read(&self.op.op)
    }

    pub(crate) fn on_sent(&mut self) {
        self.is_sent = true;
        self.timeouts_left = self.mebibytes;
        self.requests += 1;
    }

    /// Notes that the request must be sent again, and that its earlier copies may get no answer.
    pub(crate) fn on_lost(&mut self) {
        self.is_sent = false;
        self.copies.is_in_doubt |= self.copies.void < self.requests;
    }

    /// Takes the answer to one copy. Returns the outcome, unless the operation goes on.
    #[inline]
    pub(crate) fn on_answer<T>(
        &mut self,
        from: NodeId,
        answer: Answer<Result<T, NoAnswer>>,
        is_read: fn(&O) -> bool,
        now: Instant,
    ) -> Option<Result<Outcome<T>, NoAnswer>> {
        let (outcome, fallback) = match answer {
            Answer::Done(Err(why @ NoAnswer::Forgotten)) => (Err(why), why),
            Answer::Done(reply) => return Some(reply.map(Outcome::Done)),
            Answer::Refused(reply) => (reply.map(Outcome::Refused), NoAnswer::NoMajority),
            // A server names itself if it hasn't taken the request.
            Answer::NotLeader { leader } if leader == Some(from) => {
                self.is_sent = false;
                self.copies.void = self.requests.min(self.copies.void + 1);
                self.copies.fallback.take_if(|(_, why)| *why != NoAnswer::Forgotten);
                self.copies.is_declined = true;
                return None;
            }
            Answer::NotLeader { .. } => {
                self.on_lost();
                return None;
            }
        };
        // A write that is forgotten has been done, whatever becomes of its other copies.
        let (outcome, fallback) = match self.copies.fallback {
            Some((_, why @ NoAnswer::Forgotten)) => (Err(why), why),
            _ => (outcome, fallback),
        };
        self.copies.void += 1;
        if self.copies.void >= self.requests || is_read(&self.op.op) {
            return Some(outcome);
        }
        // Another copy may be in the log, and this leader hasn't applied it yet.
        self.copies.fallback = Some((now + REQUEST_TIMEOUT, fallback));
        self.busy_timeouts = 0;
        self.copies.is_in_doubt.then_some(Err(fallback))
    }

    /// Returns the outcome of a refused request whose other copies have got no answer in time.
    pub(crate) fn fallback(&self, now: Instant) -> Option<NoAnswer> {
        let (deadline, why) = self.copies.fallback?;
        (now >= deadline).then_some(why)
    }

    /// Returns whether its next steps depend only on what a recording has.
    pub(crate) fn can_resume(&self) -> bool {
        self.copies == Copies::default() && !self.is_expired && !self.is_withdrawn
    }

    /// Notes that [`REQUEST_TIMEOUT`] has passed once more without a reply.
    pub(crate) fn on_timeout(&mut self) {
        self.busy_timeouts = 0;
        if self.timeouts_left > 0 {
            self.timeouts_left -= 1;
        } else if self.copies.fallback.is_none() {
            self.is_sent = false;
        }
    }

    /// Notes that a timeout has passed while the cluster was busy. That time doesn't count.
    pub(crate) fn on_busy_timeout(&mut self, now: Instant, is_passed_over: bool) {
        self.started = now;
        let is_vain = mem::take(&mut self.copies.is_declined) || !self.is_sent && is_passed_over;
        self.copies.vain_timeouts += u32::from(is_vain);
        let is_refused = self.copies.fallback.is_some();
        let mebibytes = if is_refused { 0 } else { self.mebibytes };
        // After a refusal, the answers to the other copies can wait behind any number of long
        // steps.
        let awaits_answers = is_refused && !self.copies.is_in_doubt;
        if is_passed_over {
            self.busy_timeouts += PASSED_OVER.div_ceil(mebibytes + 1);
        } else if !awaits_answers {
            self.busy_timeouts += 1;
        }
        if self.busy_timeouts >= MAX_BUSY_TIMEOUTS && !is_refused {
            self.busy_timeouts = 0;
            self.is_sent = false;
        }
    }

    /// Returns whether long work can be the reason why the operation has no outcome yet.
    pub(crate) fn may_be_delayed(&self) -> bool {
        self.busy_timeouts < MAX_BUSY_TIMEOUTS && self.copies.vain_timeouts < MAX_VAIN_TIMEOUTS
    }

    /// Returns whether the operation has taken so long that its client should be told.
    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        let mebibytes_sent = if self.requests > 0 { self.mebibytes } else { 0 };
        now.since(self.started) >= ANSWER_LIMIT + REQUEST_TIMEOUT * mebibytes_sent
    }

    /// Returns whether the request seems to wait for its turn on a busy link. If an operation that
    /// began later has been answered, it is lost instead.
    pub(crate) fn is_queued_behind(&self, answer: SlowAnswer, now: Instant) -> bool {
        self.is_sent && answer.is_recent(now) && answer.started <= self.started
    }

    /// Returns the answer that comes `now`, if it shows a busy link.
    pub(crate) fn slow_answer<T: Serialize>(
        &self,
        reply: Option<&T>,
        now: Instant,
    ) -> Option<SlowAnswer> {
        if now.since(self.started) < REQUEST_TIMEOUT / 2 {
            return None;
        }
        // After a repeat, the delay may come from a lost message. Only large messages tell then.
        let is_long_reply = |reply| labgob::encoded_len(reply) >= LONG_ANSWER;
        let is_link_slow =
            self.requests == 1 || self.mebibytes > 0 || reply.is_some_and(is_long_reply);
        is_link_slow.then_some(SlowAnswer { at: now, started: self.started })
    }
}
