//! Walks through the files in folders and archives.
//!
//! The size limits apply to the unpacked bytes, even if an archive's headers give smaller sizes. Links aren't followed.

use super::tree;
use flate2::read::MultiGzDecoder;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek};
use std::path::Path;
use zip::ZipArchive;

/// The maximum size of an unpacked tar in bytes. It may have `target` and `.git`, which a zip lets the grader skip.
pub(crate) const TAR_BYTES: u64 = 1 << 30;

/// Gets the path and the content of each file, and returns the number of bytes if it has read the file.
pub(crate) type Visit<'a> = &'a mut dyn FnMut(&str, &mut dyn Read) -> Result<Option<u64>, String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Zip,
    Tar,
    TarGz,
}

const EXTENSIONS: [(&str, Format); 4] = [
    (".zip", Format::Zip),
    (".tar.gz", Format::TarGz),
    (".tgz", Format::TarGz),
    (".tar", Format::Tar),
];

/// The extensions of archives that the grader can't open.
const UNSUPPORTED: [&str; 6] = ["7z", "bz2", "gz", "rar", "xz", "zst"];

/// Whether a file is an archive that the grader can't open, by its extension.
pub(crate) fn is_unsupported(name: &str) -> bool {
    let extension = Path::new(name).extension().unwrap_or_default();
    UNSUPPORTED.iter().any(|it| extension.eq_ignore_ascii_case(it)) && Format::of(name).is_none()
}

impl Format {
    /// Returns the format for a file name, and the name without the extension.
    pub(crate) fn of(name: &str) -> Option<(Self, &str)> {
        EXTENSIONS.iter().find_map(|(extension, format)| {
            let (stem, end) = name.split_at_checked(name.len().checked_sub(extension.len())?)?;
            (end.eq_ignore_ascii_case(extension) && !stem.is_empty()).then_some((*format, stem))
        })
    }
}

/// Visits the files of a folder whose paths begin with `prefix`. Ignores links.
pub(crate) fn walk_folder(folder: &Path, prefix: &str, visit: Visit<'_>) -> Result<(), String> {
    let place = if prefix.is_empty() { "the folder" } else { prefix };
    let unreadable = |error: io::Error| format!("can't read {place}: {error}");
    let mut entries: Vec<_> =
        fs::read_dir(folder).and_then(Iterator::collect).map_err(unreadable)?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        walk_entry(
            &entry.path(),
            &format!("{prefix}{}", entry.file_name().to_string_lossy()),
            visit,
        )?;
    }
    Ok(())
}

/// Visits a file, or the files of a folder, under another name.
pub(crate) fn walk_entry(path: &Path, name: &str, visit: Visit<'_>) -> Result<(), String> {
    let unreadable = |error: io::Error| format!("can't read {name}: {error}");
    let kind = fs::symlink_metadata(path).map_err(unreadable)?.file_type();
    if tree::is_ignored(name) || name.matches('/').count() > tree::FILE_DEPTH {
        return Ok(());
    }
    let is_archive = Format::of(name).is_some() || is_unsupported(name);
    if kind.is_dir() {
        walk_folder(path, &format!("{name}/"), visit)?;
    } else if kind.is_file() && (tree::is_needed(name) || is_archive) {
        visit(name, &mut File::open(path).map_err(unreadable)?)?;
    }
    Ok(())
}

/// Visits the files of an archive whose paths are wanted.
pub(crate) fn walk(
    archive: impl Read + Seek,
    format: Format,
    is_wanted: &dyn Fn(&str) -> bool,
    visit: Visit<'_>,
) -> Result<(), String> {
    match format {
        Format::Zip => walk_zip(archive, is_wanted, visit),
        Format::Tar => walk_tar(archive, is_wanted, visit),
        Format::TarGz => walk_tar(MultiGzDecoder::new(archive), is_wanted, visit),
    }
}

/// Returns the paths of the files in a zip.
pub(crate) fn names_in_zip(path: &Path) -> Result<Vec<String>, String> {
    let file = File::open(path).map_err(|error| broken(&error))?;
    names_of(&ZipArchive::new(BufReader::new(file)).map_err(|error| broken(&error))?)
}

fn names_of(archive: &ZipArchive<impl Read + Seek>) -> Result<Vec<String>, String> {
    archive.file_names().map(|name| tree::clean(&name.map_err(|error| broken(&error))?)).collect()
}

fn broken(error: &dyn std::error::Error) -> String {
    format!("the archive is damaged or has the wrong extension: {error}")
}

fn walk_zip(
    file: impl Read + Seek,
    is_wanted: &dyn Fn(&str) -> bool,
    visit: Visit<'_>,
) -> Result<(), String> {
    let mut archive = ZipArchive::new(BufReader::new(file)).map_err(|error| broken(&error))?;
    for (number, name) in names_of(&archive)?.iter().enumerate().filter(|(_, it)| is_wanted(it)) {
        let mut file = archive.by_index(number).map_err(|error| broken(&error))?;
        if file.is_symlink() {
            return Err(is_a_link(name));
        }
        if file.is_file() {
            visit(name, &mut file)?;
        }
    }
    Ok(())
}

pub(crate) fn walk_tar(
    stream: impl Read,
    is_wanted: &dyn Fn(&str) -> bool,
    visit: Visit<'_>,
) -> Result<(), String> {
    let mut archive = tar::Archive::new(stream.take(TAR_BYTES));
    let mut walk = || {
        for entry in archive.entries().map_err(|error| broken(&error))? {
            let mut entry = entry.map_err(|error| broken(&error))?;
            let name = tree::clean(&String::from_utf8_lossy(&entry.path_bytes()))?;
            let (kind, size) = (entry.header().entry_type(), entry.size());
            if !is_wanted(&name) {
                continue;
            }
            if kind.is_symlink() || kind.is_hard_link() {
                return Err(is_a_link(&name));
            }
            if kind.is_file() && visit(&name, &mut entry)?.is_some_and(|read| read != size) {
                return Err(broken(&io::Error::from(io::ErrorKind::UnexpectedEof)));
            }
        }
        Ok(())
    };
    let result = walk();
    // Reaching the limit can look like a damaged archive.
    if archive.into_inner().limit() == 0 {
        return Err(format!(
            "larger than {TAR_BYTES} bytes, unpacked: pack it without `target` and `.git`"
        ));
    }
    result
}

fn is_a_link(name: &str) -> String {
    format!("`{name}` is a link: replace it with the file itself")
}
