//! A disk of a limited size, and the syncs for which the loop of its server waits.

use crate::case::Limits;
use labrpc::Persister;
use runtime::internal::Space;
use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

// These count pieces, and have the values of a real server.
/// What the log can still take on a disk that has just become nearly full.
const RESERVE: usize = 64;
/// The loop itself syncs a batch of this size.
const LARGE_BATCH: usize = 8;
/// While this much waits for the next sync, the loop waits for the running one.
const MAX_UNSYNCED: usize = 64;
/// The longest entry. A split database has no pieces, and its limit for commands doesn't shrink.
const MAX_ENTRY: usize = 64;

/// The reserve has this many bytes more, because short commands don't shrink with the pieces.
const UNSCALED_RESERVE: usize = 8 << 10;

/// What the log can take beyond its [space](Persister::space), for votes and first entries.
const LAST_BYTES: usize = 1 << 10;

/// The size of a server's disk.
#[derive(Clone)]
pub(crate) struct Capacity {
    /// The size without the reserve, or `None` for any size. All clones share it.
    bytes: Rc<Cell<Option<usize>>>,
    reserve: usize,
    /// The size of the latest snapshot.
    pub snapshot: usize,
}

impl Capacity {
    /// Returns the capacity of the server at this place of its group.
    pub(crate) fn new(limits: &Limits, place: usize) -> Self {
        let bytes = Rc::new(Cell::new(limits.disk_bytes.map(|all| all[place % all.len()])));
        Self { bytes, reserve: RESERVE * limits.sizes().piece + UNSCALED_RESERVE, snapshot: 0 }
    }

    pub(crate) fn remove_limit(&self) {
        self.bytes.set(None);
    }

    /// Returns a disk that reports this capacity.
    pub(crate) fn limit<'a>(&'a self, disk: &'a mut dyn Persister) -> LimitedDisk<'a> {
        LimitedDisk { capacity: self, disk }
    }

    fn space(&self, disk: &dyn Persister) -> Option<Space> {
        let used = self.snapshot + disk.raft_state_bytes();
        let free = self.bytes.get()?.saturating_sub(used) as u64;
        Some(Space { free, snapshot_room: 0, next_snapshot: used as u64 })
    }

    /// Returns the largest size of the log.
    fn max_log(&self) -> usize {
        self.bytes.get().map_or(usize::MAX, |it| it.saturating_sub(self.snapshot) + self.reserve)
    }

    fn is_exceeded(&self, disk: &dyn Persister) -> bool {
        disk.raft_state_bytes() > self.max_log().saturating_add(LAST_BYTES)
    }

    /// Returns whether the whole log fits, and is durable.
    pub(crate) fn has_stored(&self, disk: &dyn Persister) -> bool {
        unsynced(disk).is_empty() && !self.is_exceeded(disk)
    }
}

fn unsynced(disk: &dyn Persister) -> Range<u64> {
    let log = disk.log();
    disk.durable_end().unwrap_or(log.end).max(log.start)..log.end
}

/// Follows the syncs of a server.
#[derive(Default)]
pub(crate) struct Syncs {
    /// Whether the other thread is syncing.
    is_running: bool,
}

impl Syncs {
    /// Returns the size of the batch, if the loop must wait for it at the end of this turn.
    pub(crate) fn blocking_bytes(
        &self,
        disk: &dyn Persister,
        capacity: &Capacity,
        limits: &Limits,
    ) -> Option<usize> {
        let max_entry = MAX_ENTRY * limits.sizes().piece;
        let bytes: usize = unsynced(disk).map(|at| disk.record(at).len().min(max_entry)).sum();
        let pieces = if self.is_running { MAX_UNSYNCED } else { LARGE_BATCH };
        let is_large = bytes >= pieces * limits.sizes().piece;
        (is_large || bytes > 0 && capacity.is_exceeded(disk)).then_some(bytes)
    }

    /// Returns whether the other thread begins a sync now.
    pub(crate) fn begins(&mut self, disk: &dyn Persister) -> bool {
        let begins = !self.is_running && !unsynced(disk).is_empty();
        self.is_running |= begins;
        begins
    }

    pub(crate) fn on_end(&mut self) {
        self.is_running = false;
    }
}

pub(crate) struct LimitedDisk<'a> {
    capacity: &'a Capacity,
    disk: &'a mut dyn Persister,
}

impl Persister for LimitedDisk<'_> {
    fn has_room(&self) -> bool {
        self.disk.has_room() && self.capacity.space(self.disk).is_none_or(|it| it.missing() == 0)
    }

    fn space(&self) -> usize {
        if self.has_room() {
            return usize::MAX;
        }
        self.disk.space().min(self.capacity.max_log().saturating_sub(self.raft_state_bytes()))
    }

    fn max_command(&self) -> u64 {
        self.capacity.space(self.disk).map_or(u64::MAX, |it| it.max_command(0))
    }

    fn state(&self) -> &[u8] {
        self.disk.state()
    }
    fn save_state(&mut self, bytes: &[u8]) {
        self.disk.save_state(bytes);
    }
    fn snapshot(&self) -> &[u8] {
        self.disk.snapshot()
    }
    fn save_snapshot(&mut self, bytes: &[u8]) {
        self.disk.save_snapshot(bytes);
    }
    fn log(&self) -> Range<u64> {
        self.disk.log()
    }
    fn record(&self, index: u64) -> &[u8] {
        self.disk.record(index)
    }
    fn append(&mut self, index: u64, record: &[u8]) {
        self.disk.append(index, record);
    }
    fn truncate(&mut self, from: u64) {
        self.disk.truncate(from);
    }
    fn trim(&mut self, below: u64) {
        self.disk.trim(below);
    }
    fn raft_state_bytes(&self) -> usize {
        self.disk.raft_state_bytes()
    }
    fn save_part(&mut self, set: u64, number: u32, part: &[u8]) {
        self.disk.save_part(set, number, part);
    }
    fn part(&self, set: u64, number: u32) -> Option<Cow<'_, [u8]>> {
        self.disk.part(set, number)
    }
    fn keep_parts(&mut self, sets: &[u64]) {
        self.disk.keep_parts(sets);
    }
    fn parts_in_progress(&self) -> usize {
        self.disk.parts_in_progress()
    }
    fn level(&self) -> u16 {
        self.disk.level()
    }
    fn raise_level(&mut self, level: u16) {
        self.disk.raise_level(level);
    }
    fn durable_end(&self) -> Option<u64> {
        self.disk.durable_end()
    }
    fn is_state_durable(&self) -> bool {
        self.disk.is_state_durable()
    }
}
