//! The disk of a node: what survives a crash.

mod equality;
mod syncs;

use crate::parts::Parts;
use crate::records::Records;
use std::borrow::Cow;
use std::mem;
use std::ops::Range;
use syncs::Syncs;

/// Stores the data of a state machine, as bytes.
///
/// The data is a small *state*, a *snapshot*, and a *log* of numbered records. State and snapshot are
/// always replaced as a whole. Records are appended to the log one by one, without writing the whole
/// log again.
///
/// Each write is atomic. The state machine runs in steps, and handles one event in each. All writes
/// of a step become durable after the step, before its messages leave. A crash can interrupt a step
/// **between any two writes**, so a process must be able to boot from every prefix of a step's
/// writes.
///
/// ```
/// use labrpc::{Disk, Persister};
/// let mut disk = Disk::default();
/// disk.save_state(b"term 3, voted for n1");
/// disk.append(1, b"x = 1");
/// disk.append(2, b"x = 2");
/// disk.append(2, b"x = 3"); // replaces record 2 and drops all after it
/// assert_eq!((disk.log(), disk.record(2)), (1..3, &b"x = 3"[..]));
/// disk.trim(2);
/// assert_eq!(disk.log(), 2..3);
/// assert_eq!(disk.raft_state_bytes(), 20 + 5);
/// ```
pub trait Persister {
    /// Returns the last saved state; empty on a new disk.
    #[doc(alias = "ReadRaftState")]
    fn state(&self) -> &[u8];

    /// Replaces the state.
    #[doc(alias = "SaveRaftState")]
    fn save_state(&mut self, bytes: &[u8]);

    /// Returns the last saved snapshot; empty on a new disk.
    #[doc(alias = "ReadSnapshot")]
    fn snapshot(&self) -> &[u8];

    /// Replaces the snapshot. Doesn't change the log.
    #[doc(alias = "SaveStateAndSnapshot")]
    fn save_snapshot(&mut self, bytes: &[u8]);

    /// Returns the indexes of the records in the log; `1..1` on a new disk.
    fn log(&self) -> Range<u64>;

    /// Returns the record at `index`.
    ///
    /// # Panics
    /// If `index` is not in [`log`](Persister::log).
    fn record(&self, index: u64) -> &[u8];

    /// Drops all records from `index` on, then appends `record` at `index`. An empty log can start
    /// at any index.
    ///
    /// # Panics
    /// If this would leave a gap in the log.
    fn append(&mut self, index: u64, record: &[u8]);

    /// Drops all records from `from` on, if there are any.
    fn truncate(&mut self, from: u64);

    /// Drops all records before `below`. If `below` is past the end, the log is then empty and
    /// starts at `below`.
    fn trim(&mut self, below: u64);

    /// Returns the size of the state and all records in bytes. The labs limit this size with
    /// `maxraftstate`.
    #[doc(alias = "RaftStateSize")]
    fn raft_state_bytes(&self) -> usize;

    /// Returns false if the disk is nearly full: only a reserve is left. A process should then take
    /// a snapshot, trim its log, and refuse work that needs more space.
    #[doc(alias = "free space")]
    fn has_room(&self) -> bool {
        true
    }

    /// Returns how many bytes of records the log can take now. The rest of the disk's reserve is for what can't
    /// wait, such as a vote. There is no limit while the disk [has room](Persister::has_room).
    fn space(&self) -> usize {
        usize::MAX
    }

    /// Saves a part of a state that is too large for one step. `set` identifies the parts that
    /// belong together, and `number` the part within its set.
    ///
    /// **A crash can lose any part** that was saved after the last
    /// [`save_snapshot`](Persister::save_snapshot). A durable snapshot makes all earlier parts
    /// durable. So save the parts first, and then a snapshot that refers to them.
    ///
    /// # Panics
    /// If this disk can't save parts, which is the default.
    fn save_part(&mut self, set: u64, number: u32, part: &[u8]) {
        panic!("part {number} of {set:x} ({} bytes): this disk can't save parts", part.len());
    }

