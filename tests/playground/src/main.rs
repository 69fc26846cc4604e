//! Replays a run of the playground in the terminal.

use clap::Parser;
use playground::{Plan, Reference, Run};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// Replay a run of docs/playground.html
///
/// The exit status is 0 if all promises hold, 1 if one is violated, and 2 after an error.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// The address of the run, or its part after the `#`, in quotes: 'situation=figure-8&break=old-terms'
    link: Plan,
    /// Write the run as a web page: a timeline of all servers and messages
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

fn print(run: &Run) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for (at, event) in run.events() {
        writeln!(out, "{at:>9.1} ms  {event}")?;
    }
    match run.outcome() {
        Ok(()) => writeln!(out, "all promises hold"),
        Err(failure) => writeln!(out, "FAILED: {failure}"),
    }?;
    writeln!(out, "fingerprint {:016x}", run.fingerprint())
}

fn main() -> ExitCode {
    let Arguments { link, html } = Arguments::parse();
    let run = Run::of::<Reference>(link);
    let printed = print(&run).err().filter(|it| it.kind() != io::ErrorKind::BrokenPipe);
    let written = html.and_then(|path| {
        let error = std::fs::write(&path, run.timeline()).err()?;
        Some(format!("can't write {}: {error}", path.display()))
    });
    if let Some(why) = written.or(printed.map(|error| format!("can't print the run: {error}"))) {
        eprintln!("error: {why}");
        return ExitCode::from(2);
    }
    ExitCode::from(u8::from(run.outcome().is_err()))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<super::Arguments>("playground");
    }
}
