//! Frees the space of large files a little at a time.
//!
//! A file system can tell the disk which blocks are free, and syncs of other files wait for that.
//! On such a disk, freeing 700 MB at once delayed them by over 200 ms, and in steps by 5 ms.

use crate::shortage::no_thread;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::Builder;

/// How much space is freed at once.
pub(crate) const STEP_BYTES: u64 = 4 << 20;

/// How many files can wait. Each takes one of the few descriptors that a server reserves.
const MAX_FILES: usize = 16;

/// Cuts a file to this length, unless it is shorter.
pub(crate) fn cut_in_steps(file: &File, bytes: u64) -> io::Result<()> {
    let mut length = file.metadata()?.len();
    while length > bytes {
        length = length.saturating_sub(STEP_BYTES).max(bytes);
        file.set_len(length)?;
    }
    Ok(())
}

/// Empties deleted files in a thread, which ends with the last clone.
#[derive(Clone)]
pub(crate) struct Trash {
    files: SyncSender<DeletedFile>,
    bytes: Arc<AtomicU64>,
}

/// Counts towards the size of the trash until it is closed.
struct DeletedFile {
    file: File,
    bytes: u64,
    total: Arc<AtomicU64>,
}

impl Trash {
    pub(crate) fn start() -> io::Result<Self> {
        let (files, receiver) = sync_channel::<DeletedFile>(MAX_FILES);
        let empty = move || {
            for deleted in receiver {
                // If this fails, closing the file frees the rest.
                let _ = cut_in_steps(&deleted.file, 0);
            }
        };
        Builder::new().name("trash".into()).spawn(empty).map_err(no_thread)?;
        Ok(Self { files, bytes: Arc::default() })
    }

    /// Takes an open file of this size, whose deletion is durable. Frees it at once if too many
    /// others wait.
    pub(crate) fn add(&self, file: File, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let _ = self.files.try_send(DeletedFile { file, bytes, total: Arc::clone(&self.bytes) });
    }

    /// Returns the size of the files whose space will soon be free.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

impl Drop for DeletedFile {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[test]
fn a_trash_that_lags_keeps_only_a_few_files_open() {
    let (files, receiver) = sync_channel(MAX_FILES);
    let trash = Trash { files, bytes: Arc::default() };
    for _ in 0..2 * MAX_FILES {
        trash.add(tempfile::tempfile().unwrap(), 1);
    }
    assert_eq!(trash.bytes(), MAX_FILES as u64);
    assert_eq!(receiver.try_iter().count(), MAX_FILES);
    assert_eq!(trash.bytes(), 0);
}

#[test]
fn a_file_is_cut_to_any_length_but_never_grows() {
    let file = tempfile::tempfile().unwrap();
    file.set_len(3 * STEP_BYTES + 5).unwrap();
    for (bytes, expected) in [(7, 7), (8, 7), (0, 0)] {
        cut_in_steps(&file, bytes).unwrap();
        assert_eq!(file.metadata().unwrap().len(), expected);
    }
}
