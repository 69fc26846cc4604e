//! Runs a case: servers in a [`World`], and around it their connections, their clients and a person
//! who changes groups.

mod admin;
mod clerks;
mod client;
mod combined;
mod cpu;
mod disk;
mod gauges;
mod killer;
mod pace;
mod restore;
mod sampling;
mod scale;
mod server;
mod sockets;
mod thaws;
mod types;
mod wires;

pub(crate) use clerks::events::CLERK_EVENTS;
pub(crate) use restore::RESTORED;
pub use scale::count_puts;
pub(crate) use sockets::BOUND;
pub(crate) use wires::OCCUPIED_LINK;

use crate::case::{Case, HANG, Pipeline};
use crate::features::Pairs;
use crate::history::{Conversation, Failure};
use crate::reply::Reply;
use admin::Operator;
use clerks::Clerks;
use client::Client;
use disk::Capacity;
use gauges::Gauges;
use labrpc::{Disk, Fault, NodeId, Persister, SimTime, Trace, World};
use sampling::Samples;
use server::Node;
use sockets::Links;
use std::ops::Range;
use std::time::Duration;
use wires::{Content, Host, Packet, Wires};

/// How long each phase without faults may take.
const LIMIT: Duration = Duration::from_secs(120);

/// The time in which followers hear what their leaders have committed.
const CATCHING_UP: Duration = Duration::from_millis(250);

/// What a run has led to.
pub(crate) struct Run {
    pub history: Vec<Conversation>,
    /// When no client of a case with types was left, and nothing was under way.
    pub settled: Option<SimTime>,
    pub end: SimTime,
    pub fingerprint: u64,
    /// The notes of the servers, and what has happened to connections.
    pub notes: Vec<(&'static str, u64)>,
    pub pairs: Pairs,
    pub gauges: Gauges,
    pub trace: String,
    pub result: Result<(), Failure>,
}

struct Cluster<'a> {
    case: &'a Case,
    world: World<Node>,
    /// The life of each server that was up after the last event.
    lives: Vec<Option<u32>>,
    capacities: Vec<Capacity>,
    /// The server whose disk hangs.
    hanging: Option<NodeId>,
    wires: Wires,
    /// Packets that have arrived, but wait for a link or a server.
    held: Vec<Packet>,
    clients: Vec<Client>,
    clerks: Clerks,
    /// The links of the clerks of a measurement.
    writers: Vec<Links>,
    operator: Operator,
    /// Whether no fault has any effect at present.
    is_calm: bool,
    settled: Option<SimTime>,
    samples: Samples,
    gauges: Gauges,
}

pub(crate) fn run(case: &Case, trace: Trace) -> Run {
    let mut cluster = Cluster::new(case, trace);
    let phases =
        || cluster.start().and_then(|()| cluster.suffer()).and_then(|()| cluster.recover());
    let result = Failure::of_panic(phases).flatten();
    let Cluster { world, mut wires, clients, settled, samples, gauges, .. } = cluster;
    if let copies @ 1.. = world.totals().copies {
        wires.notes.insert(clerks::events::REPEATED_WITHIN, copies);
    }
    Run {
        history: clients.into_iter().flat_map(|client| client.history).collect(),
        settled,
        end: world.now(),
        fingerprint: world.fingerprint(),
        notes: world.notes().chain(wires.notes).collect(),
        pairs: samples.pairs,
        gauges,
        trace: world.trace().to_string(),
        result,
    }
}

impl<'a> Cluster<'a> {
    fn new(case: &'a Case, trace: Trace) -> Self {
        let mut world = World::new(case.seed, case.network.clone());
        world.set_trace(trace);
        world.count_notes();
        world.allow_steps_during_sync();
        world.explain_panics(false);
        let mut capacities = Vec::new();
        for number in 0..case.groups * case.servers {
            let (group, limits) = (case.group(number / case.servers), case.limits);
            let capacity = Capacity::new(&limits, (number % case.servers).into());
            capacities.push(capacity.clone());
            world.add(move |cx| Node::boot(cx, &group, &limits, capacity.clone()));
        }
        Self {
            case,
            lives: world.ids().map(|id| Some(world.life(id))).collect(),
            world,
            capacities,
            hanging: None,
            wires: Wires::new(case),
            held: Vec::new(),
            clients: Vec::new(),
            clerks: Clerks::new(case),
            writers: Vec::new(),
            operator: Operator::new(case),
            is_calm: case.is_quiet(),
            settled: None,
            samples: Samples::default(),
            gauges: Gauges::default(),
        }
    }

