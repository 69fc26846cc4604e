//! The simulator: it runs the nodes and processes events in order of their time.
//!
//! A node acts only in *steps*; see [`World::run_step`]. The module `boots` adds nodes, `transit`
//! sends and delivers messages, `ordered` keeps their order, `inbox` queues them, `held` lets tests
//! deliver them, `syncs` makes writes durable, `faults` contains the faults that tests can cause,
//! `intercept` lets a simulation change single events, `timers` wakes nodes, and `inspect` returns
//! the state.

mod boots;
mod errors;
mod faults;
mod held;
mod inbox;
mod inspect;
mod intercept;
mod node;
mod ordered;
mod syncs;
mod timers;
mod totals;
mod transit;

pub use errors::NotReached;
pub use faults::{CrashPoint, DiskLost};
pub use held::HeldMessage;
pub(crate) use intercept::{Arriving, Due};
pub use node::Traffic;
pub use totals::Totals;

use crate::calls::Calls;
use crate::id::NodeId;
use crate::links::Links;
use crate::network::Network;
use crate::process::{Codec, Context, Notes, Process, Wire};
use crate::time::SimTime;
use crate::trace::{Event, EventCode, Fingerprint, Trace};
use errors::PanicNote;
use intercept::Simulated;
use node::Node;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt;
use std::time::Duration;
use transit::InFlight;

/// A future event in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum QueuedEvent {
    /// The message in this slot of [`World::in_flight`] arrives.
    Arrival(u32),
    /// The first message on the ordered link from one node to another arrives, if it is due.
    LinkDue(NodeId, NodeId),
    /// A node's timer fires.
    Timer(NodeId),
    /// A slow node has finished its work on a message. If the number isn't that of the node's
    /// [`node::Busy`], the event is ignored: the node has since been paused or has crashed.
    ServiceDone(NodeId, u32),
    /// A node's writes are durable. If the number isn't that of the node's [`node::Sync`], the event
    /// is ignored: the node has crashed.
    SyncDone(NodeId, u32),
    /// The same for a node that takes steps during syncs.
    BatchDone(NodeId, u32),
    /// The world runs, so the receivers of this node's [greetings](World::greetings) must exist.
    Greetings(NodeId),
}

/// The world halts if there are more than this many events at the same simulated time.
const MAX_EVENTS_AT_ONCE: u32 = 1_000_000;

