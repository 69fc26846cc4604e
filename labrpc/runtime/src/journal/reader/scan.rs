//! Applies every readable batch of a journal, and notes where batches are missing.

use super::{Damage, Files, Record, Synced, untouched};
use crate::journal::files::Kind;
use crate::journal::frame::{Batch, Frame, HEADER_BYTES, has_later_frame, payload_bytes};
use crate::journal::recovery::length_without_zeros;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

/// The effect of the readable batches.
pub(crate) struct Scan {
    pub state: Vec<u8>,
    /// The number of the batch that saved the snapshot; 0 if there is none.
    pub snapshot: u64,
    pub log: Range<u64>,
    pub last_batch: u64,
    pub has_end: bool,
    /// Each record, with the position of its run in `runs`. Trimmed records stay, because they can
    /// replace a damaged snapshot.
    records: BTreeMap<u64, (usize, Vec<u8>)>,
    /// The last batch of each *run*. A run ends before a gap, and before a batch that keeps no
    /// record: the records after that batch need not continue the earlier ones.
    runs: Vec<u64>,
    gaps: Vec<Gap>,
}

/// Batches that can't be read.
struct Gap {
    damage: Damage,
    /// The end of the log after the next readable batch.
    log_end: u64,
    /// False if whole segments are missing, which the journal may have deleted itself.
    is_certain: bool,
}

/// What the scan has seen since the last readable batch.
struct Since {
    /// The segment with that batch; 0 before the first batch.
    segment: u64,
    /// Where the batch ends.
    offset: u64,
    /// The first bytes that are neither a readable batch nor zeros.
    garbage: Option<Damage>,
    /// Whether they have the header of a batch that was written after a durable one.
    has_later_header: bool,
    /// How the segment with that batch ends.
    ending: Ending,
    /// Whether the segment after that one is an empty file.
    is_next_empty: bool,
}

#[derive(PartialEq)]
enum Ending {
    /// The file has room behind the batch.
    Room,
    /// The file ends with the batch. It is cut, or it was full.
    AtBatch,
    /// The file ends inside the next batch. It is cut, because only the first batch of a segment
    /// can be written before the file is durably long enough.
    InsideBatch,
}

impl Since {
    fn batch_at(segment: u64, offset: usize) -> Self {
        Self {
            segment,
            offset: offset as u64,
            garbage: None,
            has_later_header: false,
            ending: Ending::Room,
            is_next_empty: false,
        }
    }
}

impl Scan {
    /// Reads the segments with these numbers.
    pub(crate) fn of(files: &Files, segments: &[u64], synced: Synced) -> io::Result<Self> {
        let mut scan = Self {
            state: Vec::new(),
            snapshot: 0,
            log: 1..1,
            last_batch: 0,
            has_end: true,
            records: BTreeMap::new(),
            runs: Vec::new(),
            gaps: Vec::new(),
        };
        let mut since = Since::batch_at(0, 0);
        for &segment in segments {
            let bytes = untouched::read_around_errors(&files.of(Kind::Segment, segment))?;
            scan.read_segment(files, segment, &bytes, &mut since);
        }
        // A segment is created when the one before it has a batch. Only the first two are earlier.
        let next = since.segment.saturating_add(1);
        let has_later_segment = segments.last().is_none_or(|last| *last > next.max(2));
        // Only the last segment can still wait for its zeros.
        let is_next_emptied = since.is_next_empty && segments.last() > Some(&next);
        let lacks_segment = is_next_emptied || has_later_segment && !segments.contains(&next);
        let is_lost = match synced {
            Synced::Batch(synced) => scan.last_batch < synced,
            Synced::Unwritten => since.ending == Ending::InsideBatch,
            // A damaged batch looks like one that a crash has interrupted, and a segment that is
            // cut between two batches looks like a full one.
            Synced::Damaged => {
                since.garbage.is_some() || has_later_segment || since.ending != Ending::Room
            }
        };
        if is_lost || lacks_segment || since.has_later_header {
            let damage = match since.garbage {
                Some(damage) => damage,
                None if since.segment == 0 || has_later_segment || !segments.contains(&next) => {
                    Damage::at(files.of(Kind::Segment, next), 0)
                }
                None => Damage::at(files.of(Kind::Segment, since.segment), since.offset),
            };
            scan.gaps.push(Gap { damage, log_end: u64::MAX, is_certain: true });
            scan.has_end = false;
        }
        Ok(scan)
    }

