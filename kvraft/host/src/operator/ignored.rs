//! Notices data that a start of `kvraft` would ignore.

use super::backup::HEADER;
use runtime::internal::FolderState;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// Looks in `data` for backups, and for data directories other than the `used` ones. Fails if the
/// store would begin empty beside them. Returns a warning if it has data of its own.
pub fn check_ignored(data: &Path, used: &[PathBuf]) -> Result<Option<String>, String> {
    let inside = entries(data);
    let deeper: Vec<_> = inside.iter().flat_map(|it| entries(it)).collect();
    let all = [&[data.into()], &inside[..], &deeper].concat();
    let ignored = all.iter().find(|it| !used.contains(it) && has_data(it));
    if used.iter().any(|it| has_data(it)) {
        return Ok(ignored.map(|it| format!("the data in {} isn't used", it.display())));
    }
    let backup = || inside.iter().find(|it| is_backup(it));
    let Some(found) = ignored.or_else(backup) else { return Ok(None) };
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
    let mut start = [0; HEADER.len() - 2]; // without the version
    file.is_file()
        && File::open(file).and_then(|mut it| it.read_exact(&mut start)).is_ok()
        && HEADER.starts_with(&start)
}

/// Lists a directory in order, without what file systems keep there, such as `.snapshot`.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.map(|it| it.file_name()).collect();
    names.retain(|it| !it.to_string_lossy().starts_with('.') && it != "lost+found");
    names.sort();
    names.iter().map(|name| folder.join(name)).collect()
}
