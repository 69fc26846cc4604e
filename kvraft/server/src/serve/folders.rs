//! Prepares the data directories of a service's servers, and makes backups from them.

use kvraft::rsm::Service;
use replicated::operator::backup::{cannot_restore, fill_to_rejoin, restore_folder};
use replicated::operator::{BackupError, RestoreError, save_cluster};
use runtime::{JournalError, JournalOptions};
use std::path::Path;

/// Prepares the data directory of a server of a new cluster from a backup. The directory must be
/// empty or missing. Do this with the same file for all servers, before they start. `service` must
/// be in its initial state.
///
/// The program `kvraft` restores only the key/value store. A service of your own needs a program
/// that calls this.
///
/// # Errors
/// If the backup is damaged or of another service, or if the directory isn't empty or can't be
/// written.
pub fn restore<S: Service>(file: &Path, folder: &Path, service: S) -> Result<(), String> {
    let explain = |error| match error {
        RestoreError::SeveralGroups => {
            format!("{error}: use 'kvraft restore', with a file instead of a pipe")
        }
        _ => error.to_string(),
    };
    restore_folder(file, folder, service).map_err(explain).map_err(cannot_restore(file))
}

/// Makes a backup from the data directories of stopped servers, as when a majority is gone for
/// good. Returns whether they are a majority. If not, answered operations may be missing.
/// `service` must be in its initial state.
///
/// `kvraft backup --folder` reads only the key/value store. A service of your own needs a program
/// that calls this.
///
/// # Errors
/// If a directory is in use, damaged, or of another cluster or service, or if the file exists or
/// can't be written.
pub fn backup_folders<S: Service>(
    file: &Path,
    folders: &[impl AsRef<Path>],
    service: S,
) -> Result<bool, String> {
    save_cluster(file, folders, service, false).map_err(|error| match error.first_cause() {
        BackupError::FoldersOfGroup => format!("{error}: use 'kvraft backup --folder'"),
        BackupError::Journal { error: JournalError::Damaged { .. }, .. } => {
            format!("{error}. For the backup, name only the other folders")
        }
        _ => error.to_string(),
    })
}

/// Prepares an empty data directory for a server that has lost its own. All other servers must
/// have kept theirs: see [`raft::prepare_to_rejoin`]. They refuse the old directory from then on.
///
/// # Errors
/// If the directory can't be written.
pub fn prepare_to_rejoin(folder: &Path) -> Result<(), String> {
    fill_to_rejoin(folder, JournalOptions::default()).map_err(|error| error.to_string())
}
