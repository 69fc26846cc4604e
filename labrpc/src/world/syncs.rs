//! Makes the writes of a node durable: after each step, or in batches while it takes more steps.

use super::node::{Node, Sync};
use super::{QueuedEvent, World};
use crate::id::NodeId;
use crate::process::Process;
use crate::rng::Rng;
use crate::time::SimTime;
use crate::trace::{Event, EventCode};
use std::mem;

/// The unsynced writes of a node that takes steps during syncs. The *running* batch is being
/// synced. The later writes are the *open* batch.
#[derive(Clone, Debug)]
pub(super) struct Batches<M> {
    running: Option<Batch<M>>,
    /// The messages that wait for the open batch.
    held: Vec<(NodeId, M)>,
}

#[derive(Clone, Debug)]
struct Batch<M> {
    /// Identifies the `BatchDone` event that ends its sync.
    number: u32,
    end: SimTime,
    writes: u32,
    /// The messages that wait for it.
    held: Vec<(NodeId, M)>,
}

impl<M> Batches<M> {
    pub(crate) fn is_syncing(&self) -> bool {
        self.running.is_some()
    }

    /// Drops the messages to a node that wait for a sync.
    pub(crate) fn drop_messages(&mut self, receiver: NodeId) {
        self.held.retain(|(to, _)| *to != receiver);
        if let Some(batch) = &mut self.running {
            batch.held.retain(|(to, _)| *to != receiver);
        }
    }
}

impl<P: Process> Node<P> {
    /// Returns whether the process takes steps during syncs. Call this before a step.
    pub(crate) fn may_step_during_sync(&mut self) -> bool {
        if self.batches.is_none() && self.process.as_ref().is_some_and(P::steps_during_sync) {
            self.disk.begin_step();
            self.disk.track_syncs();
            self.batches = Some(Box::new(Batches { running: None, held: Vec::new() }));
        }
        self.batches.is_some()
    }

    /// Undoes a random number of the last unsynced writes, often all of them.
    pub(crate) fn lose_batches(&mut self, seed: u64, id: NodeId) {
        if self.batches.take().is_some() {
            // `Node::rng` and the other crashes use the streams below this one.
            let mut rng = Rng::stream(seed, [0, id.index() as u64, 3 << 32 | u64::from(self.life)]);
            let most = if rng.chance(1, 2) { 0 } else { self.disk.unsynced_writes() };
            self.disk.undo_writes(rng.below(u64::from(most) + 1) as u32);
        }
    }
}

impl<P: Process> World<P> {
    // ---- a sync after each step --------------------------------------------------------------

    /// Begins to sync the writes of a step. The step counts as finished only when the sync ends. So
    /// a test that checks each step never sees a state that a crash can undo.
    pub(super) fn begin_sync(&mut self, id: NodeId) {
        self.send_outbox(id, Some(true));
        let outbox = mem::take(&mut self.outbox);
        let node = &mut self.nodes[id.index()];
        let number = node.next_number();
        let end = self.now + node.sync_time;
        node.sync = Some(Box::new(Sync { number, end, outbox }));
        self.schedule(end, QueuedEvent::SyncDone(id, number));
    }

    pub(super) fn on_sync_done(&mut self, id: NodeId, number: u32) -> bool {
        let node = &mut self.nodes[id.index()];
        let Some(sync) = node.sync.take_if(|sync| sync.number == number) else { return false };
        self.record(EventCode::Synced, Some(id), 0, 0, || Event::Synced);
        self.last_stepped = Some(id);
        self.outbox = sync.outbox;
        self.send_outbox(id, Some(false));
        self.set_timer(id);
        self.start_next(id);
        true
    }

    // ---- steps during syncs ------------------------------------------------------------------

    /// Lets all processes that [ask for it](Process::steps_during_sync) take steps during their
    /// [syncs](World::set_sync_time) from now on, as on a real server. Such a node syncs all writes
    /// so far as one batch, and then those that it has made meanwhile. A crash keeps any prefix of
    /// the writes of both batches. So it can undo steps that a test has seen.
    pub fn allow_steps_during_sync(&mut self) {
        self.allows_steps_during_sync = true;
    }

    /// Sends or holds the messages of a step, and begins a sync unless one is running.
    pub(super) fn end_step_during_sync(&mut self, id: NodeId) {
        // The outbox is kept until the next step, for `World::sent`.
        let outbox = mem::take(&mut self.outbox);
        for (to, message) in &outbox {
            let Node { process, disk, batches, .. } = &mut self.nodes[id.index()];
            let (Some(process), Some(batches)) = (process, batches) else { continue };
            let is_early =
                (self.codec.may_precede_sync)(message) || process.may_leave(message, disk);
            let running_writes = batches.running.as_ref().map_or(0, |batch| batch.writes);
            if is_early || disk.unsynced_writes() == 0 {
                self.send(id, *to, message);
            } else if let Some(batch) = &mut batches.running
                && disk.unsynced_writes() == running_writes
            {
                batch.held.push((*to, message.clone()));
            } else {
                batches.held.push((*to, message.clone()));
            }
        }
        self.outbox = outbox;
        self.last_stepped = Some(id);
        self.maybe_begin_batch(id);
        self.set_timer(id);
    }

    fn maybe_begin_batch(&mut self, id: NodeId) {
        let node = &mut self.nodes[id.index()];
        let (writes, end) = (node.disk.unsynced_writes(), self.now + node.sync_time);
        let number = node.next_number();
        if let Some(batches) = &mut node.batches
            && batches.running.is_none()
            && writes > 0
        {
            node.disk.begin_sync();
            let held = mem::take(&mut batches.held);
            batches.running = Some(Batch { number, end, writes, held });
            self.schedule(end, QueuedEvent::BatchDone(id, number));
        }
    }

    /// Sends the messages that waited for a batch, and then tells the process. In the other order,
    /// a message could overtake an earlier one that it contradicts.
    pub(super) fn on_batch_done(&mut self, id: NodeId, number: u32) -> bool {
        let node = &mut self.nodes[id.index()];
        let Some(batches) = &mut node.batches else { return false };
        let is_done = |batch: &mut Batch<_>| batch.number == number && !node.paused;
        let Some(batch) = batches.running.take_if(is_done) else { return false };
        node.disk.keep_writes(batch.writes);
        node.disk.end_sync();
        self.record(EventCode::Synced, Some(id), 0, 0, || Event::Synced);
        for (to, message) in &batch.held {
            self.send(id, *to, message);
        }
        self.run_step(id, P::on_synced);
        true
    }

    /// Ends a sync whose time has run out during a pause.
    pub(super) fn resume_batch(&mut self, id: NodeId) {
        let running = self.nodes[id.index()].batches.as_ref().and_then(|it| it.running.as_ref());
        if let Some(batch) = running
            && batch.end <= self.now
        {
            self.schedule(self.now, QueuedEvent::BatchDone(id, batch.number));
        }
    }
}
