//! Reads the journal of a stopped server without changing it, even if it is damaged.
//!
//! A start stops at the first damage. This reader skips the damage, and returns every record that
//! it can read. A lost batch may have replaced earlier records, so each [`Record`] says until when
//! it is known to have been in the log.

mod scan;
#[cfg(test)]
mod tests;
mod untouched;

pub(crate) use untouched::read_untouched;

use super::error::{JournalError, Located};
use super::files::{Kind, parse_format, parse_progress};
use super::frame::{self, Frame, HEADER_BYTES, JournalId};
use labrpc::{Disk, Persister};
use scan::Scan;
use std::borrow::Cow;
use std::cell::Cell;
use std::ffi::OsString;
use std::fmt;
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// A place in the files of a journal that can't be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Damage {
    /// This file doesn't exist.
    Missing(PathBuf),
    /// This file has wrong bytes, or ends too early.
    Corrupt {
        /// The file.
        file: PathBuf,
        /// Where the unreadable data begins, in bytes.
        offset: u64,
    },
}

impl Damage {
    /// Describes a file that can't be read from `offset` on, perhaps because it is missing.
    pub fn at(file: PathBuf, offset: u64) -> Self {
        if file.exists() { Self::Corrupt { file, offset } } else { Self::Missing(file) }
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(file) => write!(f, "{} is missing", file.display()),
            Self::Corrupt { file, offset } => {
                write!(f, "{} is damaged at byte {offset}", file.display())
            }
        }
    }
}

/// A record that a [`JournalReader`] has found.
#[derive(Clone, Copy)]
pub struct Record<'a> {
    /// Its contents.
    pub bytes: &'a [u8],
    /// The last batch that is known not to have replaced it. Two neighbours with the same number
    /// were in the log together.
    pub confirmed_by: u64,
}

/// What can be read in the directory of a journal. No server can start there meanwhile.
pub struct JournalReader {
    files: Files,
    level: u16,
    scan: Scan,
    synced: Synced,
    /// The readable snapshots, each with the number of the batch that saved it.
    snapshots: Vec<(u64, Vec<u8>)>,
    /// The damage in files other than segments and parts.
    small_damage: Vec<Damage>,
    lock: Option<File>,
}

/// What the file `synced` says.
#[derive(Clone, Copy, PartialEq)]
enum Synced {
    /// This batch was durable.
    Batch(u64),
    /// The file is empty, or has zeros. A power cut can leave it so.
    Unwritten,
    Damaged,
}

/// The directory, and the id in its frames.
#[derive(Clone)]
struct Files {
    path: PathBuf,
    id: JournalId,
}

impl JournalReader {
    /// Reads a directory.
    ///
    /// # Errors
    /// If a server uses the directory, if it has a later format, or if this user can't read it.
    /// Damage is no error.
    pub fn open(path: &Path) -> Result<Self, JournalError> {
        let lock = lock_shared(path)?;
        let names = untouched::names(path).located(path)?;
        let (segments, snapshots) = (list(&names, Kind::Segment), list(&names, Kind::Snapshot));
        let (named_id, level) = read_format(path)?.unzip();
        let framed = segments.iter().map(|number| Kind::Segment.file(path, *number));
        let framed = framed.chain(snapshots.iter().map(|it| Kind::Snapshot.file(path, *it)));
        let files = Files { path: path.into(), id: find_id(named_id, framed)? };
        let synced = read_synced(path)?;
        let mut reader = Self {
            scan: Scan::of(&files, &segments, synced)?,
            synced,
            files,
            level: level.unwrap_or(0),
            snapshots: Vec::new(),
            small_damage: Vec::new(),
            lock,
        };
        if named_id != Some(reader.files.id) {
            reader.small_damage.push(Damage::at(path.join("format"), 0));
        }
        if synced == Synced::Damaged {
            reader.small_damage.push(Damage::at(path.join("synced"), 0));
        }
        reader.read_snapshots(&snapshots)?;
        Ok(reader)
    }

    fn read_snapshots(&mut self, numbers: &[u64]) -> io::Result<()> {
        for &number in numbers {
            let bytes = untouched::read_around_errors(&self.files.of(Kind::Snapshot, number))?;
            let frame = Frame::read(&bytes, self.files.id).filter(|it| it.number == number);
            self.snapshots.extend(frame.map(|frame| (number, frame.payload.to_vec())));
        }
        // If the last batches are lost, they may have replaced the snapshot of the one before.
        let mut needed = self.scan.snapshot;
        if let Some(&latest) = numbers.last()
            && !self.has_end()
        {
            needed = needed.max(latest);
        }
        if needed > 0 && self.snapshots.iter().all(|(number, _)| *number != needed) {
            self.small_damage.push(Damage::at(self.files.of(Kind::Snapshot, needed), 0));
        }
        Ok(())
    }

