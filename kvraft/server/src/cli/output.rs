//! What the commands print. The macros `println!` and `eprintln!` panic if the reader of the output
//! has gone.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, IsTerminal, Write};

/// Prints a line as `println!` does, and returns an error if that fails.
macro_rules! print_line {
    ($($text:tt)*) => { $crate::cli::output::print(format_args!($($text)*)) };
}
pub(crate) use print_line;

pub(crate) fn print(line: Arguments<'_>) -> Result<(), String> {
    match writeln!(io::stdout(), "{line}") {
        // For example `head -1` has read enough.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result.map_err(|error| format!("can't write the output: {error}")),
    }
}

/// Prints a line for people, if they can still read it.
pub(crate) fn warn(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// A line on the terminal that shows how far long work is. It is removed at the end.
#[derive(Default)]
pub(crate) struct Progress {
    is_shown: bool,
}

/// Goes to the start of the line, and clears it.
const CLEAR_LINE: &str = "\r\x1b[K";

impl Progress {
    pub(crate) fn show(&mut self, text: &str) {
        self.is_shown = io::stderr().is_terminal();
        if self.is_shown {
            let _ = write!(io::stderr(), "{CLEAR_LINE}{text}");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_shown {
            let _ = write!(io::stderr(), "{CLEAR_LINE}");
        }
    }
}