    fn start(&mut self) -> Result<(), Failure> {
        self.wait_for("the first leaders", |it| {
            it.world.ids().all(|id| it.world.node(id).is_some_and(Node::knows_leader))
        })?;
        self.operator.build();
        self.wait_for("the first joins", |it| it.operator.is_idle())?;
        if !self.case.databases.is_empty() {
            self.insist(1, vec!["DATABASES ENABLE".into()])?;
        }
        self.run_to(self.world.now() + CATCHING_UP)
    }

    fn suffer(&mut self) -> Result<(), Failure> {
        let (case, start) = (self.case, self.world.now());
        self.wires.has_faults = true;
        self.operator.change(start);
        self.clerks.start(case, start);
        for (client, pipelines) in case.clients.iter().enumerate() {
            let (number, database) = (self.clients.len(), case.database_of(client));
            self.clients.push(Client::new(number, database, start, pipelines.clone()));
        }
        let end = start + Duration::from_millis(case.fault_phase_ms);
        for (at, fault) in &case.faults.0 {
            self.run_to(end.min(start + at.since(SimTime::ZERO)))?;
            if case.restores_ms.contains(&(at.as_nanos() / 1_000_000)) {
                self.restore();
            }
            match *fault {
                Fault::Restart { node } => self.replace_lost_disk(node),
                Fault::SyncTime { node, each: HANG } => self.hanging = Some(node),
                _ => {}
            }
            fault.apply(&mut self.world);
            self.exchange()?;
        }
        self.run_to(end)
    }

    fn replace_lost_disk(&mut self, id: NodeId) {
        if self.world.is_disk_lost(id) {
            let mut disk = Disk::default();
            raft::prepare_to_rejoin(&mut disk);
            self.world.replace_disk(id, disk);
        }
    }

    /// Ends all faults, and demands that each server serves all keys again.
    fn recover(&mut self) -> Result<(), Failure> {
        for id in self.world.ids() {
            self.replace_lost_disk(id);
        }
        self.world.end_faults(self.case.network.clone());
        self.wires.has_faults = false;
        self.exchange()?;
        self.endure_disks()?;
        self.wait_for("the answers to all clients", |it| it.clients.iter().all(Client::is_done))?;
        self.wait_for("the answers to all clerks", |it| it.clerks.is_idle())?;
        self.wait_for("the changes of groups", |it| it.operator.is_idle())?;
        self.operator.settle();
        self.wait_for("the end of all moves", |it| it.operator.is_idle())?;
        if !self.case.clerk_timeouts_ms.is_empty() {
            self.clerks.read_values(self.case, self.world.now());
            return self.wait_for("the values of the clerks", |it| it.clerks.is_idle());
        }
        let (servers, keys) = (self.operator.servers(), crate::words::KEYS);
        let probe = ["DEL {a}- {b}- {c}-", "EXISTS {a}- {b}- {c}-"].map(String::from);
        self.insist(servers.len(), probe.into())?;
        if self.case.has_types {
            self.settle_types()?;
        }
        let reads = keys.iter().flat_map(|key| [format!("GET {key}"), format!("PTTL {key}")]);
        self.insist(1, reads.chain(["KEYS *", "DBSIZE", "KEYS *"].map(String::from)).collect())?;
        self.check_count()?;
        self.check_runs()?;
        self.wait_for_short_logs()?;
        let flush = if self.case.has_one_channel_database { "FLUSHDB" } else { "FLUSHALL" };
        self.insist(1, [flush, "SET {a}0 1", "GET {a}0"].map(String::from).into())
    }

    /// Repeats a pipeline at each of the first servers, until nothing is refused for the moment.
    fn insist(&mut self, servers: usize, commands: Vec<String>) -> Result<(), Failure> {
        self.insist_in(0, 0..servers, commands)
    }

    fn insist_in(
        &mut self,
        database: u8,
        servers: Range<usize>,
        commands: Vec<String>,
    ) -> Result<(), Failure> {
        let what = format!("answers without errors to {}", commands.join(", "));
        let pipeline = Pipeline { commands, ..Pipeline::default() };
        let first = self.clients.len();
        for server in servers {
            let pipelines = vec![Pipeline { server: Some(server), ..pipeline.clone() }];
            let mut client = Client::new(self.clients.len(), database, self.world.now(), pipelines);
            client.insists = true;
            self.clients.push(client);
        }
        self.wait_for(&what, |it| it.clients[first..].iter().all(Client::is_done))
    }

    /// With groups, the oracle knows only bounds for `DBSIZE`. Between two equal lists of keys, it
    /// must be exact.
    fn check_count(&self) -> Result<(), Failure> {
        let last = self.clients.last().and_then(|client| client.history.last());
        let Some([.., before, count, after]) = last.map(|it| &it.requests[..]) else {
            return Ok(());
        };
        match before.reply().filter(|it| Some(*it) == after.reply()) {
            Some(Reply::Array(keys)) if count.reply() != Some(&Reply::count(keys.len())) => {
                Err(count.failure("answer", &format!("there are {} keys", keys.len())))
            }
            _ => Ok(()),
        }
    }

