//! Filling the folder of a new server before its first start.
//!
//! The folder may be a mount point, so it can't be filled elsewhere and then renamed. Instead, the
//! file `cluster` says that the folder isn't ready. It is durable before the first other file, and
//! goes in one step after the last one. A server of any version refuses the folder until then.
//!
//! A service manager may have started a server with the empty folder. That leaves a journal without
//! batches, and no file `cluster`. Such a server has never voted or taken an entry, so its files
//! count as nothing.
//!
//! One process at a time fills a folder, from the first file to the last:
//!
//! 1. `add` marks the folder as not ready, and waits for the cluster.
//! 2. `restore` takes that for an interrupted attempt, and writes a backup there.
//! 3. `add` writes the identity. The new member begins with the state of another cluster.

use super::{FILE, Identity, REJOINING_FILE, RESTORED_FILE, SUPERSEDED_FILE};
use super::{errors, restored, restored_id};
use crate::error::Error;
use crate::folder_lock::FolderLock;
use crate::journal::{create_folder, is_journal_file, is_unused_file, lock_folder};
use crate::journal::{has_only_first_batch, rename_durably, replace_file};
use crate::recording::delete_recordings;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The contents of the file `cluster` until the folder is ready. All versions compare these bytes.
const NOT_READY: &str = "This folder isn't ready. Run 'kvraft restore' or 'kvraft rejoin' again.\n";

/// File systems create this folder in their root.
const LOST_AND_FOUND: &str = "lost+found";

/// The files beside the journal that can be there after an interrupted attempt, or in a folder that
/// is discarded.
const NAMES: [&str; 6] =
    [FILE, "rejoining", "rejoining.new", "restored", "restored.new", BACKUP_TIME_FILE];

/// The file with the time of the cluster's last backup.
pub const BACKUP_TIME_FILE: &str = "backed-up";

/// How far a data folder is on its way into a cluster.
#[derive(Debug)]
pub enum FolderState {
    /// It is missing, or its server has never been in a cluster.
    Empty,
    /// It is being filled, or its filling was interrupted.
    Unfinished,
    /// It has a backup, with which a new cluster begins.
    Restored,
    /// It is prepared for a server that has lost its earlier folder.
    Rejoining,
    /// It belongs to a cluster.
    Used(Identity),
}

impl FolderState {
    /// Looks at a folder, which another process may be filling.
    ///
    /// # Errors
    /// If the file `cluster` is damaged, or can't be read.
    pub fn of(folder: &Path) -> Result<Self, Error> {
        let file = folder.join(FILE);
        let unreadable = |why| Error::from(format!("can't read {}: {why}", file.display()));
        match fs::read_to_string(&file) {
            Ok(text) if text == NOT_READY => Ok(Self::Unfinished),
            Ok(text) => Identity::parse(&text).map(Self::Used).map_err(unreadable),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(unreadable(error.to_string()))
            }
            Err(_) if folder.join(RESTORED_FILE).exists() => Ok(Self::Restored),
            Err(_) if folder.join(REJOINING_FILE).exists() => Ok(Self::Rejoining),
            Err(_) => Ok(Self::Empty),
        }
    }

    /// Checks that a [restored](Self::Restored) folder has the backup with this checksum, and
    /// nothing else.
    ///
    /// # Errors
    /// If it has another backup, or later writes.
    pub fn check_restored(folder: &Path, checksum: u32) -> Result<(), Error> {
        let contents = if restored(folder)? != Some(restored_id(checksum)) {
            "another backup, or another group"
        } else if !has_only_first_batch(folder) {
            "the data of a server that has lost some files"
        } else {
            return Ok(());
        };
        let folder = folder.display();
        Err(format!("{folder} isn't empty. Name an empty directory. This one has {contents}")
            .into())
    }
}

/// Gives up the folder of a removed server, so that [`fill_new_folder`] deletes its data. Files
/// that no server has written stay, and make that function fail.
///
/// # Errors
/// If the folder is in use, or can't be written.
pub fn discard_folder(folder: &Path) -> Result<(), Error> {
    let _lock = lock_folder(folder).map_err(|error| error.to_string())?;
    let discard = || {
        delete_recordings(folder)?;
        replace_file(&folder.join(FILE), NOT_READY)
    };
    discard().map_err(|error| format!("can't write to {}: {error}", folder.display()).into())
}

