//! The clerk: its attempts, and the copies that have no reply yet.

use super::bounds::{Bounds, Rule};
use super::group::{Pin, Request, Route};
use std::fmt;

/// What the copies of a write name.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Attempt {
    pub write: u8,
    pub seq: u8,
    pub since: u8,
    /// `None` for `ONCE`.
    pub pin: Option<Pin>,
    /// How many copies may have been done, or may still be done, as the clerk counts them.
    pub open: u8,
    /// Whether the pin was lost for a reason that permits an unknown outcome. Only checks read it.
    pub is_excused: bool,
}

impl Attempt {
    pub(crate) fn route(self) -> Route {
        self.pin.map_or(Route::Once, Route::Pinned)
    }

    pub(crate) fn request(self, route: Route) -> Request {
        Request { write: self.write, seq: self.seq, since: self.since, route }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Refusal {
    /// `NOTSENT`, or another refusal that says nothing about the other copies.
    OfCopy,
    Reroute,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OfCopy => "a refusal",
            Self::Reroute => "REROUTE",
        })
    }
}

/// A copy whose reply the clerk hasn't got.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Pending {
    pub request: Request,
    /// The reply on its way, which can arrive at any time or never.
    pub refusal: Option<Refusal>,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Clerk {
    /// The present write, from 1.
    pub write: u8,
    /// How many copies have been sent.
    pub copies: u8,
    /// The highest count that the clerk has named.
    pub count: u8,
    /// The lowest number of the slot that a new pin can have.
    pub number: u8,
    pub seq: u8,
    pub attempt: Option<Attempt>,
    /// The attempt of a call that has timed out, and whose session has gone to the next call.
    pub suspended: Option<Attempt>,
    /// Sorted, because the order makes no difference.
    pub pending: Vec<Pending>,
    /// A bit for each write whose caller was told that nothing was done.
    pub denied: u8,
}

impl Clerk {
    /// Returns the attempt, if it has open copies.
    pub(crate) fn open_attempt(&self) -> Option<Attempt> {
        self.attempt.filter(|it| it.open > 0)
    }

    /// Returns the attempt for a write that has no open copies.
    pub(crate) fn fresh_attempt(&self, since: u8, pin: Option<Pin>) -> Attempt {
        let seq = match self.attempt {
            Some(last) if last.pin == pin => last.seq,
            _ => self.seq + 1,
        };
        Attempt { write: self.write, seq, since, pin, open: 0, is_excused: false }
    }

    /// Returns the attempt that an answer to this request would reach.
    pub(crate) fn attempt_of(&self, request: Request) -> Option<Attempt> {
        let is_pending = self.pending.iter().any(|it| it.request == request);
        self.attempt.filter(|it| is_pending && it.seq == request.seq)
    }

    pub(crate) fn send(&mut self, attempt: Attempt, copy: Pending) {
        self.copies += 1;
        self.seq = self.seq.max(attempt.seq);
        self.count = self.count.max(attempt.since);
        if let Some(pin) = attempt.pin {
            self.number = self.number.max(pin.number);
        }
        self.attempt = Some(Attempt { open: attempt.open + 1, ..attempt });
        self.pending.push(copy);
        self.pending.sort_unstable();
    }

    /// Puts a refusal on its way, if a copy still waits for the answer to this request.
    pub(crate) fn post(&mut self, request: Request, refusal: Refusal) {
        let unanswered = Pending { request, refusal: None };
        if let Some(copy) = self.pending.iter_mut().find(|it| **it == unanswered) {
            copy.refusal = Some(refusal);
            self.pending.sort_unstable();
        }
    }

    /// Takes the refusal of a pending copy.
    pub(crate) fn hear(&mut self, bounds: Bounds, index: usize) {
        let is_reroute = self.pending[index].refusal == Some(Refusal::Reroute);
        if bounds.has(Rule::CountOnce) {
            self.pending.remove(index);
        }
        let Some(attempt) = &mut self.attempt else { return };
        match attempt.pin {
            Some(pin) if is_reroute => {
                self.number = pin.number + 1;
                self.end_attempt(bounds);
            }
            None if is_reroute && !bounds.has(Rule::StayUnpinned) => self.end_attempt(bounds),
            _ if bounds.has(Rule::CountRefusals) => attempt.open = attempt.open.saturating_sub(1),
            _ => {}
        }
    }

    pub(crate) fn end_attempt(&mut self, bounds: Bounds) {
        self.attempt = None;
        if bounds.has(Rule::CurrentAttempt) {
            self.pending.clear();
        }
    }

    /// Ends the call, after its result or a timeout, and frees the session for the next write.
    pub(crate) fn end_call(&mut self, bounds: Bounds) {
        if self.open_attempt().is_none() {
            self.denied |= 1 << self.write;
        } else if !bounds.has(Rule::ResumeSession) {
            self.suspended = self.attempt;
        }
        self.write += 1;
        self.attempt = None;
        self.pending.clear();
    }

    pub(crate) fn resume(&mut self, attempt: Attempt) {
        self.write = attempt.write;
        self.attempt = Some(attempt);
        self.suspended = None;
        self.pending.clear();
    }
}