    fn wait_for(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Failure> {
        // After a fault, a script may run again.
        let time = LIMIT * self.case.limits.slowness() + 3 * self.time_of_scripts();
        let limit = self.world.now() + time;
        while !is_done(self) {
            if !self.step(limit)? {
                let facts = format!("waited {time:?} without faults for {what}");
                return Err(Failure { property: "progress", facts });
            }
        }
        Ok(())
    }

    fn run_to(&mut self, time: SimTime) -> Result<(), Failure> {
        while self.step(time)? {}
        Ok(())
    }

    /// Handles the next event. Returns false if there is none before `limit`.
    fn step(&mut self, limit: SimTime) -> Result<bool, Failure> {
        let clients =
            self.clients.iter().filter_map(|client| client.wake_at).chain(self.clerks.wake_at());
        let next = clients.chain(self.operator.wake_at()).chain(self.wires.next_arrival()).min();
        let has_stepped = self.world.step_until(next.map_or(limit, |next| next.min(limit)));
        if let Some(why) = self.world.halted() {
            return Err(Failure { property: "progress", facts: why.into() });
        }
        let now = self.world.now();
        for client in self.clients.iter_mut().filter(|it| it.wake_at.is_some_and(|at| at <= now)) {
            client.on_wakeup(now, &self.operator.servers(), &mut self.wires);
        }
        self.clerks.advance(self.case, now, &mut self.wires)?;
        if self.operator.wake_at().is_some_and(|at| at <= now) {
            self.operator.on_wakeup(now, &mut self.wires);
        }
        self.exchange()?;
        self.gauges.read(&self.world, self.case);
        if self.wires.has_faults && self.case.limits.has_long_steps() {
            self.maybe_sample();
        }
        if self.case.has_types && self.is_calm {
            self.check_waiters()?;
        }
        Ok(has_stepped || next.is_some_and(|next| next <= limit))
    }

    /// Moves packets from the servers to the wires, and from the wires to their receivers.
    fn exchange(&mut self) -> Result<(), Failure> {
        let now = self.world.now();
        self.collect();
        while let Some(packet) = self.wires.take_arrived(now) {
            match packet.receiver() {
                Host::Server(_) => self.held.push(packet),
                Host::Client(it) => self.clients[it].on_packet(now, packet, &mut self.wires)?,
                Host::Clerk(it) => self.clerks.on_packet(it, now, packet),
                Host::Echo => self.clerks.tap.on_echo(&packet),
                Host::Writer(it) => self.writers[it].on_reply(packet.stream, packet.content),
                Host::Admin => self.operator.on_packet(now, &packet, &mut self.wires),
            }
        }
        self.follow_pauses();
        while let Some(id) = self.held.iter().find_map(|it| ready_receiver(&self.world, it)) {
            let is_due = |packet: &mut Packet| ready_receiver(&self.world, packet) == Some(id);
            let packets: Vec<Packet> = self.held.extract_if(.., is_due).collect();
            if self.world.node(id).is_some() {
                self.world.poke(id, |node, cx| node.on_packets(cx, packets));
                self.collect();
            } else {
                for packet in packets.iter().filter(|it| matches!(it.content, Content::Open)) {
                    self.wires.refuse(now, packet.stream);
                }
            }
        }
        Ok(())
    }

    /// Takes what servers have sent. Breaks the connections of those that have crashed.
    fn collect(&mut self) {
        let now = self.world.now();
        for (id, known) in self.world.ids().zip(&mut self.lives) {
            let node = self.world.node(id);
            let life = node.map(|_| self.world.life(id));
            if std::mem::replace(known, life).is_some_and(|known| Some(known) != life) {
                self.wires.on_crash(now, id);
            }
            if let Some(node) = node
                && !is_blocked(&self.world, id)
            {
                for packet in node.take_packets() {
                    let membership = node.store().membership();
                    self.clerks.tap.send_for_server(now, packet, membership, &mut self.wires);
                }
            }
        }
    }
}

/// Returns the server for which a packet is, unless the packet has to wait.
fn ready_receiver(world: &World<Node>, packet: &Packet) -> Option<NodeId> {
    let Host::Server(to) = packet.receiver() else { return None };
    let is_stalled = matches!(packet.sender(), Host::Server(from)
        if world.links().is_cut(from, to) || world.links().is_clogged(from, to));
    (!is_stalled && !world.is_paused(to) && !is_blocked(world, to)).then_some(to)
}

/// Returns whether a server syncs the writes of its boot. It takes steps during all later syncs.
fn is_blocked(world: &World<Node>, id: NodeId) -> bool {
    world.is_syncing(id) && world.disk(id).durable_end().is_none()
}
