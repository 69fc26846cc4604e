//! Lets a script carry the messages between some nodes, without looking into them.

use harness::run::Testbed;
use harness::script::Script;
use labrpc::{HeldMessage, NodeId};

/// Holds the messages on some links, until a script takes them.
pub(crate) struct Courier<C> {
    lab: Script<C>,
    links: Vec<(NodeId, NodeId)>,
}

impl<C: Testbed> Courier<C> {
    /// Holds all messages between nodes on different sides.
    pub(crate) fn between(lab: &Script<C>, sides: &[Vec<NodeId>]) -> Self {
        let mut links = Vec::new();
        for side in sides {
            for &from in side {
                for to in sides.concat() {
                    if !side.contains(&to) {
                        lab.world(|world| world.clog(from, to));
                        links.push((from, to));
                    }
                }
            }
        }
        Self { lab: lab.clone(), links }
    }

    /// Holds the messages that some nodes send to another.
    pub(crate) fn one_way(lab: &Script<C>, senders: &[NodeId], to: NodeId) -> Self {
        let mut links = Vec::new();
        for &from in senders {
            lab.world(|world| world.clog(from, to));
            links.push((from, to));
        }
        Self { lab: lab.clone(), links }
    }

    /// Takes the messages that are held. They are lost unless the script delivers them.
    pub(crate) fn take(&self) -> Vec<HeldMessage> {
        let mut messages = Vec::new();
        self.lab.world(|world| {
            for &(from, to) in &self.links {
                messages.append(&mut world.take_held(from, to));
            }
        });
        messages
    }

    /// Delivers messages now. That can be repeated.
    pub(crate) fn deliver(&self, messages: &[HeldMessage]) {
        for message in messages {
            self.lab.deliver_held(message);
        }
    }

    /// Gives the links back to the network, with the messages that they hold.
    pub(crate) fn release(self) {
        for (from, to) in self.links {
            self.lab.world(|world| world.unclog(from, to));
        }
    }
}
