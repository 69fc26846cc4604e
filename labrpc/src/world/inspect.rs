//! The methods that return the state of the world: nodes, disks, clocks, traffic and trace.

use super::{Totals, Traffic, World};
use crate::id::NodeId;
use crate::links::Links;
use crate::network::Network;
use crate::persister::Disk;
use crate::process::{Context, Notes, Process};
use crate::rng::Rng;
use crate::time::{Instant, SimTime};
use crate::trace::{Event, EventCode, Record, Trace};

impl<P: Process> World<P> {
    // ---- state -------------------------------------------------------------------------------

    /// Returns the simulated time.
    pub fn now(&self) -> SimTime {
        self.now
    }

    /// Returns the seed that the world was created with.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the ids of all nodes, in order.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + use<P> {
        (0..self.nodes.len()).map(|number| NodeId::new(number as u16))
    }

    /// Returns a node's process, or `None` if the node is down.
    pub fn node(&self, id: NodeId) -> Option<&P> {
        self.nodes[id.index()].process.as_ref()
    }

    /// Iterates over the processes of the nodes that are up.
    pub fn processes(&self) -> impl Iterator<Item = &P> {
        self.nodes.iter().filter_map(|node| node.process.as_ref())
    }

    /// Returns a node's disk. Between steps, all its contents are durable, unless the node is
    /// [syncing](World::is_syncing).
    pub fn disk(&self, id: NodeId) -> &Disk {
        &self.nodes[id.index()].disk
    }

    /// Returns the time by a node's own clock.
    pub fn clock(&self, id: NodeId) -> Instant {
        self.nodes[id.index()].clock.read(self.now)
    }

    /// Returns how often a node has restarted. The time between two restarts is called a *life*, so
    /// this is also the number of the current life, counted from 0.
    pub fn life(&self, id: NodeId) -> u32 {
        self.nodes[id.index()].life
    }

    /// Boots a copy of a node from a copy of its disk, and returns both. The copies show what state
    /// the node would have if it crashed now and restarted. The world doesn't change, and messages
    /// of the copy are ignored.
    ///
    /// ```
    /// use labrpc::{Network, Persister, World};
    /// let mut world = World::new(1, Network::reliable());
    /// let node = world.add(|_| ());
    /// let ((), disk) = world.boot_copy(node);
    /// assert_eq!(disk.state(), world.disk(node).state());
    /// ```
    pub fn boot_copy(&self, id: NodeId) -> (P, Disk) {
        let sync = self.nodes[id.index()].sync.as_ref();
        self.boot_torn_copy(id, sync.map_or(u32::MAX, |it| it.surviving_writes(self.seed, id)))
    }

    /// From now on, remembers what the writes of each node's latest step have replaced, for
    /// [`boot_copy_after`](World::boot_copy_after). This makes writes slower.
    pub fn remember_writes(&mut self) {
        self.remembers_writes = true;
    }

    /// Like [`boot_copy`](World::boot_copy), but as if the node had crashed in its latest step,
    /// after this many of the step's writes.
    ///
    /// ```
    /// use labrpc::{Network, Persister, World};
    /// let mut world = World::new(1, Network::reliable());
    /// let node = world.add(|_| ());
    /// world.remember_writes();
    /// world.poke(node, |(), cx| {
    ///     cx.disk.append(1, b"survives");
    ///     cx.disk.append(2, b"does not");
    /// });
    /// let ((), disk) = world.boot_copy_after(node, 1);
    /// assert_eq!((disk.log(), world.disk(node).log()), (1..2, 1..3));
    /// ```
    ///
    /// # Panics
    /// Unless [`remember_writes`](World::remember_writes) was called.
    pub fn boot_copy_after(&self, id: NodeId, writes: u32) -> (P, Disk) {
        assert!(self.remembers_writes, "`boot_copy_after` needs `remember_writes`");
        self.boot_torn_copy(id, writes)
    }

    fn boot_torn_copy(&self, id: NodeId, surviving_writes: u32) -> (P, Disk) {
        let node = &self.nodes[id.index()];
        let mut disk = node.disk.clone();
        disk.undo_writes(surviving_writes);
        disk.lose_parts(|| true);
        let (mut rng, mut outbox, mut notes) = (Rng::new(0), Vec::new(), Notes::off());
        let now = node.clock.read(self.now);
        let mut cx = Context::new(id, now, &mut rng, &mut disk, &mut outbox, &mut notes);
        let process = (node.boot)(&mut cx);
        (process, disk)
    }

    /// Returns whether a node has lost its disk.
    pub fn is_disk_lost(&self, id: NodeId) -> bool {
        self.nodes[id.index()].disk_lost
    }

    /// Returns whether a node is paused.
    pub fn is_paused(&self, id: NodeId) -> bool {
        self.nodes[id.index()].paused
    }

    /// Returns whether a node is making writes durable: see
    /// [`set_sync_time`](World::set_sync_time).
    pub fn is_syncing(&self, id: NodeId) -> bool {
        let node = &self.nodes[id.index()];
        node.sync.is_some() || node.batches.as_ref().is_some_and(|it| it.is_syncing())
    }

    /// Returns the node whose step ended in the last call of [`step`](World::step),
    /// [`poke`](World::poke), [`add`](World::add) or [`restart`](World::restart). Returns `None` if
    /// no step ran, or if the step ended in a crash. If the node [syncs](World::set_sync_time) its
    /// writes, the step ends with the sync.
    pub fn stepped(&self) -> Option<NodeId> {
        self.last_stepped
    }

    /// Returns the messages that the last step sent, including lost ones. Empty if the step ended
    /// in a crash.
    pub fn sent(&self) -> &[(NodeId, P::Message)] {
        &self.outbox
    }

    /// Returns the state of the links.
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// Returns the network settings of all links without [their own](World::set_link).
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the number of steps, messages and bytes of all nodes since the start.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns how many RPCs and bytes one node has handled.
    pub fn traffic(&self, id: NodeId) -> Traffic {
        self.nodes[id.index()].traffic
    }

    /// Returns why the world has halted, or `None` if it hasn't. A halted world processes no more
    /// events.
    ///
    /// The world halts if a node wakes up more than 1,000 times at the same simulated time, if
    /// there are more than 1,000,000 events at the same simulated time, or after
    /// [`halt_at_next_step`](World::halt_at_next_step).
    pub fn halted(&self) -> Option<&str> {
        self.halted.as_deref()
    }

    /// Halts the world before its next step, which is recorded in the trace but not run.
    ///
    /// Use it to find a step that never returns: repeat the run and halt before that step.
    ///
    /// ```
    /// use labrpc::{Event, Network, Trace, World};
    /// let mut world = World::new(1, Network::reliable());
    /// world.set_trace(Trace::all());
    /// let node = world.add(|_| ());
    /// world.halt_at_next_step();
    /// let called: Option<()> = world.poke(node, |_, _| loop {});
    /// assert_eq!(called, None);
    /// assert_eq!(world.halted(), Some("halted as requested, before a step of n0"));
    /// assert_eq!(world.trace().records().last().unwrap().event, Event::Poke);
    /// ```
    pub fn halt_at_next_step(&mut self) {
        self.halt_requested = true;
    }

    pub(super) fn halt(&mut self, why: String) {
        self.halted.get_or_insert(why);
    }

    /// Sets whether a panic in a step also prints the node, the simulated time and the seed to
    /// standard error. By default it does. Turn it off if you catch panics.
    pub fn explain_panics(&mut self, explain: bool) {
        self.explains_panics = explain;
    }

    // ---- trace -------------------------------------------------------------------------------

    /// Starts a new trace and drops the old one.
    pub fn set_trace(&mut self, trace: Trace) {
        self.notes.keep(trace.is_on());
        self.trace = trace;
    }

    /// Starts to count the [notes](Context::note) of all nodes.
    pub fn count_notes(&mut self) {
        self.notes.count();
    }

    /// Returns how often each note occurred since [`count_notes`](World::count_notes).
    ///
    /// ```
    /// use labrpc::{Network, World};
    /// let mut world = World::new(1, Network::reliable());
    /// world.count_notes();
    /// world.add(|cx| cx.note("begins", format_args!("as {}", 1)));
    /// assert_eq!(world.notes().collect::<Vec<_>>(), [("begins", 1)]);
    /// ```
    pub fn notes(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        self.notes.counts()
    }

    /// Returns the trace. It is empty unless [`set_trace`](World::set_trace) was called.
    pub fn trace(&self) -> &Trace {
        &self.trace
    }

    /// Returns a hash of everything that happened. The same seed and the same calls give the same
    /// hash on every machine, with or without a trace.
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.value()
    }

    /// Returns the number of events so far, which is also the number of the last event in the
    /// trace.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Adds an event to the fingerprint and, if the trace is on, to the trace.
    pub(super) fn record(
        &mut self,
        code: EventCode,
        node: Option<NodeId>,
        details: u64,
        digest: u64,
        event: impl FnOnce() -> Event,
    ) {
        self.add_to_fingerprint(code, node, details, digest);
        if self.trace.is_on() {
            let record = Record { number: self.events, at: self.now, node, event: event() };
            self.trace.push(record);
        }
    }

    #[inline]
    pub(super) fn add_to_fingerprint(
        &mut self,
        code: EventCode,
        node: Option<NodeId>,
        details: u64,
        digest: u64,
    ) {
        self.events += 1;
        let node_code = node.map_or(u64::from(u16::MAX), |id| id.index() as u64);
        self.fingerprint.word(self.now.as_nanos());
        self.fingerprint.word(code as u64 | node_code << 8 | details << 24);
        self.fingerprint.word(digest);
    }

    pub(super) fn flush_notes(&mut self, id: NodeId) {
        if !self.trace.is_on() {
            return;
        }
        for note in self.notes.drain() {
            let event = Event::Note { what: note.what.to_string(), detail: note.detail };
            let (number, at) = (self.events, self.now);
            self.trace.push(Record { number, at, node: Some(id), event });
        }
    }
}
