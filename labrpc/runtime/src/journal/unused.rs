//! Recognises the files of a journal, and those of one that has never had a batch.

use super::error::Located;
use super::files::{FORMAT, Kind, parse_progress};
use super::recovery::length_without_zeros;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

/// Returns whether a journal can have a file with this name.
pub(crate) fn is_journal_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    ["format", "format.new", "lock", "synced"].iter().any(|it| name == *it)
        || [Kind::Segment, Kind::Snapshot, Kind::Parts].iter().any(|it| it.number(name).is_some())
}

/// Returns whether a file is one that [`Journal::open`](super::Journal::open) creates, and shows no
/// trace of a batch.
pub(crate) fn is_unused_file(path: &Path) -> io::Result<bool> {
    const PIECE_BYTES: u64 = 1 << 20;

    let name = path.file_name().unwrap_or_default();
    let is_expected = |piece: &[u8]| {
        length_without_zeros(piece) == 0
            // The id, a line break, and no level.
            || name == "format" && piece.starts_with(FORMAT.as_bytes()) && piece.len() <= FORMAT.len() + 17
            || name == "synced" && piece == [[0; 8], [u8::MAX; 8]].as_flattened()
    };
    let is_first = matches!(Kind::Segment.number(name), Some(1 | 2));
    if !is_first && ["format", "lock", "synced"].iter().all(|it| name != *it) {
        return Ok(false);
    }
    let (file, mut piece) = (File::open(path).located(path)?, Vec::new());
    while (&file).take(PIECE_BYTES).read_to_end(&mut piece).located(path)? > 0 {
        if !is_expected(&piece) {
            return Ok(false);
        }
        piece.clear();
    }
    Ok(true)
}

/// Returns whether a folder has a journal that shows no batch after its first.
pub(crate) fn has_only_first_batch(folder: &Path) -> bool {
    // After a power cut, the file may have no number yet.
    fs::read(folder.join("synced")).is_ok_and(|bytes| parse_progress(&bytes).unwrap_or(0) <= 1)
}
