//! Notices data that the start of a server would ignore.

use crate::error::HostError;
use runtime::internal::FolderState;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The start of a backup's file, before its version.
pub(crate) const BACKUP_START: &[u8; 14] = b"kvraft backup ";

/// A data directory or a backup that a start wouldn't use.
enum Ignored {
    BesideOwnData(PathBuf),
    BesideEmptyState(PathBuf),
}

/// Looks in `data` for backups, and for data directories other than the `used` ones.
fn find_ignored(data: &Path, used: &[PathBuf]) -> Option<Ignored> {
    let inside = entries(data);
    let deeper: Vec<_> = inside.iter().flat_map(|it| entries(it)).collect();
    let all = [&[data.into()], &inside[..], &deeper].concat();
    let ignored = all.iter().find(|it| !used.contains(it) && has_data(it));
    if used.iter().any(|it| has_data(it)) {
        return ignored.cloned().map(Ignored::BesideOwnData);
    }
    let backup = || inside.iter().find(|it| is_backup(it));
    ignored.or_else(backup).cloned().map(Ignored::BesideEmptyState)
}

/// Fails if a server of any service would begin empty beside data in its data directory.
pub(crate) fn refuse_empty_start(data: &Path) -> Result<(), HostError> {
    match find_ignored(data, &[data.into()]) {
        Some(Ignored::BesideEmptyState(found)) => Err(HostError::BesideData(found)),
        _ => Ok(()),
    }
}

/// Fails with advice for `kvraft` if the store would begin empty beside data in `data`. Returns a
/// warning if one of the `used` directories has data of its own.
pub fn check_ignored(data: &Path, used: &[PathBuf]) -> Result<Option<String>, String> {
    let found = match find_ignored(data, used) {
        None => return Ok(None),
        Some(Ignored::BesideOwnData(it)) => {
            return Ok(Some(format!("the data in {} isn't used", it.display())));
        }
        Some(Ignored::BesideEmptyState(it)) => it,
    };
    let path = found.display();
    let serve = format!(
        "'kvraft serve --data {path}' for that one server, with --id and --peers at its first start"
    );
    let advice = match found.parent() {
        _ if found.is_file() => format!("'kvraft restore {path} DIR…', with new directories"),
        Some(up) if found.ends_with("1") => format!("'kvraft --data {}', or {serve}", up.display()),
        _ => serve,
    };
    Err(format!(
        "the store would begin empty, and ignore the data in {path}. To use that, run {advice}. \
         For an empty store, choose another --data"
    ))
}

fn has_data(folder: &Path) -> bool {
    folder.join("format").is_file() && !matches!(FolderState::of(folder), Ok(FolderState::Empty))
}

fn is_backup(file: &Path) -> bool {
    let mut start = [0; BACKUP_START.len()];
    file.is_file()
        && File::open(file).and_then(|mut it| it.read_exact(&mut start)).is_ok()
        && start == *BACKUP_START
}

/// Lists a directory in order, without what file systems keep there, such as `.snapshot`.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.map(|it| it.file_name()).collect();
    names.retain(|it| !it.to_string_lossy().starts_with('.') && it != "lost+found");
    names.sort();
    names.iter().map(|name| folder.join(name)).collect()
}
