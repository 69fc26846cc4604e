//! The grader's rules on the sources and dependencies of a lab.
//!
//! `run --graded` starts this package's program, so that a student's tests don't compile its
//! parsers. The items are for that program and for `grader`, and can change with any version.

mod globals;

pub use globals::global_variables;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use toml::{Table, Value};

/// The packages of the labs. Each can depend on those before it.
pub const LABS: [&str; 8] = ["once", "versions", "lab2", "lab3", "rsm", "lab4a", "lab4b", "moves"];

/// Packages of this workspace that a submission can depend on. Only `lab` is needed: it
/// re-exports the others.
pub const PACKAGES: [&str; 7] =
    ["lab", "labgob", "labrpc", "raft", "kvraft", "shardmaster", "shardkv"];

/// Whether a file is a Rust source, by its extension.
pub fn is_source(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|it| it == "rs")
}

/// The package of a lab.
#[derive(Debug)]
pub struct Package<'a> {
    /// One of [`LABS`].
    pub name: &'a str,
    /// Its `Cargo.toml`.
    pub manifest: &'a Table,
    /// The contents of its files, by their paths in its folder.
    pub files: BTreeMap<&'a str, &'a [u8]>,
}

impl Package<'_> {
    /// Returns errors about settings that the grader doesn't support.
    pub fn unsupported(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let mut refuse = |why: &str| errors.push(why.to_string());
        let at = |table: &str, key: &str| self.manifest.get(table).and_then(|it| it.get(key));
        let has_script = self.files.contains_key("build.rs");
        if at("package", "build").map_or(has_script, |it| it.as_bool() != Some(false)) {
            refuse("the grader runs no build scripts: remove yours");
        }
        if ["proc-macro", "proc_macro"].iter().any(|key| at("lib", key).is_some()) {
            refuse("a lab can't be a procedural macro: remove `proc-macro`");
        }
        let (package, path) = (self.name, at("lib", "path").and_then(Value::as_str));
        if path.is_some_and(|path| path != "src/lib.rs") {
            refuse("the grader compiles `src/lib.rs`: remove `path` from `[lib]`");
        }
        if at("lib", "name").and_then(Value::as_str).is_some_and(|name| name != package) {
            refuse(&format!("the library must be named `{package}`: remove `name` from `[lib]`"));
        }
        for table in ["patch", "replace"] {
            if self.manifest.contains_key(table) {
                refuse(&format!("the grader can't replace packages: remove `[{table}]`"));
            }
        }
        if self.manifest.contains_key("target") {
            refuse("the grader ignores `[target]`: move its dependencies to `[dependencies]`");
        }
        if self.files.keys().any(|name| name.starts_with(".cargo/")) {
            refuse("the grader uses its own settings: remove the folder `.cargo`");
        }
        errors
    }

    /// Returns the allowed dependencies. `labs` are all labs of the submission.
    pub fn dependencies(&self, labs: &[&str], errors: &mut Vec<String>) -> BTreeSet<String> {
        let rank = |name: &str| LABS.iter().position(|it| *it == name);
        let mut names = BTreeSet::new();
        let table = self.manifest.get("dependencies").and_then(Value::as_table);
        for (name, how) in table.into_iter().flatten() {
            let package = how.get("package").and_then(Value::as_str).unwrap_or(name);
            let is_lab = rank(name).is_some();
            if package != name {
                errors.push(format!(
                    "renamed dependencies aren't supported: use `{package}` instead of `{name}`"
                ));
            } else if is_lab && !labs.contains(&package) {
                // The dependencies of sources without a manifest are only guessed.
                if how.get("optional").is_none() {
                    errors.push(format!(
                        "it depends on `{name}`, which is missing in the submission"
                    ));
                }
            } else if is_lab && rank(name) >= rank(self.name) {
                errors.push(format!("a lab can only depend on earlier labs, not on `{name}`"));
            } else if self.name == "moves" && name == "lab4b" {
                errors.push(
                    "`moves` can't depend on `lab4b`, which sees parts of its solution".into(),
                );
            } else if is_lab || name == "serde" || PACKAGES.contains(&name.as_str()) {
                names.insert(name.clone());
            } else {
                errors.push(format!(
                    "the grader doesn't have the dependency `{name}`: use only serde, {} and earlier labs",
                    PACKAGES.join(", ")
                ));
            }
        }
        names
    }

    /// Returns the library's sources, without those of programs.
    pub fn sources(&self, errors: &mut Vec<String>) -> BTreeMap<String, String> {
        let mut files = BTreeMap::new();
        for (&name, bytes) in &self.files {
            let is_source = name.starts_with("src/") && is_source(name);
            if !is_source || name == "src/main.rs" || name.starts_with("src/bin/") {
                continue;
            }
            match str::from_utf8(bytes) {
                Ok(text) => drop(files.insert(name.to_string(), text.to_string())),
                Err(_) => errors.push(format!("`{name}` isn't UTF-8")),
            }
        }
        if !files.contains_key("src/lib.rs") {
            errors.push("`src/lib.rs` is missing in the same folder".to_string());
        }
        // In an archive, unlike on a disk, a file and a folder can have the same path.
        for name in files.keys() {
            let mut folders = name.match_indices('/').map(|(at, _)| &name[..at]);
            if let Some(both) = folders.find(|folder| files.contains_key(*folder)) {
                errors.push(format!("`{both}` is both a file and a folder"));
            }
        }
        files
    }
}
