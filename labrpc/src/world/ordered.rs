//! Links that keep the order of their messages, as TCP connections do.

use super::{QueuedEvent, World};
use crate::id::NodeId;
use crate::process::Process;
use crate::time::SimTime;
use crate::trace::Loss;
use std::mem;
use std::time::Duration;

/// The least time until a node learns that a connection broke. If it sends again at once, and the
/// link is still cut, time must advance.
const MIN_NOTICE: Duration = Duration::from_millis(1);

impl<P: Process> World<P> {
    /// Makes all links behave like TCP connections.
    ///
    /// - Delays vary as before, but a message waits for the earlier ones on its link. None arrives
    ///   twice. A message that [may precede the sync](crate::Wire::may_precede_sync) still leaves
    ///   before those that wait for it.
    /// - A loss *breaks the connection*, whether the network, a cut or a receiver that is down has
    ///   caused it. So does [`disconnect`](World::disconnect). The messages in transit are lost in
    ///   both directions, and both nodes get [`on_lost`](Process::on_lost) a moment later.
    /// - Until then, what a node sends to the other one is lost too. Afterwards, it has a new
    ///   connection. So no node sees a gap unless it was told first, or has restarted.
    /// - A crash breaks the node's connections, but what it has sent can still arrive.
    ///
    /// To stall a connection without breaking it, [`clog`](World::clog) its links.
    ///
    /// ```
    /// use labrpc::{Event, Network, Trace, World};
    /// let mut world = World::new(1, Network::reliable());
    /// world.keep_order();
    /// let (a, b) = (world.add(|_| ()), world.add(|_| ()));
    /// world.poke(a, |(), cx| cx.send(b, ()));
    /// world.disconnect(a, b);
    /// world.set_trace(Trace::all());
    /// while world.step() {}
    /// let events: Vec<_> = world.trace().records().map(|it| it.event.clone()).collect();
    /// assert_eq!(events, [Event::Lost { peer: a }, Event::Lost { peer: b }]);
    /// ```
    ///
    /// # Panics
    /// If a node has sent a message already.
    #[doc(alias = "TCP", alias = "FIFO")]
    #[track_caller]
    pub fn keep_order(&mut self) {
        assert!(self.in_flight.is_empty(), "call `keep_order` before any node sends a message");
        self.links.are_ordered = true;
    }

    pub(super) fn send_in_order(&mut self, from: NodeId, to: NodeId, slot: u32, at: SimTime) {
        let messages = &mut self.links.at_mut(from, to).in_order;
        messages.push_back((at, slot));
        if messages.len() == 1 {
            self.schedule(at, QueuedEvent::LinkDue(from, to));
        }
    }

    /// Takes the first message off a link, if it is due.
    pub(super) fn take_due(&mut self, from: NodeId, to: NodeId) -> Option<u32> {
        let messages = &mut self.links.at_mut(from, to).in_order;
        let &(at, slot) = messages.front()?;
        if at > self.now {
            return None;
        }
        messages.pop_front();
        if let Some(&(next, _)) = messages.front() {
            self.schedule(next.max(self.now), QueuedEvent::LinkDue(from, to));
        }
        Some(slot)
    }

    pub(super) fn break_connection(&mut self, a: NodeId, b: NodeId) {
        for (from, to) in [(a, b), (b, a)] {
            self.empty_link(from, to, Loss::CutOnArrival);
            self.close_link(from, to);
        }
    }

    /// Notes that a node learns of a break. What it has sent so far belongs to the old connection.
    pub(super) fn reconnect(&mut self, id: NodeId, peer: NodeId) {
        self.links.at_mut(id, peer).untold_breaks -= 1;
        if let Some(batches) = &mut self.nodes[id.index()].batches {
            batches.drop_messages(peer);
        }
    }

    /// Breaks the connections of a node that has crashed.
    pub(super) fn close_connections(&mut self, id: NodeId) {
        for other in self.ids() {
            if self.links.sent(id, other) == 0 && self.links.sent(other, id) == 0 {
                continue;
            }
            self.empty_link(other, id, Loss::ReceiverDown);
            self.close_link(id, other);
        }
    }

    /// Drops the messages on a link. The news of earlier breaks stays, or repeated breaks could
    /// put it off for ever.
    fn empty_link(&mut self, from: NodeId, to: NodeId, why: Loss) {
        let link = self.links.at_mut(from, to);
        let (held, in_order) = (mem::take(&mut link.held), mem::take(&mut link.in_order));
        for slot in held {
            self.drop_slot(slot, why);
        }
        for (at, slot) in in_order {
            if self.flight(slot).is_news {
                self.send_in_order(from, to, slot, at.max(self.now));
            } else {
                self.drop_slot(slot, why);
            }
        }
    }

    /// Puts the news of a break behind the messages on a link, unless it is there already.
    fn close_link(&mut self, from: NodeId, to: NodeId) {
        if let Some(&(_, last)) = self.links.at(from, to).in_order.back()
            && self.flight(last).is_news
            && self.flight(last).to_life == self.life(to)
        {
            return;
        }
        self.links.at_mut(to, from).untold_breaks += 1;
        let news = self.store_news(to, from);
        self.send_in_order(from, to, news, self.now + self.network.delay.start.max(MIN_NOTICE));
    }
}
