//! The format of the files. All numbers are little-endian, and 8 bytes long except the checksum.
//!
//! | frame | |
//! |---|---|
//! | id | of this journal |
//! | number | of the batch |
//! | length | of the payload |
//! | checksum | CRC-32 of the above and the payload, 4 bytes |
//! | payload | a batch, or a snapshot |
//!
//! | batch | |
//! |---|---|
//! | snapshot | the number of the batch that saved the present snapshot; 0 if there is none |
//! | start, end | the records that are kept |
//! | start, end | the kept records that are repeated here |
//! | state | length, bytes |
//! | records | the repeated ones, then those that follow the kept ones: length, bytes |

use labrpc::{Disk, Persister};
use std::ops::Range;

/// Identifies a journal. It is drawn at random, so that clients can't store a value that looks like
/// a frame.
pub(crate) type JournalId = u64;

pub(crate) const HEADER_BYTES: usize = 28;

pub(crate) struct Frame<'a> {
    pub number: u64,
    pub payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Reads the frame at the start of `bytes`. Returns `None` if there is no complete frame.
    pub(crate) fn read(bytes: &'a [u8], id: JournalId) -> Option<Self> {
        let mut rest = bytes;
        if take_number(&mut rest)? != id {
            return None;
        }
        let number = take_number(&mut rest)?;
        let length = take_number(&mut rest)?;
        take(&mut rest, 4)?;
        let payload = take(&mut rest, length)?;
        bytes.starts_with(&header(id, number, payload)).then_some(Self { number, payload })
    }

    pub(crate) fn bytes(&self) -> usize {
        HEADER_BYTES + self.payload.len()
    }
}

pub(crate) fn header(id: JournalId, number: u64, payload: &[u8]) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    for (at, part) in [id, number, payload.len() as u64].into_iter().enumerate() {
        header[8 * at..][..8].copy_from_slice(&part.to_le_bytes());
    }
    let mut checksum = crc32fast::Hasher::new();
    checksum.update(&header[..24]);
    checksum.update(payload);
    header[24..].copy_from_slice(&checksum.finalize().to_le_bytes());
    header
}

/// Returns the length of the payload behind a header, or `None` if the header has another id or
/// number.
pub(crate) fn payload_bytes(mut header: &[u8], id: JournalId, number: u64) -> Option<u64> {
    let is_expected = take_number(&mut header)? == id && take_number(&mut header)? == number;
    take_number(&mut header).filter(|_| is_expected)
}

/// Returns whether `bytes` contain the header of a frame whose number is greater than `number`.
pub(crate) fn has_later_frame(bytes: &[u8], id: JournalId, number: u64) -> bool {
    let id = id.to_le_bytes();
    bytes.windows(16).any(|window| {
        window[0] == id[0]
            && window[..8] == id
            && take_number(&mut &window[8..]).is_some_and(|found| found > number)
    })
}

/// The result of all writes between two syncs: everything on the disk except the contents of the
/// snapshot and of the kept records.
pub(crate) struct Batch<'a> {
    pub snapshot: u64,
    pub kept: Range<u64>,
    pub repeated: Range<u64>,
    pub state: &'a [u8],
    records: &'a [u8],
}

impl<'a> Batch<'a> {
    /// Appends to `bytes` a batch with the state and the log of `disk`.
    pub(crate) fn write(
        bytes: &mut Vec<u8>,
        disk: &Disk,
        snapshot: u64,
        kept: &Range<u64>,
        repeated: &Range<u64>,
    ) {
        let state = disk.state();
        let numbers =
            [snapshot, kept.start, kept.end, repeated.start, repeated.end, state.len() as u64];
        for number in numbers {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        bytes.extend_from_slice(state);
        for index in repeated.clone().chain(kept.end..disk.log().end) {
            let record = disk.record(index);
            bytes.extend_from_slice(&(record.len() as u64).to_le_bytes());
            bytes.extend_from_slice(record);
        }
    }

    /// Returns `None` if `payload` is not a batch.
    pub(crate) fn read(mut payload: &'a [u8]) -> Option<Self> {
        let mut number = || take_number(&mut payload);
        let snapshot = number()?;
        let (kept, repeated) = (number()?..number()?, number()?..number()?);
        let length = number()?;
        let state = take(&mut payload, length)?;
        let is_valid = kept.start <= kept.end
            && (repeated.is_empty() || kept.start <= repeated.start && repeated.end <= kept.end);
        is_valid.then_some(Self { snapshot, kept, repeated, state, records: payload })
    }

    /// Returns the next record: first those that are repeated, then the new ones.
    pub(crate) fn next_record(&mut self) -> Option<&'a [u8]> {
        let length = take_number(&mut self.records)?;
        take(&mut self.records, length)
    }

    pub(crate) fn has_more_records(&self) -> bool {
        !self.records.is_empty()
    }
}

fn take<'a>(bytes: &mut &'a [u8], length: u64) -> Option<&'a [u8]> {
    bytes.split_off(..usize::try_from(length).ok()?)
}

fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(*take(bytes, 8)?.first_chunk()?))
}
