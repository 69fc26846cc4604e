//! Makes a [`Hosted`] service of a [`Machine`].

mod snapshot;

pub(crate) use snapshot::FrozenService;

use super::cursors::Cursors;
use super::digests::OwnDigests;
use super::machine::{At, Machine};
use super::ops::{Op, Reply, decode_op};
use super::request_id::identify;
use crate::state::check::reload;
use crate::state::frozen::Garbage;
use kvraft::rsm::{ClusterClock, Outcome, Sessions, Stamp};
use kvraft_engine::{Hosted, Identity};
use raft::Index;
use snapshot::Snapshots;
use std::fmt;
use std::time::Duration;

/// While there is a deadline, the log gets the time this often. The next leader goes on from there.
const TICK_INTERVAL: Duration = Duration::from_millis(900);

/// The pause before `expire` is called again for a deadline that it has left.
const EXPIRE_PAUSE: Duration = Duration::from_millis(10);

/// What an operation is taken to cost beside its own bytes, because it may copy rows of tables. So a
/// server that catches up applies fewer than a thousand in one step.
const EXTRA_BYTES: usize = 1 << 10;

/// How many rows one piece of [work](MachineService::work) frees.
const ROWS_FREED: usize = 4_000;

/// What all servers agree on, beside the machine.
#[derive(Clone, Default)]
struct Position {
    /// The index of the latest operation.
    index: u64,
    clock: ClusterClock,
    level: u16,
    /// `None` until the cluster uses format 2.
    cursors: Option<Cursors>,
}

pub(crate) struct MachineService<M> {
    pub machine: M,
    position: Position,
    /// What the machine has said after its last change.
    deadline: Option<Duration>,
    /// Grows whenever the machine or the cursors may have changed.
    pub changes: u64,
    /// Whether the machine has neither done an operation nor come from a snapshot.
    pub is_unused: bool,
    fault: Option<String>,
    pub digests: OwnDigests,
    pub snapshots: Snapshots,
    garbage: Garbage,
}

impl<M: Machine> MachineService<M> {
    /// Begins with what a snapshot keeps of a machine.
    ///
    /// # Errors
    /// If the machine can't be saved and loaded, or would change.
    pub(crate) fn new(machine: M) -> Result<Self, String> {
        let loaded = reload(&machine)
            .map_err(|why| format!("the initial state can't be saved and loaded: {why}"))?;
        drop(machine);
        let mut service = Self::at(loaded, Position::default());
        service.digests.set_initial(&service.machine);
        Ok(service)
    }

    fn at(machine: M, position: Position) -> Self {
        Self {
            deadline: machine.deadline(),
            machine,
            position,
            changes: 0,
            is_unused: true,
            fault: None,
            digests: OwnDigests::default(),
            snapshots: Snapshots::default(),
            garbage: Garbage::default(),
        }
    }

    /// Returns where and when the latest operation was done.
    pub(crate) fn now(&self) -> At {
        At::new(self.position.index, self.position.clock.now()).with_level(self.position.level)
    }

    /// Returns the state of the feeds, or `None` until the cluster uses format 2.
    pub(crate) fn cursors(&self) -> Option<&Cursors> {
        self.position.cursors.as_ref()
    }

    /// Returns whether the machine has had a table since this server started.
    pub(crate) fn has_tables(&self) -> bool {
        self.digests.has_tables || self.snapshots.has_tables
    }

    /// Begins to hash the present state, unless that is done or under way.
    pub(crate) fn hash_state(&mut self) {
        if !self.snapshots.is_loading() {
            self.digests.on_idle(&self.machine, self.position.index, self.changes);
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        self.digests.is_hashing() || !self.garbage.is_empty()
    }

    /// Hashes and frees rows, for about a millisecond.
    pub(crate) fn work(&mut self) {
        self.digests.work::<M>(&mut self.garbage);
        self.garbage.release(ROWS_FREED);
    }

    /// Moves the clock to the stamp of an entry, and lets the machine handle a deadline that has
    /// come.
    fn advance(&mut self, stamp: Stamp) {
        let before = self.position.clock.now();
        let now = self.position.clock.advance(stamp);
        if let Some(rank) = self.digests.rank_of_round(before, now) {
            let index = self.position.index.saturating_sub(1);
            self.digests.on_round(&self.machine, index, self.changes, rank, &mut self.garbage);
        }
        if self.deadline.is_some_and(|it| it <= now) {
            self.machine.expire(self.now());
            self.on_change();
        }
    }

    fn raise_level(&mut self, level: u16) {
        while self.position.level < level {
            self.position.level += 1;
            self.machine.upgrade(self.now());
            self.on_change();
        }
    }

    fn apply_to_machine(&mut self, op: &[u8], stamp: Stamp, level: u16) -> Reply {
        let op = match decode_op::<M>(op) {
            Ok(op) => op,
            // The leader could decode it, so other servers apply it. This server's state would
            // differ from theirs, so the fault stops it.
            Err(why) => {
                self.fault = Some(why.clone());
                return Reply::BadOperation(why);
            }
        };
        self.advance(stamp);
        self.raise_level(level);
        self.is_unused = false;
        let reply = self.machine.apply(&op, self.now());
        self.on_change();
        self.digests.on_reply(self.position.index, &reply);
        Reply::of(&reply)
    }

    fn apply_to_cursors(&mut self, op: &Op) -> Reply {
        self.changes += 1;
        match (op, &mut self.position.cursors) {
            (Op::UseFormat2, cursors @ None) => *cursors = Some(Cursors::default()),
            (Op::Fence { term, time_of_day }, Some(cursors)) => cursors.fence(*term, *time_of_day),
            (Op::MoveCursor(change), Some(cursors)) => {
                let is_leader = cursors.move_cursor(change);
                if !is_leader {
                    return Reply::NotLeader;
                }
            }
            _ => {}
        }
        Reply::Index(self.position.index)
    }

    fn on_change(&mut self) {
        self.deadline = self.machine.deadline();
        self.changes += 1;
    }
}

/// Only the initial state is cloned, and `new` has checked it.
impl<M: Machine> Clone for MachineService<M> {
    fn clone(&self) -> Self {
        let machine = reload(&self.machine).expect("the initial state can be loaded");
        let mut clone = Self::at(machine, self.position.clone());
        clone.digests.set_initial(&clone.machine);
        clone
    }
}

impl<M> fmt::Debug for MachineService<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the state after entry {}", self.position.index)
    }
}