/// A simulated cluster: nodes, their disks and clocks, and the network. See the
/// [crate documentation](crate).
///
/// All nodes run the same type of process. To mix servers and clients, use
/// [`AnyProcess`](crate::AnyProcess).
///
/// A clone continues exactly like the original, so you can try different continuations of a run.
/// Clones share the closures that boot their nodes, so these closures should not change any state.
///
/// # Panics
/// All methods that take a node id panic if the node doesn't exist.
///
/// ```
/// use labrpc::{Context, Instant, Kind, Network, NodeId, Process, Wire, World};
/// use serde::{Deserialize, Serialize};
/// use std::time::Duration;
///
/// #[derive(Clone, Debug, Serialize, Deserialize)]
/// struct Hello(String);
/// impl Wire for Hello {
///     fn kind(&self) -> Kind { Kind::Request }
/// }
///
/// #[derive(Clone, Default)]
/// struct Greeter { heard: Vec<String> }
/// impl Process for Greeter {
///     type Message = Hello;
///     fn on_message(&mut self, _: &mut Context<'_, Hello>, from: NodeId, Hello(text): Hello) {
///         self.heard.push(format!("{from}: {text}"));
///     }
///     fn on_wakeup(&mut self, _: &mut Context<'_, Hello>) {}
///     fn next_wakeup(&self) -> Option<Instant> { None }
/// }
///
/// let mut world = World::new(42, Network::reliable());
/// let (a, b) = (world.add(|_| Greeter::default()), world.add(|_| Greeter::default()));
/// world.poke(a, |_, cx| cx.send(b, Hello("good morning".into())));
/// world.run_for(Duration::from_millis(10));
/// assert_eq!(world.node(b).unwrap().heard, ["n0: good morning"]);
/// ```
#[allow(clippy::struct_excessive_bools, reason = "they don't depend on each other")]
#[doc(alias = "MakeNetwork")]
pub struct World<P: Process> {
    seed: u64,
    codec: Codec<P::Message>,
    now: SimTime,
    network: Network,
    links: Links,
    /// How long it takes until others notice a crash, or `None` if they never do.
    crash_notice: Option<Duration>,
    calls: Option<Box<Calls<P::Message>>>,
    filters: Vec<held::Filter<P::Message>>,
    nodes: Vec<Node<P>>,
    /// Future events, by time. The `u64` is a counter, so that events at the same time happen in
    /// the order in which they were scheduled.
    queue: BinaryHeap<Reverse<(SimTime, u64, QueuedEvent)>>,
    next_in_queue: u64,
    in_flight: Vec<Option<InFlight>>,
    free_slots: Vec<u32>,
    /// Buffers of messages that were delivered or lost, to be reused.
    spare_buffers: Vec<Vec<u8>>,
    /// The messages that the last step sent.
    outbox: Vec<(NodeId, P::Message)>,
    /// The messages that nodes have sent in their first boot to nodes that aren't added yet: the
    /// sender, the receiver and the message.
    greetings: Vec<(NodeId, NodeId, P::Message)>,
    /// `None` outside a simulation.
    simulated: Option<Box<Simulated>>,
    /// The highest reading of a clock at its first boot, or `None` if clocks show simulated time.
    max_origin: Option<Duration>,
    notes: Notes,
    last_stepped: Option<NodeId>,
    events_at_now: u32,
    halted: Option<String>,
    halt_requested: bool,
    explains_panics: bool,
    remembers_writes: bool,
    allows_steps_during_sync: bool,
    totals: Totals,
    events: u64,
    fingerprint: Fingerprint,
    trace: Trace,
}

impl<P: Process + Clone> Clone for World<P> {
    fn clone(&self) -> Self {
        Self {
            network: self.network.clone(),
            links: self.links.clone(),
            calls: self.calls.clone(),
            filters: self.filters.clone(),
            nodes: self.nodes.clone(),
            queue: self.queue.clone(),
            in_flight: self.in_flight.clone(),
            free_slots: self.free_slots.clone(),
            spare_buffers: Vec::new(),
            outbox: self.outbox.clone(),
            greetings: self.greetings.clone(),
            simulated: self.simulated.clone(),
            notes: self.notes.clone(),
            halted: self.halted.clone(),
            trace: self.trace.clone(),
            ..*self
        }
    }
}

impl<P: Process> World<P> {
    /// Creates a world without nodes. `seed` determines everything random in it.
    pub fn new(seed: u64, network: Network) -> Self
    where
        P::Message: Wire,
    {
        Self::with_codec(seed, network, Codec::of())
    }

    /// Creates a world that encodes and decodes messages with `codec`.
    pub fn with_codec(seed: u64, network: Network, codec: Codec<P::Message>) -> Self {
        let mut fingerprint = Fingerprint::default();
        fingerprint.word(seed);
        Self {
            seed,
            codec,
            now: SimTime::ZERO,
            network,
            links: Links::default(),
            crash_notice: None,
            calls: None,
            filters: Vec::new(),
            nodes: Vec::new(),
            queue: BinaryHeap::new(),
            next_in_queue: 0,
            in_flight: Vec::new(),
            free_slots: Vec::new(),
            spare_buffers: Vec::new(),
            outbox: Vec::new(),
            greetings: Vec::new(),
            simulated: None,
            max_origin: None,
            notes: Notes::off(),
            last_stepped: None,
            events_at_now: 0,
            halted: None,
            halt_requested: false,
            explains_panics: true,
            remembers_writes: false,
            allows_steps_during_sync: false,
            totals: Totals::default(),
            events: 0,
            fingerprint,
            trace: Trace::off(),
        }
    }

    // ---- running -----------------------------------------------------------------------------

    /// Processes the next event: a message arrives or is lost, or a node wakes up. Returns false if
    /// no event is left, or if the world has [halted](World::halted).
    pub fn step(&mut self) -> bool {
        self.step_until(SimTime::from_nanos(u64::MAX))
    }

