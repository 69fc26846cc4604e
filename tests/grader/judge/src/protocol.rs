//! The messages between the grader and the program that is linked with a submission.
//!
//! A [`Request`] is JSON on standard input. The [`Response`] is a line on standard output that
//! starts with the request's secret. The submission can print lines of its own, but doesn't know
//! the secret: the program reads the whole request before any code of the submission runs.

use serde::{Deserialize, Serialize};

/// Asks for one run of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// A random text, with which the response must start.
    pub secret: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// What the program must do and report.
    pub task: Task,
    /// Whether the submission may start threads.
    pub threads: bool,
}

/// What the program must do and report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    /// Enters the sandbox and makes no run.
    CheckSandbox,
    /// Makes a run and reports whether it passed.
    Verdict,
    /// Makes a run and also returns its trace, and the backtrace of a panic.
    Trace,
    /// Does the same as `Trace`, but returns a page for a browser instead of the trace.
    Page {
        /// The command that replays the run, shown on the page.
        replay: String,
    },
}

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The parts of the sandbox that this system doesn't support.
    pub missing: Vec<String>,
    /// The violated property and a description, or `None` if the run passed.
    pub failure: Option<(String, String)>,
    /// Why a run that has passed has no verdict.
    pub skipped: Option<String>,
    /// How many runs of an adversary were decided, and how many were planned.
    pub runs: Option<(u64, u64)>,
    /// The run's fingerprint, its simulated time in nanoseconds, and its number of steps.
    pub digest: (u64, u64, u64),
    /// The trace with one record per line, or the page; empty for other tasks.
    pub text: String,
    /// If the submission panicked in a traced run, the calls that led to the panic, innermost
    /// first.
    pub backtrace: Vec<String>,
}
