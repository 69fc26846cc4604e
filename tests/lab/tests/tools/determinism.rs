//! The same seed gives the same run: in one process, in two processes, in debug and release builds, on every
//! platform.
//!
//! `golden/fingerprints.txt` has the fingerprints of scenarios with one seed. If you change what happens in a
//! run, for example a Raft rule, a script or a random draw, update the file with
//! the command [`UPDATE`]. Do the same for a new scenario. Without the long tests, only some
//! fingerprints are checked.

use crate::{lab, path_in};
use harness::run::Options;
use lab::Catalogue;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::sync::LazyLock;

/// The seed of the runs whose fingerprints are in the golden file.
const SEED: u64 = 1;

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/fingerprints.txt");

const UPDATE: &str = "UPDATE_GOLDENFILES=1 cargo test --test tools -- --ignored fingerprints";

/// Runs some scenarios in this process, chosen by their parts. Returns their fingerprints in the
/// format of the golden file.
fn in_this_process(mut is_chosen: impl FnMut(&str) -> bool) -> String {
    let mut lines = String::new();
    for case in Catalogue::reference().cases().iter().filter(|it| is_chosen(it.scenario.part)) {
        let report = case.run(SEED, &Options::default());
        let _ = writeln!(lines, "{:016x} {}", report.fingerprint, case.name());
    }
    lines
}

/// A run of `lab` without a command and without scenarios: its exit status and outputs, and its JSON file. It takes long, so
/// tests share it.
pub static RUN_OF_ALL: LazyLock<((u8, String, String), String)> = LazyLock::new(|| {
    let folder = tempfile::tempdir().expect("a folder for temporary files");
    let file = path_in(&folder, "runs.json");
    let output = lab(&["--seed", &SEED.to_string(), "--json", &file]);
    assert!(output.0 < 2, "{output:?}");
    (output, fs::read_to_string(&file).expect("lab writes the file"))
});

/// Returns the fingerprints of [`RUN_OF_ALL`] in the format of the golden file.
fn in_another_process() -> String {
    let runs: Vec<serde_json::Value> = serde_json::from_str(&RUN_OF_ALL.1).expect("an array");
    let mut lines = String::new();
    for run in runs {
        let text = |key: &str| run[key].as_str().expect("a text");
        let _ = writeln!(lines, "{} {}", text("fingerprint"), text("scenario"));
    }
    lines
}

fn sorted(lines: &str) -> BTreeSet<&str> {
    lines.lines().collect()
}

#[test]
#[ignore = "long"]
fn two_processes_have_the_same_runs() {
    assert_eq!(sorted(&in_this_process(|_| true)), sorted(&in_another_process()));
}

#[test]
#[ignore = "long"]
fn fingerprints_have_not_changed() {
    let now = in_another_process();
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(GOLDEN, &now).expect("the golden file can be written");
    }
    assert_recorded(&now);
    let golden = golden();
    let gone = &sorted(&golden) - &sorted(&now);
    assert!(gone.is_empty(), "these scenarios are gone: {gone:#?}\nRun `{UPDATE}`.");
}

#[test]
fn raft_and_the_first_scenario_of_each_part_run_as_recorded() {
    let mut seen = BTreeSet::new();
    assert_recorded(&in_this_process(|part| part.starts_with('2') || seen.insert(part.to_owned())));
}

fn golden() -> String {
    fs::read_to_string(GOLDEN).expect("the golden file can be read")
}

fn assert_recorded(lines: &str) {
    let golden = golden();
    let unrecorded = &sorted(lines) - &sorted(&golden);
    assert!(
        unrecorded.is_empty(),
        "with seed {SEED}, these runs are new or differ from {GOLDEN}: {unrecorded:#?}\n\
         If you wanted that, run `{UPDATE}` and say so in the commit. If not, compare a trace with \
         one of the old version: `lab replay --trace`, `lab diff`."
    );
}