    /// Returns how many bytes are free on the disk, or the highest number if that isn't known. It is only for people: a
    /// recording doesn't have it.
    #[doc(hidden)]
    fn free_bytes(&self) -> u64 {
        u64::MAX
    }

    /// Returns the length of the longest command after which the disk may still have room. A
    /// recording doesn't have it.
    #[doc(hidden)]
    fn max_command(&self) -> u64 {
        u64::MAX
    }

    /// Says about how many bytes all parts of a set will have. A full disk can then tell whether they would fit into its
    /// reserve.
    #[doc(hidden)]
    fn expect_parts(&mut self, set: u64, bytes: u64) {
        let _ = (set, bytes);
    }

    /// Returns a saved part, or `None` if there is no such part or it is damaged.
    fn part(&self, set: u64, number: u32) -> Option<Cow<'_, [u8]>> {
        let _ = (set, number);
        None
    }

    /// Deletes all parts except those of the given sets.
    fn keep_parts(&mut self, sets: &[u64]) {
        let _ = sets;
    }

    /// Lets a real disk remove the bytes of all dropped records and parts from its files, soon
    /// after this step. That changes nothing that a process can read, and a crash can interrupt it.
    /// A wrapper of a disk must pass this on.
    fn erase(&mut self) {}

    /// Returns how many parts are still being written. [`save_snapshot`](Persister::save_snapshot)
    /// would have to wait for them, so call it when there are none.
    fn parts_in_progress(&self) -> usize {
        0
    }

    /// Returns the level that a program needs to use this disk: 0, unless it was [raised](Persister::raise_level).
    fn level(&self) -> u16 {
        0
    }

    /// Makes all programs refuse this disk that don't know levels, or only lower ones: they would overlook what later
    /// versions have written. This is durable at once. If the disk can't do it, which is the default,
    /// [`level`](Persister::level) stays as it is.
    fn raise_level(&mut self, level: u16) {
        let _ = level;
    }

    /// Returns the index of the first record that may not be durable, if the process takes
    /// [steps during syncs](crate::Process::steps_during_sync). Otherwise returns `None`, which is
    /// the default. A wrapper of a disk must pass this on.
    fn durable_end(&self) -> Option<u64> {
        None
    }

    /// Returns whether the last saved state is known to be durable. That is never so without a
    /// [`durable_end`](Persister::durable_end). A wrapper of a disk must pass this on.
    fn is_state_durable(&self) -> bool {
        false
    }
}

/// Summarises what the last step wrote, so that tests can check only the data that has changed.
///
/// ```
/// use labrpc::{Network, Persister, World, Writes};
/// let mut world = World::new(1, Network::reliable());
/// let node = world.add(|_| ());
/// world.poke(node, |(), cx| {
///     cx.disk.append(1, b"a");
///     cx.disk.append(2, b"b");
/// });
/// assert_eq!(
///     world.disk(node).writes(),
///     Writes { count: 2, snapshot: false, log_from: Some(1) },
/// );
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Writes {
    /// The number of write calls, including those that changed nothing.
    pub count: u32,
    /// Whether the snapshot was replaced.
    pub snapshot: bool,
    /// The lowest index passed to [`append`](Persister::append) or
    /// [`truncate`](Persister::truncate), or `None` if neither was called.
    pub log_from: Option<u64>,
}

/// The disk of a simulated node, in memory.
///
/// Two disks are equal if reading them gives the same bytes.
///
/// ```
/// use labrpc::{Disk, Persister};
/// let (mut a, mut b) = (Disk::default(), Disk::default());
/// a.append(1, b"x");
/// b.append(1, b"y");
/// assert_ne!(a, b);
/// b.append(1, b"x");
/// assert_eq!(a, b);
/// ```
#[derive(Clone)]
#[doc(alias = "MakePersister")]
pub struct Disk {
    state: Vec<u8>,
    snapshot: Vec<u8>,
    records: Records,
    writes: Writes,
    parts: Parts,
    /// What each unsynced write replaced, with the value of `writes` before that write.
    /// `None` if no crash can undo the writes.
    replaced: Option<Vec<(Writes, Replaced)>>,
    /// If the disk is full, the [size](Persister::raft_state_bytes) that the state and the log had when that began.
    full_at: Option<usize>,
    /// The size of all parts that fit on a full disk. Others wait.
    part_limit: Option<usize>,
    level: u16,
    /// `None` unless the process takes steps during syncs.
    syncs: Option<Syncs>,
}

