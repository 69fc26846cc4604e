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
    let deeper = inside.iter().flat_map(|it| entries(it));
    let mut all = [data.into()].into_iter().chain(inside.clone()).chain(deeper);
    let ignored = all.find(|it| !used.contains(it) && has_data(it));
    if used.iter().any(|it| has_data(it)) {
        return Ok(ignored.map(|it| format!("the data in {} isn't used", it.display())));
    }
    let (found, advice) = if let Some(found) = &ignored {
        let parent = found.parent().filter(|_| found.ends_with("1"));
        let local = parent.map(|it| format!("'kvraft --data {}', or ", it.display()));
        let serve = format!("'kvraft serve --data {}' for that one server", found.display());
        (found, local.unwrap_or_default() + &serve + ", with --id and --peers at its first start")
    } else if let Some(found) = inside.iter().find(|it| is_backup(it)) {
        (found, format!("'kvraft restore {} DIR…', with new directories", found.display()))
    } else {
        return Ok(None);
    };
    Err(format!(
        "the store would begin empty, and ignore the data in {}. To use that, run {advice}. For an \
         empty store, choose another --data",
        found.display()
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
    let mut all: Vec<_> = entries.map(|it| it.file_name()).collect();
    all.retain(|it| !it.to_string_lossy().starts_with('.') && it != "lost+found");
    all.sort();
    all.iter().map(|name| folder.join(name)).collect()
}