    /// Returns false if there is a sign that durable batches followed the last readable one.
    pub fn has_end(&self) -> bool {
        self.scan.has_end
    }

    /// Returns whether the file `synced` confirms that end. Without it, a log that has lost whole
    /// batches at its end looks complete.
    pub fn is_end_proven(&self) -> bool {
        self.has_end() && matches!(self.synced, Synced::Batch(_))
    }

    /// Returns the number of the last readable batch.
    pub fn last_batch(&self) -> u64 {
        self.scan.last_batch
    }

    /// Returns the indexes of the log after that batch.
    pub fn log(&self) -> Range<u64> {
        self.scan.log.clone()
    }

    /// Returns the latest readable record with this index. It can be one that the log has trimmed.
    pub fn record(&self, index: u64) -> Option<Record<'_>> {
        self.scan.record(index)
    }

    /// Iterates over the readable snapshots, each with the number of the batch that saved it.
    pub fn snapshots(&self) -> impl Iterator<Item = (u64, &[u8])> {
        self.snapshots.iter().map(|(number, bytes)| (*number, bytes.as_slice()))
    }

    /// Returns the first damage in the first `parts` parts of a set.
    ///
    /// # Errors
    /// If this user can't read the file.
    pub fn check_parts(&self, set: u64, parts: u32) -> io::Result<Option<Damage>> {
        let (path, mut at) = (self.files.of(Kind::Parts, set), 0);
        for number in 0..parts {
            match self.files.read_part(set, number, at) {
                Ok(part) => at += (HEADER_BYTES + part.len()) as u64,
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                    return Err(error).located(&path);
                }
                Err(_) => return Ok(Some(Damage::at(path, at))),
            }
        }
        Ok(None)
    }

    /// Returns the damage in the small files, and the first damage in the segments. If the record
    /// `missing` is needed, the damage that has cost this record stands for the segments.
    pub fn damage(&self, missing: Option<u64>) -> Vec<Damage> {
        self.scan.damage(missing).into_iter().chain(&self.small_damage).cloned().collect()
    }

    /// Makes a disk with the last readable state, a snapshot, and the records `log`.
    ///
    /// # Panics
    /// If one of these records can't be read.
    pub fn into_disk(self, snapshot: &[u8], log: Range<u64>) -> ReadOnlyDisk {
        let mut memory = Disk::default();
        memory.raise_level(self.level);
        memory.save_state(&self.scan.state);
        memory.save_snapshot(snapshot);
        memory.trim(log.start);
        for index in log {
            memory.append(index, self.record(index).expect("the record is readable").bytes);
        }
        ReadOnlyDisk { memory, files: self.files, next_part: Cell::default(), _lock: self.lock }
    }
}

impl Files {
    fn of(&self, kind: Kind, number: u64) -> PathBuf {
        kind.file(&self.path, number)
    }

