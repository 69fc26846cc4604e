//! Reads the files of a journal when a server starts.

use super::files::{Folder, Kind};
use super::frame::{Batch, Frame, HEADER_BYTES, has_later_frame};
use super::placement::Placement;
use super::segment::Segment;
use super::{JournalError, Located};
use labrpc::{Disk, Persister};
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::ops::Range;

/// The contents of a journal.
pub(crate) struct Recovered {
    pub disk: Disk,
    /// The number of the last batch; 0 if there is none.
    pub number: u64,
    /// The number of the batch that saved the snapshot; 0 if there is none.
    pub snapshot: u64,
    pub placement: Placement,
    /// The numbers and lengths of the segments before the current one.
    pub full: VecDeque<(u64, u64)>,
    /// The segment with the last batch.
    pub current: Option<Segment>,
}

/// Reads everything, makes it durable, and deletes all files that aren't needed. Batch `synced`
/// must still be there.
pub(crate) fn recover(folder: &Folder, synced: u64) -> Result<Recovered, JournalError> {
    let (segments, number) = read_segments(folder, synced)?;
    let mut replay = Replay { log: 1..1, ..Replay::default() };
    for segment in &segments {
        replay.apply_all(folder, segment)?;
    }
    let disk = replay.to_disk(folder, &segments)?;

    let current = match segments.last() {
        Some(last) => {
            let frame = &last.frames[last.last_frame..];
            let used = last.frames.len() as u64;
            Some(Segment::reopen(folder, last.number, frame, used, last.rest)?)
        }
        None => None,
    };
    // Without any batch, segment 1 stays. If a power cut brought back a later segment alone, it
    // would look like a journal that has lost its start.
    let last = current.as_ref().map_or(1, |current| current.number);
    let first = replay.placement.oldest().map_or(last, |run| run.segment);
    for number in folder.list(Kind::Segment)? {
        if !(first..=last).contains(&number) {
            folder.remove(Kind::Segment, number)?;
        }
    }
    for number in folder.list(Kind::Snapshot)? {
        if number != replay.snapshot {
            folder.remove(Kind::Snapshot, number)?;
        }
    }
    // In a new journal, this also makes the name of `format` durable.
    folder.sync()?;
    let full = segments.iter().filter(|segment| (first..last).contains(&segment.number));
    Ok(Recovered {
        full: full.map(|segment| (segment.number, segment.bytes)).collect(),
        disk,
        number,
        snapshot: replay.snapshot,
        placement: replay.placement,
        current,
    })
}

/// A segment file in memory.
struct StoredSegment {
    number: u64,
    /// The valid frames.
    frames: Vec<u8>,
    /// Where the last frame starts.
    last_frame: usize,
    /// The length of what follows the frames, without the zeros at its end.
    rest: usize,
    /// The length of the file.
    bytes: u64,
}

/// Returns all segments with valid frames, and the number of the last batch.
fn read_segments(folder: &Folder, synced: u64) -> Result<(Vec<StoredSegment>, u64), JournalError> {
    let numbers = folder.list(Kind::Segment)?;
    // After a power cut, some deleted segments may be back. Only those after the last gap are
    // needed.
    let numbers = numbers.chunk_by(|a, b| b - a == 1).next_back().unwrap_or_default();
    // The journal starts with batch 1. Once its first segment is deleted, any number can be first.
    let mut next = numbers.first().is_none_or(|&first| first == 1).then_some(1);
    let mut segments = Vec::new();
    let mut end = (folder.file(Kind::Segment, 1), 0);
    let mut is_clean = true;
    for &number in numbers {
        let path = folder.file(Kind::Segment, number);
        let mut frames = fs::read(&path).located(&path)?;
        let bytes = frames.len() as u64;
        let (mut last_frame, mut used) = (0, 0);
        while let Some(frame) = Frame::read(&frames[used..], folder.id)
            && next.is_none_or(|next| next == frame.number)
        {
            next = Some(frame.number + 1);
            (last_frame, used) = (used, used + frame.bytes());
        }
        let Some(next) = next else {
            return Err(JournalError::damaged(
                path,
                0,
                "the first batch, or a file before this one, is missing",
            ));
        };
        let rest = length_without_zeros(&frames[used..]);
        if used > 0 || is_clean && rest > 0 {
            end = (path, used as u64);
            is_clean = rest == 0;
        }
        if has_later_frame(&frames[used..][..rest], folder.id, next) {
            let reason = format!("batch {next} is damaged, but a later one was written");
            return Err(JournalError::damaged(end.0, end.1, reason));
        }
        frames.truncate(used);
        frames.shrink_to_fit();
        segments.push(StoredSegment { number, frames, last_frame, rest, bytes });
    }
    let last = next.map_or(0, |next| next - 1);
    if last < synced {
        let reason = format!("the log ends with batch {last}, but batch {synced} was durable");
        return Err(JournalError::damaged(end.0, end.1, reason));
    }
    while segments.pop_if(|segment| segment.frames.is_empty()).is_some() {}
    Ok((segments, last))
}

