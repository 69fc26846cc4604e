//! Lets a [`Simulation`](crate::Simulation) see each event before it happens, and change it.

use super::transit::{InFlight, debug_text};
use super::{QueuedEvent, World};
use crate::id::NodeId;
use crate::process::Process;
use crate::time::SimTime;
use crate::trace::{Event, Loss, Record};
use crate::world::CrashPoint;
use std::cmp::Reverse;
use std::time::Duration;

/// What only the world of a simulation has.
#[derive(Clone, Default)]
pub(super) struct Simulated {
    /// The senders and the slots of the messages that have just left.
    leaving: Vec<(NodeId, u32)>,
    /// The test's own hostile bytes, which may be garbled.
    pub injected: Vec<Vec<u8>>,
    /// The bytes and the text of each message that can't be decoded, if there is a trace.
    pub originals: Vec<(Vec<u8>, String)>,
    /// Describes the first of these that has arrived.
    garbled: Option<String>,
    /// The sender and the number of the latest message that a node has handled.
    pub delivered: Option<(NodeId, u64)>,
}

impl Simulated {
    pub(crate) fn on_garbled(&mut self, flight: &InFlight, error: &labgob::Error) {
        let InFlight { from, to, bytes, .. } = flight;
        if self.garbled.is_none() && !self.injected.contains(bytes) {
            let original = self.originals.iter().find(|it| it.0 == *bytes);
            let message = original.map_or("a message", |it| &it.1);
            self.garbled = Some(format!("{to} can't decode {message:.200} from {from}: {error}"));
        }
    }
}

/// An event whose time has come. It must be [processed](World::process), lost or delayed.
#[derive(Clone, Copy)]
pub(crate) struct Due {
    /// The node that may take a step.
    pub node: NodeId,
    at: SimTime,
    event: QueuedEvent,
}

/// A message that is about to arrive for the first time.
#[derive(Clone, Copy)]
pub(crate) struct Arriving {
    pub from: NodeId,
    pub to: NodeId,
    /// Its number on its link, from 0.
    pub number: u64,
    /// When it was due. On an ordered link, it may have waited for others since then.
    pub due: SimTime,
    /// Whether this is the later one of two that the network has made of a message.
    pub is_copy: bool,
    slot: u32,
}

impl<P: Process> World<P> {
    /// Prepares an empty world. With `max_origin`, clocks begin as those of real nodes do.
    pub(crate) fn begin_simulation(&mut self, max_origin: Option<Duration>) {
        self.simulated = Some(Box::default());
        self.max_origin = max_origin;
        self.notes.kinds = Some(0);
        self.explains_panics = false;
        // Most runs are so short that growing these would be a notable part of their time.
        self.queue.reserve(32);
        self.in_flight.reserve(32);
        self.free_slots.reserve(32);
        self.spare_buffers.reserve(32);
    }

    /// Describes the first message of a process that its receiver couldn't decode.
    pub(crate) fn garbled(&self) -> Option<&String> {
        self.simulated.as_ref()?.garbled.as_ref()
    }

    /// Takes the next event if it is due by `limit`. Otherwise sets the time to `limit`.
    pub(crate) fn next_due(&mut self, limit: SimTime) -> Option<Due> {
        self.last_stepped = None;
        loop {
            let event = self.pop_event(limit)?;
            let mut at = self.now;
            let slot = match event {
                QueuedEvent::Arrival(slot) => Some(slot),
                QueuedEvent::LinkDue(from, to) => {
                    at = self.links.at(from, to).in_order.front().map_or(at, |it| it.0);
                    self.take_due(from, to)
                }
                QueuedEvent::Timer(node)
                | QueuedEvent::Greetings(node)
                | QueuedEvent::ServiceDone(node, _)
                | QueuedEvent::SyncDone(node, _)
                | QueuedEvent::BatchDone(node, _) => return Some(Due { node, at, event }),
            };
            if let Some(slot) = slot {
                let node = self.flight(slot).to;
                return Some(Due { node, at, event: QueuedEvent::Arrival(slot) });
            }
        }
    }

    pub(crate) fn process(&mut self, due: Due) {
        // A deviation at this event may have restarted a node.
        self.last_stepped = None;
        self.process_event(due.event);
    }