/// Fills the data folder of a new server. The folder must be empty or missing, unless an earlier
/// attempt was interrupted, or a server has started there without ever joining a cluster: then it
/// begins anew. If `fill` fails, the folder is empty, or missing as before.
///
/// # Errors
/// If the folder isn't empty, is in use or can't be written, or if `fill` fails.
pub fn fill_new_folder(
    folder: &Path,
    fill: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<(), String> {
    try_fill_new_folder(folder, |folder| fill(folder).map_err(Error::from))
        .map_err(|error| error.to_string())
}

/// Does what [`fill_new_folder`] does, with the caller's types for the result and for errors.
pub fn try_fill_new_folder<T, E: From<Error>>(
    folder: &Path,
    fill: impl FnOnce(&Path) -> Result<T, E>,
) -> Result<T, E> {
    let failed = |error: io::Error| {
        E::from(Error::from(format!("can't write to {}: {error}", folder.display())))
    };
    let is_missing = !folder.exists();
    create_folder(folder).map_err(failed)?;
    let _filling = FolderLock::try_new(folder).ok_or_else(|| {
        Error::from(format!(
            "another process is preparing {}. That can be a server which joins a cluster that \
             still runs. Stop that process, or all servers of that cluster",
            folder.display()
        ))
    })?;
    let marker = folder.join(FILE);
    // A crash may leave this file. The server replaces it when it joins its cluster.
    let unused = marker.with_extension("new");
    let lock = lock_if_new(folder).map_err(Error::from)?;
    if !is_not_ready(folder) {
        replace_file(&marker, NOT_READY).map_err(failed)?;
    }
    // If the locked file were deleted, a server could lock another one with its name.
    let cleared = clear(folder, &[FILE, "lock"]);
    drop(lock);
    let result = cleared.map_err(failed).and_then(|()| {
        let value = fill(folder)?;
        // The folder of an added server has its file `cluster` from the start.
        if Identity::read(folder).is_none() {
            rename_durably(&marker, &unused).map_err(failed)?;
        }
        Ok(value)
    });
    if result.is_ok() {
        let _ = fs::remove_file(&unused);
    } else {
        // If this fails, the next attempt does it.
        let _ = clear(folder, &[FILE]).and_then(|()| fs::remove_file(&marker));
        if is_missing {
            let _ = fs::remove_dir(folder);
        }
    }
    result
}

/// Locks a folder, if nothing in it is of any value.
fn lock_if_new(folder: &Path) -> Result<File, String> {
    let check = || match first_needed_file(folder) {
        Ok(None) => Ok(()),
        Ok(Some(file)) => Err(format!(
            "{} isn't empty. Name an empty directory, or one that doesn't exist. This one has {}",
            folder.display(),
            file.file_name().unwrap_or_default().display()
        )),
        Err(error) => Err(format!("can't read {}: {error}", folder.display())),
    };
    // The first check keeps the file `lock` out of other folders. A server may change the folder
    // until the second one.
    check()?;
    let lock = lock_folder(folder).map_err(|error| error.to_string())?;
    check().map(|()| lock)
}

/// Returns a file that must not be deleted, if there is one.
fn first_needed_file(folder: &Path) -> io::Result<Option<PathBuf>> {
    let was_interrupted = is_not_ready(folder);
    // `kvraft` writes the `log` of each server that it starts, and `replicated` the file `machine`.
    let was_started = was_interrupted || folder.join("format").exists();
    for path in contents(folder)? {
        let is_left = was_interrupted && (is_journal_file(&path) || is_one_of(&path, &NAMES))
            || was_started && is_one_of(&path, &["log", "machine", "machine.new"])
            || is_one_of(&path, &["cluster.new", SUPERSEDED_FILE, "superseded.new"]);
        if !is_left && !is_unused_file(&path)? {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Returns whether the file `cluster` says that its folder isn't ready.
fn is_not_ready(folder: &Path) -> bool {
    fs::read_to_string(folder.join(FILE)).is_ok_and(|text| text == NOT_READY)
}

/// Refuses a folder that is being filled, or whose filling was interrupted.
pub(crate) fn check_ready(folder: &Path) -> Result<(), Error> {
    if is_not_ready(folder) {
        return Err(errors::not_ready(&folder.join(FILE)));
    }
    Ok(())
}

fn is_one_of(path: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| path.ends_with(name))
}

/// Deletes all files but those with the `kept` names.
fn clear(folder: &Path, kept: &[&str]) -> io::Result<()> {
    contents(folder)?.iter().filter(|path| !is_one_of(path, kept)).try_for_each(fs::remove_file)
}

fn contents(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path()));
    let is_ours = |path: &io::Result<PathBuf>| {
        path.as_ref().map_or(true, |path| !path.ends_with(LOST_AND_FOUND))
    };
    entries.filter(is_ours).collect()
}
