//! A lock on a directory itself, for work that creates and deletes the files in it.

use std::fs::{File, TryLockError};
use std::path::Path;

/// Keeps other processes with such a lock out of a directory, until it is dropped.
pub struct FolderLock(Option<File>);

impl FolderLock {
    /// Returns `None` if another process has the lock. Where directories can't be locked, as on
    /// Windows and some network file systems, it always succeeds.
    pub fn try_new(folder: &Path) -> Option<Self> {
        let Ok(file) = File::open(folder) else { return Some(Self(None)) };
        match file.try_lock() {
            Ok(()) => Some(Self(Some(file))),
            Err(TryLockError::Error(_)) => Some(Self(None)),
            Err(TryLockError::WouldBlock) => None,
        }
    }
}

impl Drop for FolderLock {
    fn drop(&mut self) {
        // A child process that another thread is starting would keep the lock for a moment.
        if let Some(file) = &self.0 {
            let _ = file.unlock();
        }
    }
}
