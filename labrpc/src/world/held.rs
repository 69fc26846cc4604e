//! Lets a test choose when, in which order and how often messages arrive.

use super::World;
use super::transit::InFlight;
use crate::id::NodeId;
use crate::process::{Kind, Process};
use crate::trace::Loss;
use std::rc::Rc;

type Matches<M> = Rc<dyn Fn(NodeId, NodeId, &M) -> bool>;

/// Holds or loses the messages that match.
#[derive(Clone)]
pub(super) struct Filter<M> {
    matches: Matches<M>,
    loses: bool,
}

/// A message that [`World::take_held`] has taken out of the network. [`World::read_held`] returns
/// its contents.
#[derive(Clone, Debug)]
pub struct HeldMessage(InFlight);

impl HeldMessage {
    /// Returns the sender.
    pub fn sender(&self) -> NodeId {
        self.0.from
    }

    /// Returns the receiver.
    pub fn receiver(&self) -> NodeId {
        self.0.to
    }

    /// Returns whether the message is a request or a reply.
    pub fn kind(&self) -> Kind {
        self.0.kind
    }
}

impl<P: Process> World<P> {
    /// Holds back each arriving message for which `matches` returns true, until you
    /// [pass](World::pass_messages) or [take](World::take_held) it. `matches` gets the sender, the
    /// receiver and the message. On an [ordered](World::keep_order) link, later messages wait too.
    ///
    /// ```
    /// use labrpc::{Network, World};
    /// use std::time::Duration;
    /// let mut world = World::new(1, Network::reliable());
    /// let (a, b) = (world.add(|_| ()), world.add(|_| ()));
    /// world.hold_messages(move |_, to, ()| to == b);
    /// world.poke(a, |(), cx| cx.send(b, ()));
    /// world.run_for(Duration::from_secs(1));
    /// world.restart(b).unwrap();
    /// assert_eq!(world.totals().delivered, 0);
    /// world.pass_messages();
    /// world.run_for(Duration::from_secs(1));
    /// assert_eq!(world.totals().delivered, 1);
    /// ```
    pub fn hold_messages(
        &mut self,
        matches: impl Fn(NodeId, NodeId, &P::Message) -> bool + 'static,
    ) {
        self.filters.push(Filter { matches: Rc::new(matches), loses: false });
    }

    /// Like [`hold_messages`](World::hold_messages), but loses the messages. If several calls match
    /// a message, the latest one counts. A loss breaks the connection of an ordered link.
    pub fn lose_messages(
        &mut self,
        matches: impl Fn(NodeId, NodeId, &P::Message) -> bool + 'static,
    ) {
        self.filters.push(Filter { matches: Rc::new(matches), loses: true });
    }

    /// Ends [`hold_messages`](World::hold_messages) and [`lose_messages`](World::lose_messages).
    /// The held messages arrive now. They survive crashes and restarts, except on an ordered link.
    pub fn pass_messages(&mut self) {
        self.filters.clear();
        for from in self.ids() {
            for to in self.links.used_by(from) {
                let link = self.links.at_mut(from, to);
                if !link.clogged && !link.held.is_empty() {
                    let held = std::mem::take(&mut link.held);
                    self.arrive_again(from, to, &held, self.now);
                }
            }
        }
    }

    /// Holds or loses an arriving message if a filter says so. Returns whether it did.
    pub(super) fn filter(&mut self, slot: u32) -> bool {
        let &InFlight { from, to, ref bytes, .. } = self.flight(slot);
        let message = (self.codec.decode)(bytes).ok();
        let matches = |it: &&Filter<_>| message.as_ref().is_some_and(|m| (it.matches)(from, to, m));
        let filter = self.filters.iter().rfind(matches);
        let is_behind_held = self.links.are_ordered && !self.links.at(from, to).held.is_empty();
        if filter.is_some_and(|it| it.loses) {
            let flight = self.take(slot);
            self.lose_on_link(flight, Loss::Filtered);
        } else if filter.is_some() || is_behind_held {
            self.let_survive(slot);
            self.links.at_mut(from, to).held.push(slot);
        } else {
            return false;
        }
        true
    }

    /// Lets a message survive cuts and, unless its link is ordered, restarts.
    pub(super) fn let_survive(&mut self, slot: u32) {
        if let Some(flight) = &mut self.in_flight[slot as usize] {
            (flight.across_lives, flight.ignores_changes) = (!self.links.are_ordered, true);
        }
    }

    /// Takes the messages that a [clogged](World::clog) link or
    /// [`hold_messages`](World::hold_messages) holds back, in the order of their arrival. They
    /// reach their receiver only if you [deliver](World::deliver_held) them.
    ///
    /// ```
    /// use labrpc::{Network, World};
    /// use std::time::Duration;
    /// let mut world = World::new(1, Network::reliable());
    /// let (a, b) = (world.add(|_| ()), world.add(|_| ()));
    /// world.clog(a, b);
    /// world.poke(a, |(), cx| cx.send(b, ()));
    /// world.run_for(Duration::from_secs(1));
    /// let held = world.take_held(a, b);
    /// world.deliver_held(&held[0]);
    /// world.deliver_held(&held[0]);
    /// assert_eq!(world.totals().delivered, 2);
    /// ```
    pub fn take_held(&mut self, from: NodeId, to: NodeId) -> Vec<HeldMessage> {
        let slots = std::mem::take(&mut self.links.at_mut(from, to).held);
        slots.into_iter().map(|slot| HeldMessage(self.take(slot))).collect()
    }

    /// Returns the contents of a held message, or `None` for [injected](World::inject) bytes that
    /// aren't a message.
    ///
    /// ```
    /// # use labrpc::{Network, World};
    /// # let mut world = World::new(1, Network::reliable());
    /// # let (a, b) = (world.add(|_| ()), world.add(|_| ()));
    /// # let commit = ();
    /// world.clog(a, b);
    /// world.poke(a, |_, cx| cx.send(b, commit));
    /// world.inject(a, b, b"noise");
    /// world.run_for(std::time::Duration::from_secs(1));
    /// for held in world.take_held(a, b) {
    ///     if world.read_held(&held) == Some(commit) {
    ///         world.deliver_held(&held);
    ///     }
    /// }
    /// assert_eq!((world.totals().delivered, world.totals().garbled), (1, 0));
    /// ```
    pub fn read_held(&self, message: &HeldMessage) -> Option<P::Message> {
        (self.codec.decode)(&message.0.bytes).ok()
    }

    /// Delivers a copy of a message now, whatever has happened to its link, its sender and its
    /// receiver since it was sent. The copy is lost if the receiver is down, and waits if the
    /// receiver is paused or busy.
    pub fn deliver_held(&mut self, message: &HeldMessage) {
        self.last_stepped = None;
        if self.halted.is_some() {
            return;
        }
        let slot = self.store(message.0.clone());
        if self.node(message.receiver()).is_some() {
            self.deliver_or_queue(slot, message.receiver());
        } else {
            self.drop_slot(slot, Loss::ReceiverDown);
        }
    }
}
