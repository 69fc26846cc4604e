//! When and on which thread a node syncs, and what it sends before and after.
//!
//! Unless process and frontend ask for [steps during syncs](Process::steps_during_sync), each turn
//! of the loop ends with a sync, and then its messages and answers leave. Otherwise, answers leave
//! at the end of each turn, and a [thread](SyncThread) syncs one batch while the loop collects the
//! next. The loop still syncs by itself in these cases:
//!
//! | case | why |
//! |---|---|
//! | a follower without clients, on a fast disk | the thread would cost CPU time, and the others can commit without this server |
//! | a large batch | [keepalives](crate::keepalive) then tell it from a disk that hangs |
//! | a full disk | the process must know how much space is left |
//!
//! In these cases, a disk that hangs blocks the whole server. It also does so when:
//!
//! - [`MAX_UNSYNCED`] bytes wait for the next sync. This bounds the server's memory.
//! - The server must mark its data directory with a new level. The leader then holds back that
//!   level's first command for up to 3.5 seconds.
//! - The server reads a snapshot from that disk, or writes another file there, such as its log
//!   messages.

use super::Running;
use crate::clients::Frontend;
use crate::durable;
use crate::error::Error;
use crate::logging::warn;
use crate::shortage::no_thread;
use crate::slow_syncs::SlowSyncs;
use crate::sync_thread::{Job, Report, SyncThread};
use labrpc::recording::Input;
use labrpc::{Instant, Persister, Process, Wire};
use std::io;
use std::time::Duration;

/// The size of a large batch. Even a slow disk syncs a smaller one within a second.
const LARGE_BATCH: u64 = 8 << 20;

/// While this many bytes wait for the next sync, the loop waits for the running one.
const MAX_UNSYNCED: u64 = 64 << 20;

/// After this time, a sync that keeps something else waiting is worth a warning.
const LONG_SYNC: Duration = Duration::from_secs(2);

/// A disk is fast if most of its last 16 syncs took less than this.
const FAST: Duration = Duration::from_millis(1);

pub(super) struct Syncs {
    /// `None` unless the process takes steps during syncs.
    thread: Option<SyncThread>,
    /// When to try again to start the thread.
    next_start: Instant,
    /// When the last sync began.
    began: Instant,
    /// The [looks](crate::keepalive::Keepalive::looks) until then.
    looks: u32,
    /// A bit for each of the last syncs: whether it was fast.
    were_fast: u16,
    slow: SlowSyncs,
}

impl Default for Syncs {
    fn default() -> Self {
        Self {
            thread: None,
            next_start: Instant::ZERO,
            began: Instant::ZERO,
            looks: 0,
            were_fast: 0,
            slow: SlowSyncs::default(),
        }
    }
}

