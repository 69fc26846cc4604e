//! Runs a submission in a sandbox, and reports the result to the grader.
//!
//! The grader links each submission with a small program, which only calls [`main`]. The program
//! reads one [`Request`] from its standard input, enters the [`sandbox`], runs one scenario with
//! one seed, and writes a [`Response`].

pub mod protocol;
pub mod sandbox;

pub use scenarios::catalogue::Catalogue;

use harness::run::{Monitors, Options, Report};
use harness::{panics, viewer};
use labrpc::Trace;
use protocol::{Request, Response, Task};
use scenarios::internal::decided_runs;
use std::io::{self, Write};
use std::process::ExitCode;

/// Handles one request. The exit status is 2 after an error, and 0 even if the submission fails the
/// scenario.
pub fn main(catalogue: &Catalogue) -> ExitCode {
    match handle_request(catalogue) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

fn handle_request(catalogue: &Catalogue) -> io::Result<()> {
    let input = io::read_to_string(io::stdin())?;
    let Request { secret, scenario, seed, task, threads } = serde_json::from_str(&input)?;
    // From here on, only this function's variables have the secret.
    drop(input);
    let is_traced = matches!(task, Task::Trace | Task::Page { .. });
    if is_traced {
        panics::load_symbols(); // Reads files, which the sandbox forbids.
    }
    let mut response = Response { missing: sandbox::for_run(threads), ..Response::default() };
    if task != Task::CheckSandbox {
        let case = catalogue.find(&scenario);
        let case = case.ok_or_else(|| io::Error::other(format!("no scenario `{scenario}`")))?;
        let options = Options {
            trace: if is_traced { Trace::all() } else { Trace::off() },
            record_states: matches!(task, Task::Page { .. }),
            monitors: Monitors::Graded,
            ..Options::default()
        };
        let report = case.run(seed, &options);
        response.text = text(&report, &task);
        let simulated = report.simulated.as_nanos() as u64;
        response.digest = (report.fingerprint, simulated, report.totals.steps);
        response.skipped = report.skipped().map(str::to_string);
        response.runs = decided_runs(&report);
        response.backtrace.clone_from(&report.backtrace);
        response.failure = report.outcome.err().map(|it| (it.property.clone(), it.to_string()));
    }
    let mut stdout = io::stdout();
    writeln!(stdout, "\n{secret} {}", serde_json::to_string(&response)?)?;
    stdout.flush()
}

fn text(report: &Report, task: &Task) -> String {
    match task {
        Task::CheckSandbox | Task::Verdict => String::new(),
        Task::Page { replay } => viewer::html(report, replay),
        Task::Trace => report.trace.iter().map(|record| record.to_string() + "\n").collect(),
    }
}
