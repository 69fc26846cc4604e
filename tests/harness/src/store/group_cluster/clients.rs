//! The clients of all servers, and what they send.

mod answers;

use super::commands;
use super::history::{History, keys_of, uncertain_writes};
use super::model::Op;
use crate::Failure;
use crate::store::gateway_cluster;
use kvraft::rsm::{ClientId, Seq, Stamp};
use kvraft_engine::SessionId;
use kvraft_engine::slots::Slot;
use kvraft_store::Command;
use labgob::Bytes;
use labrpc::{NodeId, Rng, SimTime};
use linearizability::Operation;
use litemap::LiteMap;
use std::ops::Range;

/// The clients stop writing to a pair of keys when it has this many writes with an unknown outcome. Each of them can double
/// the time for the check. A cluster on its own has no other pairs to turn to, so it allows one more.
const MAX_UNCERTAIN: usize = 4;

/// The clients of groups also turn to a new pair when one has this many operations.
const MAX_OPERATIONS: usize = 60;

/// How many `Clear`s the clients send at most. Each is in the history of every pair.
const MAX_CLEARS: usize = 3;

/// How often a [`Repeater`] sends a command to groups at most.
const MAX_COPIES: u32 = 7;

/// What the clients of a store do.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The number of clients of each server.
    pub clients: usize,
    /// The longest pause of a client between two commands, in milliseconds.
    pub pause_ms: u64,
    /// The number of pairs of keys that are in use at a time.
    pub pairs: usize,
    /// How many commands all clients send together.
    pub commands: usize,
    /// Whether clients only put and get single keys.
    pub is_plain: bool,
    /// Whether clients delete all keys now and then. Counts and scans then prove less.
    pub clears: bool,
    /// How much a clock can be fast, in parts per million.
    pub max_drift_ppm: u32,
}

impl Default for Workload {
    /// Returns the workload of the scenarios.
    fn default() -> Self {
        Self {
            clients: 1,
            pause_ms: 200,
            pairs: 4,
            commands: usize::MAX,
            is_plain: false,
            clears: false,
            max_drift_ppm: 100_000, // as in random plans
        }
    }
}

/// A command in progress.
#[derive(Clone)]
pub(super) struct Call {
    pub command: Command,
    pub once: Option<(SessionId, Seq)>,
    kind: Kind,
}

#[derive(Clone)]
enum Kind {
    /// For each pair: the place of the operation in its history, and the places of its commands in the request.
    Pairs(LiteMap<usize, (usize, Vec<usize>)>),
    Count,
    /// A page of a scan over all groups, with the first keys of the store that the earlier pages had.
    Scan(Vec<Bytes>),
    /// A scan of a cluster on its own, which sees all keys at one moment after this one.
    AtomicScan(u64),
    /// Its place among the clears.
    Clear(usize),
}

/// A client with a session of its own. It sends each command several times, through any servers at the same time. A cluster on
/// its own gets copies until it answers, and groups get one more after that.
#[derive(Clone, Default)]
struct Repeater {
    session: Option<(SessionId, Seq)>,
    /// The latest command.
    call: Option<Call>,
    copies_sent: u32,
    copies_left: u32,
}

/// Which commands clients send.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    /// Any, but no more than the workload has.
    #[default]
    Random,
    /// Short writes.
    LastWrites,
    /// No new ones.
    Over,
}

/// What a server tells its clients.
#[derive(Clone, Copy)]
pub(super) struct ServerInfo {
    /// The count of writes with which a session can begin.
    pub writes: u64,
    /// The level of its program.
    pub level: u16,
    pub has_groups: bool,
}

/// What scripts know of a server.
#[derive(Clone, Copy, Default)]
struct Progress {
    last_writes: usize,
    /// How many commands it had in progress after its last step.
    open_calls: usize,
    expiring: usize,
}

