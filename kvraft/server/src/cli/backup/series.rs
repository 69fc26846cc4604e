//! A directory with the latest backups of a store, whose names tell their times.

use crate::output::{print_line, warn};
use kvraft_host::operator::backup::finished_name;
use runtime::internal::FolderLock;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use time::OffsetDateTime;

/// The name of a backup, with `0` for each digit. Such names sort by their times.
const PATTERN: &str = "kvraft-00000000T000000Z.backup";

/// The extension of a backup that is kept beyond the count.
const SPARED: &str = "before-shrink.backup";

pub struct Series {
    folder: PathBuf,
    keep: usize,
    /// The file for the new backup.
    pub next: PathBuf,
    _lock: FolderLock,
}

impl Series {
    /// Creates the directory, and deletes what interrupted backups have left there. That could
    /// fill the disk, so that no further backup succeeds.
    pub fn open(folder: &Path, keep: usize) -> Result<Self, String> {
        runtime::create_folder(folder)
            .map_err(|error| format!("can't make the directory {}: {error}", folder.display()))?;
        let lock = FolderLock::try_new(folder)
            .ok_or_else(|| format!("another backup into {} is running", folder.display()))?;
        for file in find(folder, |name| finished_name(name).is_some_and(is_backup))? {
            delete(&file)?;
        }
        let mut next = folder.join(name_for_now());
        if next.exists() {
            #[expect(clippy::disallowed_methods, reason = "the next second has another name")]
            std::thread::sleep(Duration::from_secs(1));
            next = folder.join(name_for_now());
        }
        Ok(Self { folder: folder.into(), keep, next, _lock: lock })
    }

    /// Deletes the oldest backups, once the new one is written.
    ///
    /// A backup that is more than twice as large as the next one may be the last from before a
    /// wrong flush. It gets another name, and stays until a later such file has half its size. So
    /// these files together take less than twice the room of the largest.
    pub fn delete_old(self) -> Result<(), String> {
        let mut old = find(&self.folder, is_backup)?;
        // If the clock was set back, the new backup doesn't have the highest name.
        old.retain(|file| *file != self.next);
        let surplus = (old.len() + 1).saturating_sub(self.keep);
        for (place, file) in old[..surplus].iter().enumerate() {
            let size = size_of(file)?;
            let next_size = size_of(old.get(place + 1).unwrap_or(&self.next))?;
            if size / 2 <= next_size {
                delete(file)?;
                continue;
            }
            let earlier = find(&self.folder, is_spared)?;
            let spared = file.with_extension(SPARED);
            runtime::rename_durably(file, &spared)
                .map_err(|error| format!("can't rename {}: {error}", file.display()))?;
            warn(&format!(
                "{}: kept, because the next backup has shrunk from {size} to {next_size} bytes. If \
                 no data was lost, delete the file",
                spared.display()
            ));
            for file in earlier {
                if size_of(&file)? / 2 <= size {
                    delete(&file)?;
                }
            }
        }
        Ok(())
    }
}

fn size_of(file: &Path) -> Result<u64, String> {
    let size = fs::metadata(file).map(|it| it.len());
    size.map_err(|error| format!("can't read {}: {error}", file.display()))
}

fn name_for_now() -> String {
    #[expect(clippy::disallowed_types, reason = "the name tells the time of day")]
    let since_1970 = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let now = OffsetDateTime::UNIX_EPOCH + since_1970;
    let ((year, month, day), (hour, minute, second)) = (now.to_calendar_date(), now.to_hms());
    let month = u8::from(month);
    format!("kvraft-{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z.backup")
}

fn is_backup(name: &str) -> bool {
    name.replace(|it: char| it.is_ascii_digit(), "0") == PATTERN
}

fn is_spared(name: &str) -> bool {
    name.strip_suffix(SPARED).is_some_and(|stem| is_backup(&format!("{stem}backup")))
}

/// Returns the files whose names match, the oldest first.
fn find(folder: &Path, matches: fn(&str) -> bool) -> Result<Vec<PathBuf>, String> {
    let unreadable = |error| format!("can't read {}: {error}", folder.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        if matches(&entry.file_name().to_string_lossy()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

fn delete(file: &Path) -> Result<(), String> {
    fs::remove_file(file).map_err(|error| format!("can't delete {}: {error}", file.display()))?;
    print_line!("{}: deleted", file.display())
}
