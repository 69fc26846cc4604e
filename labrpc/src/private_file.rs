//! Files that only their owner can read, for users' data and for secrets.
//!
//! Their directory may be open to everyone, as a mount point is. On Windows, a file has the
//! permissions of its directory.

use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;

/// Opens a file. A new one has the mode 600, and an old one loses the permissions of other users,
/// as far as its owner and its file system allow that.
pub fn open(path: &Path, options: &OpenOptions) -> io::Result<File> {
    #[cfg(unix)]
    {
        use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
        let file = options.clone().mode(0o600).open(path)?;
        let metadata = file.metadata()?;
        let mode = metadata.permissions().mode();
        // A device such as `/dev/null` must keep its mode.
        if metadata.is_file() && mode & 0o077 != 0 {
            let _ = file.set_permissions(PermissionsExt::from_mode(mode & 0o700));
        }
        Ok(file)
    }
    #[cfg(not(unix))]
    options.open(path)
}

/// Does what [`File::create`] does, for a private file.
pub fn create(path: &Path) -> io::Result<File> {
    open(path, File::options().write(true).create(true).truncate(true))
}