/// What all clients have done.
#[derive(Default)]
pub struct Clients {
    pub(crate) workload: Workload,
    /// The workload of a cluster that never becomes a group. Such a cluster promises more, so more is checked.
    alone: Option<gateway_cluster::Workload>,
    pub(super) stage: Stage,
    calls: usize,
    pub(super) answered: usize,
    writes: usize,
    servers: LiteMap<NodeId, Progress>,
    /// The slots whose keys were destroyed.
    lost_slots: Vec<Range<Slot>>,
    /// The pairs in them that clients had used by then. Later pairs begin empty, so their histories are checked.
    lost_pairs: Vec<usize>,
    /// The keys with which the store began, in order.
    first_keys: Vec<Bytes>,
    /// The history of each pair.
    pairs: Vec<History>,
    in_use: Vec<usize>,
    clears: History,
    /// The number of calls and returns.
    clock: u64,
    /// When they happened. Those of the present step are missing.
    moments: Vec<SimTime>,
    repeaters: Vec<Repeater>,
    /// The versions that no transaction has used yet, each with its pair and the number of the `Watch`.
    watched: Vec<(usize, u64, i64)>,
    failure: Option<Failure>,
}

impl Clients {
    /// Creates the clients of a store with groups.
    pub(super) fn new(workload: Workload, first_keys: Vec<Bytes>) -> Self {
        let (pairs, in_use) = (vec![Vec::new(); workload.pairs], (0..workload.pairs).collect());
        let repeaters = vec![Repeater::default(); 2];
        Self { workload, first_keys, pairs, in_use, repeaters, ..Self::default() }
    }

    /// Creates the clients of a cluster that stays on its own.
    pub(crate) fn alone(workload: gateway_cluster::Workload) -> Self {
        let mut clients = Self { repeaters: vec![Repeater::default(); 9], ..Self::default() };
        clients.set_workload(workload);
        (clients.workload.clients, clients.workload.pause_ms) =
            (workload.clients, workload.pause_ms);
        clients
    }

    /// Changes what the clients do from now on. Their number and their pauses stay the same.
    pub fn set_workload(&mut self, workload: gateway_cluster::Workload) {
        let gateway_cluster::Workload { pairs, commands, max_drift_ppm, .. } = workload;
        self.workload = Workload { pairs, commands, max_drift_ppm, ..self.workload };
        self.pairs.resize(pairs.max(self.pairs.len()), Vec::new());
        self.alone = Some(workload);
    }

    /// From now on, the clients send only short writes.
    pub fn write_last(&mut self) {
        self.stage = Stage::LastWrites;
    }

    /// From now on, the clients send only what has no answer yet.
    pub fn stop(&mut self) {
        self.stage = Stage::Over;
    }

    /// Returns the number of commands.
    pub fn calls(&self) -> usize {
        self.calls
    }

    /// Returns how many commands were done that need space.
    pub fn writes(&self) -> usize {
        self.writes
    }

    /// Returns how many writes a server has answered since [`write_last`](Self::write_last) was called. It
    /// may have refused them because the store has reached its limit, but not for another reason.
    pub fn last_writes(&self, server: NodeId) -> usize {
        self.servers.get(&server).map_or(0, |it| it.last_writes)
    }

    /// Returns how many keys on a server have a deadline and haven't expired.
    pub fn expiring(&self, server: NodeId) -> usize {
        self.servers.get(&server).map_or(0, |it| it.expiring)
    }

    /// Returns whether all commands of these servers' clients have an answer.
    pub fn are_answered(&self, servers: &[NodeId]) -> bool {
        let is_idle = |server| self.servers.get(server).is_none_or(|it| it.open_calls == 0);
        servers.iter().all(is_idle) && !self.must_repeat()
    }

    /// Notes how many commands a server has in progress after a step, and how many of its keys have a deadline.
    pub(super) fn set_progress(&mut self, server: NodeId, open_calls: usize, expiring: usize) {
        let progress = self.servers.entry(server).or_default();
        (progress.open_calls, progress.expiring) = (open_calls, expiring);
    }

    /// Returns whether the clients need wake-ups.
    pub(super) fn are_active(&self) -> bool {
        // A single server has no heartbeats, so it wouldn't notice when the script gives its clients more to do.
        let must_poll = self.alone.is_some() && self.servers.len() == 1;
        self.have_new_commands() || self.must_repeat() || must_poll
    }

    fn have_new_commands(&self) -> bool {
        self.stage == Stage::LastWrites
            || self.stage == Stage::Random && self.calls < self.workload.commands
    }

    fn must_repeat(&self) -> bool {
        self.alone.is_some() && self.repeaters.iter().any(|it| it.copies_left > 0)
    }

