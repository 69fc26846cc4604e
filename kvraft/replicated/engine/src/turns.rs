//! Gives a turn to a client whose optimistic transactions keep failing.
//!
//! Such a transaction begins with an entry in the log and ends with another one. On busy data,
//! some write nearly always comes between them:
//!
//! 1. A client begins a transaction, and waits for the commit.
//! 2. Meanwhile, the leader proposes a write of another client to the same data.
//! 3. The transaction fails. The client begins again, and the same happens.
//!
//! So its server [asks](Ask) for a *turn* with the next attempt. During the turn, the leader keeps
//! the writes of other clients to its [`Claim`] out of the log. A turn only changes the order of
//! requests that are under way together, so safety never depends on it.
//!
//! Three rules protect the other clients:
//!
//! - No request waits longer than [`MAX_WAIT`], even if the turn's client has gone.
//! - After a turn, its claim is free for as long as the turn has taken.
//! - Clients get their turns in the order in which they have asked.

use super::requests::Kept;
use super::{ClientId, Hosted};
use labrpc::Instant;
use std::any::Any;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::mem;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

/// How long a request waits because of turns, at most. No turn is longer. A gateway repeats a
/// request after half a second.
pub(crate) const MAX_WAIT: Duration = Duration::from_millis(300);

/// How many turns there can be at a time. Each write is compared with all of them.
const MAX_TURNS: usize = 16;

/// A part of a service's state. Only the service knows what it consists of.
pub trait Claim: Any + Debug + Send + Sync + RefUnwindSafe {
    /// Returns whether two clients can't have their turns together.
    fn overlaps(&self, other: &dyn Claim) -> bool;
}

/// A client's wish for a turn.
#[derive(Clone, Debug)]
pub struct Ask {
    /// What other clients must not change.
    pub claim: Arc<dyn Claim>,
    /// When the turn ends if the client's transaction doesn't come.
    pub length: Duration,
}

#[derive(Clone, Debug)]
enum Phase<O> {
    /// The request that has asked waits for writes that have come before the turn.
    Beginning(Kept<O>),
    /// The client prepares its transaction.
    Open,
    /// The transaction is under way.
    Ending,
    /// The claims are free, and no client gets a turn for them.
    Resting,
}

#[derive(Clone, Debug)]
struct Turn<O> {
    /// The [sender](crate::Hosted::sender) that has the turn.
    owner: ClientId,
    /// The client that has passed on its latest request.
    client: ClientId,
    claims: Vec<Arc<dyn Claim>>,
    phase: Phase<O>,
    began: Instant,
    /// When the turn ends at the latest, or when the rest after it ends.
    until: Instant,
}

impl<O> Turn<O> {
    fn is_active(&self) -> bool {
        !matches!(self.phase, Phase::Resting)
    }

    fn claims(&self) -> impl Iterator<Item = &dyn Claim> {
        self.claims.iter().map(|claim| &**claim)
    }
}

fn owner<S: Hosted>(kept: &Kept<S::Op>) -> ClientId {
    S::sender(&kept.request.op).unwrap_or(kept.request.client)
}

/// What turns must know of the leader's other requests.
pub(crate) trait Requests {
    /// Returns whether a request of this client has no reply yet.
    fn is_under_way(&self, client: ClientId) -> bool;

    /// Returns whether a write that isn't in the log yet may disturb a claim.
    fn may_disturb(&self, claim: &dyn Claim) -> bool;
}

/// The turns at a leader, and the requests that wait because of them. Both queues are in the order
/// of arrival.
#[derive(Clone, Debug)]
pub(crate) struct Turns<O> {
    given: Vec<Turn<O>>,
    asking: VecDeque<(Ask, Kept<O>)>,
    waiting: VecDeque<Kept<O>>,
}

impl<O> Default for Turns<O> {
    fn default() -> Self {
        Self { given: Vec::new(), asking: VecDeque::new(), waiting: VecDeque::new() }
    }
}

