//! Lets messages wait for a node that is busy or paused.

use super::node::Busy;
use super::{QueuedEvent, World};
use crate::id::NodeId;
use crate::process::Process;
use std::time::Duration;

impl<P: Process> World<P> {
    /// Delivers a message, unless it has to wait for its receiver. Returns whether it did.
    pub(super) fn deliver_or_queue(&mut self, slot: u32, to: NodeId) -> bool {
        if self.nodes[to.index()].must_queue() {
            self.nodes[to.index()].inbox.push_back(slot);
            self.start_next(to);
            return false;
        }
        self.deliver(slot);
        true
    }

    /// Lets a node start to work on the first message in its inbox, unless it is busy or paused. If
    /// a wake-up is waiting too, the node handles it first, which takes no time.
    pub(super) fn start_next(&mut self, id: NodeId) {
        let node = &mut self.nodes[id.index()];
        let is_idle = !node.paused && node.busy.is_none() && node.sync.is_none();
        if !is_idle || (node.inbox.is_empty() && !node.wake_up_waits) {
            return;
        }
        let on_message = !node.wake_up_waits;
        let time = if on_message { node.service_time } else { Duration::ZERO };
        self.start_service(id, time, on_message);
    }

    fn start_service(&mut self, id: NodeId, time: Duration, on_message: bool) {
        let node = &mut self.nodes[id.index()];
        let number = node.next_number();
        node.busy = Some(Busy { number, on_message });
        self.schedule(self.now + time, QueuedEvent::ServiceDone(id, number));
    }

    /// Runs the step that the node was busy with, then starts on the next message.
    pub(super) fn on_service_done(&mut self, id: NodeId, number: u32) -> bool {
        let node = &mut self.nodes[id.index()];
        let Some(busy) = node.busy.take_if(|busy| busy.number == number) else { return false };
        if let Some(sync) = &node.sync {
            // A wake-up or a call came first, and wrote to the disk. The step must wait.
            let end = sync.end;
            node.busy = Some(busy);
            self.schedule(end, QueuedEvent::ServiceDone(id, number));
            return false;
        }
        let happened = if node.wake_up_waits {
            // The timer fired while the node was busy or paused, so the wake-up comes first. If the
            // node was busy with a message, it handles this message next, at the same simulated
            // time.
            node.wake_up_waits = false;
            let due = node.wake_up_time(self.now) == Some(self.now);
            if busy.on_message {
                self.start_service(id, Duration::ZERO, true);
            }
            if due {
                self.wake_up(id)
            } else {
                self.set_timer(id);
                false
            }
        } else if let Some(slot) = node.inbox.pop_front() {
            self.deliver(slot);
            true
        } else {
            false
        };
        self.start_next(id);
        happened
    }
}
