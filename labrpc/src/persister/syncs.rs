//! What is durable on a disk whose process takes
//! [steps during syncs](crate::Process::steps_during_sync).
//!
//! A sync covers the writes before its beginning. A later write can replace one of these, so each
//! write lowers what is durable now, and also what will be durable after the running sync:
//!
//! 1. A follower has entry 5 of an old term, and begins a sync.
//! 2. A new leader replaces entry 5.
//! 3. The sync ends. If entry 5 counted as durable, the follower would acknowledge the new entry,
//!    and have the old one after a crash.
//!
//! A snapshot or a trim raises nothing, because it isn't durable before its own sync either.

use super::{Disk, Persister, Replaced};

/// How much of a disk's present contents a sync covers.
#[derive(Clone, Copy)]
pub(super) struct Covered {
    /// The first record that it may lack.
    pub log_end: u64,
    pub has_state: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Syncs {
    /// What the last finished sync covers.
    pub durable: Covered,
    /// What the last sync that has begun covers.
    running: Covered,
}

impl Syncs {
    /// Notes that the records from this index on are replaced.
    pub(crate) fn on_log_write(&mut self, from: u64) {
        self.durable.log_end = self.durable.log_end.min(from);
        self.running.log_end = self.running.log_end.min(from);
    }

    pub(crate) fn on_state_write(&mut self) {
        self.durable.has_state = false;
        self.running.has_state = false;
    }
}

impl Disk {
    /// Gives the disk a [`durable_end`](Persister::durable_end) from now on. A driver calls this
    /// while all writes are durable, before its process takes steps during syncs.
    ///
    /// ```
    /// use labrpc::{Disk, Persister};
    /// let mut disk = Disk::default();
    /// disk.track_syncs();
    /// disk.append(1, b"in the sync");
    /// disk.begin_sync();
    /// disk.append(2, b"too late for it");
    /// assert_eq!(disk.durable_end(), Some(1));
    /// disk.end_sync();
    /// assert_eq!(disk.durable_end(), Some(2));
    /// ```
    pub fn track_syncs(&mut self) {
        self.set_durable_end(self.log().end);
    }

    /// Notes that a sync of all writes so far begins.
    pub fn begin_sync(&mut self) {
        let log_end = self.log().end;
        if let Some(syncs) = &mut self.syncs {
            syncs.running = Covered { log_end, has_state: true };
        }
    }

    /// Notes that the last sync that has [begun](Disk::begin_sync) has succeeded.
    pub fn end_sync(&mut self) {
        if let Some(syncs) = &mut self.syncs {
            syncs.durable = syncs.running;
        }
    }

    pub(crate) fn set_durable_end(&mut self, log_end: u64) {
        let covered = Covered { log_end, has_state: true };
        self.syncs = Some(Syncs { durable: covered, running: covered });
    }

    // ---- for the simulator's crashes ---------------------------------------------------------

    /// Like [`begin_step`](Disk::begin_step), but a crash can [undo](Disk::undo_writes) the writes
    /// of this step, and those of earlier steps that aren't [kept](Disk::keep_writes) yet.
    pub(crate) fn begin_step_during_sync(&mut self) {
        self.end_step();
        self.replaced.get_or_insert_default();
    }

    /// Returns how many writes a crash can undo.
    pub(crate) fn unsynced_writes(&self) -> u32 {
        self.replaced.as_ref().map_or(0, |writes| writes.len() as u32)
    }

    /// Returns where the latest step has first written the state, the snapshot and the log, among
    /// its writes that a crash can undo.
    #[inline]
    pub(crate) fn order_of_writes(&self) -> [usize; 3] {
        let mut places = [0; 3];
        let unsynced = self.replaced.as_deref().unwrap_or_default().iter().enumerate();
        for (place, (_, replaced)) in unsynced.rev().take(self.writes.count as usize) {
            match replaced {
                Replaced::State(_) => places[0] = place,
                Replaced::Snapshot(_) => places[1] = place,
                Replaced::Log(_) | Replaced::Tail(_) => places[2] = place,
                Replaced::Parts(_) => {}
            }
        }
        places
    }

    /// Makes this many of the oldest unsynced writes survive every crash.
    pub(crate) fn keep_writes(&mut self, count: u32) {
        if let Some(writes) = &mut self.replaced {
            writes.drain(..count as usize);
        }
    }
}
