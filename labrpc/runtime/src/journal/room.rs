//! How a journal shares a full disk between the log and the next snapshot.
//!
//! The next segment is created ahead of time by a thread (`Spare`).
//! [`has_room`](Persister::has_room) returns false if that fails, or if the disk has no space for
//! the next snapshot, which can have the size of the last one and the log together. So there is
//! always a reserve for deletions, and for the snapshot that shows that the state is smaller.
//!
//! Neither may keep space that it doesn't need while the other one waits:
//!
//! | what lacks space | where it gets some |
//! |---|---|
//! | the next segment | the unused ends of the files of parts; the oldest segment, if few of its records are needed |
//! | the parts of a snapshot | the unused part of the log's segments, but only if that is enough for all parts |
//! | deletions in the log | the space that was kept for the next snapshot |
//! | a batch, or the file of a snapshot | the unused part of the log's segments (`Writer::with_room`) |
//!
//! Without the first rule, a disk could stay full for ever:
//!
//! 1. The disk is full, with two files of parts. Clients delete half of the data.
//! 2. The smaller state is saved in one of these files. The other one is kept for the next state.
//! 3. Both have their old size, so the next segment doesn't fit.
//!
//! When the reserve is nearly used up, [`space`](Persister::space) says what the log can still
//! take. If another program has taken the reserve too, a batch waits until there is space:
//! [`sync`](Journal::sync) then returns an error after which it can be called again.

#[cfg(test)]
mod tests;

use super::{Journal, Writer};
use labrpc::Persister;
use std::io;

/// On a full disk, the log keeps this much space for what a process must write, such as votes.
/// Files are cut in steps of this size.
pub(super) const MIN_ROOM: u64 = 64 << 10;

/// On a full disk, the log tries to keep a segment's size divided by this for deletions.
const SEGMENT_PER_RESERVE: u64 = 4;

impl Journal {
    /// Tries again to create a segment if the disk was full, without waiting for the result, and
    /// looks whether the parts of the next snapshot have room. Call this once a second or so while
    /// [`has_room`](Persister::has_room) returns false, and [`sync`](Journal::sync) in between.
    pub fn check_room(&mut self) -> io::Result<()> {
        self.check_usable()?;
        self.writer_mut().spare.poll()?;
        let missing = self.check_parts()?;
        if self.writer().spare.is_disk_full || self.parts.is_stuck() {
            self.parts.cut_unused(self.growth());
        }
        if self.parts.is_stuck() {
            self.make_room_for_parts(missing)?;
        } else if self.writer().current.used > 0 || self.writer().number == 0 {
            // Otherwise the first batch of a segment waits for space. That batch gets it, and
            // starts the next segment.
            self.make_room_for_log()?;
        }
        self.is_compacting =
            !self.has_room() && self.can_free_oldest_segment() || self.writer().can_erase();
        Ok(())
    }

    /// Returns whether [`check_room`](Self::check_room) must be called. Each batch notices a part
    /// that waits for space, but an idle server has no batches.
    pub(crate) fn needs_room_check(&self) -> bool {
        !self.has_room()
            || self.parts_in_progress() > 0 && self.parts.is_stuck()
            || self.is_erasing()
    }

    /// Looks whether the next snapshot has room, and deletes old segments if it needs their space,
    /// or if the state has become much smaller. Returns how many bytes are missing.
    pub(super) fn check_parts(&mut self) -> io::Result<u64> {
        if self.parts.follow_smaller_state(self.growth()) {
            self.writer_mut().spare.discard_old()?;
        }
        loop {
            let missing = self.parts.check_room(self.growth());
            if missing == 0 || !self.writer_mut().spare.delete_old()? {
                return Ok(missing);
            }
        }
    }

    /// Returns how much larger the next state can be than the parts of the last one. Everything in
    /// the log can add to it.
    pub(super) fn growth(&self) -> u64 {
        (self.disk.snapshot().len() + self.disk.raft_state_bytes()) as u64
    }

    /// Returns how many bytes of records the log can take on a full disk.
    pub(super) fn log_space(&self) -> u64 {
        let Writer { current, spare, .. } = self.writer();
        current.room().max(spare.room()).saturating_sub(self.unsynced + MIN_ROOM)
    }

    /// Gives parts that wait the `missing` bytes. When they are durable, the log can be trimmed.
    /// But if they wouldn't fit anyway, the log needs the space for more deletions.
    fn make_room_for_parts(&mut self, missing: u64) -> io::Result<()> {
        let unsynced = self.unsynced;
        let writer = self.writer_mut();
        let (spare, current) = (writer.spare.room(), writer.current.room());
        let needed = missing.min(spare + current).next_multiple_of(MIN_ROOM);
        let kept = (writer.segment_bytes / SEGMENT_PER_RESERVE).min(spare.midpoint(current));
        if missing == 0 || needed + kept.max(MIN_ROOM) + unsynced > spare + current {
            return Ok(());
        }
        if spare > 0 {
            writer.spare.make_room(needed)?;
        }
        if needed > spare {
            writer.current.shrink(spare + current - needed)?;
        }
        Ok(())
    }

    /// Creates the next segment, or a smaller one if the log has hardly any space left for
    /// deletions.
    fn make_room_for_log(&mut self) -> io::Result<()> {
        let Writer { current, spare, segment_bytes, .. } = self.writer_mut();
        let (next, reserve) = (current.number + 1, *segment_bytes / SEGMENT_PER_RESERVE);
        spare.start(next)?;
        if spare.is_disk_full && current.room().max(spare.room()) < reserve / 2 {
            self.parts.delete_spare();
            self.writer_mut().spare.enlarge(next, reserve)?;
        }
        Ok(())
    }

    /// Returns whether the needed records of the oldest segment take at most half of it, and half
    /// of the log's space. After a snapshot, Raft keeps some records for slow followers, and
    /// without new ones it keeps them for ever.
    pub(super) fn can_free_oldest_segment(&self) -> bool {
        let Writer { placement, full, .. } = self.writer();
        let Some(run) = placement.oldest() else { return false };
        let Some((_, bytes)) = full.iter().find(|it| it.0 == run.segment) else {
            return false;
        };
        let log = self.disk.log();
        let mut records = run.records.start.max(log.start)..run.records.end.min(log.end);
        let take = |left: u64, index| left.checked_sub(8 + self.disk.record(index).len() as u64);
        records.try_fold(self.log_space().min(*bytes) / 2, take).is_some()
    }
}
