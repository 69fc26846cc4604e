//! A group with one slot and one session: how it answers a request.

use super::bounds::{Bounds, Rule};
use crate::groups::state::name;
use std::fmt;

/// A number of the slot, and the group that serves the slot under this number.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Pin {
    pub number: u8,
    pub group: u8,
}

/// A copy of a write, as a server passes it on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Request {
    pub write: u8,
    pub seq: u8,
    pub since: u8,
    pub route: Route,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Route {
    Pinned(Pin),
    /// A router can send `ONCE` to any group.
    Once,
    /// A server of the first group that knows no groups sends both pins and `ONCE` like this.
    Unrouted,
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { write, seq, since, route } = self;
        write!(f, "write {write} (seq {seq}, count {since}, {route})")
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pinned(pin) => write!(f, "pinned to {}{}", name(pin.group), pin.number),
            Self::Once => f.write_str("ONCE"),
            Self::Unrouted => f.write_str("unrouted"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    Moved,
    NotYet,
    /// The slot has moved, so a request needs a route.
    NeedsRoute,
    Superseded,
    Forgotten,
    /// An earlier owner of the slot may have done this `ONCE`.
    OldSession,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Group {
    /// The highest number of the slot that the group has seen.
    pub number: u8,
    pub is_serving: bool,
    /// Grows with each write.
    pub count: u8,
    /// A count after which no forgotten session has written.
    pub dropped: u8,
    /// The count with which the slot has arrived.
    arrived_at: u8,
    /// The sequence number of the session's latest write here, and the count after that write.
    session: Option<(u8, u8)>,
}

impl Group {
    pub(crate) fn give(&mut self) {
        self.number += 1;
        self.is_serving = false;
        self.arrived_at = 0;
    }

    pub(crate) fn install(&mut self, number: u8, count: u8) {
        self.number = number;
        self.is_serving = true;
        self.arrived_at = count;
        self.count = self.count.max(count);
    }

    /// Does writes of other clients, whose sessions displace that of the clerk.
    pub(crate) fn serve_others(&mut self) {
        if let Some((_, count)) = self.session.take() {
            self.dropped = count;
        }
        self.count += 1;
    }

    /// Returns the answer that a leader gives without a log entry, as with `Service::refuses` and
    /// `Hosted::known_result`.
    pub(crate) fn early_answer(self, bounds: Bounds, request: Request) -> Option<Answer> {
        if request.route == Route::Unrouted {
            return None;
        }
        let refusal = self.refusal(bounds, request)?;
        if request.since > self.count || !bounds.has(Rule::SessionBeforeRefusal) {
            return Some(refusal);
        }
        self.session_answer(request).or(Some(refusal))
    }

    /// Applies or runs a request. Returns `None` if this does the write.
    pub(crate) fn apply(&mut self, bounds: Bounds, request: Request) -> Option<Answer> {
        let by_session = self.session_answer(request);
        let by_route = self.refusal(bounds, request);
        let answer = if bounds.whole && !bounds.has(Rule::SessionBeforeRun) {
            by_route.or(by_session)
        } else {
            by_session.or(by_route)
        };
        let has_entry = answer.is_none() || !bounds.whole;
        if has_entry && request.route != Route::Unrouted {
            self.count = self.count.max(request.since);
        }
        if answer.is_none() {
            self.count += 1;
            self.session = Some((request.seq, self.count));
        }
        answer
    }

    /// Follows `Once::answer`.
    fn session_answer(self, request: Request) -> Option<Answer> {
        let is_foreign = request.route == Route::Unrouted && request.since > self.count;
        match self.session {
            Some((latest, _)) if latest == request.seq => Some(Answer::Done),
            Some((latest, _)) if latest > request.seq => Some(Answer::Superseded),
            None if request.since < self.dropped || is_foreign => Some(Answer::Forgotten),
            _ => None,
        }
    }

    /// Follows `Membership::refusal` and `Membership::has_kept`.
    fn refusal(self, bounds: Bounds, request: Request) -> Option<Answer> {
        let serves = |number, rule| self.is_serving && (self.number == number || !bounds.has(rule));
        match request.route {
            Route::Pinned(pin) if serves(pin.number, Rule::PinnedNumber) => None,
            Route::Pinned(pin) if self.number > pin.number => Some(Answer::Moved),
            Route::Once if self.is_serving => {
                (request.since < self.arrived_at).then_some(Answer::OldSession)
            }
            // A router goes on with `ONCE` after either refusal, so one stands for both.
            Route::Pinned(_) | Route::Once => Some(Answer::NotYet),
            Route::Unrouted if serves(0, Rule::NeverMoved) => None,
            Route::Unrouted => Some(Answer::NeedsRoute),
        }
    }
}
