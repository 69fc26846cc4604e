//! Lets a power cut lose a batch that was written with `O_DIRECT`, but not synced.
//!
//! A real disk keeps such a write in its volatile cache. A loop device keeps it for good, so a
//! server that answered before its sync would pass. Therefore, before a sync waits for a power cut,
//! its batch moves from the device to the page cache.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

/// Where the data of segments ended at their last sync. Only zeros followed.
pub(crate) struct SyncedEnds(BTreeMap<PathBuf, usize>);

impl SyncedEnds {
    pub(crate) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Notes a sync that goes ahead. This reads the whole file, so it is only for the last syncs
    /// before one that waits. All others need [`forget`](Self::forget).
    pub(crate) fn note(&mut self, path: &Path) {
        self.forget(path);
        if is_segment(path)
            && let Ok(bytes) = fs::read(path)
        {
            self.0.insert(path.to_path_buf(), data_end(&bytes));
        }
    }

    pub(crate) fn forget(&mut self, path: &Path) {
        self.0.remove(path);
    }

    /// Returns whether this is a segment whose last sync wasn't noted.
    pub(crate) fn lacks(&self, path: &Path) -> bool {
        is_segment(path) && !self.0.contains_key(path)
    }

    /// Makes all that a segment has got since its last sync volatile, if that sync was noted.
    pub(crate) fn make_volatile(&mut self, path: &Path) -> io::Result<()> {
        let Some(start) = self.0.remove(path) else { return Ok(()) };
        let bytes = fs::read(path)?;
        let Some(batch) = bytes.get(start..data_end(&bytes)) else { return Ok(()) };
        let mut file = OpenOptions::new().write(true).open(path)?;
        file.seek(SeekFrom::Start(start as u64))?;
        file.write_all(&vec![0; batch.len()])?;
        file.sync_data()?;
        file.seek(SeekFrom::Start(start as u64))?;
        file.write_all(batch)
    }
}

fn is_segment(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("segment-"))
}

/// Returns the length without the zeros at the end.
fn data_end(mut bytes: &[u8]) -> usize {
    while let Some(rest) = bytes.strip_suffix(&[0; 4096]) {
        bytes = rest;
    }
    bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_reads_the_same_after_its_batch_has_become_volatile() {
        let folder = tempfile::tempdir().unwrap();
        let (path, mut ends) = (folder.path().join("segment-00000001"), SyncedEnds::new());
        let mut bytes = vec![0; 20_000];
        bytes[..5000].fill(1);
        fs::write(&path, &bytes).unwrap();
        assert!(ends.lacks(&path));
        ends.note(&path);
        assert_eq!(ends.0[&path], 5000);
        bytes[5002..9000].fill(2);
        fs::write(&path, &bytes).unwrap();
        ends.make_volatile(&path).unwrap();
        assert!(fs::read(&path).unwrap() == bytes && ends.lacks(&path));
    }
}