impl<P: Process<Message: Wire>, F: Frontend<P>, B> Running<P, F, B> {
    /// Ends the running sync if its thread is done. Call this before the steps of a turn. Returns
    /// false if the node must stop.
    pub(super) fn poll_sync(&mut self) -> Result<bool, Error> {
        while self.state.journal.is_syncing()
            && let Some(report) = self.thread().poll()
        {
            if !self.on_report(report)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Begins or does the sync for the steps of a turn, and sends all that needn't wait any longer.
    /// Returns false if the node must stop before.
    pub(super) fn sync_and_send(&mut self) -> Result<bool, Error> {
        let may_go_on = if self.state.steps_during_sync() {
            self.sync_beside_steps()?
        } else {
            self.sync_after_steps()?
        };
        if !may_go_on {
            return Ok(false);
        }
        self.watch_room()?;
        let now = self.state.clock.now();
        if !self.state.journal.is_syncing() {
            self.state.recording.flush_later(now);
        }
        self.status.connected_servers = self.peers.connected();
        self.status.clients = self.clients.len();
        self.status.longest_step = self.state.longest;
        Ok(true)
    }

    /// Makes all writes durable, so that the folder of a stopped server has all that it has
    /// answered.
    pub(super) fn sync_before_stop(&mut self) -> Result<(), Error> {
        // Clients must not wait for a disk that hangs.
        self.clients.close_all();
        if self.has_long_sync() {
            warn!("this server stops when its disk answers. `kill -9` loses no answered write");
        }
        if self.wait_for_sync()? && self.state.steps_during_sync() && self.state.journal.is_dirty()
        {
            self.sync_here()?;
        }
        Ok(())
    }

    fn sync_after_steps(&mut self) -> Result<bool, Error> {
        if self.state.journal.is_dirty() {
            self.send_messages();
            if !self.sync_here()? {
                return Ok(false);
            }
        } else {
            self.peers.begin_sync();
            self.peers.end_sync();
        }
        self.send_messages();
        self.send_answers();
        self.continue_recording();
        if self.frontend.steps_during_sync()
            && self.process.as_ref().is_some_and(P::steps_during_sync)
            && self.state.clock.now() >= self.syncs.next_start
        {
            match SyncThread::start(self.stopper.clone(), self.state.clock) {
                Ok(thread) => {
                    self.syncs.thread = Some(thread);
                    self.state.allow_steps_during_sync();
                }
                Err(error) => {
                    self.state.journal.shortages().log(&no_thread(error));
                    self.syncs.next_start = self.state.clock.now() + Duration::from_secs(1);
                }
            }
        }
        Ok(true)
    }

    fn sync_beside_steps(&mut self) -> Result<bool, Error> {
        self.send_messages();
        if self.state.recording.unflushed_bytes() >= MAX_UNSYNCED && self.has_long_sync() {
            self.state.recording.abandon(&io::Error::other("the disk hangs"));
        }
        if self.state.journal.is_syncing() && self.state.journal.unsynced_bytes() >= MAX_UNSYNCED {
            self.send_answers();
            // The frontend must see what the end of the sync changes.
            self.stopper.wake();
            return self.wait_for_sync();
        }
        if !self.state.journal.is_syncing() {
            self.continue_recording();
        }
        if self.state.journal.is_syncing() || !self.state.journal.is_dirty() {
            self.send_answers();
            return Ok(true);
        }

        let has_room = self.status.has_room && self.state.journal.has_room();
        let may_block = self.may_block();
        let is_large = self.state.journal.unsynced_bytes() >= LARGE_BATCH;
        let is_in_thread = has_room && !may_block && !is_large && self.begin_in_thread()?;
        self.send_answers();
        if !is_in_thread {
            if !self.sync_here()? {
                return Ok(false);
            }
            self.send_messages();
            if !may_block {
                self.stopper.wake();
            }
        }
        Ok(true)
    }

    /// Returns whether the disk is fast, and no client would notice if it hung.
    fn may_block(&mut self) -> bool {
        let (Some(process), Some(extension)) = (&self.process, self.frontend.extension()) else {
            return false;
        };
        let is_fast = self.syncs.were_fast.count_ones() > u16::BITS / 2;
        is_fast && self.clients.len() == 0 && extension.may_block(process)
    }

    fn has_long_sync(&self) -> bool {
        self.state.journal.is_syncing() && self.state.clock.now() >= self.syncs.began + LONG_SYNC
    }

    // ---- one sync ----------------------------------------------------------------------------

    /// Syncs on this thread. Returns false if the node must stop before.
    fn sync_here(&mut self) -> Result<bool, Error> {
        self.begin_sync();
        // Before the sync, so that the recording has every step whose writes are durable.
        self.state.recording.flush();
        self.busy.begin_sync(self.state.journal.unsynced_bytes());
        if !durable::sync(&mut self.state.journal, &self.stopper)? {
            return Ok(false);
        }
        self.busy.end_sync();
        self.note_sync(self.state.clock.now());
        self.end_sync();
        Ok(true)
    }

    /// Gives the open batch to the thread. Returns false if the disk is full.
    fn begin_in_thread(&mut self) -> Result<bool, Error> {
        let Some(batch) = durable::unless_full(self.state.journal.begin_batch())?.flatten() else {
            return Ok(false);
        };
        self.begin_sync();
        let steps = self.state.recording.flush_elsewhere();
        self.thread().begin(Job { steps, batch });
        self.tell_of_sync(Some(self.syncs.began));
        Ok(true)
    }

    /// Returns false if the node must stop.
    fn wait_for_sync(&mut self) -> Result<bool, Error> {
        while self.state.journal.is_syncing() {
            if !self.on_report(self.thread().wait())? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns false if the node must stop.
    fn on_report(&mut self, report: Report) -> Result<bool, Error> {
        let Report::Done { recorded, batch, at } = report else {
            self.tell_of_sync(Some(self.state.clock.now()));
            return Ok(true);
        };
        self.tell_of_sync(None);
        if let Err(error) = recorded {
            self.state.recording.abandon(&error);
        }
        if durable::unless_full(self.state.journal.end_batch(batch))?.is_none() {
            return self.sync_here();
        }
        self.note_sync(at);
        self.end_sync();
        Ok(true)
    }

    fn tell_of_sync(&mut self, since: Option<Instant>) {
        if let Some(extension) = self.frontend.extension() {
            extension.on_sync(since);
        }
    }

    fn thread(&self) -> &SyncThread {
        self.syncs.thread.as_ref().expect("the process takes steps during syncs")
    }

    fn begin_sync(&mut self) {
        self.syncs.began = self.state.clock.now();
        self.syncs.looks = self.busy.looks();
        self.peers.begin_sync();
        if self.state.steps_during_sync()
            && let Some(recorder) = self.state.recording.recorder()
        {
            recorder.begin_sync();
        }
    }

    /// Releases the messages that waited for a sync, and then tells the process. In the other
    /// order:
    ///
    /// 1. A follower holds the reply "my log ends at entry 8". Then entry 9 arrives.
    /// 2. After the sync, a step acknowledges entry 9, and that overtakes the held reply.
    /// 3. The leader takes the follower's folder for an old copy, and refuses it for good.
    fn end_sync(&mut self) {
        self.peers.end_sync();
        if let Some(process) = &mut self.process
            && self.state.steps_during_sync()
        {
            if let Some(recorder) = self.state.recording.recorder() {
                recorder.end_sync();
            }
            self.state.step(&mut self.peers, process, Some(Input::Wakeup), P::on_synced);
        }
    }

    fn note_sync(&mut self, now: Instant) {
        let mut time = now.since(self.syncs.began);
        // A process that is frozen during a sync must not blame its disk.
        if time >= FAST
            && let Some(awake) = self.busy.time_awake_since(self.syncs.looks)
        {
            time = time.min(awake);
        }
        self.syncs.were_fast = self.syncs.were_fast << 1 | u16::from(time < FAST);
        let status = &mut self.status;
        status.syncs += 1;
        status.sync_time += time;
        status.longest_sync = status.longest_sync.max(time);
        status.disk_bytes = self.state.journal.bytes_on_disk();
        if let Some(report) = self.syncs.slow.on_sync(time, now) {
            warn!("{report}");
        }
    }

    // ---- the rest of a turn ------------------------------------------------------------------

    pub(super) fn send_messages(&mut self) {
        self.lost.extend(self.peers.flush(self.state.clock.now()));
    }

    fn send_answers(&mut self) {
        self.clients.write(&mut self.frontend, self.state.clock.now());
        self.status.last_sent = Some(self.state.clock.now());
    }

    fn continue_recording(&mut self) {
        if let Some(process) = &self.process {
            self.state.continue_recording(&self.frontend, process);
        }
    }

    /// Logs when the disk becomes full, and checks once a second whether it has room again.
    fn watch_room(&mut self) -> Result<(), Error> {
        let clock = self.state.clock;
        let journal = &self.state.journal;
        if journal.needs_room_check()
            && !journal.is_syncing()
            && clock.now() >= self.next_room_check
        {
            self.next_room_check = clock.now() + Duration::from_secs(1);
            self.state.journal.check_room().map_err(|error| format!("the disk failed: {error}"))?;
        }
        let has_room = self.state.journal.has_room();
        if has_room != self.status.has_room {
            let space = if has_room { "has room again" } else { "is full: writes are refused" };
            warn!("the disk {space}");
            self.status.has_room = has_room;
            if !has_room {
                self.state.recording.make_room();
            }
        }
        Ok(())
    }
}
