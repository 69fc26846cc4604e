//! Code that all commands use: the console, errors, exit statuses and progress bars.

use clap::{Args, value_parser};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::fmt;
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::Path;

/// Exit status: success.
pub const WELL: u8 = 0;
/// Exit status: a run failed, or two runs or traces differ.
pub const FAILED: u8 = 1;
/// Exit status: wrong arguments, or a file that can't be read or written.
pub const BAD_USE: u8 = 2;
/// Exit status: a search reached its limit without an answer, or a rare event that `fuzz` expects never occurred.
pub const UNDECIDED: u8 = 3;
/// Exit status: standard output was closed early, as by `head`. Shells report the same status for a
/// program killed by SIGPIPE.
pub const CLOSED: u8 = 141;

/// The outputs of a program.
pub struct Console<'a> {
    /// The output for results.
    pub out: &'a mut dyn Write,
    /// The output for errors and notes.
    pub err: &'a mut dyn Write,
    /// Whether to draw progress bars on standard error.
    pub progress: bool,
}

impl Console<'_> {
    /// Writes a line to [`err`](Self::err), and ignores errors.
    pub fn say(&mut self, what: impl fmt::Display) {
        let _ = writeln!(self.err, "{what}");
        let _ = self.err.flush();
    }
}

/// Why a program stopped early.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The arguments, or a file that they name, can't be used. The text says why.
    BadUse(String),
    /// Standard output can't be written.
    Output(io::Error),
}

/// Returns a [`Stop::BadUse`].
pub(crate) fn bad(why: String) -> Stop {
    Stop::BadUse(why)
}

/// Returns the error for a file or a folder that can't be read.
pub(crate) fn cannot_read(path: &Path, error: &io::Error) -> Stop {
    bad(format!("cannot read {}: {error}", path.display()))
}

/// Returns the error for a file that can't be written.
pub(crate) fn cannot_write(path: &Path, error: &io::Error) -> Stop {
    bad(format!("cannot write {}: {error}", path.display()))
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

/// The argument `--jobs`. Add it to a program's arguments with `#[command(flatten)]`.
#[derive(Debug, Args)]
pub(crate) struct Jobs {
    /// Number of threads [default: one for each core]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

impl Jobs {
    /// Returns the number of threads to use.
    pub(crate) fn count(&self) -> usize {
        let cores = || std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        self.jobs.map_or_else(cores, usize::from)
    }
}

/// Prints the error of a program, if it has one, and returns the exit status.
pub(super) fn exit_status(outcome: Result<u8, Stop>, console: &mut Console<'_>) -> u8 {
    let outcome = outcome.and_then(|status| {
        console.out.flush()?;
        Ok(status)
    });
    match outcome {
        Ok(status) => status,
        Err(Stop::BadUse(why)) => {
            console.say(format_args!("error: {why}"));
            BAD_USE
        }
        Err(Stop::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => CLOSED,
        Err(Stop::Output(error)) => {
            console.say(format_args!("error: cannot write to standard output: {error}"));
            BAD_USE
        }
    }
}

/// Returns a progress bar on standard error, or a hidden one. `length` is the number of steps, or `None` if it is
/// unknown. `template` has the syntax of [`indicatif`].
pub(crate) fn bar(length: Option<u64>, template: &str, visible: bool) -> ProgressBar {
    let target = if visible { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
    let bar = ProgressBar::with_draw_target(length, target);
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style.progress_chars("=> "));
    }
    bar
}
