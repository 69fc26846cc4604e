//! Tests the program `lab`, and checks that the scenarios find bugs in broken implementations.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod broken_raft;
mod check_history;
mod command_line;
mod console;
mod determinism;
mod endless;
mod fuzz;
mod graded;
mod picture;
mod plain_raft;
mod play_server;
mod scale;

use console::lab_with;
use lab::Catalogue;
use lab::cli::{BAD_USE, WELL, testing};
use scenarios::catalogue::Case;
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::Duration;
use support::deadline;
use tempfile::TempDir;

/// Runs the program `lab`. Returns the exit status, standard output and standard error.
fn lab(words: &[&str]) -> (u8, String, String) {
    texts(deadline::long_output(Command::new(env!("CARGO_BIN_EXE_lab")).args(words)))
}

/// Runs a command that must succeed and print nothing on standard error. Returns its standard output.
#[track_caller]
fn succeed(words: &[&str]) -> String {
    expect(WELL, lab(words))
}

/// Checks that a command has this exit status, and prints nothing on standard error. Returns its standard output.
#[track_caller]
fn expect(expected: u8, (status, out, err): (u8, String, String)) -> String {
    assert_eq!((status, err.as_str()), (expected, ""), "{out}");
    out
}

/// Runs a command that must be refused before it prints a result. Returns the error message.
#[track_caller]
fn refuse(words: &[&str]) -> String {
    let (status, out, err) = lab(words);
    assert_eq!((status, out.as_str()), (BAD_USE, ""), "{words:?}");
    assert!(err.starts_with("error: ") && !err.contains("panicked"), "{words:?}: {err}");
    err
}

/// Checks that a text contains all these parts.
#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing in:\n{text}");
    }
}

/// Returns the path of a file in a temporary folder, for a command line.
fn path_in(folder: &TempDir, name: &str) -> String {
    folder.path().join(name).display().to_string()
}

/// Returns the exit status, standard output and standard error.
fn texts(output: Output) -> (u8, String, String) {
    let status = output.status.code().and_then(|code| u8::try_from(code).ok());
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    (status.expect("lab was not killed"), text(output.stdout), text(output.stderr))
}

/// Runs a scenario with some seeds, like a `#[test]`. The error describes the failures.
fn run_seeds(
    catalogue: &Catalogue,
    scenario: &str,
    seeds: impl IntoIterator<Item = u64>,
) -> Result<(), String> {
    testing::run_seeds(catalogue, scenario, seeds, Duration::from_secs(20))
}

/// Returns the first seed below `seeds` with which a scenario finds a violation of `property`, and the description of the failure.
fn first_violation(
    catalogue: &Catalogue,
    scenario: &str,
    property: &str,
    seeds: u64,
) -> (u64, String) {
    let (seed, text) = (0..seeds)
        .filter_map(|seed| Some((seed, run_seeds(catalogue, scenario, [seed]).err()?)))
        .find(|(_, text)| text.contains(&format!("reason:    {property}: ")))
        .unwrap_or_else(|| panic!("{scenario} doesn't find a violation of `{property}`"));
    assert!(text.starts_with(&format!("{scenario} failed 1 of 1 run\n")), "{text}");
    (seed, text)
}

/// Returns a copy of the catalogue in which each run first calls `prepare`, on its own thread.
fn with_preparation(
    catalogue: &Catalogue,
    prepare: impl Fn() + Clone + Send + Sync + 'static,
) -> Catalogue {
    let cases = catalogue.cases().iter().cloned().map(|case| {
        let (original, prepare) = (case.clone(), prepare.clone());
        Case::new(
            case.scenario,
            Arc::new(move |_| original.config()),
            Arc::new(move |seed, options| {
                prepare();
                case.run(seed, options)
            }),
        )
    });
    Catalogue::new(cases.collect())
}
