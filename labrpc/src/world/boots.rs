//! Adds nodes, and boots them.

use super::node::Node;
use super::{QueuedEvent, World};
use crate::id::NodeId;
use crate::process::{Context, Process};
use crate::rng::Rng;
use crate::time::Instant;
use crate::trace::{Event, EventCode};
use std::mem;
use std::rc::Rc;
use std::time::Duration;

impl<P: Process> World<P> {
    /// Adds a node and boots it. `boot` creates the process from the contents of the disk, now and
    /// at each restart.
    ///
    /// Booting is a step like any other, so `boot` can write to the disk and send messages, also to
    /// the nodes that you add before the world runs on. But a [crash](World::crash) never
    /// interrupts it, unless the node has a [sync time](World::set_sync_time).
    ///
    /// # Panics
    /// If there are 65,535 nodes already.
    pub fn add(&mut self, boot: impl Fn(&mut Context<'_, P::Message>) -> P + 'static) -> NodeId {
        let number = u16::try_from(self.nodes.len()).ok().filter(|&number| number < u16::MAX);
        let id = NodeId::new(number.expect("at most 65,535 nodes"));
        self.nodes.push(Node::new(Rc::new(boot), self.seed, id));
        self.links.add_node();
        // A simulation may undo some writes of this boot after the setup.
        let remembered = self.remembers_writes;
        self.remembers_writes |= self.simulated.is_some();
        self.boot(id);
        self.remembers_writes = remembered;
        self.send_greetings(id);
        id
    }

    /// Lets the clock of each node that boots from now on begin as that of a real process does: at
    /// a time of its own below `max_origin`, and at zero after a restart.
    pub fn restart_clocks_at_boot(&mut self, max_origin: Duration) {
        self.max_origin = Some(max_origin);
    }

    pub(super) fn boot(&mut self, id: NodeId) {
        let node = &mut self.nodes[id.index()];
        let (life, boot) = (node.life, Rc::clone(&node.boot));
        if let Some(max_origin) = self.max_origin {
            // `Node::rng` and the crashes use the streams below this one.
            let mut rng = Rng::stream(self.seed, [0, id.index() as u64, 4 << 32]);
            let origin = if life == 0 {
                rng.duration(&(Duration::ZERO..max_origin))
            } else {
                Duration::ZERO
            };
            node.clock = node.clock.with_reading(self.now, Instant::ZERO + origin);
        }
        self.record(EventCode::Boot, Some(id), u64::from(life), 0, || Event::Boot { life });
        let mut greetings = Vec::new();
        self.take_step(id, |process, cx| {
            let mut outbox = Vec::new();
            *process = Some(boot(&mut cx.nested(&mut outbox)));
            for (to, message) in outbox {
                if life == 0 && to > id {
                    greetings.push((id, to, message));
                } else {
                    cx.send(to, message);
                }
            }
        });
        if !greetings.is_empty() {
            self.greetings.append(&mut greetings);
            self.schedule(self.now, QueuedEvent::Greetings(id));
        }
    }

    pub(super) fn send_greetings(&mut self, last_receiver: NodeId) {
        for (from, to, message) in mem::take(&mut self.greetings) {
            if to <= last_receiver {
                self.send(from, to, &message);
            } else {
                self.greetings.push((from, to, message));
            }
        }
    }
}
