//! Runs the commands of `lab` without a child process.

use lab::Catalogue;
use lab::cli::{Console, main_with};

/// Runs `lab` in this process, for any catalogue. Returns the exit status,
/// standard output and standard error.
pub fn lab_with(catalogue: &Catalogue, words: &[&str]) -> (u8, String, String) {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, progress: false };
    let status = main_with(catalogue, ["lab"].iter().chain(words), &mut console);
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    (status, text(out), text(err))
}
