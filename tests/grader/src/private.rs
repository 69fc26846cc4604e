//! Writes files that only their owner can read. Grades, students' code and hidden seeds need that
//! on a shared host.

use std::fs::DirBuilder;
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

/// Creates or replaces a file, with the mode 600.
pub(crate) fn write(path: &Path, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    labrpc::private_file::create(path)?.write_all(bytes.as_ref())
}

/// Gives a folder of the grader's own the mode 700, also if it has files of an earlier version.
/// Creates it, and its parents, if necessary.
pub(crate) fn claim_folder(path: &Path) -> io::Result<()> {
    create_folder(path)?;
    #[cfg(unix)]
    std::fs::set_permissions(path, PermissionsExt::from_mode(0o700))?;
    Ok(())
}

/// Creates a folder and its parents, with the mode 700. Leaves existing folders as they are.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    builder.mode(0o700);
    builder.recursive(true).create(path)
}