pub(crate) fn length_without_zeros(bytes: &[u8]) -> usize {
    // Whole blocks first: a comparison is quick in debug builds, too.
    const ZEROS: [u8; 4096] = [0; 4096];
    let mut rest = bytes;
    while let Some(shorter) = rest.strip_suffix(&ZEROS) {
        rest = shorter;
    }
    rest.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1)
}

/// The effect of the batches so far. Records that were in deleted segments are missing until a
/// later batch repeats or drops them.
#[derive(Default)]
struct Replay<'a> {
    state: &'a [u8],
    snapshot: u64,
    log: Range<u64>,
    records: BTreeMap<u64, &'a [u8]>,
    placement: Placement,
}

impl<'a> Replay<'a> {
    fn apply_all(
        &mut self,
        folder: &Folder,
        segment: &'a StoredSegment,
    ) -> Result<(), JournalError> {
        let mut at = 0;
        while let Some(frame) = Frame::read(&segment.frames[at..], folder.id) {
            self.apply(frame.payload, segment.number).ok_or_else(|| {
                let path = folder.file(Kind::Segment, segment.number);
                JournalError::damaged(path, at as u64, "this batch has an unknown format")
            })?;
            at += frame.bytes();
        }
        Ok(())
    }

    fn apply(&mut self, payload: &'a [u8], segment: u64) -> Option<()> {
        let mut batch = Batch::read(payload)?;
        let kept = batch.kept.clone();
        while self.records.last_key_value().is_some_and(|(&index, _)| index >= kept.end) {
            self.records.pop_last();
        }
        while self.records.first_key_value().is_some_and(|(&index, _)| index < kept.start) {
            self.records.pop_first();
        }
        for index in batch.repeated.clone() {
            self.records.insert(index, batch.next_record()?);
        }
        let mut end = kept.end;
        while batch.has_more_records() {
            self.records.insert(end, batch.next_record()?);
            end += 1;
        }
        self.placement.keep(&kept);
        self.placement.place(&batch.repeated, segment);
        self.placement.place(&(kept.end..end), segment);
        (self.state, self.snapshot, self.log) = (batch.state, batch.snapshot, kept.start..end);
        Some(())
    }

    fn to_disk(&self, folder: &Folder, segments: &[StoredSegment]) -> Result<Disk, JournalError> {
        let mut disk = Disk::default();
        disk.save_state(self.state);
        if self.snapshot > 0 {
            disk.save_snapshot(&folder.read_snapshot(self.snapshot)?[HEADER_BYTES..]);
        }
        // This sets the start of the log, even if the log is empty.
        disk.append(self.log.start, &[]);
        disk.truncate(self.log.start);
        for index in self.log.clone() {
            let Some(record) = self.records.get(&index) else {
                let number = segments.first().map_or(1, |segment| segment.number);
                let reason = format!("record {index} was in a file before this one");
                return Err(JournalError::damaged(folder.file(Kind::Segment, number), 0, reason));
            };
            disk.append(index, record);
        }
        disk.begin_step();
        Ok(disk)
    }
}
