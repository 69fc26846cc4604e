//! When `kvraft backup` has last reported a good backup to this server.
//!
//! The time is that of this machine's clock, and a file in the data directory keeps it over a
//! restart. The file isn't synced: if a crash loses it, the backup only seems older.

#![expect(clippy::disallowed_types, reason = "the age of a backup includes the server's restarts")]

use crate::log_target::LOG;
use runtime::internal::BACKUP_TIME_FILE;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

#[derive(Clone, Debug)]
pub(crate) struct LastBackup {
    file: PathBuf,
    /// Seconds since 1970, or 0 if no backup is known. Clients report through a shared reference.
    time: Arc<AtomicU64>,
}

impl LastBackup {
    pub(crate) fn read(folder: &Path) -> Self {
        let file = folder.join(BACKUP_TIME_FILE);
        let time = fs::read_to_string(&file).unwrap_or_default().trim().parse().unwrap_or(0);
        Self { file, time: Arc::new(AtomicU64::new(time)) }
    }

    pub(crate) fn set_to_now(&self) {
        let now = seconds_since_1970();
        if self.time.swap(now, Ordering::Relaxed) != now
            && let Err(error) = fs::write(&self.file, format!("{now}\n"))
        {
            log::warn!(target: LOG,
                "can't write the time of the backup to {}: {error}", self.file.display()
            );
        }
    }

    pub(crate) fn age_seconds(&self) -> Option<u64> {
        let time = self.time.load(Ordering::Relaxed);
        (time > 0).then(|| seconds_since_1970().saturating_sub(time))
    }
}

fn seconds_since_1970() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
