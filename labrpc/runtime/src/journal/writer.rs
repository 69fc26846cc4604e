//! Writes batches to the segments, and deletes the files that they make useless.

use super::error::{final_error, is_disk_full};
use super::files::{Folder, Kind, Progress};
use super::frame::{self, Batch, HEADER_BYTES};
use super::placement::Placement;
use super::room::MIN_ROOM;
use super::segment::Segment;
use super::spare::Spare;
use crate::shortage::is_shortage;
use labrpc::{Disk, Persister, Writes};
use std::collections::VecDeque;
use std::ops::Range;
use std::{io, mem};

/// The buffer for batches keeps at most this size.
const BUFFER_BYTES: usize = 1 << 20;

/// The files that a batch changes.
pub(crate) struct Writer {
    /// The number of the last durable batch.
    pub number: u64,
    /// The number of the batch that saved the snapshot; 0 if there is none.
    pub snapshot: u64,
    pub placement: Placement,
    /// The first segment that stays, while an erasure is under way: see `erasure.rs`.
    pub erase_below: Option<u64>,
    /// The numbers and lengths of the segments before the current one.
    pub full: VecDeque<(u64, u64)>,
    pub current: Segment,
    pub spare: Spare,
    pub progress: Progress,
    /// The batch that is being written.
    pub frame: Vec<u8>,
    pub segment_bytes: u64,
    pub folder: Folder,
}

/// An encoded batch, with the files that it needs.
pub(crate) struct RunningBatch {
    pub(super) writer: Box<Writer>,
    pub(super) writes: Writes,
    /// The size of its new records.
    pub(super) record_bytes: u64,
    pub(super) result: io::Result<()>,
    /// Whether an erasure was under way when it began.
    pub(super) is_erasing: bool,
    /// The new snapshot, if there is one.
    snapshot: Option<Vec<u8>>,
    /// The records that it repeats, and the new ones.
    records: [Range<u64>; 2],
}

impl RunningBatch {
    /// Makes the batch durable. [`Journal::end_batch`](super::Journal::end_batch) reports errors.
    /// Calls `on_progress` after a new snapshot and after a new segment, which have their own syncs.
    pub(crate) fn write(&mut self, on_progress: &dyn Fn()) {
        let writer = &mut self.writer;
        self.result = writer.write(self.snapshot.as_deref(), on_progress).and_then(|is_first| {
            writer.tidy(self.snapshot.is_some(), &self.records, is_first).map_err(final_error)
        });
    }
}

impl Writer {
    pub(crate) fn segments_bytes(&self) -> u64 {
        self.full.iter().map(|(_, bytes)| bytes).sum::<u64>() + self.current.bytes
    }

    /// Returns how much the segments can take, if one stays unused.
    pub(crate) fn room_beside_reserve(&self) -> u64 {
        (self.current.room() + self.spare.bytes_on_disk()).saturating_sub(self.segment_bytes)
    }

    /// Encodes the next batch. `is_urgent` says that a full disk needs the space of the oldest
    /// segment.
    pub(crate) fn encode(
        mut self: Box<Self>,
        disk: &Disk,
        writes: Writes,
        record_bytes: u64,
        is_urgent: bool,
    ) -> RunningBatch {
        let log = disk.log();
        let kept_end = writes.log_from.map_or(log.end, |from| from.clamp(log.start, log.end));
        let (kept, new) = (log.start..kept_end, kept_end..log.end);
        self.placement.keep(&kept);
        let repeated = self.records_to_repeat(disk, &new, is_urgent);

        let number = self.number + 1;
        let snapshot = if writes.snapshot { number } else { self.snapshot };
        self.frame.clear();
        self.frame.resize(HEADER_BYTES, 0);
        Batch::write(&mut self.frame, disk, snapshot, &kept, &repeated);
        let header = frame::header(self.folder.id, number, &self.frame[HEADER_BYTES..]);
        self.frame[..HEADER_BYTES].copy_from_slice(&header);
        RunningBatch {
            is_erasing: self.erase_below.is_some(),
            writer: self,
            writes,
            record_bytes,
            result: Err(io::Error::other("the batch was never written")),
            snapshot: writes.snapshot.then(|| disk.snapshot().to_vec()),
            records: [repeated, new],
        }
    }