    /// Processes the next event if it is due by `limit`. Otherwise sets the time to `limit` and
    /// returns false. The largest `SimTime` means no limit.
    pub fn step_until(&mut self, limit: SimTime) -> bool {
        self.last_stepped = None;
        while let Some(event) = self.pop_event(limit) {
            if self.process_event(event) {
                return true;
            }
        }
        false
    }

    /// Sets the time to that of the next event and returns the event, if it is due by `limit`.
    #[inline]
    fn pop_event(&mut self, limit: SimTime) -> Option<QueuedEvent> {
        if self.halted.is_some() {
            return None;
        }
        if let Some(&Reverse((at, _, event))) = self.queue.peek()
            && at <= limit
        {
            self.queue.pop();
            self.advance_to(at);
            self.count_event();
            return Some(event);
        }
        if limit.as_nanos() != u64::MAX {
            self.advance_to(limit);
        }
        None
    }

    /// Runs the world for `duration` of simulated time.
    ///
    /// # Panics
    /// If the world [halts](World::halted), for example because a node asks to be woken at the same
    /// time for ever.
    pub fn run_for(&mut self, duration: Duration) {
        let limit = self.now + duration;
        while self.step_until(limit) {}
        if let Some(why) = &self.halted {
            panic!("the world has halted: {why}");
        }
    }

    /// Runs the world until `done` returns true, and returns the time. Calls `done` now and after
    /// each event.
    ///
    /// # Errors
    /// If `done` doesn't return true within `limit`, or the world [halts](World::halted) first.
    pub fn run_until(
        &mut self,
        limit: Duration,
        mut done: impl FnMut(&Self) -> bool,
    ) -> Result<SimTime, NotReached> {
        let end = self.now + limit;
        while !done(self) {
            if !self.step_until(end) {
                return match self.halted() {
                    _ if done(self) => Ok(self.now),
                    Some(why) => Err(NotReached::Halted(why.to_string())),
                    None => Err(NotReached::TimedOut(limit)),
                };
            }
        }
        Ok(self.now)
    }

    fn advance_to(&mut self, time: SimTime) {
        if time > self.now {
            self.now = time;
            self.events_at_now = 0;
        }
    }

    fn count_event(&mut self) {
        self.events_at_now += 1;
        if self.events_at_now > MAX_EVENTS_AT_ONCE {
            self.halt(format!(
                "more than {MAX_EVENTS_AT_ONCE} events at {}: simulated time doesn't advance",
                self.now
            ));
        }
    }

    /// Processes an event. Returns false if the event had no effect, for example because the node
    /// has changed its timer since.
    fn process_event(&mut self, event: QueuedEvent) -> bool {
        match event {
            QueuedEvent::Arrival(slot) => self.on_arrival(slot),
            QueuedEvent::LinkDue(from, to) => {
                self.take_due(from, to).is_some_and(|slot| self.on_arrival(slot))
            }
            QueuedEvent::Timer(id) => self.on_timer(id),
            QueuedEvent::ServiceDone(id, number) => self.on_service_done(id, number),
            QueuedEvent::SyncDone(id, number) => self.on_sync_done(id, number),
            QueuedEvent::BatchDone(id, number) => self.on_batch_done(id, number),
            QueuedEvent::Greetings(_) => {
                self.send_greetings(NodeId::new(u16::MAX));
                false
            }
        }
    }

    fn schedule(&mut self, at: SimTime, event: QueuedEvent) {
        self.queue.push(Reverse((at, self.next_in_queue, event)));
        self.next_in_queue += 1;
    }

    // ---- steps -------------------------------------------------------------------------------