    /// Decides whether a client leaves before its answer.
    pub(super) fn leaves(&self, rng: &mut Rng) -> bool {
        match self.alone {
            Some(alone) => alone.is_varied && rng.chance(1, 20),
            None => !self.workload.is_plain && rng.chance(1, 40),
        }
    }

    /// Returns whether the client of a call may leave. A cluster on its own has no pairs to spare for writes without an answer.
    pub(super) fn may_abandon(&self, call: &Call) -> bool {
        self.alone.is_none() || call.once.is_some()
    }

    /// Decides whether a client leaves after its answer.
    pub(super) fn leaves_when_answered(&self, rng: &mut Rng) -> bool {
        self.alone.is_some() && rng.chance(1, 4)
    }

    /// Returns the next command for a server, or `None` if there is none that its program knows.
    pub(super) fn call(&mut self, rng: &mut Rng, server: ServerInfo) -> Option<Call> {
        let Some(alone) = self.alone else { return Some(self.call_groups(rng, server)) };
        let (has_new, pair) = (self.have_new_commands(), self.calls % self.workload.pairs);
        if has_new && rng.chance(1, 2) {
            // Few of these are writes, because writes without an answer make the history hard to check.
            loop {
                let command = self.command_for_one_cluster(rng, alone, pair, server.level);
                if command.is_read() || self.stage == Stage::LastWrites || rng.chance(1, 10) {
                    self.calls += 1;
                    return Some(self.begin(vec![(pair, command)]));
                }
            }
        }
        let can_send = |it: &Repeater| match &it.call {
            Some(call) if it.copies_left > 0 => call.command.level() <= server.level,
            _ => has_new,
        };
        let index = if has_new {
            Some(rng.below(self.repeaters.len() as u64) as usize)
        } else {
            self.repeaters.iter().position(can_send)
        };
        let index = index.filter(|index| can_send(&self.repeaters[*index]))?;
        if self.repeaters[index].copies_left == 0 {
            let command = self.command_for_one_cluster(rng, alone, pair, server.level);
            self.calls += 1;
            let call = self.begin(vec![(pair, command)]);
            self.repeaters[index].begin(rng, call, server.writes, u32::MAX);
        }
        Some(self.repeaters[index].next_copy())
    }

    fn command_for_one_cluster(
        &self,
        rng: &mut Rng,
        workload: gateway_cluster::Workload,
        pair: usize,
        level: u16,
    ) -> Command {
        let (number, keys) = (self.calls, &keys_of(pair));
        if self.stage == Stage::LastWrites {
            // With equal values, it hardly matters for the check which of them took effect.
            Command::Put { key: keys[0].clone(), value: "last".into() }
        } else if workload.is_varied && uncertain_writes(&self.pairs[pair]) > MAX_UNCERTAIN {
            commands::read_both(keys)
        } else if workload.keys_expire && level > 0 && rng.chance(1, 3) {
            commands::expiring(rng, number, keys)
        } else if workload.is_varied && rng.chance(1, 4) {
            commands::varied(rng, number, keys)
        } else {
            commands::random(rng, number, keys)
        }
    }

    fn call_groups(&mut self, rng: &mut Rng, server: ServerInfo) -> Call {
        self.calls += 1;
        let (pair, number, is_plain) = (self.pick_pair(rng), self.calls, self.workload.is_plain);
        let random = |rng: &mut Rng, pair| {
            (pair, commands::for_groups(rng, number, &keys_of(pair), is_plain))
        };
        let of_all = |command, kind| Call { command, once: None, kind };
        let count = match if is_plain { u64::MAX } else { rng.below(40) } {
            0..10 => {
                let index = rng.below(self.repeaters.len() as u64) as usize;
                if self.repeaters[index].copies_left == 0 {
                    let call =
                        self.begin((0..rng.between(1..3)).map(|_| random(rng, pair)).collect());
                    self.repeaters[index].begin(rng, call, server.writes, MAX_COPIES);
                }
                return self.repeaters[index].next_copy();
            }
            10..14 => return self.watch_or_write(pair),
            14..17 => return of_all(Command::Count, Kind::Count),
            // The order of the keys changes with the first group.
            17 if server.has_groups => {
                let limit = rng.between(1..4) as u32 + self.first_keys.len() as u32 / 6;
                return of_all(Command::Scan { after: None, limit }, Kind::Scan(Vec::new()));
            }
            18 if self.workload.clears && self.clears.len() < MAX_CLEARS => {
                self.clock += 1;
                self.clears.push(Operation::open(self.clock, Op::Clear, self.clock));
                return of_all(Command::Clear, Kind::Clear(self.clears.len() - 1));
            }
            19..30 => rng.between(2..6),
            _ => 1,
        };
        let mut commands = vec![random(rng, pair)];
        for _ in 1..count {
            let pair = self.pick_pair(rng);
            commands.push(random(rng, pair));
        }
        self.begin(commands)
    }

