//! Reads files of a failing disk, and leaves their access times as they are.
//!
//! A new access time is a write to the disk. Linux omits it on request, for the owner of the file
//! and for root. For other users and systems, the options of the mount decide.

use crate::journal::error::Located;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;

/// How many bytes one bad sector costs. The system reads whole pages.
const PAGE_BYTES: usize = 4096;

/// Stands for the bytes of a bad sector. Zeros would look like unused space.
const UNREADABLE: u8 = 0xff;

#[cfg(target_os = "linux")]
pub(crate) fn open(path: &Path) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags};
    let flags = OFlags::RDONLY | OFlags::NOATIME | OFlags::CLOEXEC;
    rustix::fs::open(path, flags, Mode::empty()).map(File::from).or_else(|_| File::open(path))
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn open(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Returns the names in a directory.
#[cfg(target_os = "linux")]
pub(crate) fn names(folder: &Path) -> io::Result<Vec<OsString>> {
    let mut names = Vec::new();
    for entry in rustix::fs::Dir::new(open(folder)?)? {
        names.push(entry?.file_name().to_string_lossy().into_owned().into());
    }
    Ok(names)
}

/// Returns the names in a directory.
#[cfg(not(target_os = "linux"))]
pub(crate) fn names(folder: &Path) -> io::Result<Vec<OsString>> {
    std::fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect()
}

/// Reads a whole file, if possible without changing its access time.
pub(crate) fn read_untouched(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open(path)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads as much of a file as the disk returns. A missing file is empty.
///
/// # Errors
/// If this user can't read the file, or the system lacks memory or file descriptors.
pub(crate) fn read_around_errors(path: &Path) -> io::Result<Vec<u8>> {
    match read_untouched(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) if error.kind() != ErrorKind::OutOfMemory => {
            open(path).and_then(read_pages).located(path)
        }
        result => result.located(path),
    }
}

/// Reads one page after the other, and skips those that the disk doesn't return.
pub(crate) fn read_pages(mut file: impl Read + Seek) -> io::Result<Vec<u8>> {
    let length = usize::try_from(file.seek(SeekFrom::End(0))?).unwrap_or(usize::MAX);
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(length)?;
    bytes.resize(length, 0);
    for (number, page) in bytes.chunks_mut(PAGE_BYTES).enumerate() {
        file.seek(SeekFrom::Start((number * PAGE_BYTES) as u64))?;
        if file.read_exact(page).is_err() {
            page.fill(UNREADABLE);
        }
    }
    Ok(bytes)
}
