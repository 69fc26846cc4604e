//! The same seed gives the same run: in one process, in two processes, in debug and release builds, on every
//! platform.
//!
//! `golden/fingerprints.txt` has the fingerprints of scenarios with one seed. If you change what happens in a
//! run, for example a Raft rule, a script or a random draw, update the file with
//! `UPDATE_GOLDENFILES=1 cargo test -p lab fingerprints`. Do the same for a new scenario.

use crate::{lab, path_in};
use harness::run::Options;
use lab::Catalogue;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

/// The seed of the runs whose fingerprints are in the golden file.
const SEED: u64 = 1;

/// Runs all scenarios in this process. Returns their fingerprints in the format of the golden file.
fn in_this_process() -> String {
    let mut lines = String::new();
    for case in Catalogue::reference().cases() {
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
    assert_eq!(sorted(&in_this_process()), sorted(&in_another_process()));
}

#[test]
fn fingerprints_have_not_changed() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/fingerprints.txt");
    let now = in_another_process();
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&path, &now).expect("the golden file can be written");
    }
    let golden = fs::read_to_string(&path).expect("the golden file can be read").replace('\r', "");
    let changed: Vec<&str> = golden.lines().filter(|line| !now.contains(line)).collect();
    assert!(
        changed.is_empty(),
        "with seed {SEED} these lines of {} have changed:\n{}\n\
         If you wanted to change runs, update the file with UPDATE_GOLDENFILES=1 and say so in the commit. If \
         not, compare a trace with one of the old version: `lab replay --trace`, `lab diff`.",
        path.display(),
        changed.join("\n"),
    );
    let unrecorded = &sorted(&now) - &sorted(&golden);
    assert!(
        unrecorded.is_empty(),
        "record these scenarios with UPDATE_GOLDENFILES=1: {unrecorded:#?}"
    );
}
