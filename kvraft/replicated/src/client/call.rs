//! One call: what its next copy says, and what the errors of its copies mean.
//!
//! The copies of a write form an *attempt*. They have the same session, number, count of writes and
//! [pin](Pin), so the servers do at most one. The call makes another attempt only when no copy can
//! ever be done. A newer route isn't enough:
//!
//! 1. Group A does an append, and its reply is lost. The slot moves to B.
//! 2. The client learns of the move. B doesn't know the session, and would append again.
//!
//! An attempt loses its pin if its group is gone. The slot's owner then refuses the write if an
//! earlier owner may have done it. The pin never returns, because its group's refusal says nothing
//! about the copies without it.
//!
//! Most errors speak only for the copy that they answer:
//!
//! 1. A server passes an append on, and its connection to the client breaks.
//! 2. The client sends a copy to another server, which refuses it for lack of room.
//! 3. There is room again, and the first copy is done.
//!
//! So once a copy has had no answer, each error of that call says that it may be done.

use super::error::{Error, ErrorKind};
use super::protocol::{Attempt, Effect, Needs, Request, Verdict};
use super::route::{Pin, Run, Target, parse_slot};
use super::topology::Topology;
use kvraft::rsm::ClientId;
use kvraft_engine::SessionId;
use kvraft_host::resp::ErrorReply;
use labrpc::{Instant, Rng};
use std::time::Duration;

/// A group that has left its store counts as gone for good after it has been unreachable this long.
const GONE_AFTER: Duration = Duration::from_secs(60);

pub(crate) struct Call {
    pub request: Request,
    pub timeout: Duration,
    /// `None` until the first copy of a write is sent.
    session: Option<Session>,
    attempt: Option<Attempt>,
    /// How many copies may have taken effect, or still may.
    open_copies: u32,
    /// Since when it is known that its pin [may never get an answer](Self::maybe_unpin).
    orphaned_at: Option<Instant>,
}

/// A session serves one call at a time.
struct Session {
    client: ClientId,
    last_number: u64,
}

/// The sessions that no call has. Each attempt takes a recent count of the cluster's writes, as the
/// sessions of a [gateway](SessionId::since) do. So a session never gets too old.
pub(crate) struct Sessions {
    free: Vec<Session>,
    rng: Rng,
}

impl Sessions {
    pub(crate) fn new(seed: u64) -> Self {
        Self { free: Vec::new(), rng: Rng::new(seed) }
    }

    fn take(&mut self) -> Session {
        let new = || Session { client: ClientId::random(&mut self.rng), last_number: 0 };
        self.free.pop().unwrap_or_else(new)
    }

    /// Frees the session of a call that won't be resumed.
    pub(crate) fn take_back(&mut self, call: Call) {
        self.free.extend(call.session);
    }
}

/// What a call does after an error.
pub(crate) enum Next {
    /// It has changed, and can be sent at once.
    Send,
    Retry,
    Fail(Error),
}

impl Call {
    pub(crate) fn new(request: Request, timeout: Duration) -> Self {
        Self { request, timeout, session: None, attempt: None, open_copies: 0, orphaned_at: None }
    }

    pub(crate) fn may_repeat(&self) -> bool {
        self.request.effect != Effect::Unrepeatable || self.open_copies == 0
    }

    pub(crate) fn may_be_done(&self) -> bool {
        self.request.effect.changes_state() && self.open_copies > 0
    }

    /// Returns the number of its attempt. Replies to earlier attempts mean nothing:
    ///
    /// 1. A refuses two copies, because the slot has moved.
    /// 2. After the first refusal, B does the next attempt. The second refusal must not end that.
    pub(crate) fn number(&self) -> Option<u64> {
        self.attempt.map(|it| it.number)
    }

    /// Returns how long to wait in one place, before the call tries another way too.
    pub(crate) fn silence_limit(&self) -> Duration {
        silence_limit(self.timeout)
    }

    pub(crate) fn target(&self, topology: &Topology) -> Target {
        match self.attempt {
            Some(Attempt { pin: pin @ Some(_), .. }) if self.open_copies > 0 => {
                topology.target(pin)
            }
            _ => topology.target(topology.pin(&self.request)),
        }
    }

    /// Returns whether a write must wait until the owner of its slot is known.
    pub(crate) fn lacks_route(&self, topology: &Topology) -> bool {
        let needs_pin = self.request.effect == Effect::Write && self.open_copies == 0;
        let can_pin = topology.slot(&self.request).is_some();
        needs_pin && can_pin && topology.pin(&self.request).is_none()
    }

