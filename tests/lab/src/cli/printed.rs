//! Catches what the code under test prints, so that `replay` can show it at its step.

use harness::internal::read_printed_with;
use rustix::stdio::dup2_stdout;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::OnceLock;
use std::{env, process};

/// What a step prints after this many bytes is cut off.
const MAX_BYTES: u64 = 64 << 10;

/// The file that takes the standard output. A pipe would block a step that prints much.
static FILE: OnceLock<File> = OnceLock::new();

/// Catches the standard output until it is dropped.
pub(crate) struct Capture {
    original: OwnedFd,
}

impl Capture {
    pub(crate) fn start() -> io::Result<Self> {
        let path = env::temp_dir().join(format!("lab-printed-{}", process::id()));
        let file = File::options().read(true).append(true).create_new(true).open(&path)?;
        fs::remove_file(path)?;
        io::stdout().flush()?;
        let original = io::stdout().as_fd().try_clone_to_owned()?;
        dup2_stdout(FILE.get_or_init(|| file))?;
        read_printed_with(|| take().unwrap_or_default());
        Ok(Self { original })
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        let _ = io::stdout().flush();
        let _ = dup2_stdout(&self.original);
    }
}

/// Empties the file, and returns its text.
fn take() -> io::Result<String> {
    let mut bytes = Vec::new();
    io::stdout().flush()?;
    if let Some(mut file) = FILE.get()
        && file.metadata()?.len() > 0
    {
        file.rewind()?;
        file.take(MAX_BYTES).read_to_end(&mut bytes)?;
        file.set_len(0)?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
