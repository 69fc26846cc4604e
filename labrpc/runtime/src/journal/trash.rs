//! Frees the space of large files a little at a time.
//!
//! A file system can tell the disk which blocks are free, and syncs of other files wait for that.
//! On such a disk, freeing 700 MB at once delayed them by over 200 ms, and in steps by 5 ms.

use std::fs::File;
use std::io;
use std::sync::mpsc::{Sender, channel};
use std::thread::Builder;

/// How much space is freed at once.
pub const STEP_BYTES: u64 = 4 << 20;

/// Cuts a file to this length, unless it is shorter.
pub fn cut_in_steps(file: &File, bytes: u64) -> io::Result<()> {
    let mut length = file.metadata()?.len();
    while length > bytes {
        length = length.saturating_sub(STEP_BYTES).max(bytes);
        file.set_len(length)?;
    }
    Ok(())
}

/// Empties deleted files in a thread, which starts with the first file.
#[derive(Default)]
pub struct Trash {
    files: Option<Sender<File>>,
}

impl Trash {
    /// Takes an open file whose deletion is durable. After any failure, closing the file frees it.
    pub fn add(&mut self, file: File) {
        let files = self.files.get_or_insert_with(|| {
            let (sender, receiver) = channel();
            let _ = Builder::new().name("trash".into()).spawn(move || {
                for file in receiver {
                    let _ = cut_in_steps(&file, 0);
                }
            });
            sender
        });
        let _ = files.send(file);
    }
}

#[test]
fn a_file_is_cut_to_any_length_but_never_grows() {
    let file = tempfile::tempfile().unwrap();
    file.set_len(3 * STEP_BYTES + 5).unwrap();
    for (bytes, expected) in [(7, 7), (8, 7), (0, 0)] {
        cut_in_steps(&file, bytes).unwrap();
        assert_eq!(file.metadata().unwrap().len(), expected);
    }
}
