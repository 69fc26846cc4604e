//! The errors of a journal.

use crate::shortage::{is_shortage, shortage};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::{error, fmt};

/// Why a [`Journal`](super::Journal) can't be opened.
#[derive(Debug)]
pub enum JournalError {
    /// Another process uses this folder.
    InUse(PathBuf),
    /// The folder has another format.
    Format {
        /// The file that names the format.
        file: PathBuf,
        /// What the file contains.
        found: String,
    },
    /// Durable data is damaged or missing.
    Damaged {
        /// The damaged file.
        file: PathBuf,
        /// Where the damage begins, in bytes.
        offset: u64,
        /// What is wrong.
        reason: String,
    },
    /// The system refused an operation. The error names the file.
    Io(io::Error),
}

impl JournalError {
    pub(super) fn damaged(file: PathBuf, offset: u64, reason: impl Into<String>) -> Self {
        Self::Damaged { file, offset, reason: reason.into() }
    }
}

impl fmt::Display for JournalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InUse(folder) => write!(
                f,
                "another server is using {}: stop it, or choose another directory",
                folder.display()
            ),
            Self::Format { file, found } => write!(
                f,
                "{} has an unknown format, {found:?}: start the version of the server that wrote \
                 this directory",
                file.display()
            ),
            Self::Damaged { file, offset, reason } => write!(
                f,
                "{} is damaged at byte {offset}: {reason}. Starting could lose data that was \
                 confirmed to clients. If files were moved or changed, undo that. Otherwise the \
                 server needs a new directory",
                file.display()
            ),
            Self::Io(error) => error.fmt(f),
        }
    }
}

impl error::Error for JournalError {}

impl From<io::Error> for JournalError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

pub(crate) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Returns an error that isn't taken for a full disk, or for a shortage.
pub(crate) fn final_error(error: io::Error) -> io::Error {
    let may_pass = is_disk_full(&error) || is_shortage(&error);
    if may_pass { io::Error::other(error.to_string()) } else { error }
}

/// Adds the path to an error of the system.
pub(crate) trait Located<T> {
    fn located(self, path: &Path) -> io::Result<T>;
}

impl<T> Located<T> for io::Result<T> {
    fn located(self, path: &Path) -> io::Result<T> {
        self.map_err(|error| {
            let text = format!("{}: {error}", path.display());
            if is_shortage(&error) { shortage(text) } else { io::Error::new(error.kind(), text) }
        })
    }
}
