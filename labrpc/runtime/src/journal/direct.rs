//! Writes short frames past the page cache (`O_DIRECT`), so that a sync takes less CPU time.
//!
//! Such a write covers whole pages, so it repeats the beginning of its first page. The page cache
//! writes the same sectors, so direct writes add no new crash states.

use super::error::is_disk_full;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

/// The usual size of a page of memory. If a system has another size, writes are only slower.
pub(crate) const PAGE_BYTES: usize = 4096;

/// For a longer frame, the copy into the aligned buffer would cost more than it saves.
const MAX_FRAME: usize = 256 << 10;

/// A second handle of a segment.
pub(crate) struct DirectFile {
    /// `None` if the system or the file system can't write directly.
    file: Option<File>,
    /// The end of the frames so far, from the start of their last page on. In a segment that was
    /// opened again, it is too short until a frame reaches the next page.
    last_page: Vec<u8>,
    buffer: Vec<u8>,
}

impl DirectFile {
    pub(crate) fn open(path: &Path) -> Self {
        Self { file: open(path), last_page: Vec::new(), buffer: Vec::new() }
    }

    /// Writes a frame at the position `at` of a file of `file_bytes`, with zeros up to the end of
    /// its last page. Returns false if the frame needs an ordinary write.
    pub(crate) fn try_write(&mut self, frame: &[u8], at: u64, file_bytes: u64) -> io::Result<bool> {
        let Some(file) = &self.file else { return Ok(false) };
        let before = (at % PAGE_BYTES as u64) as usize;
        let (start, length) =
            (at - before as u64, (before + frame.len()).next_multiple_of(PAGE_BYTES));
        let fits = frame.len() <= MAX_FRAME && start + length as u64 <= file_bytes;
        if !fits || self.last_page.len() != before {
            return Ok(false);
        }

        // The padding never reaches the file, so it may keep old bytes.
        self.buffer.truncate(PAGE_BYTES);
        self.buffer.reserve(PAGE_BYTES + length);
        let padding = self.buffer.as_ptr().addr().wrapping_neg() % PAGE_BYTES;
        self.buffer.resize(padding, 0);
        self.buffer.extend_from_slice(&self.last_page);
        self.buffer.extend_from_slice(frame);
        self.buffer.resize(padding + length, 0);
        match write_at(file, &self.buffer[padding..], start) {
            Err(error) if error.kind() == ErrorKind::InvalidInput || is_disk_full(&error) => {
                self.file = None;
                Ok(false)
            }
            result => result.map(|()| true),
        }
    }

    /// Notes that a frame is durable at the position `at`, in whichever way it was written.
    pub(crate) fn on_appended(&mut self, frame: &[u8], at: u64) {
        let in_last_page = ((at + frame.len() as u64) % PAGE_BYTES as u64) as usize;
        if let Some(start) = frame.len().checked_sub(in_last_page) {
            self.last_page.clear();
            self.last_page.extend_from_slice(&frame[start..]);
        } else {
            self.last_page.extend_from_slice(frame);
        }
    }
}

#[cfg(target_os = "linux")]
fn open(path: &Path) -> Option<File> {
    use rustix::fs::{Mode, OFlags};
    let flags = OFlags::WRONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    rustix::fs::open(path, flags, Mode::empty()).ok().map(File::from)
}

#[cfg(target_os = "linux")]
fn write_at(file: &File, bytes: &[u8], at: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::write_all_at(file, bytes, at)
}

#[cfg(not(target_os = "linux"))]
fn open(_: &Path) -> Option<File> {
    None
}

#[cfg(not(target_os = "linux"))]
fn write_at(_: &File, _: &[u8], _: u64) -> io::Result<()> {
    Err(ErrorKind::InvalidInput.into())
}
