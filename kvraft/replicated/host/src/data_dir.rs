//! Tells the data directory of a `Machine` from that of a `Service`.

use runtime::JournalOptions;
use std::path::Path;

/// The file that only the data directory of a `Machine` has.
const MACHINE: &str = "machine";

/// The journal of a `Machine`, and of a directory that is only prepared. An empty server
/// has two files of this size.
pub const JOURNAL: JournalOptions = JournalOptions { segment_bytes: 4 << 20 };

/// Returns whether a data directory belongs to a `Machine`.
pub(crate) fn is_for_machine(folder: &Path) -> bool {
    folder.join(MACHINE).exists()
}

/// Marks a data directory as that of a `Machine`.
pub fn mark_for_machine(folder: &Path) -> Result<(), runtime::Error> {
    runtime::internal::replace_file(&folder.join(MACHINE), "machine format 1\n")
        .map_err(|error| format!("can't write to {}: {error}", folder.display()).into())
}