    /// Counts a copy for a server. Returns its attempt, if it has a session.
    pub(crate) fn next_copy(
        &mut self,
        topology: &Topology,
        sessions: &mut Sessions,
    ) -> Option<Attempt> {
        if self.request.effect == Effect::Write && self.open_copies == 0 {
            let pin = topology.pin(&self.request);
            let session = self.session.get_or_insert_with(|| sessions.take());
            if self.attempt.is_none_or(|it| it.pin != pin) {
                session.last_number += 1;
            }
            let id = SessionId { client: session.client, since: topology.writes };
            self.attempt = Some(Attempt { session: id, number: session.last_number, pin });
            self.orphaned_at = None;
        }
        self.open_copies = self.open_copies.saturating_add(1);
        let attempt = self.attempt?;
        Some(Attempt { pin: attempt.pin.map(|it| topology.resolve(it)), ..attempt })
    }

    /// Takes an error as the reply to a copy of the present attempt.
    pub(crate) fn on_error(
        &mut self,
        verdict: Verdict,
        text: &str,
        topology: &mut Topology,
        now: Instant,
    ) -> Next {
        let known = ErrorReply::parse(text);
        let is_denied = known.is_some_and(ErrorReply::is_denied);
        let has_other_copies = self.open_copies > 1;
        if self.has_changed_nothing(verdict, known) {
            self.open_copies -= 1;
        }
        let error = match verdict {
            Verdict::NotNow | Verdict::NotSent | Verdict::NoAnswer => {
                self.maybe_unpin(verdict, topology, now);
                return Next::Retry;
            }
            Verdict::WrongPin => return self.on_wrong_pin(text, topology),
            Verdict::NoSession if self.attempt.is_some() && self.open_copies == 0 => {
                self.request.effect = Effect::Unrepeatable;
                self.attempt = None;
                return Next::Send;
            }
            // The refusal can pass, and the session then tells what the other copies have done.
            Verdict::Refused if has_other_copies && (is_denied || text.starts_with("OOM")) => {
                Error::new(ErrorKind::Refused, text).with_resumption(true)
            }
            Verdict::NoSession | Verdict::PartlyDone | Verdict::Refused => {
                Error::new(ErrorKind::Refused, text)
            }
            Verdict::ScriptError => {
                Error::new(ErrorKind::Refused, ErrorReply::Script.detail(text).unwrap_or(text))
            }
            Verdict::Forgotten => Error::new(ErrorKind::Forgotten, text),
            Verdict::BadReply => Error::new(ErrorKind::BadReply, text),
        };
        Next::Fail(error)
    }

    /// Returns whether an error proves that its copy has had no effect.
    fn has_changed_nothing(&self, verdict: Verdict, known: Option<ErrorReply>) -> bool {
        // A script can write, and then fail. Without the mark, its error can have any words.
        if self.request.is_script && verdict == Verdict::Refused {
            return known == Some(ErrorReply::NoScript);
        }
        // `FLUSHALL` can fail between two groups.
        if self.request.effect == Effect::Unrepeatable && verdict == Verdict::Refused {
            return known.is_some_and(ErrorReply::is_denied);
        }
        verdict.is_refusal()
    }

    /// Gives up a pin that may never get an answer: its slot has been lost with a group, or its
    /// group has left the store and stays unreachable.
    fn maybe_unpin(&mut self, verdict: Verdict, topology: &Topology, now: Instant) {
        let Some(Attempt { pin, .. }) = &mut self.attempt else { return };
        let Some(Pin::Slot(_, old)) = pin.map(|it| topology.resolve(it)) else { return };
        let Some(Pin::Slot(_, new)) = topology.pin(&self.request) else { return };
        let limit = if new.era() > old.era() {
            silence_limit(self.timeout)
        } else if verdict == Verdict::NotSent && topology.has_left(old.group) {
            GONE_AFTER
        } else {
            return;
        };
        if now >= *self.orphaned_at.get_or_insert(now) + limit {
            *pin = None;
        }
    }

    /// Ends the attempt, if all its copies have the pin that is refused for good.
    fn on_wrong_pin(&mut self, text: &str, topology: &mut Topology) -> Next {
        if let Some(run) = ErrorReply::Reroute.detail(text).and_then(Run::parse) {
            topology.learn_route(run);
        } else if let Some(slot) = ErrorReply::WrongSlot.detail(text).and_then(parse_slot) {
            self.request.needs = Needs::Slot(slot);
        }
        let Some(ended) = self.attempt.take_if(|it| it.pin.is_some()) else { return Next::Retry };
        self.open_copies = 0;
        if topology.pin(&self.request) == ended.pin { Next::Retry } else { Next::Send }
    }
}

/// Returns for how long a connection may be silent although its server reports. The network can
/// drop a single connection.
pub(crate) fn silence_limit(timeout: Duration) -> Duration {
    (timeout / 3).clamp(Duration::from_secs(2), Duration::from_secs(120))
}
