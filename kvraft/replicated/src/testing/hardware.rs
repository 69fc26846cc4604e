//! How long the operations and the links of a simulated server take.

use super::node::Message;
use labrpc::{Instant, NodeId};
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hardware {
    /// The time of each expiry, and of each operation that isn't slow.
    pub apply_time: Duration,
    /// The time of the slowest operation.
    pub longest_apply: Duration,
    /// Whether all operations take twice as long.
    pub is_slower: bool,
    /// It comes on top of the network's few milliseconds.
    pub round_trip: Duration,
    /// In each direction of a link. `None` means no limit.
    pub bytes_per_second: Option<u64>,
}

impl Hardware {
    /// Short, so that a run has many elections. A slow machine needs a longer one, as it would on
    /// real servers.
    pub(crate) fn election_timeout(self) -> Duration {
        Duration::from_millis(200)
            .max(10 * self.longest_apply)
            .max(4 * self.round_trip)
            .max(self.time_to_send(200_000))
    }

    /// The same for calls.
    pub(crate) fn timeout(self) -> Duration {
        Duration::from_secs(1)
            .max(100 * self.longest_apply)
            .max(20 * self.round_trip)
            .max(self.time_to_send(500_000))
    }

    fn time_to_send(self, bytes: u64) -> Duration {
        Duration::from_micros(self.bytes_per_second.map_or(0, |speed| bytes * 1_000_000 / speed))
    }
}

/// Returns the time of an operation, or of an expiry for `None`.
pub(crate) type Costs = Rc<dyn Fn(Option<&dyn Any>) -> Duration>;

// A machine has no place for these: it is `Send`, and a snapshot replaces it.
thread_local! {
    static COSTS: RefCell<Option<Costs>> = const { RefCell::new(None) };
    static SPENT: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Sets the costs of the server that takes the next step.
pub(crate) fn use_costs(costs: &Costs) {
    COSTS.set(Some(Rc::clone(costs)));
}

/// Lets the time of an operation pass, or that of an expiry.
pub(crate) fn spend(op: Option<&dyn Any>) {
    let time = COSTS.with_borrow(|costs| costs.as_ref().map(|costs| costs(op)));
    SPENT.set(SPENT.get() + time.unwrap_or_default());
}

/// Returns how long all changes on this thread have taken.
pub(crate) fn stopwatch() -> Duration {
    SPENT.get()
}

/// The messages that are still on the links to a server, each with the time of its arrival.
#[derive(Default)]
pub(crate) struct Links(BTreeMap<NodeId, VecDeque<(Instant, Message)>>);

impl Links {
    pub(crate) fn add(&mut self, hardware: Hardware, from: NodeId, message: Message, now: Instant) {
        let link = self.0.entry(from).or_default();
        let earliest = now + hardware.round_trip / 2;
        let free_at = link.back().map_or(earliest, |(at, _)| earliest.max(*at));
        link.push_back((
            free_at + hardware.time_to_send(labgob::encoded_len(&message) as u64),
            message,
        ));
    }

    pub(crate) fn next_arrived(&mut self, now: Instant) -> Option<(NodeId, Message)> {
        for (from, link) in &mut self.0 {
            if link.front().is_some_and(|(at, _)| *at <= now) {
                return link.pop_front().map(|(_, message)| (*from, message));
            }
        }
        None
    }

    pub(crate) fn next_arrival(&self) -> Option<Instant> {
        self.0.values().filter_map(|link| Some(link.front()?.0)).min()
    }
}
