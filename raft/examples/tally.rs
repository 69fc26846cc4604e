//! Replicates a counter with `raft` as the only dependency: snapshots, reads, a new server, a
//! leadership transfer and a removal. `docs/embed/RAFT.md` explains the code.
//!
//! `cargo run -p raft --example tally`. The clock, the network and the disks are in memory.

use raft::labgob::{decode, encode};
use raft::labrpc::{Context, Disk, Instant, NodeId, Notes, Persister, Rng};
use raft::{Applied, Change, ChangeError, Config, Consensus, Index, LogId, Message, Raft, ReadId};
use std::collections::BTreeMap;
use std::time::Duration;

const FIRST_SERVERS: [NodeId; 3] = [NodeId::new(10), NodeId::new(20), NodeId::new(30)];

/// A sender, a receiver and an encoded message.
type Packet = (NodeId, NodeId, Vec<u8>);

/// What a server lends to its `Raft` in each call.
struct Driver {
    me: NodeId,
    now: Instant,
    rng: Rng,
    disk: Disk,
    outbox: Vec<(NodeId, Message)>,
    notes: Notes,
}

impl Driver {
    fn cx(&mut self) -> Context<'_, Message> {
        let Self { me, now, rng, disk, outbox, notes } = self;
        Context::new(*me, *now, rng, disk, outbox, notes)
    }
}

struct Server {
    raft: Raft,
    driver: Driver,
    /// The replicated state: the sum of the bytes of all commands.
    total: u64,
    applied: Index,
    answers: BTreeMap<ReadId, Option<u64>>,
}

impl Server {
    fn boot(me: NodeId, now: Instant, disk: Disk) -> Self {
        let rng = Rng::new(me.index() as u64);
        let mut driver = Driver { me, now, rng, disk, outbox: Vec::new(), notes: Notes::off() };
        let config = Config { pre_vote: true, check_quorum: true, ..Config::default() };
        let peers = if FIRST_SERVERS.contains(&me) { &FIRST_SERVERS[..] } else { &[] };
        let raft = Raft::boot(&mut driver.cx(), peers, config);
        Self { raft, driver, total: 0, applied: Index::BEFORE_FIRST, answers: BTreeMap::new() }
    }

    fn step(&mut self, now: Instant, inbox: &[Packet], network: &mut Vec<Packet>) {
        let Self { raft, driver, .. } = self;
        driver.now = now;
        for (from, to, bytes) in inbox {
            if *to == driver.me
                && let Ok(message) = Message::decode(bytes)
            {
                raft.on_message(&mut driver.cx(), *from, message);
            }
        }
        if raft.next_wakeup().is_some_and(|at| at <= now) {
            raft.on_wakeup(&mut driver.cx());
        }
        let status = raft.status();
        if status.is_leader && status.last.term < status.term {
            raft.propose(&mut driver.cx(), b"").expect("a leader takes its first command");
        }
        // Sync a real disk here.
        for (to, message) in driver.outbox.drain(..) {
            network.push((driver.me, to, message.encode()));
        }
        self.apply();
        self.answer_reads();
        self.maybe_snapshot();
    }

    fn apply(&mut self) {
        while let Some(applied) = self.raft.next_applied(&self.driver.disk) {
            match applied {
                Applied::Command { id, command } => {
                    self.total += command.iter().copied().map(u64::from).sum::<u64>();
                    self.applied = id.index;
                }
                Applied::Snapshot { last, state } => {
                    self.total = decode(state).expect("a server has encoded it");
                    self.applied = last.index;
                }
            }
        }
    }

    fn answer_reads(&mut self) {
        while let Some((read, result)) = self.raft.next_read() {
            // All committed entries are applied, so the state is at least as late as the read.
            self.answers.insert(read, result.is_ok().then_some(self.total));
        }
    }

    fn maybe_snapshot(&mut self) {
        let log_start = self.driver.disk.log().start;
        if self.applied.get() >= log_start + 50 {
            let state = encode(&self.total);
            self.raft.snapshot(&mut self.driver.cx(), self.applied, &state);
        }
    }

