//! Removes from the files what the journal has dropped: see
//! [`Persister::erase`](labrpc::Persister::erase).
//!
//! Each step is one that the journal also takes for other reasons, so a crash is as safe as ever:
//!
//! 1. The next batch begins the next segment, although the present one has room.
//! 2. It repeats the records that are still needed. If there are many, further batches do.
//! 3. The batch that repeats the last of them makes the old segments useless. The latest becomes
//!    the next segment, and the others are deleted.
//! 4. Zeros overwrite the spare file of parts, and whatever follows the frames in the other files.
//!
//! The next segment and the spare file keep their space, so the disk keeps its reserve. Only their
//! used bytes are overwritten, so an erasure costs about as much as the writes before it.
//!
//! No batch waits for an erasure. It pauses while the next segment isn't ready, as on a full disk,
//! and [`check_room`](Journal::check_room) lets it go on. A restart ends it.

#[cfg(test)]
mod tests;

use super::error::{Located, is_disk_full};
use super::files::{Folder, Kind, open_file, sync_file};
use super::recovery::length_without_zeros;
use super::{Journal, Writer};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};

/// How much of a file of parts is overwritten between two syncs.
const STEP_BYTES: u64 = 1 << 20;

impl Journal {
    /// Returns whether an erasure is under way, and no batch is running.
    pub(crate) fn is_erasing(&self) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.erase_below.is_some())
    }

    /// Takes the next step after a batch of an erasure.
    pub(super) fn continue_erasure(&mut self) {
        if self.is_erasing() {
            self.is_compacting |= self.writer().can_erase();
        } else {
            self.parts.erase();
        }
    }
}

impl Writer {
    /// Lets the next batches leave all segments that have batches now.
    pub(super) fn begin_erasure(&mut self) {
        self.erase_below = Some(self.current.number + u64::from(self.current.used > 0));
    }

    /// Returns whether the next batch brings an erasure further.
    pub(super) fn can_erase(&self) -> bool {
        match self.erase_below {
            None => false,
            Some(first) if self.current.number < first => self.spare.is_ready(),
            Some(_) => !self.spare.is_disk_full,
        }
    }

    /// Returns whether the next batch leaves the present segment for an erasure.
    pub(super) fn leaves_segment(&self) -> bool {
        self.erase_below > Some(self.current.number) && self.can_erase()
    }
}

impl Folder {
    /// Overwrites a file of parts with zeros, from a position on. Gives up if `is_closed` says so.
    pub(super) fn erase_parts(
        &self,
        set: u64,
        from: u64,
        is_closed: impl Fn() -> bool,
    ) -> io::Result<()> {
        let path = self.file(Kind::Parts, set);
        let erase = || {
            let mut file = open_file(&path, File::options().read(true).write(true))?;
            let (mut at, mut bytes) = (file.seek(SeekFrom::Start(from))?, Vec::new());
            while !is_closed() && (&file).take(STEP_BYTES).read_to_end(&mut bytes)? > 0 {
                if length_without_zeros(&bytes) > 0 {
                    bytes.fill(0);
                    file.seek(SeekFrom::Start(at))?;
                    file.write_all(&bytes)?;
                    sync_file(&file, &path)?;
                }
                at += bytes.len() as u64;
                bytes.clear();
            }
            Ok(())
        };
        match erase() {
            // Some file systems need new space even to overwrite a file.
            Err(error) if is_disk_full(&error) => self.shrink_parts(set, from),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result.located(&path),
        }
    }
}
