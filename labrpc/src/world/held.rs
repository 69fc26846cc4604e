//! Lets a test choose when, in which order and how often messages arrive.

use super::World;
use super::transit::InFlight;
use crate::id::NodeId;
use crate::process::{Kind, Process};
use crate::trace::Loss;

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
    /// Takes the messages that a [clogged](World::clog) link holds back, in the order of their
    /// arrival. They reach their receiver only if you [deliver](World::deliver_held) them.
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
