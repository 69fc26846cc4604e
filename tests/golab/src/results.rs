//! Keeps what `golab run` has found, so that the file of `--json` and a user who presses Ctrl-C get
//! it however the program ends.

use harness::run::Report;
use lab::cli::{FAILED, WELL};
use scenarios::catalogue::Case;
use serde::Serialize;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{process, thread};

/// The exit status with which shells report Ctrl-C.
pub(crate) const INTERRUPTED: u8 = 130;

/// The object in the file. Other programs rely on the names of its fields.
#[derive(Serialize)]
pub(crate) struct Results {
    #[serde(skip)]
    file: Option<PathBuf>,
    status: Status,
    error: Option<String>,
    /// `None` unless a Go repository was found.
    pub year: Option<u16>,
    left_out: Vec<LeftOut>,
    runs: Vec<Run>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Passed,
    /// No run has failed, but some of the selected scenarios test code that isn't written.
    Incomplete,
    Failed,
    Error,
    /// The program hasn't reached its end.
    Interrupted,
}

#[derive(Serialize)]
struct LeftOut {
    scenario: &'static str,
    part: &'static str,
    go: &'static [&'static str],
    reason: String,
}

#[derive(Serialize)]
struct Run {
    scenario: &'static str,
    part: &'static str,
    go: &'static [&'static str],
    seed: u64,
    passed: bool,
    reason: Option<String>,
    skipped: Option<&'static str>,
    replay: String,
    sim_seconds: f64,
    steps: u64,
    rpcs: u64,
    bytes: u64,
    commands: u64,
    operations: u64,
    fingerprint: String,
    cpu_seconds: f64,
}

static RESULTS: Mutex<Results> = Mutex::new(Results {
    file: None,
    status: Status::Interrupted,
    error: None,
    year: None,
    left_out: Vec::new(),
    runs: Vec::new(),
});

/// Returns the results. After a signal, it blocks until the program ends.
pub(crate) fn results() -> MutexGuard<'static, Results> {
    RESULTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Gives the signal handler time to end the program. Ctrl-C and `timeout` also reach the child
/// processes, whose end must not be blamed on the solution.
#[allow(clippy::disallowed_methods, reason = "signals come in real time")]
pub(crate) fn wait_for_signal() {
    thread::sleep(Duration::from_secs(2));
}

/// Returns whether a file, such as `/dev/stdout`, can't be written anew.
pub(crate) fn is_stream(file: &Path) -> bool {
    fs::metadata(file).is_ok_and(|it| !it.is_file() && !it.is_dir())
}

impl Results {
    /// Sets the file, and replaces an earlier result in it at once, in case the program is killed.
    pub(crate) fn write_to(&mut self, file: PathBuf) -> Result<(), String> {
        let is_stream = is_stream(&file);
        self.file = Some(file);
        if is_stream { Ok(()) } else { self.write().inspect_err(|_| self.file = None) }
    }

    pub(crate) fn leave_out(&mut self, case: &Case, why: &str) {
        let (scenario, part, go) = (case.name(), case.scenario.part, case.scenario.go);
        self.left_out.push(LeftOut { scenario, part, go, reason: why.to_string() });
    }

    /// Adds a run. `program` begins the command that replays it.
    pub(crate) fn add(&mut self, case: &Case, run: &Report, program: &str) {
        self.runs.push(Run {
            scenario: case.name(),
            part: case.scenario.part,
            go: case.scenario.go,
            seed: run.seed,
            passed: run.outcome.is_ok(),
            reason: run.outcome.as_ref().err().map(ToString::to_string),
            skipped: run.skipped(),
            replay: format!("{program} replay {} --seed {}", case.name(), run.seed),
            sim_seconds: run.simulated.as_secs_f64(),
            steps: run.totals.steps,
            rpcs: run.totals.rpcs,
            bytes: run.totals.bytes,
            commands: run.commands,
            operations: run.operations,
            fingerprint: format!("{:016x}", run.fingerprint),
            cpu_seconds: run.cpu.as_secs_f64(),
        });
    }

    /// Writes the file for an exit status. `printed` is the program's standard error.
    pub(crate) fn finish(&mut self, exit_status: u8, printed: &str) -> Result<(), String> {
        self.status = match exit_status {
            WELL if self.left_out.is_empty() => Status::Passed,
            WELL => Status::Incomplete,
            FAILED => Status::Failed,
            _ => Status::Error,
        };
        self.error = printed.split_once("error: ").map(|(_, why)| why.trim_end().to_string());
        self.write()
    }

    /// Writes the file, shows the first failure of each scenario, and ends the program.
    pub(crate) fn interrupt(&self) -> ! {
        if self.status == Status::Interrupted {
            if let Err(why) = self.write() {
                let _ = writeln!(io::stderr(), "error: {why}");
            }
            let _ = self.show_failures(&mut io::stdout());
        }
        process::exit(INTERRUPTED.into())
    }

    fn show_failures(&self, out: &mut impl Write) -> io::Result<()> {
        if self.runs.is_empty() {
            return Ok(());
        }
        let failed: Vec<&Run> = self.runs.iter().filter(|it| !it.passed).collect();
        writeln!(
            out,
            "\nInterrupted. Of the {} runs so far, {} failed.",
            self.runs.len(),
            failed.len()
        )?;
        for runs in failed.chunk_by(|a, b| a.scenario == b.scenario) {
            let Run { scenario, reason, replay, .. } = runs[0];
            let seeds: Vec<String> = runs.iter().map(|it| it.seed.to_string()).collect();
            let reason = reason.as_deref().and_then(|it| it.lines().next()).unwrap_or_default();
            writeln!(out, "{scenario}\n  seeds:     {}", seeds.join(", "))?;
            writeln!(out, "  reason:    {reason}\n  replay:    {replay}")?;
        }
        out.flush()
    }

    fn write(&self) -> Result<(), String> {
        let Some(file) = &self.file else { return Ok(()) };
        let json = serde_json::to_string_pretty(self).expect("all keys are strings");
        fs::write(file, json + "\n").map_err(|it| format!("cannot write {}: {it}", file.display()))
    }
}
