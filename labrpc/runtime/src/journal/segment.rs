//! The file to which batches are appended.

use super::direct::{DirectFile, PAGE_BYTES};
use super::error::{Located, final_error};
use super::files::{Folder, Kind, sync_file, write_frame};
use std::fs::{File, OpenOptions};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::PathBuf;

/// A file with frames, and zeros behind them.
pub(crate) struct Segment {
    pub number: u64,
    path: PathBuf,
    file: File,
    direct: DirectFile,
    /// The length of the frames.
    pub used: u64,
    /// The length of the file, without what a failed append has added.
    pub bytes: u64,
}

impl Segment {
    pub(crate) fn new(number: u64, path: PathBuf, file: File, used: u64, bytes: u64) -> Self {
        Self { number, direct: DirectFile::open(&path), path, file, used, bytes }
    }

    /// Opens a segment that was read. Writes its last frame again, and zeros over the `rest` bytes
    /// behind it.
    pub(crate) fn reopen(
        folder: &Folder,
        number: u64,
        last: &[u8],
        used: u64,
        rest: usize,
    ) -> io::Result<Self> {
        let path = folder.file(Kind::Segment, number);
        let repair = || {
            let mut file = OpenOptions::new().write(true).open(&path)?;
            file.seek(SeekFrom::Start(used - last.len() as u64))?;
            file.write_all(last)?;
            file.write_all(&vec![0; rest])?;
            sync_file(&file, &path)?;
            let bytes = file.metadata()?.len();
            Ok((file, bytes))
        };
        let (file, bytes) = repair().located(&path)?;
        Ok(Self::new(number, path, file, used, bytes))
    }

    /// Writes a frame and makes it durable.
    ///
    /// Some file systems need new space even to overwrite a file. If there is none, the earlier
    /// frames are intact, and the call can be repeated.
    pub(crate) fn append(&mut self, frame: &mut Vec<u8>) -> io::Result<()> {
        let end = self.used + frame.len() as u64;
        if self.used > 0 && end > self.bytes {
            // The new length must be durable first. Otherwise a power cut could leave a file that
            // ends inside this frame, and a reader would take it for one that has lost its end.
            // `bytes` stays, because the new part has no space on the disk yet.
            self.file.set_len(end).located(&self.path)?;
            self.sync()?;
        }
        if !self.direct.try_write(frame, self.used, self.bytes).located(&self.path)? {
            self.write_through_cache(frame).located(&self.path)?;
        }
        self.sync()?;
        self.direct.on_appended(frame, self.used);
        self.used = end;
        self.bytes = self.bytes.max(end);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        sync_file(&self.file, &self.path).map_err(final_error).located(&self.path)
    }

    /// Adds zeros to the frame, up to the end of the last page: if only a part of a page is
    /// written, the system may first have to read the page from the disk.
    fn write_through_cache(&mut self, frame: &mut Vec<u8>) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.used))?;
        let length = frame.len();
        let end = self.used + length as u64;
        let zeros = end.next_multiple_of(PAGE_BYTES as u64).min(self.bytes.max(end)) - end;
        frame.resize(length + zeros as usize, 0);
        let written = write_frame(&self.file, &self.path, frame);
        frame.truncate(length);
        written
    }

    /// Cuts off all zeros except for the first `room`.
    pub(crate) fn shrink(&mut self, room: u64) -> io::Result<()> {
        self.bytes = self.used + room;
        self.file.set_len(self.bytes).located(&self.path)
    }

    pub(crate) fn room(&self) -> u64 {
        self.bytes - self.used
    }
}