    /// Calls a node directly, for example to propose a command. The call is a step of its own, and
    /// runs at once, even if the node is still busy with a message.
    ///
    /// Returns `None` if the node is down or paused, if it is [syncing](World::set_sync_time), if it
    /// crashes during the call, or if the world has [halted](World::halted).
    pub fn poke<T>(
        &mut self,
        id: NodeId,
        f: impl FnOnce(&mut P, &mut Context<'_, P::Message>) -> T,
    ) -> Option<T> {
        self.last_stepped = None;
        if !self.can_poke(id) {
            return None;
        }
        self.end_leaving(Some(id));
        self.record(EventCode::Poke, Some(id), 0, 0, || Event::Poke);
        self.run_step(id, f)
    }

    pub(crate) fn can_poke(&self, id: NodeId) -> bool {
        let node = &self.nodes[id.index()];
        let is_up = node.process.is_some() && !node.paused && node.sync.is_none();
        is_up && self.halted.is_none()
    }

    /// Runs one step of a node that is up.
    fn run_step<T>(
        &mut self,
        id: NodeId,
        f: impl FnOnce(&mut P, &mut Context<'_, P::Message>) -> T,
    ) -> Option<T> {
        self.take_step(id, |process, cx| {
            f(process.as_mut().expect("only a node that is up takes steps"), cx)
        })
    }

    /// Runs one step: calls the process, makes its writes durable, sends its messages, and sets its
    /// timer.
    fn take_step<T>(
        &mut self,
        id: NodeId,
        f: impl FnOnce(&mut Option<P>, &mut Context<'_, P::Message>) -> T,
    ) -> Option<T> {
        if self.halt_requested {
            self.halt(format!("halted as requested, before a step of {id}"));
            return None;
        }
        let _note =
            PanicNote { seed: self.seed, at: self.now, node: id, is_on: self.explains_panics };
        self.outbox.clear();
        let node = &mut self.nodes[id.index()];
        let is_during_sync = self.allows_steps_during_sync && node.may_step_during_sync();
        if is_during_sync {
            node.disk.begin_step_during_sync();
        } else if node.planned_crash.is_none() && node.sync_time.is_zero() && !self.remembers_writes
        {
            node.disk.begin_step();
        } else {
            node.disk.begin_unsynced_step();
        }
        let now = node.clock.read(self.now);
        let mut cx =
            Context::new(id, now, &mut node.rng, &mut node.disk, &mut self.outbox, &mut self.notes);
        let out = f(&mut node.process, &mut cx);
        node.writes = node.disk.writes().count;
        let wrote = node.writes > 0;
        if node.writes > node.spared_writes
            && let Some(point) = node.planned_crash
        {
            self.crash_in_step(id, point);
            return None;
        }
        self.totals.steps += 1;
        self.flush_notes(id);
        if is_during_sync {
            self.end_step_during_sync(id);
        } else if wrote && !self.nodes[id.index()].sync_time.is_zero() {
            self.begin_sync(id);
        } else {
            self.last_stepped = Some(id);
            self.send_outbox(id, None);
            self.set_timer(id);
        }
        Some(out)
    }

    /// Ends a step in the planned crash.
    fn crash_in_step(&mut self, id: NodeId, point: CrashPoint) {
        self.totals.steps += 1;
        self.flush_notes(id);
        if point == CrashPoint::Unsynced {
            self.send_outbox(id, Some(true));
        }
        self.outbox.clear();
        let node = &mut self.nodes[id.index()];
        // If a write of this step survives, so do those of all earlier steps.
        if node.batches.is_none() || point.surviving_writes() > 0 {
            let earlier = node.disk.unsynced_writes() - node.disk.writes().count;
            node.disk.undo_writes(earlier.saturating_add(point.surviving_writes()));
        }
        self.take_down(id, point);
    }

    /// Sends the messages of a step. If `ahead` is `Some(true)`, sends only those that may precede
    /// the sync; if `Some(false)`, only the others.
    fn send_outbox(&mut self, id: NodeId, ahead: Option<bool>) {
        // The outbox is kept until the next step, for `World::sent`.
        let outbox = std::mem::take(&mut self.outbox);
        for (to, message) in &outbox {
            if ahead.is_none_or(|ahead| (self.codec.may_precede_sync)(message) == ahead) {
                self.send(id, *to, message);
            }
        }
        self.outbox = outbox;
    }
}

impl<P: Process> fmt::Debug for World<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World")
            .field("seed", &self.seed)
            .field("now", &self.now)
            .field("nodes", &self.nodes.len())
            .field("queued", &self.queue.len())
            .field("totals", &self.totals)
            .finish_non_exhaustive()
    }
}
