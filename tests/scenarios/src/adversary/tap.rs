//! Keeps a copy of each message between two parties: clients and groups.

use harness::Outcome;
use harness::node::{AnyMessage, Node};
use harness::simulation::StepObserver;
use labrpc::{NodeId, SimTime, World};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Names a message in a way that survives the removal of other steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageId {
    pub from: NodeId,
    pub to: NodeId,
    /// The number of the step during which it was sent.
    step: u64,
    /// How many messages this link had carried in that step.
    position: usize,
}

pub(crate) struct Sent {
    pub id: MessageId,
    pub at: SimTime,
    pub message: AnyMessage,
}

#[derive(Default)]
pub(crate) struct Tap {
    /// The party of each node. Messages of nodes without one aren't kept.
    parties: Vec<Option<usize>>,
    /// The number of the current step.
    step: Cell<u64>,
    /// How many messages each link has carried in this step.
    counts: RefCell<BTreeMap<(NodeId, NodeId), usize>>,
    pub messages: RefCell<Vec<Sent>>,
}

impl Tap {
    pub(crate) fn new(parties: &[Vec<NodeId>]) -> Self {
        let mut tap = Self::default();
        for (party, nodes) in parties.iter().enumerate() {
            for node in nodes {
                tap.parties.resize(tap.parties.len().max(node.index() + 1), None);
                tap.parties[node.index()] = Some(party);
            }
        }
        tap
    }

    /// Returns the position of a node's party in the list that the tap was created with.
    fn party(&self, node: NodeId) -> Option<usize> {
        if node.index() < self.parties.len() { self.parties[node.index()] } else { None }
    }

    pub(crate) fn begin_step(&self, number: u64) {
        self.step.set(number);
        self.counts.borrow_mut().clear();
    }

    /// Returns a message, unless it wasn't sent because steps have been left out.
    pub(crate) fn find(&self, id: MessageId) -> Option<AnyMessage> {
        let messages = self.messages.borrow();
        let start = messages.partition_point(|it| it.id.step < id.step);
        messages[start..].iter().find(|it| it.id == id).map(|it| it.message.clone())
    }

    fn keep(&self, from: NodeId, to: NodeId, at: SimTime, message: &AnyMessage) {
        let mut counts = self.counts.borrow_mut();
        let count = counts.entry((from, to)).or_default();
        let id = MessageId { from, to, step: self.step.get(), position: *count };
        *count += 1;
        self.messages.borrow_mut().push(Sent { id, at, message: message.clone() });
    }
}

pub(crate) struct Observer(pub Rc<Tap>);

impl StepObserver for Observer {
    fn after(&mut self, world: &World<Node>, from: NodeId) -> Outcome {
        for (to, message) in world.sent() {
            if let (Some(sender), Some(receiver)) = (self.0.party(from), self.0.party(*to))
                && sender != receiver
            {
                self.0.keep(from, *to, world.now(), message);
            }
        }
        Ok(())
    }
}
