//! Prepares the data directories of a service's servers, and makes backups from them.

use kvraft_engine::Hosted;
use kvraft_host::operator::backup::{cannot_restore, fill_to_rejoin, restore_folder};
use kvraft_host::operator::{BackupError, BackupReport, OnLoss, RestoreError, save_cluster};
use std::path::Path;

/// Prepares the data directory of a server of a new cluster from a backup. The directory must be
/// empty or missing. Do this with the same file for all servers, before they start. `service` must
/// be in its initial state. A directory that has this backup, and is still unused, stays as it is.
///
/// The program `kvraft` restores only the key/value store. A service of your own needs a program
/// that calls this.
///
/// # Errors
/// If the backup is damaged or of another service, or if the directory isn't empty or can't be
/// written.
pub fn restore<S: Hosted>(file: &Path, folder: &Path, service: S) -> Result<(), String> {
    let explain = |error| match error {
        RestoreError::SeveralGroups => {
            format!("{error}: use 'kvraft restore', with a file instead of a pipe")
        }
        _ => error.to_string(),
    };
    restore_folder(file, folder, service).map_err(explain).map_err(cannot_restore(file))
}

/// Makes a backup from the data directories of stopped servers, as when a majority is gone for
/// good. Returns true: the backup has all answered operations. The
/// directories are only read. `service` must be in its initial state.
///
/// `kvraft backup --folder` reads only the key/value store. A service of your own needs a program
/// that calls this.
///
/// # Errors
/// If a directory is in use, or of another cluster or service, if the file exists or can't be
/// written, or if operations may be missing, as without a majority: see [`salvage_folders`].
#[doc(alias = "data directory")]
pub fn backup_folders<S: Hosted>(
    file: &Path,
    folders: &[impl AsRef<Path>],
    service: S,
) -> Result<bool, String> {
    let report = save_cluster(file, folders, service, false, OnLoss::Refuse)
        .map_err(|error| explain_backup(&error))?;
    for note in &report.notes {
        log::warn!("{note}");
    }
    Ok(report.has_majority)
}

/// Does what [`backup_folders`] does, but also if the directories are damaged, or aren't a
/// majority. The report says what is lost.
///
/// # Errors
/// As [`backup_folders`], but a loss is an error only if it leaves no state at all.
#[doc(alias = "data directory")]
pub fn salvage_folders<S: Hosted>(
    file: &Path,
    folders: &[impl AsRef<Path>],
    service: S,
) -> Result<BackupReport, String> {
    save_cluster(file, folders, service, false, OnLoss::Salvage)
        .map_err(|error| explain_backup(&error))
}

fn explain_backup(error: &BackupError) -> String {
    match error.first_cause() {
        BackupError::FoldersOfGroup => format!("{error}: use 'kvraft backup --folder'"),
        BackupError::WouldLose(_) => format!(
            "{error}\nName more data directories if there are any, or save the rest with \
             `kvraft_server::salvage_folders`"
        ),
        _ => error.to_string(),
    }
}

/// Prepares an empty data directory for a server that has lost its own. All other servers must
/// have kept theirs: see [`raft::prepare_to_rejoin`]. They refuse the old directory from then on.
///
/// # Errors
/// If the directory can't be written.
pub fn prepare_to_rejoin(folder: &Path) -> Result<(), String> {
    fill_to_rejoin(folder).map_err(|error| error.to_string())
}