    /// Chooses records of the oldest segment for the next batch, if old segments take too much
    /// space, or are being erased.
    fn records_to_repeat(&self, disk: &Disk, new: &Range<u64>, is_urgent: bool) -> Range<u64> {
        let log = disk.log();
        let live = disk.raft_state_bytes() as u64 + 8 * (log.end - log.start);
        let Some(oldest) = self.placement.oldest() else { return 0..0 };
        let is_erased = self.erase_below > Some(oldest.segment) && self.can_erase();
        let wastes_space = oldest.segment < self.current.number
            && (is_urgent || self.segments_bytes() > 2 * (live + self.segment_bytes));
        if !is_erased && !wastes_space {
            return 0..0;
        }
        let bytes = |index| 8 + disk.record(index).len() as u64;
        let least = self.segment_bytes / if is_urgent || is_erased { 16 } else { 1024 };
        let limit = new.clone().map(bytes).sum::<u64>().max(least);
        let (mut repeated, mut total) = (oldest.records.start..oldest.records.start, 0);
        while repeated.end < oldest.records.end && total <= limit {
            total += bytes(repeated.end);
            repeated.end += 1;
        }
        repeated
    }

    /// Makes the encoded batch durable, after its new snapshot. Returns whether it is the first
    /// in its segment.
    fn write(&mut self, snapshot: Option<&[u8]>, on_progress: &dyn Fn()) -> io::Result<bool> {
        if let Some(snapshot) = snapshot {
            let bytes = (HEADER_BYTES + snapshot.len()) as u64;
            self.with_room(bytes, |it| it.folder.create_snapshot(it.number + 1, snapshot))?;
            on_progress();
        }
        let bytes = self.frame.len() as u64;
        let is_full = self.current.used > 0 && self.current.room() < bytes;
        let is_left = self.leaves_segment();
        if is_left {
            self.spare.note_zeros(&self.current);
        } else if is_full {
            self.current.shrink(0)?;
        }
        if is_full || is_left {
            match self.spare.take(self.current.number + 1, bytes) {
                // The current segment grows, as it does for a batch that is larger than a segment.
                Err(error) if is_shortage(&error) => self.folder.shortages.log(&error),
                next => {
                    let full = mem::replace(&mut self.current, next?);
                    self.full.push_back((full.number, full.bytes));
                    on_progress();
                }
            }
        }
        let is_first = self.current.used == 0;
        self.with_room(bytes, |it| it.current.append(&mut it.frame))?;
        // An erasure first frees a segment that the next one can use.
        if self.erase_below.is_none() {
            self.start_spare(is_first)?;
        }
        Ok(is_first)
    }

    /// Starts the next segment after the first batch of the present one.
    fn start_spare(&mut self, is_first: bool) -> io::Result<()> {
        if is_first || self.spare.is_delayed {
            // Only now, so that after a crash at most one segment follows that of the last batch.
            // The next start deletes it. If it deleted two, a power cut could bring back only the
            // second, and the start after that would read only this one.
            self.spare.start(self.current.number + 1)?;
        }
        Ok(())
    }

    /// Repeats `write` on a full disk as long as unused segments have space for it.
    fn with_room(
        &mut self,
        bytes: u64,
        write: impl Fn(&mut Self) -> io::Result<()>,
    ) -> io::Result<()> {
        while let Err(error) = write(self) {
            if !is_disk_full(&error) {
                return Err(error);
            }
            let needed = bytes.next_multiple_of(MIN_ROOM);
            if !self.spare.make_room(needed)? {
                let room = self.current.room();
                if room == 0 {
                    return Err(error);
                }
                // The log needs a little room until it can be trimmed.
                self.current.shrink(room.saturating_sub(needed))?;
            }
        }
        Ok(())
    }

    /// Notes that the next batch is durable, and deletes the files that it has made useless.
    fn tidy(
        &mut self,
        has_snapshot: bool,
        records: &[Range<u64>],
        is_first: bool,
    ) -> io::Result<()> {
        self.number += 1;
        self.progress.set(self.number)?;
        self.frame.clear();
        self.frame.shrink_to(BUFFER_BYTES);
        for placed in records {
            self.placement.place(placed, self.current.number);
        }
        let first = self.placement.oldest().map_or(self.current.number, |run| run.segment);
        let ends_erasure = self.erase_below.is_some_and(|below| below <= first);
        while let Some(&(number, bytes)) = self.full.front()
            && number < first
        {
            if ends_erasure {
                self.spare.discard_old()?;
            }
            self.spare.recycle(number, bytes)?;
            self.full.pop_front();
        }
        if self.erase_below.is_some() {
            self.start_spare(is_first)?;
        }
        if ends_erasure {
            self.spare.discard_old()?;
            self.erase_below = None;
        }
        if has_snapshot {
            let old = mem::replace(&mut self.snapshot, self.number);
            if old != 0 {
                self.folder.remove(Kind::Snapshot, old)?;
            }
        }
        Ok(())
    }
}