/// The [space](Persister::space) of a simulated disk that has just become full.
const RESERVE: usize = 1 << 20;

/// The part of a disk that a write replaced.
#[derive(Clone)]
enum Replaced {
    State(Vec<u8>),
    Snapshot(Vec<u8>),
    /// The whole log.
    Log(Records),
    /// The records at the end of the log; none if the write only appended a record.
    Tail(Records),
    Parts(Parts),
}

/// Returns what is replaced by a write that drops all records from `from` on.
fn replaced_from(records: &Records, from: u64) -> Replaced {
    if from <= records.first || records.is_empty() {
        return Replaced::Log(records.clone());
    }
    let mut tail = Records::starting_at(from.min(records.end()));
    for index in tail.first..records.end() {
        tail.append(index, records.get(index));
    }
    Replaced::Tail(tail)
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            state: Vec::new(),
            snapshot: Vec::new(),
            records: Records::starting_at(1),
            parts: Parts::default(),
            writes: Writes::default(),
            replaced: None,
            full_at: None,
            part_limit: None,
            level: 0,
            syncs: None,
        }
    }
}

impl Disk {
    /// Returns what the last step wrote.
    pub fn writes(&self) -> Writes {
        self.writes
    }

    /// Resets [`writes`](Disk::writes) at the start of a step. All earlier writes are now durable.
    #[inline]
    pub fn begin_step(&mut self) {
        self.end_step();
        if self.replaced.is_some() {
            self.replaced = None;
        }
    }

    #[inline]
    fn end_step(&mut self) {
        if self.writes.snapshot {
            self.parts.sync();
        }
        self.writes = Writes::default();
    }

    /// Like [`begin_step`](Disk::begin_step), but a crash can [undo](Disk::undo_writes) the writes
    /// of the step.
    pub(crate) fn begin_unsynced_step(&mut self) {
        self.end_step();
        self.replaced = Some(Vec::new());
    }

    /// Undoes all unsynced writes except the first `survivors`.
    pub(crate) fn undo_writes(&mut self, survivors: u32) {
        let mut replaced = self.replaced.take().unwrap_or_default();
        for (writes, part) in replaced.drain(replaced.len().min(survivors as usize)..).rev() {
            self.writes = writes;
            match part {
                Replaced::State(state) => self.state = state,
                Replaced::Snapshot(snapshot) => self.snapshot = snapshot,
                Replaced::Log(records) => self.records = records,
                Replaced::Tail(tail) => {
                    self.records.truncate(tail.first);
                    self.records.append_all(&tail);
                }
                Replaced::Parts(parts) => self.parts = parts,
            }
        }
    }

    /// Loses some of the parts that no snapshot has made durable. Call this in each crash, after
    /// [`undo_writes`](Disk::undo_writes). `is_lost` is called for each of these parts.
    pub(crate) fn lose_parts(&mut self, is_lost: impl FnMut() -> bool) {
        self.end_step();
        self.syncs = None;
        self.parts.lose(is_lost);
    }

    /// Sets whether [`has_room`](Persister::has_room) returns false. Writes still succeed.
    pub(crate) fn set_full(&mut self, is_full: bool) {
        self.full_at = is_full.then(|| self.full_at.unwrap_or(self.raft_state_bytes()));
        if !is_full && self.part_limit.take().is_some() {
            self.parts.write(usize::MAX);
        }
    }

    /// From now on, the disk has space for this many more bytes of parts.
    pub(crate) fn limit_parts(&mut self, bytes: usize) {
        self.part_limit = Some(self.parts.bytes() + bytes);
        self.write_parts();
    }

    fn write_parts(&mut self) {
        if let Some(limit) = self.part_limit {
            self.parts.write(limit);
        }
    }