    fn read_segment(&mut self, files: &Files, segment: u64, bytes: &[u8], since: &mut Since) {
        let (id, used) = (files.id.to_le_bytes(), length_without_zeros(bytes));
        // Where the bytes begin that no readable batch has.
        let (mut at, mut unread) = (0, 0);
        while at < used {
            let Some(skipped) = bytes[at..used].iter().position(|byte| *byte == id[0]) else {
                break;
            };
            at += skipped;
            // A reused segment can still have old batches.
            let frame =
                Frame::read(&bytes[at..], files.id).filter(|it| it.number > self.last_batch);
            let previous = self.last_batch;
            let Some(frame) = frame.filter(|frame| self.apply(frame).is_some()) else {
                at += 1;
                continue;
            };
            if frame.number - previous > 1 {
                if at > unread {
                    let damage = || Damage::at(files.of(Kind::Segment, segment), unread as u64);
                    since.garbage.get_or_insert_with(damage);
                }
                self.note_gap(files, segment, since);
            }
            at += frame.bytes();
            (unread, *since) = (at, Since::batch_at(segment, at));
        }
        if let Some(rest) = bytes.get(unread..used).filter(|rest| !rest.is_empty()) {
            let damage = || Damage::at(files.of(Kind::Segment, segment), unread as u64);
            since.garbage.get_or_insert_with(damage);
            since.has_later_header |=
                has_later_frame(rest, files.id, self.last_batch.saturating_add(1));
        }
        if unread > 0 {
            since.ending = self.ending(files, &bytes[unread..]);
        } else if segment == since.segment.saturating_add(1) {
            since.is_next_empty = bytes.is_empty();
        }
    }

    /// Takes all that a segment has after the last batch.
    fn ending(&self, files: &Files, rest: &[u8]) -> Ending {
        if rest.is_empty() {
            return Ending::AtBatch;
        }
        let is_cut = match rest.split_first_chunk::<HEADER_BYTES>() {
            Some((header, payload)) => {
                let length = payload_bytes(header, files.id, self.last_batch.saturating_add(1));
                length > Some(payload.len() as u64)
            }
            None => length_without_zeros(rest) > 0,
        };
        if is_cut { Ending::InsideBatch } else { Ending::Room }
    }

    /// Notes that batches are missing before the last one, which is in `segment`.
    fn note_gap(&mut self, files: &Files, segment: u64, since: &mut Since) {
        let is_neighbour = segment - since.segment <= 1 && since.segment > 0;
        let is_certain = is_neighbour || since.garbage.is_some();
        let damage = match since.garbage.take() {
            Some(damage) => damage,
            None if is_neighbour => {
                Damage::at(files.of(Kind::Segment, since.segment), since.offset)
            }
            None => Damage::at(files.of(Kind::Segment, segment.saturating_sub(1)), 0),
        };
        self.gaps.push(Gap { damage, log_end: self.log.end, is_certain });
    }

    /// Applies the batch in a frame. Returns `None`, and changes nothing, if it is invalid.
    fn apply(&mut self, frame: &Frame<'_>) -> Option<()> {
        let mut batch = Batch::read(frame.payload)?;
        let (kept, mut records) = (batch.kept.clone(), Vec::new());
        for index in batch.repeated.clone() {
            records.push((index, batch.next_record()?));
        }
        let mut end = kept.end;
        while batch.has_more_records() {
            records.push((end, batch.next_record()?));
            end = end.checked_add(1)?;
        }
        if frame.number - self.last_batch == 1 && !kept.is_empty() {
            self.runs.pop();
        }
        let run = self.runs.len();
        self.runs.push(frame.number);
        while self.records.last_key_value().is_some_and(|(index, _)| *index >= kept.end) {
            self.records.pop_last();
        }
        for (index, record) in records {
            self.records.insert(index, (run, record.to_vec()));
        }
        batch.state.clone_into(&mut self.state);
        (self.snapshot, self.log, self.last_batch) =
            (batch.snapshot, kept.start..end, frame.number);
        Some(())
    }

    pub(crate) fn record(&self, index: u64) -> Option<Record<'_>> {
        let (run, bytes) = self.records.get(&index)?;
        Some(Record { bytes, confirmed_by: self.runs[*run] })
    }

    /// Returns the damage that has cost the record `missing`, or else the first damage.
    pub(crate) fn damage(&self, missing: Option<u64>) -> Option<&Damage> {
        let cause = missing.and_then(|index| self.gaps.iter().find(|gap| gap.log_end > index));
        let gap = cause.or_else(|| self.gaps.iter().find(|gap| gap.is_certain));
        gap.map(|gap| &gap.damage)
    }
}
