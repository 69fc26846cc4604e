//! Reads what a run has printed: whether it has passed, and why not.

use crate::stacks;
use harness::monitor::digest;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

/// The runtime prints its hints and all stacks between these, at the first failure.
const FAILED: &str = "golab: failed\n";
const END_OF_STACKS: &str = "golab: end of stacks\n";

/// The course's message if its checker has found no answer in time.
const GAVE_UP: &str = "linearizability check timed out";

const TIMED_OUT: &str = "test timed out after ";
const DATA_RACE: &str = "WARNING: DATA RACE\n";

/// How many lines of a message, and how many warnings, are shown.
const MAX_LINES: usize = 6;

/// How a process has ended, or why it was told to.
#[derive(Clone, Copy)]
pub(super) enum End {
    Exited(ExitStatus),
    Spins,
    Blocks,
    TooSlow(Duration),
}

pub(super) enum Verdict {
    Passed,
    /// It has passed, but the course's checker of linearizability gave up.
    Unchecked,
    Skipped,
    Failed(Failure),
}

pub(super) struct Failure {
    /// The course's message, or what has happened in its place.
    pub message: String,
    /// What golab has seen that may explain it.
    pub causes: Vec<String>,
    /// Whether the process has ended by itself, if only at the timeout.
    pub has_ended: bool,
    has_timed_out: bool,
    /// What is equal for failures with the same reason.
    pub kind: String,
}

impl Verdict {
    pub(super) fn of(test: &str, printed: &str, end: End, sources: &Path) -> Self {
        let says = |word: &str| printed.contains(&format!("--- {word}: {test} ("));
        match end {
            End::Exited(status) if status.success() && says("SKIP") => Self::Skipped,
            End::Exited(status) if status.success() && says("PASS") => {
                if printed.contains(GAVE_UP) { Self::Unchecked } else { Self::Passed }
            }
            _ => Self::Failed(explain(test, printed, end, sources)),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self, Self::Failed(_))
    }

    pub(super) fn has_hung(&self) -> bool {
        matches!(self, Self::Failed(it) if it.has_timed_out || !it.has_ended)
    }
}

/// Returns why a process that only lists its tests has failed, if it has.
pub(super) fn of_start(printed: &str, end: End, sources: &Path) -> Option<String> {
    match end {
        End::Exited(status) if status.success() => None,
        _ => Some(explain("", printed, end, sources).message),
    }
}

/// Splits an output into what comes before the first failure, its stacks, and the rest.
fn split(printed: &str) -> (&str, &str, &str) {
    let Some((before, rest)) = printed.split_once(FAILED) else { return ("", "", printed) };
    let (stacks, after) = rest.split_once(END_OF_STACKS).unwrap_or((rest, ""));
    (before, stacks, after)
}

/// Stacks have addresses, which added printing changes.
pub(super) fn without_stacks(printed: &str) -> String {
    let (before, _, after) = split(printed);
    [before, stacks::before_stacks(after)].concat()
}

/// Hashes an output without the pointers in it, which depend on the size of the environment.
pub(super) fn fingerprint(printed: &str) -> u64 {
    let mut pieces = printed.split("0x");
    let mut text = pieces.next().unwrap_or_default().to_string();
    for piece in pieces {
        text += piece.trim_start_matches(|it: char| it.is_ascii_hexdigit());
    }
    digest(text.as_bytes())
}

