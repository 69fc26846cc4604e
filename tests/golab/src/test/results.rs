//! What the user gets: a row for each test as soon as it has run, and the JSON.

use super::Test;
use super::arguments::Arguments;
use super::runner::{Job, Run};
use super::verdict::{Failure, Verdict};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

/// How many failures of one test are shown. A message with random values is new for each seed.
const MAX_DETAILS: usize = 3;

/// Why no more runs follow.
#[derive(Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Ending {
    /// The program still runs, was killed, or has had an error.
    #[default]
    Unfinished,
    Finished,
    /// By `-failfast`, or an error.
    Stopped,
    TimeLimit,
    Interrupted,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Passed,
    /// It has passed, but the course's checker gave up.
    Unchecked,
    Skipped,
    Failed,
    /// Some of a test's seeds haven't run, and none has failed.
    Unfinished,
}

#[derive(Default, Serialize)]
pub(super) struct Results {
    pub ending: Ending,
    pub errors: Vec<String>,
    pub year: Option<u16>,
    pub go: Option<String>,
    pub seeds: Vec<u64>,
    pub tests: Vec<TestResult>,
}

#[derive(Serialize)]
pub(super) struct TestResult {
    package: String,
    name: String,
    result: Outcome,
    runs: Vec<RunResult>,
}

#[derive(Serialize)]
struct RunResult {
    seed: u64,
    result: Outcome,
    message: Option<String>,
    /// A hash of what the run has printed.
    fingerprint: String,
    simulated_seconds: f64,
    cpu_seconds: f64,
}

impl TestResult {
    fn seeds_with(&self, result: Outcome) -> Vec<u64> {
        self.runs.iter().filter(|it| it.result == result).map(|it| it.seed).collect()
    }
}

impl Results {
    /// Also prints it.
    pub(super) fn add_error(&mut self, why: String) {
        let _ = writeln!(io::stderr(), "error: {why}");
        self.errors.push(why);
    }

    pub(super) fn plan(&mut self, tests: &[Test]) {
        for Test { package, name, .. } in tests {
            let (package, name) = (package.clone(), name.clone());
            self.tests.push(TestResult {
                package,
                name,
                result: Outcome::Unfinished,
                runs: Vec::new(),
            });
        }
    }

    pub(super) fn add_run(&mut self, test: usize, seed: u64, run: &Run) {
        let (result, message) = match &run.verdict {
            Verdict::Passed => (Outcome::Passed, None),
            Verdict::Unchecked => (Outcome::Unchecked, None),
            Verdict::Skipped => (Outcome::Skipped, None),
            Verdict::Failed(failure) => (Outcome::Failed, Some(failure.message.clone())),
        };
        let test = &mut self.tests[test];
        test.runs.push(RunResult {
            seed,
            result,
            message,
            fingerprint: format!("{:016x}", run.fingerprint),
            simulated_seconds: run.simulated.as_secs_f64(),
            cpu_seconds: run.cpu.as_secs_f64(),
        });
        if result == Outcome::Failed || test.runs.len() == self.seeds.len() {
            let has = |result: &Outcome| !test.seeds_with(*result).is_empty();
            let worst = [Outcome::Failed, Outcome::Skipped].into_iter().find(has);
            test.result = worst.unwrap_or(Outcome::Passed);
        }
    }

    fn count(&self, result: Outcome) -> usize {
        self.tests.iter().filter(|it| it.result == result).count()
    }

    pub(super) fn has_failures(&self) -> bool {
        self.count(Outcome::Failed) > 0
    }

    pub(super) fn print_summary(&self) -> io::Result<()> {
        let plural = |count: usize, what: &str| {
            format!("{count} {what}{}", if count == 1 { "" } else { "s" })
        };
        let mut parts = Vec::new();
        for (result, what) in [
            (Outcome::Passed, "passed"),
            (Outcome::Failed, "failed"),
            (Outcome::Skipped, "skipped"),
            (Outcome::Unfinished, "not finished"),
        ] {
            if self.count(result) > 0 {
                parts.push(format!("{} {what}", self.count(result)));
            }
        }
        let (tests, seeds) = (plural(self.tests.len(), "test"), plural(self.seeds.len(), "seed"));
        let mut out = io::stdout();
        if !parts.is_empty() {
            writeln!(out, "\n{tests}, {seeds}: {}", parts.join(", "))?;
        }
        let unchecked = self.tests.iter().map(|it| it.seeds_with(Outcome::Unchecked).len()).sum();
        if unchecked > 0 {
            let runs = plural(unchecked, "run");
            writeln!(
                out,
                "In {runs}, the course's checker gave up. As in `go test`, that passes."
            )?;
        }
        if !self.errors.is_empty() {
            writeln!(out, "Not all tests have run: see the errors above.")?;
        }
        if self.ending == Ending::TimeLimit {
            writeln!(out, "The time limit was reached.")?;
        }
        Ok(())
    }

