//! The folders in which a solution's processes work.

use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The course's deepest packages are like `shardkv1/shardgrp/shardrpc`.
const MAX_DEPTH: usize = 4;

/// A longer file is probably an old log, and isn't copied.
const MAX_FILE: u64 = 64 << 10;

/// Stands in for the folder of a package, in which `go test` would run. A solution may log into a
/// folder nearby, or read its settings from a file.
pub(crate) struct WorkingFolder {
    pub root: TempDir,
    path: PathBuf,
}

impl WorkingFolder {
    /// Creates an empty one in `parent`.
    pub(crate) fn empty(parent: &Path) -> Result<Self, String> {
        let root = tempfile::tempdir_in(parent).map_err(cannot_create)?;
        Ok(Self { path: root.path().to_path_buf(), root })
    }

    /// Creates one with the folders in and beside `sources`, and the package's small files.
    pub(crate) fn like(sources: &Path, package: &str, parent: &Path) -> Result<Self, String> {
        let Self { root, .. } = Self::empty(parent)?;
        // The tester of 2026 looks for this name.
        let copy = root.path().join("src");
        let path = copy.join(package);
        fs::create_dir_all(&path).map_err(cannot_create)?;
        for folder in folders_in(sources) {
            fs::create_dir_all(copy.join(folder)).map_err(cannot_create)?;
        }
        for entry in entries(&sources.join("..")).filter(|it| it.path().is_dir()) {
            fs::create_dir_all(root.path().join(entry.file_name())).map_err(cannot_create)?;
        }
        for file in files_below(&sources.join(package)) {
            let original = sources.join(package).join(&file);
            let is_small = original.metadata().is_ok_and(|it| it.len() <= MAX_FILE);
            if is_small && file.extension().is_none_or(|it| it != "go") {
                // A solution that needs a file which can't be read reports that.
                let _ = fs::copy(original, path.join(file));
            }
        }
        Ok(Self { root, path })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

fn cannot_create(error: impl Display) -> String {
    format!("cannot create a temporary folder: {error}")
}

fn entries(folder: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten()
}

/// Returns the paths of the folders in `sources`, except for hidden ones and other people's code.
pub(crate) fn folders_in(sources: &Path) -> Vec<PathBuf> {
    let (mut found, mut unread) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(folder) = unread.pop() {
        for entry in entries(&sources.join(&folder)) {
            let name = entry.file_name();
            let is_own = !name.as_encoded_bytes().starts_with(b".") && name != "vendor";
            if is_own && entry.path().is_dir() && folder.iter().count() < MAX_DEPTH {
                found.push(folder.join(&name));
                unread.push(folder.join(name));
            }
        }
    }
    found
}

/// Returns the paths of the files in a folder and in [its folders](folders_in).
pub(crate) fn files_below(top: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for folder in folders_in(top).into_iter().chain([PathBuf::new()]) {
        let own = entries(&top.join(&folder)).filter(|it| it.path().is_file());
        files.extend(own.map(|it| folder.join(it.file_name())));
    }
    files
}