impl<O> Turns<O> {
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.given.is_empty() && self.asking.is_empty() && self.waiting.is_empty()
    }

    /// Iterates over the requests that wait here.
    pub(crate) fn requests(&self) -> impl Iterator<Item = &Kept<O>> {
        let beginning = self.given.iter().filter_map(|turn| match &turn.phase {
            Phase::Beginning(request) => Some(request),
            _ => None,
        });
        beginning.chain(self.asking.iter().map(|(_, request)| request)).chain(&self.waiting)
    }

    /// Ends all turns, and returns the requests.
    pub(crate) fn into_requests(self) -> impl Iterator<Item = Kept<O>> {
        let beginning = self.given.into_iter().filter_map(|turn| match turn.phase {
            Phase::Beginning(request) => Some(request),
            _ => None,
        });
        beginning.chain(self.asking.into_iter().map(|(_, request)| request)).chain(self.waiting)
    }

    /// Keeps a request that must wait. Returns any other request.
    pub(crate) fn admit<S: Hosted<Op = O>>(
        &mut self,
        kept: Kept<O>,
        ask: Option<Ask>,
    ) -> Option<Kept<O>> {
        let owner = owner::<S>(&kept);
        if let Some(own) = self.given.iter_mut().find(|it| it.owner == owner && it.is_active()) {
            own.client = kept.request.client;
            // A client can begin its transaction with several requests.
            if let Some(ask) = ask {
                own.claims.push(ask.claim);
            }
            if matches!(own.phase, Phase::Open) && S::ends_turn(&kept.request.op) {
                own.phase = Phase::Ending;
            }
            return Some(kept);
        }
        if let Some(ask) = ask {
            self.asking.push_back((ask, kept));
        } else if self.keeps_out::<S>(&kept) {
            self.waiting.push_back(kept);
        } else {
            return Some(kept);
        }
        None
    }

    fn keeps_out<S: Hosted<Op = O>>(&self, kept: &Kept<O>) -> bool {
        let mut claims = self.given.iter().filter(|it| it.is_active()).flat_map(Turn::claims);
        claims.any(|claim| S::disturbs(&kept.request.op, claim))
    }

    /// Ends and begins turns. Returns the requests that can go on, in their order.
    pub(crate) fn advance<S: Hosted<Op = O>>(
        &mut self,
        now: Instant,
        others: &impl Requests,
    ) -> Vec<Kept<O>> {
        let mut ready = Vec::new();
        if self.advance_phases(now, others, &mut ready) {
            for kept in mem::take(&mut self.waiting) {
                if self.keeps_out::<S>(&kept) {
                    self.waiting.push_back(kept);
                } else {
                    ready.push(kept);
                }
            }
        }
        while self.waiting.front().is_some_and(|it| it.since + MAX_WAIT <= now) {
            ready.extend(self.waiting.pop_front());
        }
        // `others` doesn't know of the ready requests yet, and they must precede a new turn.
        if ready.is_empty() {
            self.begin_turns::<S>(now, &mut ready);
            self.advance_phases(now, others, &mut ready);
        }
        ready
    }

    /// Returns whether a turn has ended.
    fn advance_phases(
        &mut self,
        now: Instant,
        others: &impl Requests,
        ready: &mut Vec<Kept<O>>,
    ) -> bool {
        let mut has_ended = false;
        for turn in self.given.iter_mut().filter(|it| it.is_active()) {
            let is_done = matches!(turn.phase, Phase::Ending) && !others.is_under_way(turn.client);
            let next = if is_done || turn.until <= now {
                has_ended = true;
                turn.until = now + now.since(turn.began).min(MAX_WAIT);
                Phase::Resting
            } else if matches!(turn.phase, Phase::Beginning(_))
                && !turn.claims().any(|claim| others.may_disturb(claim))
            {
                Phase::Open
            } else {
                continue;
            };
            if let Phase::Beginning(request) = mem::replace(&mut turn.phase, next) {
                ready.push(request);
            }
        }
        self.given.retain(|it| it.is_active() || now < it.until);
        has_ended
    }

    /// Gives turns to the clients whose claims are free. One that waits too long goes without.
    fn begin_turns<S: Hosted<Op = O>>(&mut self, now: Instant, ready: &mut Vec<Kept<O>>) {
        for (ask, kept) in mem::take(&mut self.asking) {
            let is_free =
                !self.given.iter().flat_map(Turn::claims).any(|it| ask.claim.overlaps(it));
            if is_free && self.given.len() < MAX_TURNS {
                self.given.push(Turn {
                    owner: owner::<S>(&kept),
                    client: kept.request.client,
                    claims: vec![ask.claim],
                    phase: Phase::Beginning(kept),
                    began: now,
                    until: now + ask.length.min(MAX_WAIT),
                });
            } else if kept.since + MAX_WAIT <= now {
                ready.push(kept);
            } else {
                self.asking.push_back((ask, kept));
            }
        }
    }

    /// Returns when to call [`advance`](Self::advance) at the latest.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let first_asking = self.asking.front().map(|(_, kept)| kept);
        let oldest = self.waiting.front().into_iter().chain(first_asking);
        oldest.map(|it| it.since + MAX_WAIT).chain(self.given.iter().map(|it| it.until)).min()
    }
}