    pub(super) fn save(&self, file: Option<&Path>) -> Result<(), String> {
        let Some(file) = file else { return Ok(()) };
        let json = serde_json::to_string_pretty(self).expect("it has only text and numbers");
        fs::write(file, json + "\n").map_err(|it| format!("cannot write {}: {it}", file.display()))
    }
}

/// Prints the results. Nothing in them depends on the machine.
pub(super) struct Table<'a> {
    arguments: &'a Arguments,
    name_width: usize,
    /// The first test that has failed for each kind of reason.
    known: BTreeMap<String, String>,
    /// The failures that follow the row of the current test.
    details: Vec<String>,
}

impl<'a> Table<'a> {
    pub(super) fn new(arguments: &'a Arguments, tests: &[Test]) -> Self {
        let name_width = tests.iter().map(|it| it.package.len() + 1 + it.name.len()).max();
        let name_width = name_width.unwrap_or_default();
        Self { arguments, name_width, known: BTreeMap::new(), details: Vec::new() }
    }

    /// Returns whether a failure will be explained, because no earlier one was like it.
    pub(super) fn is_new(&self, failure: &Failure) -> bool {
        self.details.len() < MAX_DETAILS && !self.known.contains_key(&failure.kind)
    }

    pub(super) fn add_run(&mut self, job: Job<'_>, run: &Run) -> io::Result<()> {
        io::stdout().write_all(run.printed.as_bytes())?;
        let Verdict::Failed(failure) = &run.verdict else { return Ok(()) };
        let Test { package, name, .. } = job.test;
        let repeat = format!(
            "repeat: golab test {package} -run '^{name}$' -seed {}{} -v",
            job.seed,
            self.arguments.to_repeat()
        );
        let mut items = Vec::new();
        if self.is_new(failure) {
            self.known.insert(failure.kind.clone(), name.clone());
            items.push(format!("seed {}: {}", job.seed, failure.message));
            items.extend(failure.causes.iter().map(|it| format!("- {}", it.replace('\n', "\n  "))));
        } else if self.details.is_empty() {
            let message = failure.message.lines().next().unwrap_or_default();
            items.push(format!("seed {}: {message}", job.seed));
            items.push(format!("- this looks like the failure of {}", self.known[&failure.kind]));
        } else {
            return Ok(());
        }
        items.push(repeat);
        let lines = items.iter().flat_map(|it| it.lines());
        self.details.push(lines.flat_map(|it| ["      ", it, "\n"]).collect());
        Ok(())
    }

    pub(super) fn end_test(&mut self, test: &TestResult) -> io::Result<()> {
        let word = match test.result {
            _ if test.runs.is_empty() => return Ok(()),
            Outcome::Failed => "FAIL",
            Outcome::Skipped => "skip",
            Outcome::Unfinished => "?",
            _ => "ok",
        };
        let name = format!("{} {}", test.package, test.name);
        let time =
            test.runs.iter().map(|it| it.simulated_seconds).sum::<f64>() / test.runs.len() as f64;
        let mut row = format!("{word:5} {name:0$} {time:6.1} s", self.name_width);
        for (result, what) in
            [(Outcome::Failed, "failed"), (Outcome::Unchecked, "not checked for linearizability")]
        {
            let seeds = test.seeds_with(result);
            let shown: Vec<_> = seeds.iter().take(10).map(u64::to_string).collect();
            let more = if seeds.len() > shown.len() { ", …" } else { "" };
            if !seeds.is_empty() {
                let (count, all) = (seeds.len(), test.runs.len());
                let _ = write!(row, "  {count} of {all} {what} (seed {}{more})", shown.join(", "));
            }
        }
        let left_out = self.arguments.seeds().count() - test.runs.len();
        if test.result == Outcome::Failed && left_out > 0 {
            let _ = write!(row, ", {left_out} not run");
        }
        write!(io::stdout(), "{row}\n{}", std::mem::take(&mut self.details).concat())
    }
}
