//! One server of the system. The result of a step depends only on the server and the event.
//!
//! Every step gets the same random numbers. The clock shows the server's next wakeup time. For a timeout
//! it shows a time one hour later, so that all timers have expired. Therefore servers that differ only
//! in their timers can count as equal.

use super::Explored;
use super::interner::Interner;
use super::members::Edit;
use super::network::Envelope;
use super::properties::Observation;
use harness::panics::catch_panic;
use harness::{Outcome, ensure, fail};
use labrpc::{Context, Disk, Instant, NodeId, Notes, Persister, Rng};
use raft::{Applied, Config, Consensus, Index};
use std::ops::Range;
use std::time::Duration;

/// Longer than any timer of a server.
const LONG: Duration = Duration::from_secs(3600);

/// A running server with its disk and its service.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Server<C> {
    pub me: NodeId,
    pub raft: C,
    /// The disk between steps, when all writes are durable.
    pub disk: Disk,
    /// The state of the service: the commands that it has applied, one byte each.
    pub applied: Vec<u8>,
}

/// An event at a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Event {
    /// The message in the [`Envelope`] with this number arrives.
    Message(u32),
    /// All timers expire.
    Timeout,
    /// A client proposes this command.
    Propose(u8),
    /// The leader changes the list, in an entry with this command.
    Change(u8, Edit),
    /// The service takes a snapshot of all that it has applied.
    Snapshot,
    /// The server crashes between two steps and restarts.
    Crash,
    /// The server loses its disk between two steps, and takes part again with a new one.
    LoseDisk,
}

/// The result of a step.
pub(crate) struct Step<C: Consensus> {
    /// The server after the step.
    pub server: Server<C>,
    /// The part of that server's state on which the properties depend.
    pub observation: Observation,
    /// The messages sent in the step.
    pub sent: Vec<(NodeId, C::Message)>,
    /// The disk before each write of the step.
    pub partial_disks: Vec<Disk>,
}

impl<C: Explored> Server<C> {
    /// Starts a server from a disk.
    pub(crate) fn boot(
        me: NodeId,
        peers: &[NodeId],
        disk: Disk,
        notes: &mut Notes,
    ) -> Outcome<Step<C>> {
        catch_panic(|| {
            let mut disk = RecordingDisk { disk, before_writes: Vec::new() };
            let mut sent = Vec::new();
            let mut rng = Rng::new(0);
            let mut cx = Context::new(me, Instant::ZERO, &mut rng, &mut disk, &mut sent, notes);
            let raft = C::boot(&mut cx, peers, Config::default());
            Self { me, raft, disk: Disk::default(), applied: Vec::new() }.finish_step(disk, sent)
        })
    }

    /// Handles an event. A panic is returned as a failure.
    pub(crate) fn step(
        &self,
        peers: &[NodeId],
        envelopes: &Interner<Envelope<C::Message>>,
        event: Event,
        notes: &mut Notes,
    ) -> Outcome<Step<C>> {
        match event {
            Event::Crash => return Self::boot(self.me, peers, self.disk.clone(), notes),
            Event::LoseDisk => {
                let mut disk = Disk::default();
                raft::prepare_to_rejoin(&mut disk);
                return Self::boot(self.me, peers, disk, notes);
            }
            _ => {}
        }
        catch_panic(|| {
            let mut server = self.clone();
            let mut disk = RecordingDisk { disk: self.disk.clone(), before_writes: Vec::new() };
            let mut sent = Vec::new();
            let due = self.raft.next_wakeup().unwrap_or(Instant::ZERO);
            let now = if matches!(event, Event::Timeout) { due + LONG } else { due };
            let mut rng = Rng::new(0);
            let mut cx = Context::new(self.me, now, &mut rng, &mut disk, &mut sent, notes);
            let raft = &mut server.raft;
            match event {
                Event::Message(number) => {
                    let Envelope { from, message, .. } = envelopes.get(number);
                    raft.on_message(&mut cx, *from, message.clone());
                }
                Event::Timeout => raft.on_wakeup(&mut cx),
                Event::Propose(command) => {
                    // The log shows whether the proposal was accepted.
                    let _ = raft.propose(&mut cx, &[command]);
                }
                Event::Change(command, edit) => {
                    let version = raft.members(raft.status().last.index).map_or(0, |it| it.version);
                    let _ = raft.change(&mut cx, version, &edit.into(), &[command]);
                }
                Event::Snapshot => {
                    let upto = Index::new(self.applied.len() as u64);
                    raft.snapshot(&mut cx, upto, &self.applied);
                }
                Event::Crash | Event::LoseDisk => unreachable!("handled above"),
            }
            server.finish_step(disk, sent)
        })
    }

    /// Applies all commands that are ready and ends the step.
    fn finish_step(
        mut self,
        disk: RecordingDisk,
        sent: Vec<(NodeId, C::Message)>,
    ) -> Outcome<Step<C>> {
        let RecordingDisk { disk, before_writes: partial_disks } = disk;
        self.disk = disk;
        let me = self.me;
        while let Some(applied) = self.raft.next_applied(&self.disk) {
            let last = match applied {
                Applied::Command { id, command } => {
                    let &[command] = command else {
                        fail!(
                            "state machine safety",
                            "{me} applied a command that was not proposed"
                        )
                    };
                    self.applied.push(command);
                    id.index
                }
                Applied::Snapshot { last, state } => {
                    ensure!(
                        state.len() > self.applied.len(),
                        "in-order apply",
                        "{me} applied a snapshot up to {last} after entry {}",
                        self.applied.len()
                    );
                    self.applied = state.to_vec();
                    last.index
                }
            };
            let expected = self.applied.len();
            ensure!(
                last.get() == expected as u64,
                "in-order apply",
                "{me} applied entry {last} instead of entry {expected}"
            );
        }
        // This calls methods of the server, which may panic, so it must happen here, within
        // `catch_panic`.
        let observation = Observation::of(&self);
        Ok(Step { server: self, observation, sent, partial_disks })
    }
}

/// A disk that keeps a copy of itself before each write.
struct RecordingDisk {
    disk: Disk,
    before_writes: Vec<Disk>,
}

impl RecordingDisk {
    fn write(&mut self, write: impl FnOnce(&mut Disk)) {
        self.before_writes.push(self.disk.clone());
        write(&mut self.disk);
    }
}

impl Persister for RecordingDisk {
    fn state(&self) -> &[u8] {
        self.disk.state()
    }
    fn save_state(&mut self, bytes: &[u8]) {
        self.write(|disk| disk.save_state(bytes));
    }
    fn snapshot(&self) -> &[u8] {
        self.disk.snapshot()
    }
    fn save_snapshot(&mut self, bytes: &[u8]) {
        self.write(|disk| disk.save_snapshot(bytes));
    }
    fn log(&self) -> Range<u64> {
        self.disk.log()
    }
    fn record(&self, index: u64) -> &[u8] {
        self.disk.record(index)
    }
    fn append(&mut self, index: u64, record: &[u8]) {
        self.write(|disk| disk.append(index, record));
    }
    fn truncate(&mut self, from: u64) {
        self.write(|disk| disk.truncate(from));
    }
    fn trim(&mut self, below: u64) {
        self.write(|disk| disk.trim(below));
    }
    fn raft_state_bytes(&self) -> usize {
        self.disk.raft_state_bytes()
    }
}
