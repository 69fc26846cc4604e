//! Backups on standard input and output pass through a temporary file.
//!
//! The writer of a backup goes back in its file, and a reader may need the file once for each
//! server. Besides, nothing reaches the output before the backup is complete.

use crate::serve::on_stop;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use tempfile::TempDir;

/// The exit status after a signal, as shells report Ctrl-C.
const INTERRUPTED: i32 = 130;

/// The temporary directories of this process.
static FOLDERS: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// Lets a signal delete the temporary directory, and end the process.
pub(crate) fn exit_on_signal() -> Result<(), String> {
    let handled = on_stop(|| {
        for folder in FOLDERS.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            let _ = fs::remove_dir_all(folder);
        }
        std::process::exit(INTERRUPTED);
    });
    handled.map_err(|error| format!("can't handle signals: {error}"))
}

/// Returns whether a file name stands for standard input or output.
pub(crate) fn is_stream(file: &Path) -> bool {
    file == Path::new("-")
}

/// The name of a file that is deleted with this value, or at a signal.
pub(crate) struct Spool(TempDir);

impl Spool {
    pub(crate) fn new() -> Result<Self, String> {
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let folder = builder.prefix("kvraft-").tempdir();
        let folder = folder.map_err(|error| {
            format!("can't make a temporary file: {error}. Name another directory in TMPDIR")
        })?;
        let mut folders = FOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
        folders.push(folder.path().into());
        if folders.len() == 1 {
            exit_on_signal()?;
        }
        Ok(Self(folder))
    }

    pub(crate) fn for_output() -> Result<Self, String> {
        if io::stdout().is_terminal() {
            return Err("a backup isn't text: send the output to a file or a pipe".into());
        }
        Self::new()
    }

    pub(crate) fn file(&self) -> PathBuf {
        self.0.path().join("backup")
    }

    /// Copies the file to standard output.
    pub(crate) fn send(&self) -> Result<(), String> {
        let send = || {
            let mut output = io::stdout().lock();
            io::copy(&mut File::open(self.file())?, &mut output)?;
            output.flush()
        };
        send().map_err(|error| format!("can't write the backup to standard output: {error}"))
    }
}

/// Calls a function with a file, or for `-` with a copy of standard input.
pub(crate) fn with_input<T>(
    file: &Path,
    read: impl FnOnce(&Path) -> Result<T, String>,
) -> Result<T, String> {
    if !is_stream(file) {
        if file.is_dir() {
            return Err(format!("{} is a directory: name the file of a backup", file.display()));
        }
        return read(file);
    }
    if io::stdin().is_terminal() {
        return Err("standard input is a terminal: send a backup to it, as in '< FILE'".into());
    }
    let spool = Spool::new()?;
    let copy = spool.file();
    let name = copy.display().to_string();
    let copied = labrpc::private_file::create(&copy);
    copied.and_then(|mut copy| io::copy(&mut io::stdin().lock(), &mut copy)).map_err(|error| {
        format!("can't copy standard input to {name}: {error}. TMPDIR can name another directory")
    })?;
    read(&copy).map_err(|why| why.replace(&name, "standard input"))
}