    fn try_change(&mut self, change: &Change) -> Result<LogId, ChangeError> {
        let latest = self.raft.members(self.raft.status().last.index);
        let version = latest.map_or(0, |members| members.version);
        self.raft.change(&mut self.driver.cx(), version, change, b"")
    }
}

struct Cluster {
    servers: BTreeMap<NodeId, Server>,
    network: Vec<Packet>,
    now: Instant,
}

impl Cluster {
    fn boot(&mut self, id: NodeId, disk: Disk) {
        self.servers.insert(id, Server::boot(id, self.now, disk));
    }

    /// Runs all servers until `check` returns a value.
    fn wait<T>(&mut self, mut check: impl FnMut(&mut Self) -> Option<T>) -> T {
        for _ in 0..1_000 {
            if let Some(value) = check(self) {
                return value;
            }
            self.now = self.now + Duration::from_millis(10);
            let inbox = std::mem::take(&mut self.network);
            for server in self.servers.values_mut() {
                server.step(self.now, &inbox, &mut self.network);
            }
        }
        panic!("no result within ten simulated seconds");
    }

    fn leader(&mut self) -> Option<&mut Server> {
        self.servers.values_mut().find(|server| server.raft.status().is_leader)
    }

    fn read(&mut self) -> Option<u64> {
        let (id, read) = self.wait(|cluster| {
            let Server { raft, driver, .. } = cluster.leader()?;
            Some((driver.me, raft.read(&mut driver.cx())?.ok()?))
        });
        self.wait(|cluster| cluster.servers.get_mut(&id)?.answers.remove(&read))
    }

    /// Repeats a change until the leader accepts it, and waits until that leader applies it.
    fn change(&mut self, change: &Change) -> raft::Members {
        let id = self.wait(|cluster| cluster.leader()?.try_change(change).ok());
        self.wait(|cluster| {
            let leader = cluster.leader().filter(|leader| leader.applied >= id.index)?;
            assert_eq!(leader.raft.status().term, id.term, "a later leader may have replaced it");
            leader.raft.members(id.index).cloned()
        })
    }
}

#[cfg_attr(test, test)]
fn main() {
    let mut cluster = Cluster { servers: BTreeMap::new(), network: Vec::new(), now: Instant::ZERO };
    for id in FIRST_SERVERS {
        cluster.boot(id, Disk::default());
    }
    let mut last = Index::BEFORE_FIRST;
    for _ in 0..100 {
        last = cluster.wait(|cluster| {
            let Server { raft, driver, .. } = cluster.leader()?;
            Some(raft.propose(&mut driver.cx(), &[2]).ok()?.index)
        });
    }
    cluster.wait(|cluster| cluster.leader().filter(|it| it.applied >= last).map(drop));
    assert_eq!(cluster.read(), Some(200));

    // A new server replaces the leader. It gets the state as a snapshot.
    let new = cluster.change(&Change::AddLearner { note: "10.0.0.4:7000".into() }).highest;
    cluster.boot(new, Disk::default());
    cluster.change(&Change::Promote(new));

    let Server { raft, driver, .. } = cluster.leader().expect("it has just made a change");
    let old = driver.me;
    raft.transfer_leadership(&mut driver.cx(), new).expect("it leads, and `new` votes");
    cluster.wait(|cluster| cluster.servers[&new].raft.status().is_leader.then_some(()));

    cluster.change(&Change::Remove(old));
    cluster.wait(|cluster| cluster.servers[&old].raft.is_removed().then_some(()));
    cluster.servers.remove(&old);

    // All servers restart, and keep only their disks.
    for (id, server) in std::mem::take(&mut cluster.servers) {
        cluster.boot(id, server.driver.disk);
    }
    assert_eq!(cluster.read(), Some(200));
    println!("{new} has replaced {old}, and the total is 200 after a restart of all servers");
}
