//! The data that released versions have stored. See `tests/released/README.md`.

use crate::deadline;
use std::path::Path;
use std::process::Command;

/// The folder with the samples.
pub const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../released/data");

/// Unpacks an archive of [`DATA`] in a folder.
pub fn unpack(archive: &str, folder: &Path) {
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(Path::new(DATA).join(archive)).arg("-C").arg(folder);
    let output = deadline::output(&mut tar);
    assert!(output.status.success(), "{output:?}");
}