    /// Returns the message of an event, unless it is lost anyway or was claimed before.
    pub(crate) fn claim(&mut self, due: Due) -> Option<Arriving> {
        let QueuedEvent::Arrival(slot) = due.event else { return None };
        if std::mem::replace(&mut self.in_flight[slot as usize].as_mut()?.is_claimed, true) {
            return None;
        }
        let flight @ &InFlight { from, to, number, is_copy, .. } = self.flight(slot);
        let message = Arriving { from, to, number: number?, due: due.at, is_copy, slot };
        self.loss_on_arrival(flight).is_none().then_some(message)
    }

    /// Returns whether the sender has crashed since it sent the message.
    pub(crate) fn has_outlived_sender(&self, message: Arriving) -> bool {
        let sender = &self.nodes[message.from.index()];
        sender.process.is_none() || sender.life != self.flight(message.slot).from_life
    }

    pub(crate) fn bytes(&self, message: Arriving) -> &[u8] {
        &self.flight(message.slot).bytes
    }

    pub(crate) fn read(&self, message: Arriving) -> Option<P::Message> {
        (self.codec.decode)(&self.flight(message.slot).bytes).ok()
    }

    pub(crate) fn describe(&self, message: Arriving) -> String {
        debug_text(self.codec, &self.flight(message.slot).bytes)
    }

    pub(crate) fn lose(&mut self, message: Arriving) {
        let flight = self.take(message.slot);
        self.lose_on_link(flight, Loss::Random);
    }

    /// Delays a message. Unless its link is ordered, it survives cuts and restarts meanwhile.
    pub(crate) fn delay(&mut self, Arriving { from, to, slot, .. }: Arriving, time: Duration) {
        self.let_survive(slot);
        self.arrive_again(from, to, &[slot], self.now + time);
    }

    /// Returns a copy of a message, which must be [delayed](World::delay).
    pub(crate) fn copy(&mut self, message: Arriving) -> Arriving {
        self.totals.copies += 1;
        Arriving { slot: self.store(self.flight(message.slot).clone()), ..message }
    }

    /// Lets a delayed message on an unordered link arrive at an earlier time.
    pub(crate) fn hasten(&mut self, message: Arriving, at: SimTime) {
        let arrival = QueuedEvent::Arrival(message.slot);
        self.queue.retain(|Reverse((_, _, event))| *event != arrival);
        self.schedule(at, arrival);
    }

    /// Returns the sender and the number of the message that the latest step has handled.
    pub(crate) fn take_delivered(&mut self) -> Option<(NodeId, u64)> {
        self.simulated.as_mut()?.delivered.take()
    }

    /// Plans a crash for the next step with more than `spared_writes`. Unlike
    /// [`crash`](World::crash), this also reaches the boot of a node that is down.
    pub(crate) fn plan_crash(&mut self, id: NodeId, point: CrashPoint, spared_writes: u32) {
        let node = &mut self.nodes[id.index()];
        node.planned_crash = Some(point);
        node.spared_writes = spared_writes;
    }

    pub(crate) fn has_planned_crash(&self, id: NodeId) -> bool {
        self.nodes[id.index()].planned_crash.is_some()
    }

    /// Crashes a node as if that had happened in its first boot, which must be its latest step.
    pub(crate) fn tear_first_boot(&mut self, id: NodeId, surviving_writes: u32) {
        self.withdraw(id, 0);
        self.nodes[id.index()].disk.undo_writes(surviving_writes);
        self.take_down(id, CrashPoint::AfterWrites(surviving_writes));
    }

    /// Stores a message that leaves now.
    pub(super) fn store_leaving(&mut self, flight: InFlight) -> u32 {
        let from = flight.from;
        let slot = self.store(flight);
        if let Some(simulated) = &mut self.simulated {
            simulated.leaving.push((from, slot));
        }
        slot
    }

    /// Notes that the messages of a node, or of all nodes, have left for good.
    pub(crate) fn end_leaving(&mut self, node: Option<NodeId>) {
        if let Some(simulated) = &mut self.simulated {
            simulated.leaving.retain(|it| node.is_some_and(|node| it.0 != node));
        }
    }

    pub(crate) fn count_leaving(&self) -> usize {
        self.simulated.as_ref().map_or(0, |it| it.leaving.len())
    }

