//! A client with its gateway, which finds the groups for the client's writes.

use super::bounds::{Bounds, MOST_SLOTS, Rule};
use super::group::{Answer, Group, Request};
use std::array;

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Client {
    /// The number and the owner of each slot, as far as the gateway knows.
    routes: [(u8, u8); MOST_SLOTS],
    /// The count for the next request.
    count: u8,
    /// How many writes have begun.
    pub writes: u8,
    seq: u8,
    /// A bit for each slot to which the present write still has to go.
    missing: u8,
    /// The request that the gateway repeats until it has an answer.
    pub waits_for: Option<Request>,
    /// The last request of the present write that was refused. It would be useless to send the same numbers again.
    refused: Option<[Option<u8>; MOST_SLOTS]>,
}

impl Client {
    /// Learns the count of a group, for example from an answer to another client.
    pub(crate) fn hear_count(&mut self, bounds: Bounds, count: u8) {
        // A client's own session keeps the count with which it has begun.
        let is_fixed = bounds.once && self.writes > 0;
        if !is_fixed && (count > self.count || !bounds.has(Rule::HighestCount)) {
            self.count = count;
        }
    }

    /// Learns where a group knows a slot to be.
    pub(crate) fn hear_route(&mut self, group: &Group, slot: usize) {
        let known = group.slots[slot];
        self.routes[slot] = self.routes[slot].max((known.place.number, known.owner));
    }

    /// Begins a write to these slots. If the last one isn't finished, the gateway has given up.
    pub(crate) fn begin(&mut self, slots: u8) {
        self.writes += 1;
        (self.missing, self.waits_for, self.refused) = (slots, None, None);
    }

    /// Returns the request for the missing slots of one group, unless the gateway has to wait.
    pub(crate) fn next_request(&self) -> Option<Request> {
        let is_missing = |slot: usize| self.missing >> slot & 1 == 1;
        let (_, to) = self.routes[(0..MOST_SLOTS).find(|slot| is_missing(*slot))?];
        let numbers = array::from_fn(|slot| {
            let (number, owner) = self.routes[slot];
            (is_missing(slot) && owner == to).then_some(number)
        });
        let request =
            Request { to, seq: self.seq + 1, since: self.count, write: self.writes, numbers };
        (self.waits_for.is_none() && self.refused != Some(numbers)).then_some(request)
    }

    pub(crate) fn on_sent(&mut self, request: Request) {
        (self.seq, self.waits_for, self.refused) = (request.seq, Some(request), None);
    }

    /// Takes the answer to the request for which it waits.
    pub(crate) fn on_answer(&mut self, answer: Answer) {
        let Some(request) = self.waits_for.take_if(|_| answer != Answer::NotYet) else { return };
        if answer == Answer::Moved {
            self.refused = Some(request.numbers);
        } else {
            request.slots().for_each(|(slot, _)| self.missing &= !(1 << slot));
        }
    }
}