    /// Returns a command that reads all pairs.
    pub(super) fn read_all(&mut self) -> Call {
        let get = |pair| keys_of(pair).map(|key| (pair, Command::Get { key }));
        self.begin((0..self.pairs.len()).flat_map(get).collect())
    }

    fn pick_pair(&mut self, rng: &mut Rng) -> usize {
        let pair = &mut self.in_use[rng.below(self.workload.pairs as u64) as usize];
        let history = &self.pairs[*pair];
        if history.len() >= MAX_OPERATIONS || uncertain_writes(history) >= MAX_UNCERTAIN {
            *pair = self.pairs.len();
            self.pairs.push(Vec::new());
        }
        *pair
    }

    /// Adds an operation to the history of a pair, and returns its place.
    fn record(&mut self, pair: usize, op: impl FnOnce(u64) -> Op) -> usize {
        self.clock += 1;
        self.pairs[pair].push(Operation::open(self.clock, op(self.clock), self.clock));
        self.pairs[pair].len() - 1
    }

    /// Makes one request of some commands, each with its pair.
    fn begin(&mut self, commands: Vec<(usize, Command)>) -> Call {
        if let [(_, scan @ Command::Scan { .. })] = &commands[..] {
            self.clock += 1;
            return Call { command: scan.clone(), once: None, kind: Kind::AtomicScan(self.clock) };
        }
        let mut parts = LiteMap::<usize, (usize, Vec<usize>)>::new();
        for (place, (pair, _)) in commands.iter().enumerate() {
            parts.entry(*pair).or_default().1.push(place);
        }
        for (pair, (operation, places)) in &mut parts {
            let own = places.iter().map(|it| commands[*it].1.clone()).collect();
            *operation = self.record(*pair, |number| Op::Commands(number, own));
        }
        let mut sent: Vec<_> = commands.into_iter().map(|(_, command)| command).collect();
        let command = if sent.len() == 1 { sent.remove(0) } else { Command::All(sent) };
        Call { command, once: None, kind: Kind::Pairs(parts) }
    }

    /// Returns a transaction on a watched key, or else watches one.
    fn watch_or_write(&mut self, pair: usize) -> Call {
        let (pair, operation, command) = if let Some((pair, watch, version)) = self.watched.pop() {
            let [key, _] = keys_of(pair);
            let then = vec![Command::Append { key: key.clone(), value: "w".into() }];
            let operation = self.record(pair, |_| Op::When(watch, Command::All(then.clone())));
            let (expected, versions, stamp) = (Vec::new(), vec![(key, version)], Stamp::default());
            (pair, operation, Command::When { expected, versions, then, stamp })
        } else {
            let [key, _] = keys_of(pair);
            (pair, self.record(pair, Op::Watch), Command::Watch { key })
        };
        let parts = LiteMap::from_sorted_store_unchecked(vec![(pair, (operation, vec![0]))]);
        Call { command, once: None, kind: Kind::Pairs(parts) }
    }
}

impl Repeater {
    /// Gives a new command its number. A new session begins with the count `writes`.
    fn begin(&mut self, rng: &mut Rng, call: Call, writes: u64, copies: u32) {
        let (session, seq) = self.session.unwrap_or_else(|| {
            (SessionId { client: ClientId::random(rng), since: writes }, Seq::default())
        });
        self.session = Some((session, seq.next()));
        self.call = Some(Call { once: self.session, ..call });
        (self.copies_sent, self.copies_left) = (0, copies);
    }

    fn next_copy(&mut self) -> Call {
        (self.copies_sent, self.copies_left) = (self.copies_sent + 1, self.copies_left - 1);
        self.call.clone().expect("it has a command")
    }
}
