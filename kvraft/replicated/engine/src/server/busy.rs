//! Tells a busy cluster from a broken one, so that gateways wait for the first.
//!
//! A server is *busy* if it makes progress, but lets requests wait for long. It says so in an
//! [envelope](Envelope::BUSY):
//!
//! - during a long step, through its runtime;
//! - as a leader, after an execution or a full window that has left old requests waiting, and after
//!   each piece of a [long operation](crate::long_entries).

use super::{Cx, Server};
use crate::envelope::Envelope;
use crate::{Hosted, Message};
use labrpc::Instant;
use raft::Index;
use raft::beyond::Extensions;
use std::time::Duration;

/// For how long a server counts as busy after it has said so.
const BUSY_TIME: Duration = Duration::from_secs(1);

/// The least time between two of a leader's own announcements.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_millis(200);

/// What a server knows of long work.
#[derive(Clone, Debug, Default)]
pub(super) struct Busy {
    /// When this server or another one was last known to be busy.
    seen_at: Option<Instant>,
    announced_at: Option<Instant>,
    /// The last applied entry, and since when it is that.
    applied: Option<(Index, Instant)>,
    /// When this server's gateway last got a reply.
    replied_at: Option<Instant>,
}

impl Busy {
    /// Returns whether this server or another one has been busy just now.
    #[inline]
    pub(crate) fn is_recent(&self, now: Instant) -> bool {
        self.seen_at.is_some_and(|at| now < at + BUSY_TIME)
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns whether the next steps depend on earlier long work.
    pub(super) fn remembers_busy(&self) -> bool {
        self.busy.seen_at.is_some()
    }

    /// Forgets long work that is over.
    #[inline]
    pub(crate) fn forget_past_work(&mut self, now: Instant) {
        if self.remembers_busy() && !self.busy.is_recent(now) {
            self.busy = Busy::default();
        }
    }

    /// Call this after [`on_stall`](Self::on_stall): copies may have arrived during the stall.
    #[inline]
    pub(crate) fn forget_answered(&mut self, now: Instant) {
        self.requests.forget_answered(now);
        self.roll_call.forget_old_answers(now);
    }

    pub(super) fn on_busy(&mut self, now: Instant) {
        self.busy.seen_at = Some(now);
        if self.busy.applied.is_none_or(|(index, _)| index != self.applied) {
            self.busy.applied = Some((self.applied, now));
        }
        self.requests.on_progress(now);
    }

    /// Notes that this server's gateway has got a reply.
    #[inline]
    pub(crate) fn on_reply(&mut self, now: Instant) {
        if self.remembers_busy() {
            self.busy.replied_at = Some(now);
        }
    }

    /// Returns whether a busy cluster has completed a write within this time.
    pub(crate) fn has_applied_within(&self, time: Duration, now: Instant) -> bool {
        self.busy.applied.is_some_and(|(_, since)| now < since + time)
    }

    /// Returns whether the reply to an operation may be on its way, as a long one or behind one:
    /// the leader may have done it, and no reply has come for this time. A copy of the request
    /// would put a second reply on that link.
    pub(crate) fn may_be_replying(&self, op: &S::Op, time: Duration, now: Instant) -> bool {
        let may_be_done = S::is_read(op) || self.service.known_result(op).is_some();
        may_be_done && self.busy.replied_at.is_none_or(|at| now >= at + time)
    }

    /// Notes that this server has taken no step since a time. It couldn't hear the others
    /// meanwhile, so their silence means nothing.
    pub(crate) fn on_stall(&mut self, since: Instant, now: Instant) {
        self.on_busy(now);
        self.requests.on_stall(now.since(since));
        self.room.skip_time(since, now);
    }

    /// Notes that the answers to long reads may be lost, so that their copies must run.
    pub(crate) fn on_lost_replies(&mut self) {
        self.requests.on_lost();
    }

    /// Tells all gateways to keep waiting, if this server leads.
    pub(super) fn announce_progress(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.leading_term.is_none() {
            return;
        }
        self.on_busy(cx.now);
        if self.busy.announced_at.is_some_and(|at| cx.now < at + ANNOUNCEMENT_INTERVAL) {
            return;
        }
        self.busy.announced_at = Some(cx.now);
        for server in self.other_servers(cx.me) {
            cx.send(server, Message::Part(Envelope::new(Envelope::BUSY, &()).into_message()));
        }
    }
}