    /// Reads the part whose frame begins at the position `at`.
    fn read_part(&self, set: u64, number: u32, at: u64) -> io::Result<Vec<u8>> {
        let mut file = untouched::open(&self.of(Kind::Parts, set))?;
        let (id, mut header, mut part) = (self.id ^ set, [0; HEADER_BYTES], Vec::new());
        file.seek(SeekFrom::Start(at))?;
        file.read_exact(&mut header)?;
        let length = frame::payload_bytes(&header, id, number.into());
        file.take(length.unwrap_or(0)).read_to_end(&mut part)?;
        if header != frame::header(id, number.into(), &part) {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(part)
    }
}

/// Keeps servers out of a directory for as long as the returned file is open. Unlike a server's
/// lock, this one needs no permission to write, and creates no file.
fn lock_shared(folder: &Path) -> Result<Option<File>, JournalError> {
    let path = folder.join("lock");
    let lock = match untouched::open(&path) {
        // A running server has the file.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        result => result.located(&path)?,
    };
    match lock.try_lock_shared() {
        Ok(()) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => Err(JournalError::InUse(folder.into())),
        // No server can start on a file system without locks.
        Err(TryLockError::Error(error)) if error.kind() == ErrorKind::Unsupported => Ok(None),
        Err(TryLockError::Error(error)) => Ok(Err(error).located(&path)?),
    }
}

/// Returns the numbers of all files of a kind, in ascending order.
fn list(names: &[OsString], kind: Kind) -> Vec<u64> {
    let mut numbers: Vec<_> = names.iter().filter_map(|name| kind.number(name)).collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}

/// Returns the id and the level in the file `format`, or `None` if it is damaged.
fn read_format(folder: &Path) -> Result<Option<(JournalId, u16)>, JournalError> {
    let file = folder.join("format");
    let found = String::from_utf8_lossy(&untouched::read_around_errors(&file)?).into_owned();
    let version = found.strip_prefix("journal format ").and_then(|rest| rest.split_once(','));
    if version.is_some_and(|(number, _)| number.parse::<u32>().is_ok_and(|it| it > 1)) {
        return Err(JournalError::Format { file, found });
    }
    Ok(parse_format(&found))
}

fn read_synced(folder: &Path) -> io::Result<Synced> {
    let path = folder.join("synced");
    let found = untouched::read_around_errors(&path)?;
    if path.exists() && found.iter().all(|byte| *byte == 0) {
        return Ok(Synced::Unwritten);
    }
    Ok(parse_progress(&found).map_or(Synced::Damaged, Synced::Batch))
}

/// Returns the id of a journal. The file `format` has no checksum, so its id counts only if one of
/// the `framed` files begins with it. The checksum of a frame covers its id.
fn find_id(
    named: Option<JournalId>,
    framed: impl Iterator<Item = PathBuf> + Clone,
) -> io::Result<JournalId> {
    for path in framed.clone() {
        let mut start = [0; 8];
        let read = untouched::open(&path).and_then(|mut file| file.read_exact(&mut start));
        if read.is_ok() && named == Some(JournalId::from_le_bytes(start)) {
            return Ok(JournalId::from_le_bytes(start));
        }
    }
    for path in framed {
        let bytes = untouched::read_around_errors(&path)?;
        let id = bytes.first_chunk().map(|start| JournalId::from_le_bytes(*start));
        if let Some(id) = id.filter(|id| Frame::read(&bytes, *id).is_some()) {
            return Ok(id);
        }
    }
    // No frame is readable then, whatever the id is.
    Ok(named.unwrap_or(JournalId::MAX))
}

/// A disk that reads its parts from the directory of a journal. Writes change only its memory.
pub struct ReadOnlyDisk {
    memory: Disk,
    files: Files,
    /// The part after the last one that was read, since parts are read in order.
    next_part: Cell<PartPlace>,
    _lock: Option<File>,
}

#[derive(Clone, Copy, Default)]
struct PartPlace {
    set: u64,
    number: u32,
    at: u64,
}

impl Persister for ReadOnlyDisk {
    fn state(&self) -> &[u8] {
        self.memory.state()
    }
    fn save_state(&mut self, bytes: &[u8]) {
        self.memory.save_state(bytes);
    }
    fn snapshot(&self) -> &[u8] {
        self.memory.snapshot()
    }
    fn save_snapshot(&mut self, bytes: &[u8]) {
        self.memory.save_snapshot(bytes);
    }
    fn log(&self) -> Range<u64> {
        self.memory.log()
    }
    fn record(&self, index: u64) -> &[u8] {
        self.memory.record(index)
    }
    fn append(&mut self, index: u64, record: &[u8]) {
        self.memory.append(index, record);
    }
    fn truncate(&mut self, from: u64) {
        self.memory.truncate(from);
    }
    fn trim(&mut self, below: u64) {
        self.memory.trim(below);
    }
    fn raft_state_bytes(&self) -> usize {
        self.memory.raft_state_bytes()
    }
    fn level(&self) -> u16 {
        self.memory.level()
    }

    fn part(&self, set: u64, number: u32) -> Option<Cow<'_, [u8]>> {
        let mut next = self.next_part.get();
        if next.set != set || next.number > number {
            next = PartPlace { set, ..PartPlace::default() };
        }
        loop {
            let part = self.files.read_part(set, next.number, next.at).ok()?;
            next.number += 1;
            next.at += (HEADER_BYTES + part.len()) as u64;
            if next.number > number {
                self.next_part.set(next);
                return Some(part.into());
            }
        }
    }
}