impl<M: Machine> Hosted for MachineService<M> {
    type Op = Op;
    type Reply = Reply;

    fn identify(op: &Op) -> Option<Identity<Reply>> {
        identify::<M>(op)
    }

    fn state_level(&mut self) -> Option<&mut u16> {
        Some(&mut self.position.level)
    }

    fn save_error(&self) -> Option<&str> {
        self.snapshots.error()
    }

    fn apply(&mut self, op: &Op) -> Outcome<Reply> {
        Outcome::Done(match op {
            Op::ReadIndex => Reply::Index(self.position.index),
            Op::Tick(stamp) => {
                self.advance(*stamp);
                Reply::Index(self.position.index)
            }
            // Version 0.4.0 ignores this entry, so it must not move the clock.
            Op::Apply { level, op, .. } if op.is_empty() => {
                self.raise_level(*level);
                Reply::NotLeader
            }
            // The leader that puts an operation into the log stamps it with its term.
            Op::Apply { stamp, term: Some(term), .. } if *term != stamp.term().get() => {
                Reply::NotLeader
            }
            Op::Apply { stamp, level, op, .. } => self.apply_to_machine(op, *stamp, *level),
            Op::UseFormat2 | Op::Fence { .. } | Op::MoveCursor(_) => self.apply_to_cursors(op),
        })
    }

    fn on_entry(&mut self, index: Index) {
        self.position.index = index.get();
    }

    fn fault(&self) -> Option<&str> {
        if self.snapshots.is_loading() { Some("rows are missing") } else { self.fault.as_deref() }
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<Reply>> {
        None
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::ReadIndex)
    }

    fn is_idempotent(op: &Op) -> bool {
        matches!(op, Op::Tick(_) | Op::UseFormat2 | Op::Fence { .. })
    }

    fn stamp(&self, op: &mut Op, now: Stamp) {
        if let Op::Tick(stamp) | Op::Apply { stamp, .. } = op {
            *stamp = now;
        }
    }

    fn time_left(&self, now: Stamp) -> Option<Duration> {
        let (deadline, clock) = (self.deadline?, &self.position.clock);
        // The machine knows only the time of the last entry. The next tick counts from there.
        let logged = clock.now();
        let pause = if deadline > logged { deadline.saturating_sub(logged) } else { EXPIRE_PAUSE };
        let elapsed = clock.at(now).saturating_sub(logged);
        Some(pause.min(TICK_INTERVAL).saturating_sub(elapsed))
    }

    fn tick() -> Option<Op> {
        Some(Op::Tick(Stamp::default()))
    }

    fn sees_expired(&self, _: &Op, now: Stamp) -> bool {
        self.deadline.is_some_and(|it| it <= self.position.clock.at(now))
    }

    fn extra_bytes(_: &Op) -> usize {
        EXTRA_BYTES
    }

    fn level(&self) -> u16 {
        M::LEVEL
    }

    fn needs(op: &Op) -> u16 {
        if let Op::Apply { level, .. } = op { *level } else { 0 }
    }

    fn without_room(&self, op: &Op) -> Option<Reply> {
        let op = decode_op::<M>(op.of_machine()?).ok()?;
        if M::frees_space(&op) { None } else { Some(Reply::NoRoom) }
    }

    fn refuses(&self, op: &Op) -> Option<Reply> {
        // The sender may not know yet that this server has gone back to an earlier program. Such an
        // operation waits for its level.
        if Self::needs(op) > M::LEVEL {
            return None;
        }
        let why = decode_op::<M>(op.of_machine()?).err()?;
        Some(Reply::BadOperation(format!(
            "the leader's program can't read it: {why}. A new operation needs a `Machine::level`"
        )))
    }

    /// Real and simulated servers only save in parts.
    fn save(&self) -> Vec<u8> {
        self.save_whole()
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.load_part(state, true)
    }

    fn first_part(&mut self) -> Vec<u8> {
        self.save_first_part()
    }

    fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        self.snapshots.next_part(min_bytes)
    }

    fn load_part(&mut self, part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        if is_first { self.load_first_part(part) } else { self.load_rows(part) }
    }

    /// The service checks each part itself, without a second copy of the state.
    fn checks_encoding() -> bool {
        false
    }

    fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        snapshot::for_new_cluster(first_part)
    }
}