    /// Counts a write. If a crash can undo the write, first saves what the write will replace.
    fn begin_write(&mut self, replaced: impl FnOnce(&mut Self) -> Replaced) {
        if self.replaced.is_some() {
            self.keep_replaced(replaced);
        }
        self.writes.count += 1;
    }

    #[cold]
    #[inline(never)]
    fn keep_replaced(&mut self, replaced: impl FnOnce(&mut Self) -> Replaced) {
        let entry = (self.writes, replaced(self));
        self.replaced.get_or_insert_default().push(entry);
    }

    /// Begins a write that replaces the records from `from` on.
    #[inline]
    fn begin_log_write(&mut self, from: u64) {
        self.begin_write(move |disk| replaced_from(&disk.records, from));
        if self.writes.log_from.is_none_or(|lowest| from < lowest) {
            self.writes.log_from = Some(from);
        }
        if let Some(syncs) = &mut self.syncs {
            syncs.on_log_write(from);
        }
    }
}

impl Persister for Disk {
    fn state(&self) -> &[u8] {
        &self.state
    }

    fn save_state(&mut self, bytes: &[u8]) {
        self.begin_write(|disk| Replaced::State(mem::take(&mut disk.state)));
        if let Some(syncs) = &mut self.syncs {
            syncs.on_state_write();
        }
        self.state.clear();
        self.state.extend_from_slice(bytes);
    }

    fn snapshot(&self) -> &[u8] {
        &self.snapshot
    }

    fn save_snapshot(&mut self, bytes: &[u8]) {
        assert!(
            self.parts_in_progress() == 0,
            "the snapshot would wait until a full disk has space for its parts"
        );
        self.begin_write(|disk| Replaced::Snapshot(mem::take(&mut disk.snapshot)));
        self.writes.snapshot = true;
        self.snapshot.clear();
        self.snapshot.extend_from_slice(bytes);
    }

    fn log(&self) -> Range<u64> {
        self.records.first..self.records.end()
    }

    fn record(&self, index: u64) -> &[u8] {
        self.records.get(index)
    }

    fn append(&mut self, index: u64, record: &[u8]) {
        self.begin_log_write(index);
        self.records.append(index, record);
    }

    fn truncate(&mut self, from: u64) {
        self.begin_log_write(from);
        self.records.truncate(from);
    }

    fn trim(&mut self, below: u64) {
        self.begin_write(|disk| Replaced::Log(disk.records.clone()));
        self.records.trim(below);
    }

    fn raft_state_bytes(&self) -> usize {
        self.state.len() + self.records.used_bytes()
    }

    fn has_room(&self) -> bool {
        self.full_at.is_none()
    }

    fn space(&self) -> usize {
        self.full_at
            .map_or(usize::MAX, |bytes| (bytes + RESERVE).saturating_sub(self.raft_state_bytes()))
    }

    fn save_part(&mut self, set: u64, number: u32, part: &[u8]) {
        self.begin_write(|disk| Replaced::Parts(disk.parts.clone()));
        self.parts.save(set, number, part, self.part_limit.is_some());
        self.write_parts();
    }

    fn part(&self, set: u64, number: u32) -> Option<Cow<'_, [u8]>> {
        self.parts.get(set, number).map(Cow::Borrowed)
    }

    fn keep_parts(&mut self, sets: &[u64]) {
        if self.parts.has_others(sets) {
            self.begin_write(|disk| Replaced::Parts(disk.parts.clone()));
            self.parts.keep(sets);
            self.write_parts();
        }
    }

    fn parts_in_progress(&self) -> usize {
        if self.part_limit.is_some() { self.parts.waiting() } else { 0 }
    }

    fn level(&self) -> u16 {
        self.level
    }

    fn raise_level(&mut self, level: u16) {
        self.level = self.level.max(level);
    }

    fn durable_end(&self) -> Option<u64> {
        self.syncs.map(|syncs| syncs.durable.log_end)
    }

    fn is_state_durable(&self) -> bool {
        self.syncs.is_some_and(|syncs| syncs.durable.has_state)
    }
}
