//! The small text files in a data folder: `format`, `cluster` and their like.
//!
//! A new file takes the name of the old one. A full disk has no space for a new file, but the old
//! one has an unused rest of its block. So it is overwritten then, in two steps, each with a sync:
//!
//! 1. If the new text is longer, line breaks are added to the old one. A power cut can leave zeros
//!    in their place.
//! 2. The new text is written, with line breaks up to the same length. All bytes that change are in
//!    one sector, which is written completely or not at all.
//!
//! With one step, a power cut could leave the new text with the old length. Readers must ignore
//! line breaks and zeros at the end.

use super::error::is_disk_full;
use super::files::{open_file, rename, sync_file, sync_folder};
use crate::shortage::mark;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::path::Path;

/// The smallest size of a sector.
const SECTOR_BYTES: usize = 512;

/// Writes a small file, or replaces it. A crash leaves the old contents or the new ones.
pub fn replace_file(path: &Path, contents: &str) -> io::Result<()> {
    let new = path.with_extension("new");
    let created = open_file(&new, File::options().write(true).create(true).truncate(true));
    let written = created.and_then(|mut file| {
        file.write_all(contents.as_bytes())?;
        sync_file(&file, &new)
    });
    if let Err(error) = written {
        let _ = fs::remove_file(&new); // the first error says more
        let is_done = is_disk_full(&error) && path.exists() && overwrite(path, contents)?;
        return if is_done { Ok(()) } else { Err(error) };
    }
    rename_durably(&new, path)
}

/// Changes a file in its place. Returns false, and changes nothing, if a power cut could leave a
/// part of the change.
fn overwrite(path: &Path, contents: &str) -> io::Result<bool> {
    let (mut old, mut new) = (fs::read(path).map_err(mark)?, contents.as_bytes().to_vec());
    let (old_length, length) = (old.len(), old.len().max(new.len()));
    old.resize(length, b'\n');
    new.resize(length, b'\n');
    let sectors = old.chunks(SECTOR_BYTES).zip(new.chunks(SECTOR_BYTES));
    if sectors.filter(|(old, new)| old != new).count() > 1 {
        return Ok(false);
    }
    let mut file = open_file(path, OpenOptions::new().write(true))?;
    if length > old_length {
        file.write_all(&old)?;
    }
    // Also if the length is right: an earlier attempt may have failed at this sync.
    sync_file(&file, path)?;
    file.rewind()?;
    file.write_all(&new)?;
    sync_file(&file, path).map(|()| true)
}

/// Reads a small file, and syncs it. After a crash of the process alone, an overwritten file may be
/// in memory only.
pub(crate) fn read_durably(path: &Path) -> io::Result<Vec<u8>> {
    // Windows syncs only files that can be written.
    let mut file = OpenOptions::new().read(true).write(cfg!(windows)).open(path)?;
    let mut contents = Vec::new();
    file.read_to_end(&mut contents)?;
    sync_file(&file, path).map(|()| contents)
}

/// Renames a file or folder whose contents are synced. The new name is durable, too.
pub fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    rename(from, to)?;
    match to.parent() {
        Some(folder) if folder != Path::new("") => sync_folder(folder),
        _ => sync_folder(Path::new(".")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::Options;
    use crate::journal::power_cuts::{Recorded, new_folder};
    use labrpc::Rng;

    #[test]
    fn a_full_disk_takes_only_changes_within_one_sector() {
        let folder = new_folder();
        let (path, start) = (folder.path().join("file"), "x".repeat(SECTOR_BYTES - 1));
        fs::write(&path, format!("{start}abcd\n")).unwrap();
        let recorded = Recorded::new(folder, Options::default(), Rng::new(1));
        recorded.leave_free(0);
        let replace = |end: &str| {
            let result = replace_file(&path, &format!("{start}{end}")).map_err(|it| it.kind());
            (result, fs::read_to_string(&path).unwrap().split_off(start.len()))
        };
        assert_eq!(replace("ABcd\n"), (Err(io::ErrorKind::StorageFull), "abcd\n".into()));
        assert_eq!(replace("aB\n"), (Ok(()), "aB\n\n\n".into()));
        assert_eq!(replace("a longer one\n"), (Ok(()), "a longer one\n".into()));
        assert!(!path.with_extension("new").exists());
    }
}
