//! A directory with the latest backups of a store, whose names tell their times.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

/// The name of a backup, with `0` for each digit. Such names sort by their times.
const PATTERN: &str = "kvraft-00000000T000000Z.backup";

/// Creates the directory, and returns the name for a backup that begins now.
pub fn next_file(folder: &Path) -> Result<PathBuf, String> {
    runtime::create_folder(folder)
        .map_err(|error| format!("can't make the directory {}: {error}", folder.display()))?;
    #[expect(clippy::disallowed_types, reason = "the name tells the time of day")]
    let since_1970 = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let now = OffsetDateTime::UNIX_EPOCH + since_1970;
    let ((year, month, day), (hour, minute, second)) = (now.to_calendar_date(), now.to_hms());
    let date = format!("{year:04}{:02}{day:02}", u8::from(month));
    Ok(folder.join(format!("kvraft-{date}T{hour:02}{minute:02}{second:02}Z.backup")))
}

/// Deletes the oldest backups beside `latest` until `keep` are left, and the remains of earlier
/// attempts. Returns the files.
pub fn delete_old(folder: &Path, latest: &Path, keep: usize) -> io::Result<Vec<PathBuf>> {
    let (mut others, mut old) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let shape = name.replace(|it: char| it.is_ascii_digit(), "0");
        // If the clock was set back, the latest backup doesn't have the highest name.
        if shape == PATTERN && path != latest {
            others.push(path);
        } else if shape.strip_suffix(".unfinished") == Some(PATTERN) && *path < *latest {
            old.push(path);
        }
    }
    others.sort();
    others.truncate((others.len() + 1).saturating_sub(keep));
    old.append(&mut others);
    old.iter().try_for_each(fs::remove_file)?;
    Ok(old)
}
