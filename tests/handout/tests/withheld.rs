//! Searches every kind of hand-out for passages of the solutions that it withholds.
//!
//! All files in the folders of solutions count as withheld, unless a rule here says otherwise. The
//! search is by contents, so it also finds a passage in a file with another name.

use handout::{Course, LABS, labs_of_year};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The folders with solutions.
const SOLUTIONS: [&str; 7] = [
    "raft/src",
    "kvraft/src",
    "kvraft/replicated/engine/src",
    "kvraft/server/store/src",
    "shardmaster/src",
    "shardkv/src",
    "shardkv/kvsrv/src",
];

/// The files in these folders with the types and traits that students use.
const INTERFACES: [&str; 14] = [
    "raft/src/consensus.rs",
    "raft/src/types.rs",
    "kvraft/src/kv.rs",
    "kvraft/src/rsm/config.rs",
    "kvraft/src/rsm/ids.rs",
    "shardmaster/src/config.rs",
    "shardmaster/src/op.rs",
    "shardkv/src/lab.rs",
    "shardkv/kvsrv/src/client.rs",
    "shardkv/kvsrv/src/lib.rs",
    "shardkv/kvsrv/src/machine.rs",
    "shardkv/kvsrv/src/op.rs",
    "shardkv/kvsrv/src/reference.rs",
    "shardkv/kvsrv/src/shards.rs",
];

/// A passage is this many lines in a row. Shorter ones occur in unrelated code.
const PASSAGE_LINES: usize = 4;

/// Returns the files and folders of solutions that a course's students may see.
fn permitted(course: &Course) -> Vec<&'static str> {
    let mut paths = INTERFACES.to_vec();
    if course.gives("lab2") {
        paths.push("raft/src");
    }
    if course.gives("rsm") {
        paths.push("shardkv/kvsrv/src/reference/rsm.rs");
    }
    if course.gives("lab4a") {
        paths.extend(["kvraft/src/rsm", "kvraft/src/rsm.rs"]);
        paths.extend([
            "shardmaster/src/lib.rs",
            "shardmaster/src/clerk.rs",
            "shardmaster/src/master.rs",
        ]);
    }
    if course.gives("lab4a") || course.has("moves") {
        paths.push("shardmaster/src/balance.rs");
    }
    paths
}

/// Returns each year and each lab without solutions, and all labs with each choice of solutions.
fn courses() -> Vec<Course> {
    let course = |labs: &[&str], given: &[&str]| {
        let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
        Course::new(&owned(labs), &owned(given)).unwrap()
    };
    let mut courses = [2023, 2024, 2025].map(|year| course(labs_of_year(year), &[])).to_vec();
    for (lab, bases) in LABS {
        let given: &[&str] = if lab == "lab0" { bases } else { &[] };
        courses.push(course(&[&[lab, "lab2"], bases].concat(), given));
    }
    for given in [&["lab2"][..], &["lab2", "rsm"], &["lab2", "lab4a"], &handout::solutions()] {
        courses.push(course(&LABS.map(|(lab, _)| lab), given));
        courses.push(course(&["lab3"], given));
    }
    courses
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the text files below a folder, except builds.
fn texts(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("target") {
            found.extend(texts(&path));
        } else if let Ok(text) = fs::read_to_string(&path) {
            found.push((path, text));
        }
    }
    found
}

/// Returns the passages of code and comments. Short lines and declarations don't count.
fn passages(text: &str) -> Vec<String> {
    let is_declaration =
        |line: &str| ["#", "fn ", "use ", "pub use "].iter().any(|it| line.starts_with(it));
    let lines = text.lines().map(str::trim).filter(|it| it.len() > 30 && !is_declaration(it));
    lines.collect::<Vec<_>>().windows(PASSAGE_LINES).map(|it| it.join("\n")).collect()
}

/// The passages of all solutions, each with the files that have it.
struct Solutions(BTreeMap<String, Vec<PathBuf>>);

impl Solutions {
    fn read() -> Self {
        let mut files = BTreeMap::<_, Vec<_>>::new();
        for (path, mut text) in SOLUTIONS.iter().flat_map(|it| texts(&root().join(it))) {
            // The root of a package explains its solution. The names of its items are no secret.
            if (path.ends_with("lib.rs") || path.ends_with("kvraft/src/rsm.rs"))
                && !text.contains("\nimpl")
                && !text.contains("\npub fn")
            {
                text = text.split_inclusive('\n').filter(|it| it.starts_with("//!")).collect();
            }
            for passage in passages(&text) {
                files.entry(passage).or_default().push(path.strip_prefix(root()).unwrap().into());
            }
        }
        Self(files)
    }

    /// Returns the passages in a text that come from no permitted file, each with its source.
    fn leaks(&self, text: &str, permitted: &[&str]) -> Vec<String> {
        let mut leaks = Vec::new();
        for passage in passages(text) {
            let Some(files) = self.0.get(&passage) else { continue };
            if !files.iter().any(|file| permitted.iter().any(|it| file.starts_with(it))) {
                leaks.push(format!("{}:\n{passage}", files[0].display()));
            }
        }
        leaks
    }
}

#[test]
fn no_hand_out_has_withheld_code() {
    let solutions = Solutions::read();
    let mut searched = BTreeSet::new();
    for course in courses() {
        let folder = tempfile::tempdir().unwrap();
        handout::write(&root(), &course, folder.path(), None).unwrap();
        let permitted = permitted(&course);
        for (path, text) in texts(folder.path()) {
            if searched.insert((text.clone(), permitted.clone())) {
                let leaks = solutions.leaks(&text, &permitted).join("\n");
                assert!(leaks.is_empty(), "{course:?}: {} reveals {leaks}", path.display());
            }
        }
    }
}

#[test]
fn the_search_finds_code_and_the_first_pages_of_packages() {
    let solutions = Solutions::read();
    for file in [
        "kvraft/src/client.rs",
        "kvraft/src/rsm.rs",
        "kvraft/server/store/src/handover.rs",
        "kvraft/server/store/src/lib.rs",
        "shardmaster/src/clerk.rs",
    ] {
        let text = fs::read_to_string(root().join(file)).unwrap();
        assert!(!solutions.leaks(&text, &INTERFACES).is_empty(), "{file}");
    }
}