    /// Returns the messages that a node has sent in its latest event, by receiver.
    pub(crate) fn leaving(&self, id: NodeId) -> Vec<Arriving> {
        let mut messages = Vec::new();
        for &(_, slot) in self.simulated.iter().flat_map(|it| &it.leaving) {
            // A connection that has broken meanwhile has freed its slots.
            if let Some(InFlight { from, to, number: Some(number), is_claimed, is_copy, .. }) =
                self.in_flight[slot as usize]
                && from == id
                && !is_claimed
            {
                messages.push(Arriving { from, to, number, due: self.now, is_copy, slot });
            }
        }
        messages.sort_by_key(|it| (it.to, it.number));
        messages.dedup_by_key(|it| it.slot);
        messages
    }

    /// Takes back and returns the [leaving](World::leaving) messages without a bit in `kept`. The
    /// later messages on their links can't have left either. A message that the network has
    /// duplicated has two bits, and has left if one of them is set.
    pub(crate) fn withdraw(&mut self, id: NodeId, kept: u64) -> Vec<Arriving> {
        let mut withdrawn: Vec<Arriving> = Vec::new();
        let mut sent = Vec::new();
        for (place, message) in self.leaving(id).into_iter().enumerate() {
            let is_behind_gap = withdrawn.last().is_some_and(|it| it.to == message.to);
            if (is_behind_gap || kept >> place.min(63) & 1 == 0)
                && let Some(flight) = &mut self.in_flight[message.slot as usize]
            {
                flight.is_withdrawn = true;
                withdrawn.push(message);
            } else {
                sent.push((message.to, message.number));
            }
        }
        withdrawn.retain(|it| !it.is_copy && !sent.contains(&(it.to, it.number)));
        withdrawn
    }

    /// Keeps an overdue timer from firing until it is [released](World::release_timer). Returns how
    /// long the node needs for its waiting messages.
    pub(crate) fn hold_timer(&mut self, id: NodeId) -> Duration {
        let node = &mut self.nodes[id.index()];
        if std::mem::take(&mut node.wake_up_waits) {
            // The queue has no such event, and `set_timer` adds none for this time or a later one.
            node.timer = Some(self.now);
        }
        node.service_time.saturating_mul(node.inbox.len() as u32)
    }

    pub(crate) fn release_timer(&mut self, id: NodeId) {
        self.nodes[id.index()].timer = None;
        self.set_timer(id);
    }

    pub(crate) fn has_drift(&self, id: NodeId) -> bool {
        self.nodes[id.index()].clock.drift_ppm() != 0
    }

    pub(crate) fn sync_time(&self, id: NodeId) -> Duration {
        self.nodes[id.index()].sync_time
    }

    /// Returns a bit for each kind of note since the last call.
    pub(crate) fn take_note_kinds(&mut self) -> u64 {
        self.notes.kinds.replace(0).unwrap_or(0)
    }

    /// Crashes a node now. Its replies still arrive, or a node that idles after an acknowledgement
    /// could never be caught forgetting it.
    pub(crate) fn crash_after_sending(&mut self, id: NodeId) {
        for flight in self.in_flight.iter_mut().flatten() {
            flight.ignores_changes |= flight.from == id;
        }
        self.take_down(id, CrashPoint::Now);
    }

    /// Returns whether a node's latest step waits for its sync, so that a crash can undo it.
    pub(crate) fn is_in_step(&self, id: NodeId) -> bool {
        self.nodes[id.index()].sync.is_some()
    }

    /// Returns how many writes a node's latest step has made.
    pub(crate) fn writes(&self, id: NodeId) -> u32 {
        self.nodes[id.index()].writes
    }

    /// Adds a note to the trace, which must be on.
    pub(crate) fn annotate(&mut self, node: NodeId, what: &str, detail: String) {
        let event = Event::Note { what: what.into(), detail };
        self.trace.push(Record { number: self.events, at: self.now, node: Some(node), event });
    }

    /// Changes the text of a note that was [added](World::annotate) at this time.
    pub(crate) fn reword(&mut self, at: SimTime, old: &str, new: &str) {
        for record in self.trace.records_mut().filter(|it| it.at == at) {
            if let Event::Note { detail, .. } = &mut record.event
                && detail == old
            {
                new.clone_into(detail);
            }
        }
    }

    /// Adds the notes of a step that has panicked to the trace.
    pub(crate) fn keep_last_notes(&mut self) {
        let last = self.trace.records().next_back().and_then(|record| record.node);
        if let Some(node) = last {
            self.flush_notes(node);
        }
    }
}