fn explain(test: &str, printed: &str, end: End, sources: &Path) -> Failure {
    let (before, at_failure, after) = split(printed);
    let panic = stacks::panic(after, sources);
    // The package `testing` marks a test as failed before it lets the test's own panic go on.
    let is_panic_first = at_failure.is_empty() || after.contains(" [recovered");
    let has_timed_out = panic.as_ref().is_some_and(|it| it.starts_with(TIMED_OUT));
    let message = match (end, panic) {
        _ if printed.contains(DATA_RACE) => data_race(printed, sources),
        (_, Some(panic)) if is_panic_first && has_timed_out => {
            let time = panic.lines().next().unwrap_or_default();
            format!(
                "{time} of simulated time (see -timeout)\nIt waits at{}",
                stacks::calls_in(test, after, sources)
            )
        }
        (End::Exited(_), Some(panic)) if is_panic_first => format!("panic: {panic}"),
        _ if !at_failure.is_empty() => last_message(before, sources),
        (End::Exited(status), _) => {
            format!("the process has ended ({status}): {}", last_message(after, sources))
        }
        (End::Spins, _) => format!(
            "a goroutine has computed for seconds without blocking, probably in an endless loop{}",
            stacks::running(after, sources)
        ),
        (End::Blocks, _) => "the process waits for a socket, a pipe or another process, which \
                             golab can't simulate"
            .to_string(),
        (End::TooSlow(limit), _) => format!(
            "no verdict after {} s of CPU time. Perhaps the servers send or poll without a pause",
            limit.as_secs()
        ),
    };
    let dump = if at_failure.is_empty() { after } else { at_failure };
    let mut causes = Vec::from_iter(stacks::unreturned(dump, sources));
    causes.extend(stacks::exit(before));
    causes.extend(dump.lines().filter_map(|it| it.strip_prefix("golab: hint: ")).map(String::from));
    if !message.starts_with("panic: ") {
        causes.extend(stacks::stuck_locks(dump, sources));
    }
    // Further lines are the calls, which differ from test to test.
    let lines = if message.starts_with("data race") { usize::MAX } else { 2 };
    let mut kind: String = message.lines().take(lines).collect();
    kind.extend(causes.first().and_then(|it| it.lines().next()));
    kind.retain(|it| !it.is_ascii_digit());
    let places = stacks::waiting(dump, sources);
    if has_timed_out && causes.is_empty() && !places.is_empty() {
        causes.push(format!("your goroutines wait at\n  {}", places.join("\n  ")));
    }
    let warnings = printed.lines().filter_map(|it| Some(&it[it.find("labgob ")?..]));
    let warnings: BTreeSet<_> = warnings
        .filter(|it| it.starts_with("labgob warning") || it.starts_with("labgob error"))
        .collect();
    causes.extend(warnings.into_iter().take(MAX_LINES).map(|it| format!("{it:.300}")));
    Failure { message, causes, has_ended: matches!(end, End::Exited(_)), has_timed_out, kind }
}

/// Returns the last line, with those that belong to it. Only these begin with eight spaces.
fn last_message(printed: &str, sources: &Path) -> String {
    let mut lines = Vec::new();
    for line in
        printed.lines().rev().filter(|it| !it.trim().is_empty() && !it.starts_with("golab: "))
    {
        lines.push(line.trim());
        if !line.starts_with("        ") {
            break;
        }
    }
    let shown: Vec<_> = lines.iter().rev().take(MAX_LINES).map(|it| format!("{it:.300}")).collect();
    shown.join("\n  ").replace(&format!("{}/", sources.display()), "")
}

/// Returns the two accesses of the first data race, each with its innermost calls in `sources`.
fn data_race(printed: &str, sources: &Path) -> String {
    let report = printed.split(DATA_RACE).nth(1).unwrap_or_default();
    let mut text = "data race".to_string();
    for access in report.split("\n\n").take(2) {
        let mut lines = access.lines();
        let kind = lines.next().unwrap_or_default().split(" at 0x").next().unwrap_or_default();
        let _ = write!(text, "\n{}:", kind.to_lowercase());
        let lines: Vec<&str> = lines.map(str::trim).collect();
        let (frames, _) = lines.as_chunks();
        let calls = frames.iter().filter_map(|[name, place]| stacks::call(name, place, sources));
        for call in calls.take(3) {
            let _ = write!(text, "\n  {call}");
        }
    }
    text
}
