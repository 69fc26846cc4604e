//! Many calls at once, which their callers don't repeat.

use super::history::History;
use super::node::{AnyCall, Node};
use super::operator::poke;
use super::version::AnyClient;
use super::{Rng, Totals};
use crate::Error;
use labrpc::{NodeId, SimTime, World};
use std::task::Poll;
use std::time::Duration;

/// The longest pause between two bursts.
const MAX_PAUSE_MS: u64 = 4_000;

/// How often the calls are polled. There are too many to poll after each event.
const POLL: Duration = Duration::from_millis(10);

/// The longest time for which an impatient caller waits.
const MAX_PATIENCE_MS: u64 = 1_000;

/// The calls of clients have lower numbers.
const FIRST_NUMBER: u64 = 1 << 32;

/// Makes the operations of the bursts of one version.
pub(crate) struct Source {
    pub version: usize,
    pub calls: usize,
    pub next: AnyClient,
}

/// How calls have ended.
#[derive(Clone, Copy, Default)]
pub(crate) struct Outcomes {
    pub done: usize,
    pub refused: usize,
    pub unknown: usize,
}

struct Call {
    number: u64,
    /// The highest index that any client had seen when it began.
    seen_before: u64,
    poll: AnyCall,
    /// When its caller drops it.
    left_at: Option<SimTime>,
}

pub(crate) struct Bursts {
    sources: Vec<Source>,
    rng: Rng,
    next_number: u64,
    under_way: Vec<Call>,
    poll_at: SimTime,
    /// When the next burst is due.
    pub next_at: SimTime,
    /// Of the latest burst.
    pub outcomes: Outcomes,
}

impl Bursts {
    pub(crate) fn new(sources: Vec<Source>, seed: u64) -> Self {
        Self {
            sources,
            rng: Rng::stream(seed, [5, 0, 0]),
            next_number: FIRST_NUMBER,
            under_way: Vec::new(),
            poll_at: SimTime::ZERO,
            next_at: SimTime::ZERO,
            outcomes: Outcomes::default(),
        }
    }

    pub(crate) fn has_sources(&self) -> bool {
        !self.sources.is_empty()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.under_way.is_empty()
    }

    /// Begins a burst at one server, or at all. `versions` has the version of each computer.
    pub(crate) fn begin(
        &mut self,
        world: &mut World<Node>,
        versions: &[Option<usize>],
        seen_before: u64,
        may_be_impatient: bool,
    ) -> Result<(), String> {
        self.outcomes = Outcomes::default();
        let place = self.rng.below(self.sources.len() as u64) as usize;
        let source = &mut self.sources[place];
        let mut servers: Vec<NodeId> =
            world.ids().filter(|it| versions[it.index()] >= Some(source.version)).collect();
        if self.rng.chance(1, 2) {
            servers = Vec::from_iter(self.rng.pick(&servers).copied());
        }
        for &server in &servers {
            let (mut numbers, mut ops) = (Vec::new(), Vec::new());
            for _ in 0..source.calls.div_ceil(servers.len()) {
                self.next_number += 1;
                numbers.push(self.next_number);
                ops.push((source.next)(self.next_number, None, &mut self.rng)?);
            }
            let patience = Duration::from_millis(self.rng.below(MAX_PATIENCE_MS));
            let (timeout, left_at) = match self.rng.below(4) {
                0 if may_be_impatient => (Some(patience), None),
                1 if may_be_impatient => (None, Some(world.now() + patience)),
                _ => (None, None),
            };
            let polls =
                poke(world, server, |it, cx| it.call_all(cx, ops, timeout)).unwrap_or_default();
            for (number, poll) in numbers.into_iter().zip(polls) {
                self.under_way.push(Call { number, seen_before, poll, left_at });
            }
        }
        Ok(())
    }

    /// Checks the calls that have ended. Returns the highest index that they have seen.
    pub(crate) fn poll(
        &mut self,
        world: &World<Node>,
        history: &mut History,
        totals: &mut Totals,
    ) -> Result<u64, String> {
        let (now, mut seen) = (world.now(), 0);
        if self.is_over() || now < self.poll_at {
            return Ok(seen);
        }
        self.poll_at = now + POLL;
        for mut call in std::mem::take(&mut self.under_way) {
            match (call.poll)() {
                Poll::Pending if call.left_at.is_some_and(|at| at <= now) => {}
                Poll::Pending => self.under_way.push(call),
                Poll::Ready(Ok(reply)) => {
                    seen = seen.max(history.check_reply(call.number, &*reply, call.seen_before)?);
                    self.outcomes.done += 1;
                    totals.operations += 1;
                }
                Poll::Ready(Err(Error::Unknown)) => self.outcomes.unknown += 1,
                // The leader refuses one copy of a request. Real connections make no other copies.
                Poll::Ready(Err(Error::NoRoom)) if world.totals().copies > 0 => {
                    self.outcomes.refused += 1;
                }
                Poll::Ready(Err(
                    why @ (Error::Busy | Error::Unavailable | Error::NoRoom | Error::Stopped),
                )) => {
                    self.outcomes.refused += 1;
                    totals.busy += u64::from(why == Error::Busy);
                    history.forbid(call.number, why)?;
                }
                Poll::Ready(Err(why)) => return Err(format!("a call fails\n{why}")),
            }
        }
        self.next_at = now + Duration::from_millis(self.rng.below(MAX_PAUSE_MS));
        Ok(seen)
    }
}
